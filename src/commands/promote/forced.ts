/** The stages that only a forced promotion has. They send no request to the source. */
import { Effect, Schedule } from "effect"
import { CommandError, type CommandSender } from "../../flow/commands/sender.ts"
import { OPEN_TRANSACTIONS, reportLastOpen } from "../../progress/lag/openTransactions.ts"
import { listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { listScopeTopics, readUnequal } from "../../checks/failover/snapshot.ts"
import {
  findLastKnownAhead,
  findUnsyncedTopics,
  listUnsyncedGroups,
  reportUnsyncedGroup
} from "../../checks/failover/unsyncedGroups.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { observe } from "../../flow/findings/observed.ts"
import type { Stage } from "./promotion.ts"
import { omitSyncFindings } from "./serviceVerdict.ts"
import { readRecoveryPoints } from "../session/read/recoveryPoints.ts"
import { listProducers } from "../session/send/fence.ts"
import { readGroups } from "../session/read/flowParts.ts"
import { commitKeptOffsets, renewOffsets } from "../session/send/groups.ts"
import { readKnownEnds } from "../../flow/state/knownEnds.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"

const LAG_TIMEOUT = "3 seconds"

/** A running process stores its last known lag when it sees the pause (lastKnownEnds.ts), unless it never had one. */
const awaitLastKnownLag = (sender: CommandSender, topics: ReadonlyArray<string>) =>
  sender.read.pipe(
    Effect.repeat({
      until: (records) => topics.every((topic) => readKnownEnds(records).ofSource(topic) !== undefined),
      schedule: Schedule.spaced("100 millis")
    }),
    Effect.timeoutOption(LAG_TIMEOUT)
  )

/**
 * Consumers would read the padding, and no process could delete it after the promotion. Unequal offsets are reported here too,
 * because after the cut they could not be distinguished from the records of the target's clients.
 */
export const refusePadding: Stage = Effect.fnUntraced(function*({ session }, { topics }) {
  const { differing, padded } = yield* readUnequal(session.reader, topics)
  if (padded.length === 0) return { findings: differing }
  const advice =
    "If the flow cannot finish, stop its processes, delete the padding with kafka-delete-records.sh, and run this command again. To promote only the other topics, name them with --topic"
  return yield* new CommandError({ what: [...padded.map(({ message }) => message), advice].join("\n") })
})

export const recallGroupsAhead: Stage = (_, { topics }) => Effect.succeed({ findings: findLastKnownAhead(topics) })

/** A failure is a finding, because it must not keep the report from naming what the target has. */
export const moveToOriginals: Stage<never, "originMoves"> = Effect.fnUntraced(
  function*({ atStart, flow, request, session }) {
    const moved = yield* observe(commitKeptOffsets(session, atStart, request))
    if (moved.isKnown) return moved.value
    const message =
      `could not give the groups their offsets in the topics that "${flow.target}" mirrors to "${flow.source}": ${moved.reason}. Run this command again`
    return { findings: [makeFinding("group-not-movable", aboutFlow(flow.name), message)], originMoves: [] }
  }
)

/** Takes the place of `promoteUnchecked` in a dry run, which has no process confirm anything. */
export const listOpenTransactions: Stage<never, "processes"> = Effect.fnUntraced(function*({ session }) {
  const { findings, open } = yield* listProducers(session.flow, session.target)
  return { findings, endedTransactions: open, processes: [] }
})

/** The service reports a transaction only after a minute, but stores a younger one with the last known lag. */
export const recallTransactions: Stage<"recalled"> = ({ sender }, { recalled, topics }) => {
  const named = new Set(
    recalled.filter(({ cause }) => cause?.task === OPEN_TRANSACTIONS.name).map(({ subject }) => subject.name)
  )
  const others = listScopeTopics(topics).flatMap((topic) => {
    const open = readKnownEnds(sender.records).ofSource(topic)?.transactions
    return open === undefined || named.has(topic) ? [] : [reportLastOpen(topic, open)]
  })
  return Effect.succeed({ recalled: [...recalled, ...others] })
}

/** Reads how far each partition was mirrored and which groups have offsets, and renews those. */
export const readTarget: Stage<"processes" | "recalled", "syncedGroups"> = Effect.fnUntraced(
  function*(promotion, { processes, recalled, topics }) {
    const { config, flow, onStep, session, sender } = promotion
    const names = new Set(listScopeTopics(topics))
    if (processes.length > 0) yield* awaitLastKnownLag(sender, [...names])
    onStep(`reading what "${flow.target}" has`)
    const records = yield* sender.read
    const stored = listStoredTopics(flow, records).filter(({ source }) => names.has(source))
    const points = yield* readRecoveryPoints(session.target, session.flow, stored, records)
    const { partitions, targets } = points
    const unsynced = listUnsyncedGroups({ flow, records }, targets)
    const address = toClusterAddress(config, flow.target)
    // A group that is ahead has a finding with the same remedies.
    const ahead = new Set(findLastKnownAhead(topics).map(({ subject }) => subject.name))
    const unreported = unsynced.filter(({ id, isLocal }) => !isLocal || !ahead.has(id))
    const findings = [...points.findings, ...unreported.map((group) => reportUnsyncedGroup(topics, address, group))]
    findings.push(...findUnsyncedTopics(flow, records, [...names]))
    const ids = new Set(unsynced.map(({ id }) => id))
    const facts = {
      partitions,
      recalled: omitSyncFindings(recalled, ids),
      leftBehind: unsynced.map(({ id, reason }) => ({ id, reason }))
    }
    const groups = yield* observe(readGroups(session, "target"))
    if (!groups.isKnown) {
      const message = `could not check which groups have offsets on "${flow.target}": ${groups.reason}`
      const unchecked = makeFinding("not-checked", aboutFlow(flow.name), message)
      return { ...facts, findings: [...findings, unchecked], syncedGroups: null }
    }
    const synced = groups.value
      .filter((group) => group.exclusion === null && !ids.has(group.id) && !listTopicsOf(group).isDisjointFrom(targets))
    return {
      ...facts,
      findings: [...findings, ...yield* renewOffsets(session, synced, targets, promotion.request)],
      syncedGroups: synced
    }
  }
)
