/** A finding of `promote` must be true of its own subject, whether it stops the command or excuses a result. */
import type { FindingCode } from "../../../src/catalog/catalog.ts"
import type { Finding } from "../../../src/flow/findings/finding.ts"
import { SIDES } from "../clusters.ts"
import type { Invocation } from "../invocation.ts"
import { KILLED } from "../process.ts"
import type { Route } from "../setup.ts"
import { type Log, toValues } from "../view.ts"
import type { World } from "../world.ts"
import type { Oracle } from "./oracle.ts"
import { isTangled, listPurgedUnread, predictOutlook } from "./promotion.ts"
import { changesState } from "./topicState.ts"

interface Claim {
  readonly world: World
  readonly command: Invocation
  /** The direction in whose report the finding is. */
  readonly direction: Route
  /** The subject's name. */
  readonly name: string
  /** Null if the finding only says what may happen. */
  readonly records: number | null
  readonly message: string
}

const listContents = (logs: ReadonlyArray<Log>): string =>
  logs.map((log) => log.slice().map(({ value }) => value)).join(";")

const lacksRecords = ({ sources, targets }: Oracle): boolean =>
  !toValues(sources.flatMap((log) => log.slice())).isSubsetOf(toValues(targets.flatMap((log) => log.slice())))

/** After a reversal, the target may have the original of a record whose copy the source has deleted. */
const keepsDeletedRecords = (oracle: Oracle): boolean => {
  const deleted = toValues(oracle.sources.flatMap((log) => log.entries.filter(({ offset }) => offset < log.start)))
  const kept = oracle.toRecords(oracle.targets.flatMap((log) => log.slice()))
  return kept.some(({ log, offset, value }) => offset < log.start || deleted.has(value))
}

/** A refused command has not moved the groups. */
const hasMovedGroups = (command: Invocation): boolean => command.code === 0 && !command.has("--dry-run")

const hasMember = ({ name, world }: Claim, side: string): boolean =>
  world.members.entries().some(([group, member]) => group.name === name && member.side === side)

const isStopped = (oracle: Oracle): boolean => oracle.hasTrouble || !oracle.is("mirroring")

/** The group has an offset on the old primary that was within its log at the last `reverse`. */
const mayPrecedeFailover = ({ endsAtReversal, targets }: Oracle, group: string): boolean =>
  targets.some((log) => (log.committed.get(group) ?? Infinity) <= (endsAtReversal.get(log) ?? -1))

/** On the target, the group is past the copy of a record that the source deleted before the group read it there. */
const isAheadOfExpired = (oracle: Oracle, group: string): boolean =>
  oracle.targets.some((target) =>
    oracle.toRecords(target.slice(0, target.committed.get(group) ?? 0)).some(({ log, offset }) =>
      log !== target && offset >= (log.committed.get(group) ?? Infinity) && offset < log.start
    )
  )

/** A reset or retention has moved the group past records on the source, whose copies are after its offset on the target. */
const returnsToPassed = (oracle: Oracle, group: string): boolean => {
  const { passed } = oracle.readers.get(group)!
  const ahead = oracle.targets.flatMap((log) => log.slice(log.committed.get(group)))
  return ahead.some(({ value }) => passed.has(value))
}

/** The topic was promoted to the source of this direction, which therefore does not mirror it yet. */
export const awaitsReverse = ({ route, states }: Oracle, direction: Route): boolean =>
  route.flow === direction.flow && route.target === direction.source && states.includes("promoted")

/** The command takes a group back to the cluster that the producers of this topic, which the group reads, have left. */
const holdsGroupBack = ({ route, sources, states, targets }: Oracle, { command, message }: Claim): boolean =>
  message.includes(route.topic) && states.includes("promoted") && command.option("--to") === route.source &&
  [...sources, ...targets].some(({ committed }) => committed.has(command.option("--group") ?? ""))

export const QUOTE = "found at the promotion: "

/** A repeated command quotes the first one, which printed the finding unless it was killed. */
const wasFoundEarlier = ({ command, direction, name, world }: Claim, code: FindingCode): boolean =>
  world.ended.filter((one) => one !== command && one.name === "promote" && changesState(one)).some((earlier) =>
    earlier.code === KILLED
      ? earlier.routes.some(({ flow, target }) => flow === direction.flow && target === direction.target)
      : earlier.findings(direction).some((one) =>
        one.code === code && one.subject.name === name && !one.message.startsWith(QUOTE)
      )
  )

const hasDifferences = (oracle: Oracle): boolean =>
  (oracle.incidents.size > 0 || oracle.wasSourceCompacted || !oracle.isExactlyOnce) &&
  listContents(oracle.sources) !== listContents(oracle.targets)

