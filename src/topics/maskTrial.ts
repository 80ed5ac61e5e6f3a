/**
 * Tries a flow's masks on the records of one topic, to prove that each hides something there. `run` and `check` both use it.
 *
 * Only a mask that lists the `fields` to hide needs that proof, because a wrong path would let everything pass. One record is enough,
 * because a field may be optional. The control topic stores the proof, so it is needed once.
 */
import { Effect, Schema } from "effect"
import { isUserCode } from "../config/transforms.ts"
import type { ResolvedFlow, TransformSpec } from "../config/types.ts"
import { type ControlRecord, defineKind, withTopic } from "../flow/control/recordKind.ts"
import type { Remedy } from "../flow/findings/finding.ts"
import { listEndOffsets, listStartOffsets } from "../kafka/admin/listOffsets.ts"
import { readRange } from "../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../kafka/wire/batch/records.ts"
import { partitionIndexes, partitionName } from "../kafka/wire/partitionName.ts"
import { MaskCounts } from "../metrics/maskCounts.ts"
import { makeBuiltin } from "../mirror/transforms/builtin.ts"
import { makeChain, type TransformChain } from "../mirror/transforms/chain.ts"
import { addPredicate } from "../mirror/transforms/predicates.ts"
import { RetriesExhausted } from "../mirror/transforms/retries.ts"
import { nameBeforeRouting } from "../mirror/transforms/routed.ts"
import { hasTopicPredicate, type TopicTransform, traceTransforms } from "../mirror/transforms/topicTransforms.ts"
import type { MirrorRecord, TransformStep } from "../mirror/transforms/transform.ts"
import { between, EMPTY, type RangeSet, subtract, union } from "../util/offsetRanges.ts"
import { pluralize } from "../util/plural.ts"
import { listFirst, splitList } from "../util/text.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { needsProvenance, withProvenance } from "./provenance.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { suggestExemption, toNamePattern, type UnmatchedMask, makeMaskRefusal } from "./unmatchedMasks.ts"

/** By source topic, its id and the transform: the path that has matched. Nothing reads `predicate`, but a rollback needs it. */
export const MaskProofRecord = defineKind(
  "mask-proof",
  Schema.Tuple([Schema.String, Schema.String, Schema.String]),
  Schema.fromJsonString(Schema.Struct({ path: Schema.NullOr(Schema.String), predicate: Schema.NullOr(Schema.String) })),
  withTopic("source topic", 0)
)

/** How many records are tried at each end of a topic. The user's code may call a service, so it gets fewer. */
const END_RECORDS = 10_000
const END_RECORDS_FOR_USER_CODE = 200
const MIN_PARTITION_RECORDS = 10
const FETCH_BYTES = 256 * 1024

export interface TrialRange {
  readonly partition: number
  readonly from: number
  /** Exclusive. */
  readonly to: number
}

interface TriedMask extends TopicTransform {
  readonly paths: ReadonlyArray<string>
  isProven: boolean
  /** The records that would have been mirrored with nothing hidden. */
  misses: number
}

const listTriedMasks = (flow: ResolvedFlow, topic: MirroredTopic): ReadonlyArray<TriedMask> =>
  traceTransforms(flow, nameBeforeRouting(topic)).flatMap((traced) => {
    const { selects, spec } = traced
    const paths = splitList(spec.params.get("fields"))
    if (paths.length === 0 || selects === "none" || isHeartbeatTopic(flow, topic.source)) return []
    return [{ ...traced, paths, isProven: false, misses: 0 }]
  })

const suggestPassing = (spec: TransformSpec, seen: string): Remedy => {
  const { name, negate, predicate } = spec
  if (predicate === null) return suggestExemption(name, seen)
  const condition = "If the topic has nothing to mask"
  if (!hasTopicPredicate(spec)) return { text: `${condition}, mirror it in a flow without this transform` }
  const setting = `predicates.${predicate.name}.pattern`
  const pattern = predicate.params.get("pattern")
  return negate
    ? { text: `${condition}, let it pass unchanged: set ${setting}: ${pattern}|${toNamePattern(seen)}` }
    : { text: `${condition}, take it out of ${setting}, or remove the transform if no other topic needs it` }
}

