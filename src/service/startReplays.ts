/**
 * Starts the replays that operators have requested, before a flow's lanes run. Every process restarts the flow when it sees a
 * request, so they all get here, and the group becomes empty.
 *
 * 1. Wait until the group has no members. Kafka moves only an empty group. Then claim the replay, which rules out `--cancel`.
 * 2. Begin a new generation in the ledger, and wait until the previous one can commit nothing more (ledger rule R16).
 * 3. Read the target's end offsets. The new copies follow them.
 * 4. Move the group.
 * 5. Write the ReplayStartRecords, which let lanes run again.
 *
 * There is no lock. Any process may perform the steps, and repeat them after a crash: no lane runs before step 5.
 */
import { Effect, Schema } from "effect"
import { listCopyPartitions } from "../topics/placement.ts"
import { sumBy } from "../util/sum.ts"
import { alterGroupOffsets, isGroupActiveError } from "../kafka/admin/groups.ts"
import { listHighWatermarks, listStartOffsets } from "../kafka/admin/listOffsets.ts"
import { hasActiveMembers } from "../kafka/group/groupType.ts"
import type { BindingCandidate } from "../txn/binding.ts"
import { awaitEarlierGenerations, type NewGeneration, writeGenerations } from "../txn/ledger/generations.ts"
import { ledgerTopicName } from "../txn/ledger/ledgerTopic.ts"
import { openLedger } from "../txn/ledger/sharedLedger.ts"
import { makeProducer } from "../txn/producer/producer.ts"
import { listTopics } from "../util/plural.ts"
import { TopicDeleted } from "../kafka/wire/errors.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../kafka/wire/protocol/errorCodes.ts"
import { partitionName, partitionNameOf } from "../kafka/wire/partitionName.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { findLedger } from "../progress/start/bypass.ts"
import { topicIdOf } from "../offsets/laneRecords.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import type { Log } from "../util/log.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { makeCancelReplay } from "../flow/findings/commandText.ts"
import {
  describeExpired,
  findReplayStart,
  isClaimed,
  listReplays,
  planReplayClaim,
  planReplayStart,
  type Replay,
  replayStartKey
} from "../flow/state/replays.ts"
import { orderRecords } from "../flow/commands/sender.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import type { ProblemOwner } from "../flow/status/problems.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"

export interface StartReplaysOptions extends Pick<ConnectedFlow, "flow" | "clusters" | "controlLog"> {
  /** The configuration file, for messages. */
  readonly file: string
  readonly candidate: BindingCandidate
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly state: Pick<FlowState, "problems">
  readonly log: Log
}

export class ReplayNotStarted extends Schema.TaggedError<ReplayNotStarted>()("ReplayNotStarted", {
  what: Schema.String
}) {
  override get message(): string {
    return `could not start a replay: ${this.what}`
  }
}

interface TopicReplay {
  readonly topic: MirroredTopic
  readonly replay: Replay
}

const POLL_MS = 500
const STALL: ProblemOwner = { name: "replay", chooseLevel: () => "info" }

