/** Finds out on a topic's own keys whether two fingerprints give the same images. The settings alone cannot show that. */
import { Effect } from "effect"
import type { KeyFingerprint } from "../../flow/state/keyFingerprints.ts"
import { listEndOffsets, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { readRange } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { makeImageFinder } from "../../topics/keyImages.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

/** At each end of a topic. */
const END_RECORDS = 1_000
const MIN_PARTITION_RECORDS = 10
const FETCH_BYTES = 256 * 1024

export type ImageVerdict = "same" | "different" | { readonly unknown: string }

type SampledFlow = Pick<ConnectedFlow, "chain" | "clusters" | "flow">

/** Passes the oldest and the newest records of each partition to `visit`, until that returns false. */
const visitEnds = Effect.fnUntraced(function*(
  { clusters: { source: cluster }, flow }: SampledFlow,
  topic: MirroredTopic,
  visit: (record: Rec) => Promise<boolean>
) {
  const committed = flow.isolationLevel === "read_committed"
  const reading = { cluster, committed, purpose: "key-sample", maxBytes: FETCH_BYTES, onProgress: () => {} }
  const starts = yield* listStartOffsets(cluster, [topic])
  const ends = yield* listEndOffsets(cluster, [topic], { readCommitted: committed })
  const count = Math.max(MIN_PARTITION_RECORDS, Math.ceil(END_RECORDS / topic.partitions))
  let isWanted = true
  for (const partition of partitionIndexes(topic.partitions)) {
    const name = partitionName(topic.source, partition)
    const [start, to] = [starts.get(name) ?? 0, ends.get(name) ?? 0]
    for (const from of new Set([start, Math.max(start, to - count)])) {
      let left = count
      const range = { topic: topic.source, topicId: topic.sourceId, partition, from, to }
      yield* readRange(reading, range, async (records) => {
        for (const record of records.slice(0, left)) isWanted &&= await visit(record)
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
