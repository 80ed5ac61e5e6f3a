/** After a planned `promote`, each topic and group is equivalent on the target, or a finding of the right kind names it. */
import type { FindingCode } from "../../../src/catalog/catalog.ts"
import type { Invocation } from "../invocation.ts"
import { toValues } from "../view.ts"
import type { Oracle, Written } from "./oracle.ts"
import { listValues } from "./violation.ts"

/** What would go wrong for a group that started on the target now. */
export interface Outlook {
  readonly reread: ReadonlyArray<Written>
  /** Past its offset on the source, and before its offset on the target. */
  readonly skipped: ReadonlyArray<Written>
  /** Past its offset on the source, and not on the target. */
  readonly absent: ReadonlyArray<Written>
}

export const predictOutlook = (oracle: Oracle, group: string): Outlook => {
  const { read } = oracle.readers.get(group)!
  const sources = oracle.sources.filter(({ committed }) => committed.has(group))
  const targets = sources.flatMap(({ partition }) => oracle.targets[partition] ?? [])
  const unread = oracle.toRecords(sources.flatMap((log) => log.slice(log.committed.get(group))))
  const ahead = oracle.toRecords(targets.flatMap((log) => log.slice(log.committed.get(group))))
  const present = toValues(targets.flatMap((log) => log.slice()))
  return {
    reread: ahead.filter(({ value }) => read.has(value)),
    skipped: unread.filter((record) => present.has(record.value) && !ahead.includes(record)),
    absent: unread.filter(({ value }) => !present.has(value))
  }
}

/**
 * The copies that the group has yet to read on the target, of records that the source has deleted before the group read them.
 * Until the group is moved, an offset that the flow has synced does not count, because the move may rewind it.
 */
export const listPurgedUnread = (oracle: Oracle, group: string, isMoved = true): ReadonlyArray<Written> =>
  oracle.sources.filter(({ committed }) => committed.has(group)).flatMap((source) => {
    const target = oracle.targets[source.partition]
    const purged = toValues(
      source.entries.filter(({ offset }) => offset >= source.committed.get(group)! && offset < source.start)
    )
    const isFinal = isMoved || oracle.readers.get(group)!.committedSinceMove.has(oracle.route.target)
    const unread = target?.slice(isFinal ? target.committed.get(group) : 0) ?? []
    return oracle.toRecords(unread).filter(({ value }) => purged.has(value))
  })

export const judgeGroup = (oracle: Oracle, command: Invocation, group: string): void => {
  const reader = oracle.readers.get(group)!
  if (reader.hasMoved) return
  const { absent, reread, skipped } = predictOutlook(oracle, group)
  const isNeeded = (record: Written) => reader.needs(record.value) && !oracle.isLeftOut(record)
  // After `promote --group`, the topic is still mirrored.
  const isLost = (record: Written) => isNeeded(record) && !(command.has("--group") && oracle.isOwed(record))
  const expect = (invariant: 1 | 2 | 7, what: string, records: ReadonlyArray<Written>, code: FindingCode) => {
    if (records.length === 0 || command.names(oracle.route, group, code, "group-not-movable")) return
    oracle.fail(invariant, `promote did not name a group ${what}`, `${group}: ${listValues(records)}`)
  }
  expect(2, "that rereads", reread, "group-rereads")
  const wasPurged = absent.filter(isLost).every(({ value }) => oracle.purged.has(value))
  const hasExpired = (oracle.hasShortRetention || wasPurged) && command.names(oracle.route, group, "unread-expired") ||
    wasPurged && command.names(oracle.route, group, "unread-deleted")
  if (!hasExpired) expect(1, "whose unread records are missing", absent.filter(isLost), "unread-records")
  expect(7, "that is ahead on the target", skipped.filter(isNeeded), "group-ahead")
  if (isTangled(oracle) || oracle.hasShortRetention) return
  expect(7, "that reads purged records", listPurgedUnread(oracle, group), "group-reads-deleted")
}

/** The target is not simply the source's records, once each and in order. */
export const isTangled = (oracle: Oracle): boolean =>
  !oracle.isExactlyOnce ||
  oracle.had("replay", "late-copies", "both-sides-written", "source-deleted", "target-deleted")

/** `promote --group` leaves a promoted topic alone. Rereads that its order causes were named at its promotion. */
export const judgeUnmovedGroup = (oracle: Oracle, command: Invocation, group: string): void => {
  if (!command.isUndisturbed || isTangled(oracle) || command.report(oracle.route) === undefined) return
  const { reread } = predictOutlook(oracle, group)
  if (reread.length === 0 || command.names(oracle.route, group, "group-rereads")) return
  oracle.fail(2, "promote did not name a group that rereads", `${group}: ${listValues(reread)}`)
}

/** The findings that may stand for missing records. Without a fault, only a replay keeps `promote` from comparing a copy. */
export const listComparisonCodes = (oracle: Oracle, command: Invocation): ReadonlyArray<FindingCode> =>
  command.isUndisturbed && !oracle.had("replay") && !oracle.mayAwaitReplay
    ? ["differences"]
    : ["differences", "not-compared"]

export const judgeTopic = (oracle: Oracle, command: Invocation): void => {
  const { route, sources, targets } = oracle
  if (sources.length === 0) return
  const expect = (isEquivalent: boolean, what: string, ...codes: ReadonlyArray<FindingCode>) => {
    if (isEquivalent || command.names(route, route.topic, "target-topic-missing", ...codes)) return
    oracle.fail(7, `promote did not name a topic ${what}`, route.topic)
  }
  expect(command.lists(route), "that it left out", "topic-not-reversed")
  expect(targets.length >= sources.length, "that lacks partitions", "partitions-differ")
  const isComplete = oracle.missing.every(({ copies }) => copies > 0)
  expect(isComplete, "that lacks records", ...listComparisonCodes(oracle, command))
}
