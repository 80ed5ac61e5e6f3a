/** The stages that only a forced promotion has. They send no request to the source. */
import { Effect, Schedule } from "effect"
import { CommandError, type CommandSender } from "../../mirror/state/commandRecords/sender.ts"
import { SourceEndRecord } from "../../mirror/state/progress/controlRecords.ts"
import { type ListedGroup, listApplicationGroups, listTopicsOf } from "../../mirror/tasks/failover/groupInventory.ts"
import { findLastKnownAhead } from "../../mirror/tasks/failover/offsetFindings.ts"
import { listScopeTopics, readUnequal } from "../../mirror/tasks/failover/snapshot.ts"
import { findUnequalOffsets } from "../../mirror/tasks/failover/topicFindings.ts"
import { aboutFlow, aboutGroup, makeFinding } from "../../mirror/state/findings/finding.ts"
import { observe } from "../../mirror/state/findings/observed.ts"
import { ignoresRenewal, needsRenewal, renewGroups } from "../../mirror/tasks/sync/offsetRenewal.ts"
import { listStoredTopics } from "../../mirror/state/topics/storedTopics.ts"
import { listProducers } from "../../mirror/session/send/fence.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { readRecoveryPoints } from "../../mirror/session/read/recoveryPoints.ts"

const LAG_TIMEOUT = "3 seconds"

/** A running process stores its last known lag when it sees the pause (lastKnownEnds.ts), unless it never had one. */
const awaitLastKnownLag = (sender: CommandSender, topics: ReadonlyArray<string>) =>
  sender.read.pipe(
    Effect.repeat({
      until: (records) => topics.every((topic) => SourceEndRecord.get(records, [topic]) !== undefined),
      schedule: Schedule.spaced("100 millis")
    }),
    Effect.timeoutOption(LAG_TIMEOUT)
  )

/**
 * Consumers would read the padding, and no process could delete it after the promotion. Unequal offsets are reported here too,
 * because after the cut they could not be distinguished from the records of the target's clients.
 */
export const refusePadding: Stage = Effect.fnUntraced(function*({ flow, reader }, { topics }) {
  const unequal = yield* readUnequal(reader, topics)
  const { padded } = unequal
  if (padded.length === 0) return { findings: findUnequalOffsets({ flow, unequal }) }
  const advice =
    "If the flow cannot finish, stop its processes, delete the padding with kafka-delete-records.sh, and run this command again. To promote only the other topics, name them with --topic"
  return yield* new CommandError({ what: [...padded, advice].join("\n") })
})

export const recallGroupsAhead: Stage = (_, { topics }) => Effect.succeed({ findings: findLastKnownAhead(topics) })

export const listOpenTransactions: Stage = Effect.fnUntraced(function*({ flow, reader, sender }) {
  yield* sender.assertSupported
  const { findings, open } = yield* listProducers(flow, reader.target)
  return { findings, endedTransactions: open }
})

/** Group sync no longer renews the offsets, so this gives the applications a full retention period in which to start. */
const renewOffsets = Effect.fnUntraced(function*(
  { flow, reader, request }: Promotion,
  groups: ReadonlyArray<ListedGroup>,
  targets: ReadonlySet<string>
) {
  const stopped = groups.filter(needsRenewal)
  const renewals = stopped.map(({ id, positions }) => ({
    id,
    positions: positions?.filter(({ topic }) => targets.has(topic)) ?? []
  }))
  const messages = yield* renewGroups(reader.target, request.dryRun ? [] : renewals)
  for (const { id } of stopped.filter(ignoresRenewal)) {
    messages.set(
      id,
      `group ${id} has had members on "${flow.target}", so its offsets there expire offsets.retention.minutes after the last one left`
    )
  }
  const remedies = [{ text: "Start the group's consumers soon" }]
  return [...messages].map(([id, message]) => makeFinding("offsets-may-expire", aboutGroup(id), message, { remedies }))
})

/** Reads how far each partition was mirrored and which groups have offsets, and renews those. */
export const readTarget: Stage = Effect.fnUntraced(
  function*(promotion, { processes = [], topics }) {
    const { flow, onStep, reader, sender } = promotion
    const names = new Set(listScopeTopics(topics))
    if (processes.length > 0) yield* awaitLastKnownLag(sender, [...names])
    onStep(`reading what "${flow.target}" has`)
    const records = yield* sender.read
    const stored = listStoredTopics(flow, records).filter(({ source }) => names.has(source))
    const { findings, partitions, targets } = yield* readRecoveryPoints(reader.target, flow, stored, records)
    const groups = yield* observe(listApplicationGroups(reader, reader.target))
    if (!groups.isKnown) {
      const message = `could not check which groups have offsets on "${flow.target}": ${groups.reason}`
      return { findings: [...findings, makeFinding("not-checked", aboutFlow(flow.name), message)], partitions }
    }
    const synced = groups.value
      .filter((group) => group.exclusion === null && !listTopicsOf(group).isDisjointFrom(targets))
    const syncedGroups = synced.map(({ id, kind }) => ({ id, kind }))
    return { findings: [...findings, ...yield* renewOffsets(promotion, synced, targets)], partitions, syncedGroups }
  }
)