/** Whether a topic bears a finding out. For a finding about a group or flow, one of its topics must. */
const EVIDENCE: Partial<Record<FindingCode, (oracle: Oracle, claim: Claim) => boolean>> = {
  "producers-active": ({ sources }) => sources.some(({ end, next }) => next < end),
  "consumers-active": ({ route }, claim) => hasMember(claim, route.source),
  "backlog": isStopped,
  "records-past-cut": ({ isSettled, states }) => states.includes("promoted") && !isSettled,
  "differences": hasDifferences,
  "copy-incomplete": hasDifferences,
  "not-compared": (oracle, { message }) =>
    message.includes("a replay of the partition has not started")
      ? oracle.mayAwaitReplay
      : hasDifferences(oracle),
  "copies-deleted": (oracle) =>
    oracle.had("target-expired") && (lacksRecords(oracle) || oracle.had("replay") || !oracle.isExactlyOnce),
  "copy-starts-later": (oracle) => lacksRecords(oracle) || oracle.had("target-expired", "target-deleted"),
  "copy-starts-earlier": keepsDeletedRecords,
  "records-left-out": (oracle) => oracle.written.values().some((record) => oracle.isLeftOut(record)),
  // The flow may have created the topic again while the command ran.
  "target-topic-missing": ({ lackedTarget, targets }) => lackedTarget || targets.length === 0,
  "partitions-differ": ({ sources, targets }) => sources.length !== targets.length,
  "group-not-movable": (oracle, claim) => hasMember(claim, oracle.route.target) || isStopped(oracle),
  "group-on-both-sides": ({ readers, route }, { name, world }) =>
    world.oracles.some((other) => other.readers.get(name)!.hasMoved) &&
    readers.get(name)!.committedSinceMove.has(route.source),
  "group-split": (oracle, { name, world }) =>
    world.oracles.some((other) =>
      other !== oracle && [...other.sources, ...other.targets].some((log) => log.committed.has(name))
    ),
  "offsets-only-on-target": ({ sources, targets }, { name }) =>
    targets.some(({ committed, partition }) => committed.has(name) && !sources[partition]?.committed.has(name)),
  "group-only-on-target": ({ sources, targets }, { name }) =>
    targets.some(({ committed }) => committed.has(name)) && !sources.some(({ committed }) => committed.has(name)),
  "group-reads-deleted": (oracle, { command, name }) =>
    listPurgedUnread(oracle, name, hasMovedGroups(command)).length > 0,
  "group-reads-aborted": ({ targets }, { command, name }) =>
    targets.some((log) => log.sliceAborted(hasMovedGroups(command) ? log.committed.get(name) : 0).length > 0),
  "clients-unknown": (_, { direction, world }) => world.site.access.areClientsUnknown(direction.source),
  "writes-not-blocked": (oracle, { message, world }) =>
    SIDES.some((side) => message.includes(`blocked on "${side}"`) && world.site.access.hasOpenTopics(side)) ||
    hasIncident(oracle),
  // No history has such a client, or that many records.
  "client-reads-markers": () => false,
  "share-group-stalls": () => false,
  "group-config-differs": (_, { name, world }) =>
    world.life.hasConfiguredGroup && world.groups.find(({ kind }) => kind === "share")?.name === name,
  "own-offsets-on-target": ({ route }, { name, world }) =>
    world.oracles.some((back) =>
      back.route.source === route.target &&
      [back.sources, back.targets].every((logs) => logs.some(({ committed }) => committed.has(name)))
    ),
  "deleted-records-kept": (oracle) =>
    oracle.targets.some((target) => oracle.toRecords(target.slice()).some(({ log }) => !oracle.sources.includes(log))),
  // onceover cannot determine which records went to a deleted target topic.
  "unread-records": (oracle, { name }) =>
    oracle.had("target-deleted") || predictOutlook(oracle, name).absent.length > 0,
  "unread-deleted": (oracle, { name }) => predictOutlook(oracle, name).absent.length > 0,
  "group-ahead": (oracle, { message, name }) =>
    predictOutlook(oracle, name).skipped.length > 0 ||
    isAheadOfExpired(oracle, name) ||
    // onceover cannot distinguish a reset from a last sync that lagged, and must say so.
    (message.includes("before the failover") && mayPrecedeFailover(oracle, name)),
  "topic-not-reversed": (oracle, { direction }) =>
    awaitsReverse(oracle, direction) || !oracle.isStarted || oracle.had("source-deleted", "target-deleted"),
  "step-failed": (oracle, claim) =>
    claim.message.includes(", whose producers have moved") ? holdsGroupBack(oracle, claim) : hasIncident(oracle),
  "group-rereads": (oracle, { message, name, records }) =>
    message.includes("a promoted topic") ?
      oracle.states.includes("promoted") && returnsToPassed(oracle, name) :
      isTangled(oracle) &&
      (records === null || predictOutlook(oracle, name).reread.length > 0 || returnsToPassed(oracle, name))
}

const hasIncident = (oracle: Oracle): boolean => oracle.incidents.size > 0 || !oracle.isStarted

const isAbout = ({ kind, name }: Finding["subject"], { readers, route }: Oracle): boolean =>
  kind === "group" ? readers.has(name) : kind !== "topic" || name === route.topic

/** Call it when a planned `promote` has ended undisturbed. */
export const judgeClaims = (world: World, command: Invocation): void => {
  for (const { route } of world.oracles) {
    const flow = world.oracles.filter((other) => other.route.flow === route.flow)
    for (const { code, message, outcome, records, severity, subject } of command.findings(route)) {
      const topics = flow.filter((oracle) => isAbout(subject, oracle))
      const bearsOut = EVIDENCE[code] ?? hasIncident
      // A dry run's note may be about what a drain would clear, even if the file accepts it.
      const isAccepted = outcome === "allowed" && !command.has("--dry-run")
      if ((severity === "note" && !isAccepted) || topics.length === 0) continue
      const claim = { world, command, direction: route, records, message, name: subject.name }
      const isTrue = message.startsWith(QUOTE)
        ? wasFoundEarlier(claim, code)
        : topics.some((oracle) => bearsOut(oracle, claim))
      if (isTrue) continue
      world.fail({
        invariant: code === "group-rereads" ? 2 : 5,
        rule: `promote reported ${code} without cause`,
        detail: message
      })
    }
  }
}