/** The latest replays of these topics. */
export const listTopicReplays = (
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<TopicReplay> => {
  const byId = Map.groupBy(listReplays(records), ({ topicId }) => topicId)
  return topics.flatMap((topic) =>
    (byId.get(topicIdOf(topic.source, topic.sourceId)) ?? []).map((replay) => ({ topic, replay }))
  )
}

const listPending = (records: ControlRecords, topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<TopicReplay> =>
  listTopicReplays(records, topics).filter(({ replay }) => replay.start === null)

/** A flow that runs without its ledger does this too, because it may return to it. */
const beginGenerations = Effect.fnUntraced(function*(
  { candidate, clusters, flow, log }: StartReplaysOptions,
  generations: ReadonlyArray<NewGeneration>
) {
  const found = yield* findLedger(clusters.target, ledgerTopicName(flow.name))
  // A new ledger begins with the group's offsets, so with the replay's.
  if (found.kind === "unused" || (found.kind === "denied" && candidate.ledger === undefined)) return
  const open = candidate.ledger ?? openLedger({ ...clusters, flow: flow.name, patienceMs: flow.ledgerPatienceMs, log })
  yield* Effect.scoped(Effect.gen(function*() {
    const producer = yield* makeProducer({ cluster: clusters.target, purpose: `ledger-replay-${flow.name}` })
    yield* writeGenerations(yield* open, producer, generations)
  }))
  yield* Effect.scoped(Effect.flatMap(open, awaitEarlierGenerations))
})

/** Claims the replays that have not started, and returns them. */
const claimPending = Effect.fnUntraced(function*({ controlLog, topics }: StartReplaysOptions) {
  let pending: ReadonlyArray<TopicReplay> = []
  yield* orderRecords(controlLog, (records) => {
    pending = listPending(records, topics)
    const unclaimed = pending.map(({ replay }) => replay).filter((replay) => !isClaimed(records, replay))
    return Effect.succeed(unclaimed.map(planReplayClaim))
  })
  return pending
})

/** Retention may have deleted records since the command. Those that were mirrored before are no gap, so the replay starts after them. */
const planGeneration = ({ replay, topic }: TopicReplay, logStarts: ReadonlyMap<string, number>): NewGeneration => {
  const { from, generation, partition, to } = replay
  const logStart = Math.min(logStarts.get(partitionName(topic.source, partition)) ?? 0, to)
  return { topic: topic.source, topicId: topic.sourceId, partition, generation, from: Math.max(from, logStart) }
}

const moveGroup = Effect.fnUntraced(function*(
  { clusters: { source }, flow }: StartReplaysOptions,
  generations: ReadonlyArray<NewGeneration>
) {
  const positions = generations.map(({ from, partition, topic }) => ({ topic, partition, offset: from, metadata: "" }))
  const results = yield* alterGroupOffsets(source, flow.groupId, flow.groupProtocol.value, positions)
  const deleted = positions.find((at) => results.get(partitionNameOf(at))?.code === UNKNOWN_TOPIC_OR_PARTITION)
  if (deleted !== undefined) return yield* new TopicDeleted(source.name, deleted.topic)
  const error = results.values().find((result) => result !== null)
  if (error === undefined) return "moved"
  if (isGroupActiveError(error)) return "has-members"
  return yield* new ReplayNotStarted({ what: error.message })
})

/** Leaves the replays as they are if the group has members again, or another process was faster. */
const tryStart = Effect.fnUntraced(function*(options: StartReplaysOptions) {
  const { clusters: { source, target }, controlLog, log, topics } = options
  const pending = yield* claimPending(options)
  if (pending.length === 0) return

  const replayed = [...new Set(pending.map(({ topic }) => topic))]
  const logStarts = yield* listStartOffsets(source, replayed)
  const generations: Array<NewGeneration> = []
  for (const one of pending) {
    const at = planGeneration(one, logStarts)
    generations.push(at)
    const event = { kind: "records of a replay were already deleted", subject: partitionNameOf(at) }
    for (const message of describeExpired(event.subject, one.replay, at.from)) log("warn", message, event)
  }
  yield* beginGenerations(options, generations)

  const targets = yield* findTopics(target, replayed.map((topic) => topic.target))
  const ends = yield* listHighWatermarks(target, targets)
  // If this holds, no lane had written a new copy when the end offsets were read.
  const isStillPending = Effect.map(controlLog.read, (records) => {
    const now = new Set(listPending(records, topics).map(({ replay }) => replayStartKey(replay).join()))
    return pending.every(({ replay }) => now.has(replayStartKey(replay).join()))
  })
  if (!(yield* isStillPending)) return

  if ((yield* moveGroup(options, generations)) === "has-members") return yield* Effect.sleep(POLL_MS)

  /** If records are placed by key, this is 0 only for an empty topic, and otherwise no offset of any one partition. */
  const findEnd = (name: string, partition: number): number =>
    sumBy(
      listCopyPartitions(options.flow, partition, targets.get(name)?.partitions.length ?? 0),
      (copy) => ends.get(partitionName(name, copy)) ?? 0
    )
  yield* controlLog.write(pending.map(({ replay, topic }) =>
    planReplayStart(replay, {
      targetId: targets.get(topic.target)?.id ?? "",
      targetOffset: findEnd(topic.target, replay.partition)
    })
  ))
  for (const at of generations) {
    log("info", `${partitionNameOf(at)}: replay ${at.generation} starts at offset ${at.from}`)
  }
})

/**
 * Call after the target topics are created, and before the ledger is opened. Returns a copy of the control records in which
 * every replay of these topics has started.
 */
export const startReplays = Effect.fnUntraced(function*(options: StartReplaysOptions) {
  const { clusters: { source }, controlLog, file, flow: { groupId, name }, state, topics } = options
  // The first topic refresh has just read the control topic.
  let records = controlLog.cached()
  while (true) {
    const pending = listPending(records, topics)
    if (pending.length === 0) break
    if (yield* hasActiveMembers(source, groupId)) {
      const names = listTopics([...new Set(pending.map(({ topic }) => topic.source))])
      const command = makeCancelReplay(file, name, pending[0]?.topic.source ?? "")
      const message = `the replay of ${names} starts when every member has left group ${groupId}`
      const remedies = [
        { text: "If another deployment uses that group, stop it" },
        { text: "To cancel the replay instead", command }
      ]
      state.problems.report(STALL, [makeFinding("flow-blocked", aboutFlow(name), message, { remedies })])
      yield* Effect.sleep(POLL_MS)
    } else yield* tryStart(options)
    records = yield* controlLog.read
  }
  state.problems.report(STALL, [])
  return new Map(records) as ControlRecords
})

/** The topics with a replay that this run has not begun. `applied` is what `startReplays` has returned for the run. */
export const findNewReplays = (
  applied: ControlRecords,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<string> => [
  ...new Set(
    listTopicReplays(records, topics)
      .filter(({ replay }) => findReplayStart(applied, replay) === undefined)
      .map(({ topic }) => topic.source)
  )
]
