/**
 * `onceover replay`: requests that a topic is mirrored again. The request is the command's only write, and the flow's processes
 * carry it out (service/startReplays.ts), so an interrupted command has either no effect or its full effect.
 *
 * A partition whose latest replay had the same `--from` and the same target topic is not replayed again, unless the target
 * partition was emptied since, or `--generation` names the next generation. So running any command line twice replays once.
 */
import { Effect } from "effect"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listHighWatermarks, listOffsetsAtTime, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { type CommandWords, makeCancelReplay } from "../../flow/findings/commandText.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { findReplay, type Replay, selectRequests, writesTo } from "../../flow/state/replays.ts"
import { CommandError, type CommandSender, refuse, type SendResult } from "../../flow/commands/sender.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import {
  partitionIndexes,
  partitionName,
  partitionNameOf,
  partitionNames,
  type SourcePartition
} from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { Bound } from "../verify/options.ts"
import { applyInFlows, assertPartition, planInFlows, type TopicInFlow } from "../selection.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { pollForResult } from "../../kafka/wire/poll.ts"
import { makeAdvisedError } from "../../flow/findings/remedy.ts"
import {
  findEndOfOtherCopies,
  findGeneration,
  findUnmirrored,
  planRequest
} from "../../integrity/replay/planRequest.ts"
import { describeSharedGroup, readMirroredParts, readReplayTarget } from "../../integrity/replay/replayFacts.ts"
import { readEqualLogs } from "../../flow/state/equalLogs.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** `replay` with `offsets: equal`. A record has only one offset, and the flow refills a deleted target topic by itself. */
const planEqualReplay = Effect.fnUntraced(
  function*({ clusters: { source, target }, flow, mirrored, sender }: TopicInFlow, isWhole: boolean) {
    const found = yield* findTopics(target, [mirrored.target])
    const id = found.get(mirrored.target)?.id
    const wasDeleted = id === undefined ||
      readEqualLogs(sender.records).listStarts().some((at) => at.target === mirrored.target && at.targetId !== id)
    const starts = yield* listStartOffsets(source, [mirrored])
    const ends = yield* listHighWatermarks(source, [mirrored])
    const targetStarts = yield* listStartOffsets(target, found)
    // The flow cannot restore records that the target has deleted since it was refilled.
    const hasDeletedAgain = partitionIndexes(mirrored.partitions).some((partition) =>
      (targetStarts.get(partitionName(mirrored.target, partition)) ?? 0) >
      (starts.get(partitionName(mirrored.source, partition)) ?? 0)
    )
    if (!isWhole || !wasDeleted || hasDeletedAgain) {
      return yield* refuse(
        `with offsets: equal, a topic can be replayed only as a whole, into a deleted target topic. Save any records that only ${mirrored.target} has, and delete it on "${flow.target}": the flow then mirrors it again`
      )
    }
    return {
      flow: flow.name,
      targetTopic: mirrored.target,
      partitions: partitionNames(mirrored.source, mirrored.partitions).map((name, partition) => (
        { partition, generation: 0, from: starts.get(name) ?? 0, to: ends.get(name) ?? 0, repeated: true }
      )),
      nextGeneration: 0,
      started: true,
      notes: ["with offsets: equal, the flow refills a deleted target topic whenever it mirrors that topic"],
      processes: [],
      warnings: []
    }
  }
)

export interface ReplayRequest {
  readonly command: "replay"
  readonly flow: string | null
  readonly topic: string
  /** Null: every partition. */
  readonly partition: number | null
  readonly from: "earliest" | Bound
  /** The number of this replay of the topic. Null: the next one, unless the request repeats the latest. */
  readonly generation: number | null
  /** False: only report what would be replayed. */
  readonly yes: boolean
}

export interface ReplayedPartition {
  readonly partition: number
  readonly generation: number
  /** The source offsets in [from, to) get another copy. */
  readonly from: number
  readonly to: number
  /** An earlier command has requested this replay. */
  readonly repeated: boolean
}

export interface ReplayResult extends SendResult {
  readonly flow: string
  readonly targetTopic: string
  readonly partitions: ReadonlyArray<ReplayedPartition>
  /** The `--generation` that replays the topic once more. */
  readonly nextGeneration: number
  /** A process has moved the group. */
  readonly started: boolean
  /** The flow has mirrored no selected partition up to `--from`, so no request is stored. */
  readonly nothingToReplay?: boolean
  /** What the operator should know about the result. */
  readonly notes: ReadonlyArray<string>
}

