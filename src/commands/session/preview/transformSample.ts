/** Takes a few source records through the steps of a lane: loop prevention, the translation of schema ids, and the transforms. */
import { Effect } from "effect"
import { type PartitionRange, readRange } from "../../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { EMPTY_CHAIN, failUnlessDropped, type TransformChain } from "../../../mirror/transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "../../../mirror/transforms/transform.ts"
import type { MappedRecord, MappedRecords } from "../../../sync/schemas/idCheck.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import { spareHeartbeats } from "../../../topics/heartbeatContents.ts"
import { needsProvenance, withProvenance } from "../../../topics/provenance.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"

const FETCH_BYTES = 256 * 1024

export type SampleContext = ConnectedFlow & { readonly topics: ReadonlyArray<MirroredTopic> }

export interface SampledRange extends PartitionRange {
  /** The target topic before transforms. */
  readonly target: string
}

export interface TransformedRecord {
  /** It has its source topic. */
  readonly record: MirrorRecord
  /** Null if the transforms were not called. */
  readonly outcome: TransformOutcome | null
  /** Present if the record could not be given the schema ids that `run` would give it. */
  readonly whyUntranslated?: string
}

export const isCommitted = ({ flow }: SampleContext): boolean => flow.isolationLevel === "read_committed"

const readFirst = Effect.fnUntraced(function*(context: SampleContext, range: SampledRange, count: number) {
  const reading = {
    cluster: context.clusters.source,
    committed: isCommitted(context),
    purpose: "check-sample",
    maxBytes: FETCH_BYTES,
    onProgress: () => {}
  }
  const records: Array<Rec> = []
  yield* readRange(reading, range, (fetched) => {
    records.push(...fetched.slice(0, count - records.length))
    return records.length < count
  })
  return records
})

interface TranslatedRecords extends MappedRecords {
  /** Why the `untranslated` records have the source's ids. */
  readonly reason?: string
}

/** `check` writes to no registry, so a schema that `run` would copy first has no id on the target. */
const translateIds = Effect.fnUntraced(
  function*({ clusters, config, flow, topics }: SampleContext, topic: string, records: ReadonlyArray<Rec>) {
    const { openSchemaCheck } = yield* Effect.promise(() => import("../../../sync/schemas/idCheck.ts"))
    const { awaitFailure, mapIds } = yield* openSchemaCheck(config, flow, { clusters, topics: () => topics })
    const mapped = yield* Effect.raceFirst(Effect.promise(() => mapIds(topic, records, () => false)), awaitFailure)
    const reason = `its schema has no id on "${flow.target}" yet, and gets one when the flow runs`
    return { ...mapped, reason } satisfies TranslatedRecords
  },
  Effect.scoped,
  (translate, _context, _topic, records) =>
    Effect.catch(translate, ({ message }) =>
      Effect.succeed<TranslatedRecords>({
        records,
        untranslated: new Set(records),
        reason: `its schema ids could not be translated: ${message}`
      }))
)

/** The report decodes a copy with the source's schemas, and the user's code returns a record without the ids that lead there. */
const keepIds = (outcome: TransformOutcome, { translatedIds }: MappedRecord): TransformOutcome =>
  outcome.kind === "keep" ? { ...outcome, record: { ...outcome.record, translatedIds } } : outcome

/** Transforms the first `count` records of a range. The built-in transforms do the same with any id, so only a result that `isShown` needs it. */
export const transformFirst = Effect.fnUntraced(
  function*(context: SampleContext, range: SampledRange, count: number, { isShown = false } = {}) {
    const { clusters, config, flow } = context
    const { partition, target, topic } = range
    const transforms = spareHeartbeats(flow, target, context.chain) ?? EMPTY_CHAIN
    const originals = yield* readFirst(context, range, count)
    // The user's code may look an id up in the target's registry, where the source's id means another schema.
    const hasUserCode = context.chain?.steps?.some(({ concurrency }) => concurrency !== undefined) ?? false
    const translates = flow.schemas?.mode === "translate-ids" && (isShown || hasUserCode)
    const { failures, reason, records, untranslated }: TranslatedRecords = translates
      ? yield* translateIds(context, topic, originals)
      : { records: originals }

    const transform = async (original: Rec, translated: MappedRecord): Promise<TransformedRecord> => {
      const record = { ...original, partition, topic, sourceTopic: topic }
      const whyUntranslated = untranslated?.has(original) === true ? reason : undefined
      const failure = failures?.get(original)
      if (whyUntranslated !== undefined && hasUserCode) return { record, outcome: null, whyUntranslated }
      // Loop prevention comes first, and may remove a header.
      const steps: TransformChain = {
        apply: (admitted) => {
          if (failure !== undefined) return failUnlessDropped(transforms, admitted, failure)
          const headers = admitted.headers.map((header) =>
            translated.headers[original.headers.indexOf(header)] ?? header
          )
          return transforms.apply({ ...admitted, ...translated, headers })
        }
      }
      const chain = needsProvenance(config, flow, clusters, topic) ? withProvenance(steps, clusters, topic) : steps
      const outcome = await chain.apply({ ...record, topic: target })
      return { record, outcome: keepIds(outcome, translated), ...whyUntranslated !== undefined && { whyUntranslated } }
    }
    return yield* Effect.forEach(
      originals,
      (original, n) => Effect.promise(() => transform(original, records[n] as MappedRecord))
    )
  }
)
