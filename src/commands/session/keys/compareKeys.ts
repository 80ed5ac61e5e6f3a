/** Compares the keys of compacted topics. Unlike `verify`, it reads both logs whole, whichever direction wrote them. */
import { Effect } from "effect"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import { oppositeOf } from "../../../config/reverseFlow.ts"
import { listCuts } from "../../../flow/state/cuts.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { needsKeyComparison, reportComparedKeys } from "../../../checks/failover/keyFindings.ts"
import { aboutTopic, makeFinding } from "../../../flow/findings/finding.ts"
import { findWriter, readOppositeRecords, readOtherFlows } from "../../../topics/otherFlows.ts"
import { type CompactedTopic, type KeyedFlow, readCompactedTopics } from "../../../sync/configs/tombstones.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { partitionIndexes } from "../../../kafka/wire/partitionName.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import { knownOr, type Observed, requireKnown, toKnown } from "../../../flow/findings/observed.ts"
import { listUsedTopics, type TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isComparable } from "../../../checks/failover/topicInventory.ts"
import type { ReadContext } from "../context.ts"
import { MAX_KEYS } from "../../../util/keyTable.ts"
import { makeProcessedReader } from "../../../progress/lag/processedOffsets.ts"
import {
  type ComparedFlow,
  compareLogs,
  type KeyDifferences,
  readIsProcessed,
  readWholeLog,
  toCheck
} from "../../../sync/keys/compareLogs.ts"
import { compareDerivedCopy } from "../../../sync/keys/derivedCopy.ts"
import { ZERO_UUID } from "../../../kafka/wire/protocol/schema.ts"
import { planTombstoneCheck } from "../../../flow/state/comparisons.ts"
import { findStartOffsets } from "../../../flow/state/starts.ts"

const CONCURRENCY = 4

/** What the comparisons of one flow's topics share. */
interface KeyContext extends ComparedFlow {
  readonly records: ControlRecords
  /** The opposite direction's control records. */
  readonly opposite: Observed<ControlRecords>
  readonly otherFlows: ReturnType<typeof readOtherFlows>
}

export const readKeyContext = Effect.fnUntraced(
  function*(parts: KeyedFlow, records: ControlRecords, topics: ReadonlyArray<CompactedTopic>) {
    const { clusters: { source, target }, flow } = parts
    const context: KeyContext = {
      ...parts,
      records,
      readProcessed: yield* makeProcessedReader(parts),
      opposite: topics.some(({ check }) => check.turn > 0)
        ? yield* readOppositeRecords(flow, source)
        : toKnown(new Map()),
      otherFlows: yield* Effect.cached(readOtherFlows(target, { except: [flow.name], countsHidden: true }))
    }
    return context
  }
)

/** With translate-ids, a key has other bytes on the target. `mapIds` gives it the source's. */
const openKeyMapping = Effect.fnUntraced(function*({ config, flow }: KeyedFlow, topic: MirroredTopic) {
  if (flow.schemas?.mode !== "translate-ids") return null
  const { openSchemaCheck } = yield* Effect.promise(() => import("../../../sync/schemas/idCheck.ts"))
  const topics = [topic]
  return yield* openSchemaCheck(config, oppositeOf(flow), { topics: () => topics })
})

/** The target's records that have expired on the source, or never reached it: from before the flow's start, or stranded. */
const findTargetOnly = (context: KeyContext, topic: CompactedTopic, targetId: string) => {
  const opposite = knownOr(context.opposite, new Map<string, string>())
  const starts = findStartOffsets(opposite, targetId)
  const cut = listCuts(opposite).findLast(({ topicId }) => topicId === targetId)
  const openings = findOpenings(context.records, topic)
  return (partition: number) => {
    const flowStart = starts[partition] ?? 0
    const strandedFrom = cut === undefined ? Infinity : cut.sourceOffsets[partition] ?? 0
    const strandedTo = openings === null ? Infinity : openings[partition]?.targetOffset ?? 0
    return ({ offset, timestamp }: Rec): boolean =>
      offset < flowStart || (offset >= strandedFrom && offset < strandedTo) ||
      topic.readAtMs - Number(timestamp) > topic.retentionMs
  }
}