export interface ReplayReport {
  readonly command: "replay"
  readonly topic: string
  /** False without `--yes`. */
  readonly requested: boolean
  readonly flows: ReadonlyArray<ReplayResult>
}

const POLL_MS = 250
/** A share group expires a frozen member after 45 seconds by default. */
const START_TIMEOUT_MS = 120_000
/** A process leaves the leader election group while it restarts the flow. If none is back after this time, none runs. */
const RESTART_MS = 15_000

const formatFrom = (from: ReplayRequest["from"]): string =>
  from === "earliest" ? from : "offset" in from ? String(from.offset) : new Date(from.timeMs).toISOString()

/** The source offsets that `--from` means, and the log start and end offsets. */
const resolveFrom = Effect.fnUntraced(function*(
  { clusters: { source }, mirrored }: TopicInFlow,
  partitions: ReadonlyArray<SourcePartition>,
  from: ReplayRequest["from"]
) {
  const starts = yield* listStartOffsets(source, [mirrored])
  const ends = yield* listHighWatermarks(source, [mirrored])
  const atTime = from !== "earliest" && "timeMs" in from
    ? yield* listOffsetsAtTime(source, [mirrored], from.timeMs)
    : null
  const offset = from !== "earliest" && "offset" in from ? from.offset : 0
  if (partitions.every((at) => offset > (ends.get(partitionNameOf(at)) ?? 0))) {
    const end = Math.max(...partitions.map((at) => ends.get(partitionNameOf(at)) ?? 0))
    return yield* refuse(`--from ${offset} is past the end offset of ${mirrored.source}, ${end}`)
  }
  const offsetsOf = (name: string) => {
    const logEnd = ends.get(name) ?? 0
    // The broker returns -1 if every record is older.
    const found = atTime?.get(name) ?? offset
    return { logStart: starts.get(name) ?? 0, logEnd, wanted: found < 0 ? logEnd : found }
  }
  const isEmpty = partitions.map((at) => offsetsOf(partitionNameOf(at))).every(({ logEnd, wanted }) => wanted >= logEnd)
  if (from === "earliest" || !isEmpty) return offsetsOf
  return yield* refuse(`there is nothing to replay: ${mirrored.source} has no record from ${formatFrom(from)} on`)
})

/** Identifies the latest requests, so that those of another command can be detected. */
const describeRequests = (records: ControlRecords, partitions: ReadonlyArray<SourcePartition>): string =>
  partitions.map((at) => findReplay(records, at)).map((replay) => [replay?.generation, replay?.requested]).join()

const assertGroupUnshared = Effect.fnUntraced(function*(config: ResolvedConfig, found: TopicInFlow) {
  const reason = yield* Effect.mapError(describeSharedGroup({ ...found, config }), ({ message }) =>
    refuse(
      `could not check whether others read in group ${found.flow.groupId}: ${message}. Fix that cause, and run this command again`
    ))
  if (reason === null) return
  return yield* refuse(`${reason}. Stop them, run this command again, and start them once the replay has started`)
})

/**
 * The partitions that the flow has not mirrored up to `--from`. They get no request: it would have to start at their present
 * position, and so duplicate the earlier records that the flow mirrors until the replay starts.
 */
const findLagging = Effect.fnUntraced(function*(
  { flow }: TopicInFlow,
  partitions: ReadonlyArray<SourcePartition & { readonly wanted: number; readonly next: number; readonly end: number }>
) {
  const lagging = partitions.filter(({ next, wanted }) => next < wanted)
  const unordered = lagging.find(({ end, wanted }) => end > wanted)
  if (unordered !== undefined && flow.deliveryGuarantee === "exactly-once") {
    const { next, partition } = unordered
    const name = partitionNameOf(unordered)
    return yield* refuse(
      `the flow has mirrored records of ${name} after --from, but not yet offset ${next}, so a replay would also duplicate records before --from. Let the flow catch up and run this command again, or use --partition ${partition} --from ${next}`
    )
  }
  return new Set(lagging.filter(({ end, wanted }) => end <= wanted).map(({ partition }) => partition))
})

