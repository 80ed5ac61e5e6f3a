/**
 * Detects target topics that were deleted and recreated (flow/state/routes.ts) while the source still retains their
 * records. The flow continues from its offsets, so the new topic lacks those records.
 *
 * A control record stores how far the flow had mirrored when it noticed. Every process reports the finding, also after
 * a restart, until the source has deleted those offsets too, or an operator has replayed them.
 *
 * With `on.target.recreated: refill`, the flow orders that replay itself (refill.ts).
 *
 * Ignores heartbeats, and a target topic to which the transforms have never sent a record.
 */
import { Effect } from "effect"
import { listReachableHighWatermarks, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { makeFullReplay } from "../../flow/findings/commandText.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { findReplay, listPausedReplays, planReplayStart, writesTo } from "../../flow/state/replays.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { addReplacements, readReplacements } from "../../integrity/replay/replaceCopy.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import {
  compareTargetIds,
  findLostCopies,
  hasStoredId,
  planEndOfLoss,
  planLostCopies,
  type TopicRoute
} from "../../flow/state/routes.ts"
import { dropsAll } from "../../mirror/transforms/routed.ts"
import { listFurtherRoutes } from "../../topics/namedRoutes.ts"
import { readWrittenTargets } from "./writtenTargets.ts"
import type { Facts } from "./facts.ts"
import { orderRefills, reportOrdered, reportWaiting } from "./refill.ts"
import type { Guard } from "./guard.ts"
import { isRetained, type MirroredOffsets, readMirroredOffsets } from "./mirroredOffsets.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { isUserCode } from "../../config/transforms.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { toTopicRoute } from "../../topics/storedTopics.ts"
import { findLowestStart } from "../../flow/state/starts.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

type WrittenTopic = MirroredTopic & TopicRoute

interface DamagedTopic extends MirroredTopic {
  /** The id that the target topic has now. */
  readonly targetId: string | undefined
  /** By partition: the source offset below which copies may be lost. */
  readonly offsets: ReadonlyArray<number>
}

/** Limits reads of offsets and of the ledger, because the topic refresh waits for them and a ledger can be long. */
const READ_TIMEOUT_MS = 10_000

/**
 * Returns the source offsets below which records may have gone to the deleted target topic. Uses the source's end offsets
 * after a timeout, and for topics that lanes may be writing, because their commits may trail their writes.
 */
const readLostOffsets = Effect.fnUntraced(function*(
  facts: Facts,
  topics: ReadonlyArray<MirroredTopic>,
  isIdle: (topic: MirroredTopic) => boolean
): Effect.fn.Return<MirroredOffsets, WireError> {
  const idle = topics.filter(isIdle)
  const mirrored = idle.length === 0 ? null : yield* readMirroredOffsets(facts, idle, () => true).pipe(
    Effect.timeout(READ_TIMEOUT_MS),
    Effect.orElseSucceed(() => null)
  )
  const { found: ends } = yield* listReachableHighWatermarks(facts.clusters.source, topics)
  return (topic) =>
    mirrored !== null && idle.includes(topic)
      ? mirrored(topic)
      : partitionNames(topic.source, topic.partitions).map((at) => ends.get(at) ?? Number.MAX_SAFE_INTEGER)
})

/** A replay into the current target topic restores the records from its start on. */
const dropReplayed = (
  records: ControlRecords,
  { source: topic, sourceId: topicId }: MirroredTopic,
  targetId: string | undefined,
  offsets: ReadonlyArray<number>
): ReadonlyArray<number> =>
  offsets.map((offset, partition) => {
    const replay = findReplay(records, { topic, topicId, partition })
    return replay !== null && writesTo(replay, targetId) ? Math.min(offset, replay.from) : offset
  })

/** A replay that had written nothing to the deleted target topic starts at the beginning of the new one. */
const moveUnwrittenReplays = (
  records: ControlRecords,
  { source: topic, sourceId: topicId }: MirroredTopic,
  targetId: string,
  lost: ReadonlyArray<number>
): ReadonlyArray<ControlRecord> =>
  lost.flatMap((offset, partition) => {
    const replay = findReplay(records, { topic, topicId, partition })
    if (replay === null || writesTo(replay, targetId) || offset > replay.from) return []
    return [planReplayStart(replay, { targetId, targetOffset: 0 })]
  })

/**
 * The offset map lists the copies in the deleted topic until a replay supersedes them, also after the source has deleted their
 * records. Only the control record shows that they are not in the new topic.
 */