const suggestPaths = ({ name }: TransformSpec): ReadonlyArray<Remedy> => [
  { text: `If the field is elsewhere, such as under payload, correct the path in transforms.${name}.fields` },
  { text: `If the field is rare, replace fields with transforms.${name}.keep, which lists the fields that may pass` }
]

export class MaskTrial {
  /** It is replaced when the topic grows. */
  topic: MirroredTopic
  /** Why a user's transform could not be called in the last read. */
  outage: string | null = null
  readonly #context: ConnectedFlow
  readonly #masks: ReadonlyArray<TriedMask>
  /** By partition, the offsets that were tried. */
  readonly #tried = new Map<number, RangeSet>()
  /** The masks that have let the current record pass. */
  readonly #passed = new Set<TriedMask>()
  readonly #proofs: Array<ControlRecord> = []
  #chain: TransformChain | null = null

  /** The trial calls the user's code through `context.chain`, and has its own built-in transforms, which count into no metric. */
  constructor(context: ConnectedFlow, topic: MirroredTopic) {
    this.topic = topic
    this.#context = context
    this.#masks = listTriedMasks(context.flow, topic)
  }

  /** True once every mask has its proof, from this trial or from the control topic. */
  get isProven(): boolean {
    return this.#masks.every((mask) => this.#hasProof(mask))
  }

  /** True if a record was found that a mask without a proof would let pass. */
  get hasMisses(): boolean {
    return this.#masks.some((mask) => mask.misses > 0 && !this.#hasProof(mask))
  }