const planReplay = Effect.fnUntraced(function*(config: ResolvedConfig, found: TopicInFlow, request: ReplayRequest) {
  const { flow, mirrored, sender } = found
  const { partition: only, topic, yes } = request
  if (only !== null) yield* assertPartition(mirrored, only)
  const { records } = sender
  if (!readHistory(records).source(mirrored).wasSeen) {
    return yield* refuse(`the flow has not mirrored ${topic} yet. topic.start sets where it begins`)
  }
  if (offsetModeOf(flow).resumesFromTarget) {
    const isWhole = request.from === "earliest" && only === null && request.generation === null
    const result: ReplayResult = yield* planEqualReplay(found, isWhole)
    return { apply: Effect.succeed(result) }
  }
  const all = listSourcePartitions(mirrored)
  const selected = all.filter(({ partition }) => only === null || partition === only)
  const offsetsOf = yield* resolveFrom(found, selected, request.from)
  const progressOf = yield* readMirroredParts(found, [mirrored], records)
  if (progressOf === null) return yield* refuse(`could not read ${ledgerTopicName(flow.name)}`)
  const target = yield* readReplayTarget(found, mirrored, records)

  const generationOf = (at: SourcePartition): number =>
    findGeneration(records, at, progressOf(at, offsetsOf(partitionNameOf(at))))
  const generation = Math.max(...all.map(generationOf)) + 1
  const requested = formatFrom(request.from)
  const isRepeat = (replay: Replay): boolean =>
    replay.requested === requested &&
    (request.generation === null
      ? writesTo(replay, target.id) && (target.hasRecords(replay.partition) || !target.hasDeleted(replay))
      : replay.generation === request.generation)
  const omitting = all.map((at) => findReplay(records, at)).find((one) => one?.omitsPartitions && isRepeat(one))
  /** The earlier request that this command repeats. It has no offsets in a partition that it left out. */
  const findRepeated = (at: SourcePartition): Replay | null => {
    const previous = findReplay(records, at)
    if (previous !== null && isRepeat(previous)) return previous
    if (!omitting || omitting.generation <= generationOf(at)) return null
    const isEmptied = request.generation === null && target.wasEmptied(at.partition)
    const { wanted } = offsetsOf(partitionNameOf(at))
    return isEmptied ? null : { ...omitting, partition: at.partition, from: wanted, to: wanted }
  }
  // A replay that waits to start keeps the flow from mirroring the topic, so its partitions do not advance.
  const advancing = selected.filter((at) => findRepeated(at) === null && findReplay(records, at)?.start !== null)
  const lagging = yield* findLagging(
    found,
    advancing.map((at) => {
      const offsets = offsetsOf(partitionNameOf(at))
      return { ...at, ...offsets, ...progressOf(at, offsets) }
    })
  )
  const { may, stateOf } = readCommands(records)
  const changes: Array<ControlRecord> = []
  const notes = new Set<string>()
  const stillLacks = `${target.name} was deleted, and will still lack the records before --from`
  const partitions = selected.map((at): ReplayedPartition => {
    const { partition } = at
    const earlier = findRepeated(at)
    if (earlier !== null) {
      if (target.hasDeleted(earlier)) notes.add(`${target.name} has since deleted records that this replay wrote`)
      return { partition, generation: earlier.generation, from: earlier.from, to: earlier.to, repeated: true }
    }
    const { logEnd, logStart, wanted } = offsetsOf(partitionNameOf(at))
    const progress = progressOf(at, { logStart, logEnd })
    const { next } = progress
    if (wanted > findUnmirrored(records, at, progress)) {
      notes.add("a partition that is not mirrored up to --from continues at its position")
    }
    if (lagging.has(partition)) {
      if (next > logStart && !target.isOriginal(partition)) notes.add(stillLacks)
      return { partition, generation: generationOf(at), from: next, to: next, repeated: false }
    }
    const first = Math.max(wanted, logStart)
    if (findEndOfOtherCopies(records, at, target) > first) {
      notes.add("the records from before the last reverse are not replayed")
    }
    const one = { at, generation, requested, wanted: first, omitsPartitions: lagging.size > 0 }
    const { earlierTargetId, from, to, ...planned } = planRequest(records, one, progress, target)
    changes.push(...planned.changes)
    if (wanted > 0 && wanted < logStart) notes.add("the source has deleted the first records from --from on")
    if (target.hasRecords(partition) && from < to) {
      notes.add(`${target.name} keeps its records, so its consumers get the replayed ones a second time`)
    }
    if (from > logStart) {
      notes.add(
        earlierTargetId === null
          ? stillLacks
          : "verify and promote will no longer compare the records before --from"
      )
    }
    return { partition, generation, from, to, repeated: false }
  })
  if (changes.length > 0 && request.generation !== null && request.generation !== generation) {
    return yield* refuse(`--generation is ${request.generation}, but the next replay of ${topic} is ${generation}`)
  }
  if (changes.length > 0) yield* assertGroupUnshared(config, found)
  if (!may("records", topic)) notes.add(`${topic} is ${stateOf(topic)}: nothing is written until resume`)
  const result: ReplayResult = {
    flow: flow.name,
    targetTopic: target.name,
    partitions,
    nextGeneration: changes.length > 0 && yes ? generation + 1 : generation,
    started: false,
    notes: [...notes],
    processes: [],
    warnings: []
  }
  if (lagging.size === selected.length) return { apply: Effect.succeed({ ...result, nothingToReplay: true }) }
  const awaited = selected.map((at) =>
    lagging.has(at.partition) || findRepeated(at) !== null ? findReplay(records, at)?.generation ?? 0 : generation
  )
  const apply = Effect.gen(function*() {
    if (!yes) return { ...result, started: changes.length === 0 && haveStarted(sender.records, selected) }
    const wasRunning = (yield* sender.processes)?.length !== 0
    const meanwhile =
      `another command has requested a replay of ${topic} meanwhile. Run this one again if it is still needed`
    yield* sender.order((now) =>
      describeRequests(now, selected) === describeRequests(records, selected)
        ? Effect.succeed(selectRequests(changes))
        : Effect.fail(refuse(meanwhile))
    )
    const sent = yield* sender.send(changes)
    const started = wasRunning || sent.processes.length > 0
      ? yield* awaitStart(sender, selected, awaited, makeCancelReplay(config.path, flow.name, topic))
      : haveStarted(sender.records, selected)
    return { ...result, ...sent, started }
  })
  return { apply }
})