const mayBeMapped = (records: ControlRecords, topic: DamagedTopic): boolean =>
  listSourcePartitions(topic).some((at) => {
    const replay = findReplay(records, at)
    return (topic.offsets[at.partition] ?? 0) > 0 && (replay === null || !writesTo(replay, topic.targetId))
  })

const describeRecreated = (
  { config, controlLog, flow }: Facts,
  { source, target }: MirroredTopic,
  targetId = "unknown"
): Finding => {
  // With the id in the message, a second recreation is logged too.
  const message =
    `target topic ${target} was deleted and recreated, so it lacks the records mirrored from ${source} before that. Its id is now ${targetId}. New records are mirrored, and verify lists the missing ones`
  const accept = { text: "To accept the loss, set on.target.recreated: continue" }
  const replay = {
    text: `A replay appends all that ${source} still has, also the records that ${target} has now. To start one`,
    command: makeFullReplay(config.path, flow.name, source)
  }
  const remedies = [
    ...flow.onTargetRecreated === "continue" ? [] : [accept],
    ...readCommands(controlLog.cached()).may("replays", source) ? [replay] : []
  ]
  return makeFinding("copy-incomplete", aboutTopic(source), message, { remedies })
}

/**
 * Compares the ids of the target topics with the stored ones. A new id counts only if it was read after the control records:
 * another process may have stored a later one since this refresh read the target's metadata.
 */
const readCopies = Effect.fnUntraced(function*(facts: Facts, routes: ReadonlyArray<WrittenTopic>) {
  const { clusters: { target }, controlLog } = facts
  const others = listFurtherRoutes(controlLog.cached(), facts.topics).map((topic) => topic.target)
  const listed = new Map([...yield* facts.targetTopics, ...yield* findTopics(target, others)])
  if (compareTargetIds(routes, listed, controlLog.cached()).replaced.length === 0) {
    return { existing: listed, seen: controlLog.cached(), replaced: [] }
  }
  const seen = yield* controlLog.read
  const existing = yield* findTopics(target, routes.map((topic) => topic.target))
  return { existing, seen, replaced: compareTargetIds(routes, existing, seen).replaced }
})

/** `compared` are the routes whose target's id is checked, and `written` those that lose records with their target. */
const listRoutes = ({ flow, topics }: Facts, known: ControlRecords) => {
  // A promoted topic is its clients' to recreate. The flow keeps the earlier id, so that it finds the new one after `resume`.
  const { stateOf } = readCommands(known)
  const isCompared = (route: WrittenTopic): boolean =>
    stateOf(route.source) !== "promoted" || !hasStoredId(route, known)
  const usual = topics.map(toTopicRoute)
  const rerouted = listFurtherRoutes(known, topics).map((one): WrittenTopic => ({ ...one, kind: "routed" }))
  const receiving = [...usual.filter((topic) => !dropsAll(flow, topic)), ...rerouted]
  return {
    compared: [...receiving, ...usual.filter((topic) => dropsAll(flow, topic) && hasStoredId(topic, known))]
      .filter(isCompared),
    written: receiving.filter((topic) => !isHeartbeatTopic(flow, topic.source))
  }
}

/**
 * Finds the target topics that have a new id. A refill of each is `ordered`, or is `waiting` to be ordered, or the topic stays
 * `unrefilled`. A waiting topic keeps its stored id, so that the next refresh finds it again.
 */
const detectAndRefill = Effect.fnUntraced(function*(facts: Facts, known: ControlRecords) {
  const { compared, written } = listRoutes(facts, known)
  const { existing, replaced, seen } = yield* readCopies(facts, compared)
  // With equal offsets, a new target topic gets all records again.
  const emptied = offsetModeOf(facts.flow).resumesFromTarget ? [] : written.filter((topic) => replaced.includes(topic))
  const findWritten = emptied.length === 0 ? () => null : yield* readWrittenTargets(facts)
  // Releases before 0.12.0 did not store the topics that a user's transform has chosen.
  const hasOneTarget = (topic: WrittenTopic): boolean =>
    !facts.flow.transforms.some(isUserCode) ||
    (findWritten(topic)?.values().every((name) => name === topic.target) ?? true)
  const { ordered, waiting } = yield* orderRefills(facts, emptied.filter(hasOneTarget), existing, seen)
  const hadCopies = (topic: WrittenTopic): boolean => findWritten(topic)?.has(topic.target) ?? true
  const dropWaiting = (routes: ReadonlyArray<WrittenTopic>) =>
    routes.filter((route) => !waiting.some(({ topic }) => topic === route))
  return {
    ordered,
    waiting,
    unrefilled: dropWaiting(emptied).filter((topic) => !ordered.includes(topic) && hadCopies(topic)),
    written: dropWaiting(written),
    idRecords: compareTargetIds(dropWaiting(compared), existing, seen).entries,
    findTargetId: (topic: MirroredTopic): string | undefined => existing.get(topic.target)?.id
  }
})