  hasTried({ from, partition, to }: TrialRange): boolean {
    return subtract(between(from, to), this.#tried.get(partition) ?? EMPTY).length === 0
  }

  /** Removes and returns the proofs that have not been stored. */
  takeProofs(): ReadonlyArray<ControlRecord> {
    return this.#proofs.splice(0)
  }

  /** One entry for each mask that keeps the topic from being mirrored. */
  listUnproven(): ReadonlyArray<UnmatchedMask> {
    const { source } = this.topic
    return this.#masks.filter((mask) => mask.misses > 0 && !this.#hasProof(mask)).map((mask) => {
      const { misses, names: [seen = source], paths, spec } = mask
      const why = `no field is at ${listFirst(paths, 5)} in the ${pluralize(misses, "record")} tried`
      const message =
        `transform "${spec.name}" would hide nothing in ${source}: ${why}. The topic is not mirrored until a record matches`
      const remedies = [...suggestPaths(spec), suggestPassing(spec, seen)]
      return makeMaskRefusal({ transform: spec.name, source, seen }, message, remedies)
    })
  }

  /** Tries the newest and the oldest records of each partition, except those that were tried before. */
  readonly tryEnds = Effect.fnUntraced({ self: this }, function*(this: MaskTrial) {
    if (this.isProven) return
    const { clusters: { source }, flow } = this.#context
    const { topic } = this
    const starts = yield* listStartOffsets(source, [topic])
    const ends = yield* listEndOffsets(source, [topic], { readCommitted: flow.isolationLevel === "read_committed" })
    const total = this.#listSpecs().some(isUserCode) ? END_RECORDS_FOR_USER_CODE : END_RECORDS
    const count = Math.max(MIN_PARTITION_RECORDS, Math.ceil(total / topic.partitions))
    for (const partition of partitionIndexes(topic.partitions)) {
      const name = partitionName(topic.source, partition)
      const [start, end] = [starts.get(name) ?? 0, ends.get(name) ?? 0]
      yield* this.tryRange({ partition, from: Math.max(start, end - count), to: end })
      yield* this.tryRange({ partition, from: start, to: Math.min(end, start + count) })
    }
  })

  readonly tryRange = Effect.fnUntraced({ self: this }, function*(this: MaskTrial, range: TrialRange) {
    const { clusters, flow } = this.#context
    const { partition } = range
    const at = { topic: this.topic.source, topicId: this.topic.sourceId, partition }
    const reading = {
      cluster: clusters.source,
      committed: flow.isolationLevel === "read_committed",
      purpose: "mask-trial",
      maxBytes: FETCH_BYTES,
      onProgress: () => {}
    }
    for (const { first, last } of subtract(between(range.from, range.to), this.#tried.get(partition) ?? EMPTY)) {
      if (this.isProven || this.outage !== null) return
      const onRecords = (records: ReadonlyArray<Rec>) => this.#tryRecords(records, partition)
      yield* readRange(reading, { ...at, from: first, to: last + 1 }, onRecords)
      if (this.outage === null) {
        this.#tried.set(partition, union(this.#tried.get(partition) ?? EMPTY, [{ first, last }]))
      }
    }
  })

  #toKey({ spec }: TriedMask): readonly [string, string, string] {
    return [this.topic.source, this.topic.sourceId, spec.name]
  }

  #hasProof(mask: TriedMask): boolean {
    if (mask.isProven) return true
    const stored = MaskProofRecord.get(this.#context.controlLog.cached(), this.#toKey(mask))
    return mask.isProven = mask.paths.includes(stored?.path ?? "")
  }

  /** Returns false if the trial need not or cannot continue. */
  async #tryRecords(records: ReadonlyArray<Rec>, partition: number): Promise<boolean> {
    const { apply } = this.#chain ??= this.#buildChain()
    const topic = nameBeforeRouting(this.topic)
    for (const record of records) {
      this.#passed.clear()
      const outcome = await apply({ ...record, partition, topic, sourceTopic: this.topic.source })
      if (this.#masks.every(({ isProven }) => isProven)) return false
      if (outcome.kind === "failed" && (outcome.retriable || outcome.error instanceof RetriesExhausted)) {
        this.outage = `transform "${outcome.transform}" failed at offset ${record.offset}: ${outcome.error.message}`
        return false
      }
      // A record that is dropped or fails is not mirrored.
      if (outcome.kind !== "keep") continue
      for (const mask of this.#passed) mask.misses++
    }
    return true
  }

  /** The transforms to run. The user's code after the last mask is not called. */
  #listSpecs(): ReadonlyArray<TransformSpec> {
    const { transforms } = this.#context.flow
    const last = transforms.findLastIndex((spec) => this.#masks.some((mask) => mask.spec === spec))
    const end = transforms.findIndex((spec, n) => n > last && isUserCode(spec))
    return end < 0 ? transforms : transforms.slice(0, end)
  }

  #buildChain(): TransformChain {
    const { chain: opened, clusters, config, flow } = this.#context
    const chain = makeChain(
      this.#listSpecs().map((spec, n) => {
        if (isUserCode(spec)) return opened?.steps?.[n] as TransformStep
        const mask = this.#masks.find((one) => one.spec === spec)
        return mask === undefined
          ? addPredicate(makeBuiltin(spec, undefined, opened?.schemas), spec, opened?.schemas)
          : this.#observe(mask)
      })
    )
    const { source } = this.topic
    // A record that came from the target has been masked there, and is not mirrored back.
    return needsProvenance(config, flow, clusters, source) ? withProvenance(chain, clusters, source) : chain
  }

  #observe(mask: TriedMask): TransformStep {
    const counts = new MaskCounts()
    const schemas = this.#context.chain?.schemas
    const { apply, name } = makeBuiltin(mask.spec, counts, schemas)
    const observe = (record: MirrorRecord) => {
      // A tombstone has no fields, so it proves nothing and may pass.
      if (record.value === null) return record
      const masked = apply(record)
      const path = counts.list().flatMap((one) => one.paths).find(({ matched }) => matched > 0)?.path
      if (path === undefined) this.#passed.add(mask)
      else if (!mask.isProven) {
        mask.isProven = true
        this.#proofs.push(MaskProofRecord.make(this.#toKey(mask), { path, predicate: null }))
      }
      return masked
    }
    return addPredicate({ name, apply: observe }, mask.spec, schemas)
  }
}