const haveStarted = (records: ControlRecords, partitions: ReadonlyArray<SourcePartition>): boolean =>
  partitions.every((at) => findReplay(records, at)?.start !== null)

/** Returns false if no process runs, or the topic is promoted. */
const awaitStart = Effect.fnUntraced(function*(
  sender: CommandSender,
  partitions: ReadonlyArray<SourcePartition>,
  generations: ReadonlyArray<number>,
  cancel: CommandWords
) {
  const beganMs = yield* nowMs
  let seenMs = beganMs
  const check = Effect.gen(function*() {
    const records = yield* sender.read
    if (partitions.some((at, n) => (findReplay(records, at)?.generation ?? 0) < (generations[n] ?? 0))) {
      return yield* new CommandError({ what: "another command has cancelled the replay" })
    }
    if (haveStarted(records, partitions)) return true
    if (!readCommands(sender.records).may("replays", partitions[0]?.topic ?? "")) return false
    const now = yield* nowMs
    if (((yield* sender.processes)?.length ?? 0) > 0) seenMs = now
    if (now - seenMs > RESTART_MS) return false
    if (now - beganMs > START_TIMEOUT_MS) {
      return yield* makeAdvisedError(CommandError, {
        message: `the replay is stored, but has not started within ${
          START_TIMEOUT_MS / 1000
        } s. The flow's log and status give the reason. Until it starts, the flow mirrors nothing`,
        remedies: [{ text: "To withdraw it", command: cancel }]
      })
    }
    return null
  })
  return yield* pollForResult(check, POLL_MS)
})

/** Checks every flow before it changes one. */
export const replayTopic = Effect.fnUntraced(function*(config: ResolvedConfig, request: ReplayRequest) {
  const { command, topic, yes } = request
  const plans = yield* planInFlows(config, request, (found) => planReplay(config, found, request))
  return { command, topic, requested: yes, flows: yield* applyInFlows(plans) } satisfies ReplayReport
}, Effect.scoped)