type Recreations = Effect.Success<ReturnType<typeof detectAndRefill>>

/** Lists the topics that have lost copies, now or according to a control record, without the offsets that a replay restores. */
const listDamaged = (
  known: ControlRecords,
  { findTargetId, unrefilled, written }: Recreations,
  lost: MirroredOffsets
): ReadonlyArray<DamagedTopic> => {
  const added = new Map(unrefilled.map((topic) => planLostCopies(topic, lost(topic))))
  return written.flatMap((topic) => {
    const offsets = findLostCopies(added, topic) ?? findLostCopies(known, topic)
    const targetId = findTargetId(topic)
    return offsets === undefined ? [] : [{ ...topic, targetId, offsets: dropReplayed(known, topic, targetId, offsets) }]
  })
}

/** A copy does not lack the records from before the flow's start. */
const dropUnwanted = (known: ControlRecords, topic: DamagedTopic): ReadonlyArray<number> =>
  listSourcePartitions(topic).map((at) => {
    const offset = topic.offsets[at.partition] ?? 0
    return offset > findLowestStart(known, at) ? offset : 0
  })

/** Reports each loss whose records the source still has, and deletes the control record of one that no longer matters. */
const reviewDamage = Effect.fnUntraced(
  function*(facts: Facts, known: ControlRecords, damaged: ReadonlyArray<DamagedTopic>) {
    const findings: Array<Finding> = []
    const records: Array<ControlRecord> = []
    if (damaged.length === 0) return { findings, records }
    const logStarts = (yield* listReachableStartOffsets(facts.clusters.source, damaged)).found
    for (const topic of damaged) {
      const isIncomplete = isRetained(topic, dropUnwanted(known, topic), logStarts)
      const { awaitsReplay } = readHistory(known).topic(topic.source)
      if (isIncomplete && !awaitsReplay) findings.push(describeRecreated(facts, topic, topic.targetId))
      if (isIncomplete || mayBeMapped(known, topic)) {
        const [key, value] = planLostCopies(topic, topic.offsets)
        if (known.get(key) !== value) records.push([key, value])
      } else records.push(planEndOfLoss(topic))
    }
    return { findings, records }
  }
)

export const makeTargetRecreated = (): Guard => {
  /** The topics that no lane of this run has written. Null in the first pass, which precedes all lanes. */
  let idle: ReadonlySet<string> | null = null
  return {
    task: "targets",
    subject: "for recreated target topics",
    when: "refresh",
    required: true,
    logLevel: "error",
    run: Effect.fnUntraced(function*(facts) {
      const recreations = yield* detectAndRefill(facts, facts.controlLog.cached())
      // These records include the refills that were just ordered.
      const known = facts.controlLog.cached()
      const { findTargetId, idRecords, ordered, unrefilled, waiting } = recreations
      const isAboutToStart = idle === null && facts.orderReplays !== undefined
      const isIdle = (topic: MirroredTopic): boolean => idle?.has(topic.source) ?? true
      const lost = unrefilled.length === 0 ? () => [] : yield* readLostOffsets(facts, unrefilled, isIdle)
      idle = listPausedReplays(known, facts.topics.filter(isIdle))

      const damage = yield* reviewDamage(facts, known, listDamaged(known, recreations, lost))
      const records = [
        ...unrefilled.flatMap((topic) => moveUnwrittenReplays(known, topic, findTargetId(topic) ?? "", lost(topic))),
        ...idRecords,
        ...damage.records
      ]
      if (facts.flow.onTargetRecreated === "continue") return { findings: [], accepted: damage.findings, records }

      const replacements = yield* readReplacements({ ...facts, records: known }, facts.topics, damage.findings)
      const losses = addReplacements(replacements, damage.findings)
      const refills = ordered.map(reportOrdered)
      const waits = waiting.map(reportWaiting)
      // A refill that is ordered at the start begins at once. From then on, the failover check reports it.
      return isAboutToStart
        ? { findings: [...losses, ...waits], accepted: refills, records }
        : { findings: [...losses, ...refills, ...waits], accepted: [], records }
    })
  }
}