const comparePartitions = Effect.fnUntraced(
  function*(parts: KeyContext, topic: CompactedTopic) {
    const { clusters: { source, target }, flow } = parts
    const copy = yield* findTopic(target, topic.target)
    if (copy === undefined) return { deleted: [], pendingSinceMs: Infinity }
    const isTargetOnlyIn = findTargetOnly(parts, topic, copy.id)
    const isProcessed = yield* readIsProcessed(parts, topic, copy)
    const mapping = yield* openKeyMapping(parts, topic)
    const compare = (partition: number) => {
      const onSource = { topic: topic.source, topicId: topic.sourceId, partition }
      const onTarget = { topic: copy.name, topicId: copy.id, partition }
      return compareLogs({
        maxKeys: MAX_KEYS,
        isTargetOnly: isTargetOnlyIn(partition),
        isProcessed,
        readSource: (visit) =>
          readWholeLog(source, onSource, flow.isolationLevel === "read_committed", (found) => visit(found, partition)),
        readTarget: (visit) =>
          readWholeLog(
            target,
            onTarget,
            true,
            (found) =>
              mapping?.mapIds(copy.name, found, () => false).then((mapped) => visit(mapped.records, partition)) ??
                visit(found, partition)
          )
      })
    }
    const partitions = partitionIndexes(Math.min(topic.partitions, copy.partitions.length))
    const compareAll = Effect.forEach(partitions, compare, { concurrency: CONCURRENCY })
    const found = yield* Effect.raceFirst(compareAll, mapping?.awaitFailure ?? Effect.never)
    return {
      deleted: found.flatMap(({ deleted }) => deleted),
      pendingSinceMs: Math.min(...found.map(({ pendingSinceMs }) => pendingSinceMs))
    }
  },
  Effect.scoped
)

/**
 * Another flow's keys are not on this flow's source, and would be taken for deleted ones. So would the stranded keys that only the
 * opposite direction's records show. Returns why one of the two cannot be ruled out, or null.
 */
const checkOtherKeys = Effect.fnUntraced(function*({ opposite, otherFlows }: KeyContext, { target }: MirroredTopic) {
  // Without an id, every route to the name counts.
  const writer = findWriter(yield* otherFlows, { name: target, id: ZERO_UUID })
  if (!writer.isKnown) return writer.reason
  if (writer.value !== null) {
    return yield* new CommandError({ what: `flow ${writer.value.flow} also writes to ${target}` })
  }
  return opposite.isKnown ? null : opposite.reason
})

/** `check`: the result, to be stored. `whyUncertain`: the keys may only be reported, and not deleted. */
export const compareKeys = Effect.fnUntraced(
  function*(parts: KeyContext, topic: CompactedTopic) {
    const found: KeyDifferences = topic.keys === "same"
      ? yield* comparePartitions(parts, topic)
      : yield* compareDerivedCopy(parts, parts.records, topic)
    const whyUncertain = found.deleted.length > 0 ? yield* checkOtherKeys(parts, topic) : null
    return { deleted: found.deleted, check: toCheck(topic, found), whyUncertain }
  }
)

/** Compares those topics in use that may have missed a tombstone. The caller stores `checks`, unless it is a dry run. */
export const compareDoubtfulKeys = Effect.fnUntraced(function*(
  { config, onStep, reader }: ReadContext,
  snapshot: TopicSnapshot,
  records: ControlRecords
) {
  const parts = { config, flow: snapshot.flow, clusters: yield* requireKnown(reader.clusters) }
  const topics = listUsedTopics(snapshot).filter(isComparable)
  const doubtful = (yield* readCompactedTopics(parts, records, topics)).filter(needsKeyComparison)
  if (doubtful.length > 0) onStep("comparing the keys of compacted topics")
  const context = yield* readKeyContext(parts, records, doubtful)
  const results = yield* Effect.forEach(doubtful, (topic) =>
    Effect.match(compareKeys(context, topic), {
      onSuccess: ({ check }) => ({
        checks: [planTombstoneCheck(topic.source, check)],
        findings: check.deletedKeys === 0
          ? []
          : [reportComparedKeys(parts.config.path, parts.flow, topic, check.deletedKeys)]
      }),
      onFailure: ({ message: reason }) => {
        const message = `${topic.source} may have missed tombstones, and its keys could not be compared: ${reason}`
        return { checks: [], findings: [makeFinding("keys-not-compared", aboutTopic(topic.source), message)] }
      }
    }))
  return { checks: results.flatMap(({ checks }) => checks), findings: results.flatMap(({ findings }) => findings) }
})
