/**
 * Finds the deleted keys in a copy whose keys are masked, filtered or placed by key. It compares the copy's keys with the images of
 * the source's, over all partitions. A key counts as deleted if a new copy would not get it: the source has no record of it, only
 * values that a filter drops, or a tombstone that the flow has left out.
 */
import { Effect } from "effect"
import { isUserCode } from "../../config/transforms.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { Unavailable } from "../../flow/errors.ts"
import { listKeyFingerprints } from "../../flow/state/keyFingerprints.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { buildChain } from "../../mirror/transforms/build.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import { IN_COMMAND } from "../../mirror/transforms/fields/sourceSchemas.ts"
import { hasSecretsOf, makeImageFinder } from "../../topics/keyImages.ts"
import { MAX_KEYS } from "../../util/keyTable.ts"
import type { CompactedTopic, KeyedFlow } from "../configs/tombstones.ts"
import { openTransformSchemas } from "../schemas/transformSchemas.ts"
import {
  type ComparedFlow,
  compareLogs,
  type KeyDifferences,
  readIsProcessed,
  type ReadLog,
  readWholeLog
} from "./compareLogs.ts"

const NO_DIFFERENCES: KeyDifferences = { deleted: [], pendingSinceMs: Infinity }

const findUntraceableCause = ({ transforms }: ResolvedFlow, { otherTargets }: CompactedTopic): string => {
  const userCode = transforms.find(isUserCode)
  if (userCode !== undefined) return `transform "${userCode.name}" may change them`
  return otherTargets === undefined ? "the copy has other source topics or writers too" : "the flow splits the topic"
}

export const describeUntraceable = (flow: ResolvedFlow, topic: CompactedTopic): string =>
  `the keys in ${topic.target} cannot be traced to those of ${topic.source}, because ${
    findUntraceableCause(flow, topic)
  }`

/** With any other masks than those that have written the copy, each of its keys would seem deleted. */
const findFingerprint = ({ flow }: KeyedFlow, records: ControlRecords, topic: CompactedTopic) => {
  const stored = listKeyFingerprints(records, topic)
  const usable = stored.findLast((fingerprint) => hasSecretsOf(flow, fingerprint))
  if (usable !== undefined) return Effect.succeed(usable)
  const what = stored.length === 0
    ? `the flow has not stored how the keys in ${topic.target} are masked. Run it once with this release`
    : `the keys in ${topic.target} were masked with another hash.secret than this file has`
  return Effect.fail(new Unavailable({ what }))
}

const openIdMapping = Effect.fnUntraced(function*({ clusters, config, flow }: KeyedFlow, topic: CompactedTopic) {
  if (flow.schemas?.mode !== "translate-ids") return null
  const { openSchemaCheck } = yield* Effect.promise(() => import("../schemas/idCheck.ts"))
  const topics = [topic]
  return yield* openSchemaCheck(config, flow, { clusters, topics: () => topics })
})

export const compareDerivedCopy = Effect.fnUntraced(
  function*(parts: ComparedFlow, records: ControlRecords, topic: CompactedTopic) {
    const { clusters: { source, target }, config, flow } = parts
    if (topic.keys === "untraceable") return yield* new Unavailable({ what: describeUntraceable(flow, topic) })
    const copy = yield* findTopic(target, topic.target)
    if (copy === undefined || findTargetId(records, topic.target, topic.sourceId) === undefined) return NO_DIFFERENCES
    const schemas = yield* openTransformSchemas(config, flow, IN_COMMAND)
    const findImage = makeImageFinder(flow, topic, yield* findFingerprint(parts, records, topic), schemas)
    const mapping = yield* openIdMapping(parts, topic)
    const filtering = flow.transforms.slice(0, flow.transforms.findLastIndex(({ type }) => type === "Filter") + 1)
    const filters = buildChain(filtering, { schemas })
    const names = { sourceTopic: topic.source, topic: nameBeforeRouting(topic) }
    let failure: Unavailable | undefined

    /** A key without an image fails the comparison, because the copy may have it from a time when it had one. */
    const toImages = async (found: ReadonlyArray<Rec>, partition: number): Promise<ReadonlyArray<Rec>> => {
      const mapped = (await mapping?.mapIds(topic.source, found, () => false))?.records ?? found
      const images: Array<Rec> = []
      for (const record of mapped) {
        if (record.value !== null && (await filters?.apply({ ...record, ...names, partition }))?.kind === "drop") {
          continue
        }
        const outcome = await findImage(record)
        if (outcome.kind === "keep") images.push({ ...record, key: outcome.record.key })
        if (outcome.kind !== "failed") continue
        const where = `${partitionName(topic.source, partition)} offset ${record.offset}`
        failure ??= new Unavailable({ what: `${where} cannot be masked: ${outcome.error.message}` })
      }
      return images
    }
    const readSource: ReadLog<WireError | Unavailable> = Effect.fnUntraced(function*(visit) {
      const committed = flow.isolationLevel === "read_committed"
      for (const partition of partitionIndexes(topic.partitions)) {
        const at = { topic: topic.source, topicId: topic.sourceId, partition }
        yield* readWholeLog(
          source,
          at,
          committed,
          (found) => toImages(found, partition).then((images) => visit(images, partition))
        )
        if (failure !== undefined) return yield* failure
      }
    })
    const readTarget: ReadLog = (visit) =>
      Effect.forEach(
        partitionIndexes(copy.partitions.length),
        (partition) =>
          readWholeLog(
            target,
            { topic: copy.name, topicId: copy.id, partition },
            true,
            (found) => visit(found, partition)
          ),
        { discard: true }
      )
    const isTargetOnly = ({ timestamp }: Rec): boolean => topic.readAtMs - Number(timestamp) > topic.retentionMs
    const isProcessed = yield* readIsProcessed(parts, topic, copy)
    const compared = compareLogs({ readSource, readTarget, isProcessed, isTargetOnly, maxKeys: MAX_KEYS })
    return yield* Effect.raceFirst(compared, mapping?.awaitFailure ?? Effect.never)
  },
  Effect.scoped
)
