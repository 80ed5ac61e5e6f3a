/** Finds out on a topic's own keys whether a fingerprint gives the images of another one, or of a copy. The settings alone cannot show that. */
import { Effect } from "effect"
import { isUserCode } from "../../config/transforms.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { KeyFingerprint } from "../../flow/state/keyFingerprints.ts"
import { listEndOffsets, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { readRange } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { buildChain } from "../../mirror/transforms/build.ts"
import { IncompleteKeyMask } from "../../mirror/transforms/fields/unreadable.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import type { ReadProcessed } from "../../progress/lag/processedOffsets.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { openLogs, scanLog } from "../../topics/copies.ts"
import { makeImageFinder } from "../../topics/keyImages.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { endOf } from "../../util/offsetRanges.ts"

/** At each end of a topic. */
const END_RECORDS = 1_000
const MIN_PARTITION_RECORDS = 10
const FETCH_BYTES = 256 * 1024

export type ImageVerdict = "same" | "different" | { readonly unknown: string }

type SampledFlow = Pick<ConnectedFlow, "chain" | "clusters" | "flow">

/** Passes the oldest and the newest records of each partition to `visit`, until that returns false. By partition, `below` may end them earlier. */
const visitEnds = Effect.fnUntraced(function*(
  { clusters: { source: cluster }, flow }: SampledFlow,
  topic: MirroredTopic,
  visit: (record: Rec, partition: number) => Promise<boolean>,
  below: ReadonlyArray<number> = []
) {
  const committed = flow.isolationLevel === "read_committed"
  const reading = { cluster, committed, purpose: "key-sample", maxBytes: FETCH_BYTES, onProgress: () => {} }
  const starts = yield* listStartOffsets(cluster, [topic])
  const ends = yield* listEndOffsets(cluster, [topic], { readCommitted: committed })
  const count = Math.max(MIN_PARTITION_RECORDS, Math.ceil(END_RECORDS / topic.partitions))
  let isWanted = true
  for (const partition of partitionIndexes(topic.partitions)) {
    const name = partitionName(topic.source, partition)
    const [start, to] = [starts.get(name) ?? 0, Math.min(ends.get(name) ?? 0, below[partition] ?? Infinity)]
    for (const from of new Set([start, Math.max(start, to - count)])) {
      let left = count
      const range = { topic: topic.source, topicId: topic.sourceId, partition, from, to }
      yield* readRange(reading, range, async (records) => {
        for (const record of records.slice(0, left)) isWanted &&= await visit(record, partition)
        left -= records.length
        return isWanted && left > 0
      })
      if (!isWanted) return
    }
  }
})

export const compareImages = Effect.fnUntraced(
  function*(context: SampledFlow, topic: MirroredTopic, earlier: KeyFingerprint, own: KeyFingerprint) {
    const schemas = context.chain?.schemas ?? null
    const findEarlier = makeImageFinder(context.flow, topic, earlier, schemas)
    const findOwn = makeImageFinder(context.flow, topic, own, schemas)
    let verdict: ImageVerdict = { unknown: `${topic.source} has no record whose key the earlier settings can mask` }
    yield* visitEnds(context, topic, async (record) => {
      const [before, now] = [await findEarlier(record), await findOwn(record)]
      const outage = [before, now].find((outcome) => outcome.kind === "failed" && outcome.retriable)
      if (outage?.kind === "failed") {
        verdict = { unknown: outage.error.message }
        return false
      }
      // The copy has no image of a key on which the earlier masks fail.
      if (before.kind !== "keep") return true
      const { key } = before.record
      const isSame = now.kind === "keep" && (key === null || now.record.key?.equals(key) === true)
      verdict = isSame ? "same" : "different"
      return isSame
    })
    return verdict as ImageVerdict
  },
  Effect.catch(({ message }) => Effect.succeed<ImageVerdict>({ unknown: message }))
)

/** How many of a copy's newest records are searched: first a few, and more only if those have no image. */
const SEARCHED_RECORDS = [2_000, 200_000]
/** The magic byte and the schema id. */
const ID_BYTES = 5

/** With translate-ids, a key has another schema id in the copy. */
const toComparable = ({ schemas }: ResolvedFlow, key: Buffer): string =>
  key.toString("latin1", schemas?.mode === "translate-ids" && key[0] === 0 ? ID_BYTES : 0)

/** The images of some processed records, and the timestamps of the values among them that the transforms let pass. */
const sampleProcessed = Effect.fnUntraced(
  function*(context: SampledFlow, topic: MirroredTopic, fingerprint: KeyFingerprint, below: ReadonlyArray<number>) {
    const { flow } = context
    const schemas = context.chain?.schemas ?? null
    const findImage = makeImageFinder(flow, topic, fingerprint, schemas)
    const chain = buildChain(flow.transforms, { schemas })
    const names = { sourceTopic: topic.source, topic: nameBeforeRouting(topic) }
    const sample = { images: new Set<string>(), timestamps: new Set<bigint>(), outage: null as string | null }
    yield* visitEnds(context, topic, async (record, partition) => {
      const [image, outcome] = [await findImage(record), await chain?.apply({ ...record, ...names, partition })]
      for (const one of [image, outcome]) if (one?.kind === "failed" && one.retriable) sample.outage = one.error.message
      if (image.kind === "keep" && image.record.key !== null) {
        sample.images.add(toComparable(flow, image.record.key))
        // The releases that stored no fingerprint needed no key.format.
        const passes = outcome?.kind === "failed"
          ? outcome.error instanceof IncompleteKeyMask
          : outcome?.kind !== "drop"
        if (passes && record.value !== null) sample.timestamps.add(record.timestamp)
      }
      return sample.outage === null
    }, below)
    return sample
  }
)

/**
 * Compares a copy's keys with the images of source keys that the flow has processed. Returns null if there is no evidence.
 *
 * A copy may lack any record, because of its start, its retention or a filter. So a missing image counts only if the copy has a record
 * with the original's timestamp, and none of the other images either.
 */
export const probeCopy = Effect.fnUntraced(
  function*(
    context: SampledFlow & { readonly readProcessed: ReadProcessed },
    topic: MirroredTopic,
    copies: ReadonlyArray<string>,
    fingerprint: KeyFingerprint
  ) {
    const { clusters, flow, readProcessed } = context
    // The user's code may change any key.
    if (flow.transforms.some(isUserCode)) return null
    const below = (yield* readProcessed(topic)).map(endOf)
    const { images, outage, timestamps } = yield* sampleProcessed(context, topic, fingerprint, below)
    if (outage !== null) return { unknown: outage }
    if (timestamps.size === 0) return null
    const logs = [...(yield* openLogs(clusters.target, copies)).values()].flat()
    let [hasImage, hasTimestamp] = [false, false]
    for (const total of SEARCHED_RECORDS) {
      for (const log of logs) {
        yield* scanLog(log, log.stable - Math.ceil(total / logs.length), (records) => {
          hasImage ||= records.some(({ key }) => key !== null && images.has(toComparable(flow, key)))
          hasTimestamp ||= records.some(({ timestamp }) => timestamps.has(timestamp))
          return !hasImage
        })
        if (hasImage) return "same"
      }
    }
    return hasTimestamp ? "different" : null
  },
  // A flow need not be allowed to read its copies.
  (probe) => orIfDenied(probe, null),
  Effect.catch(({ message }) => Effect.succeed<ImageVerdict | null>({ unknown: message }))
)
