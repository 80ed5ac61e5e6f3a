/**
 * Schema ids in a lane: holds a delivery back until the target has its schemas. With `translate-ids`, it then copies the delivery
 * with the target's ids. With `preserve-ids`, it only reads the ids, so the batches still pass through.
 *
 * Invariants
 * 1. A delivery is copied only after every id in it has a mapping or a verdict, and a mapping exists only after the target
 *    has the schema. Otherwise the whole delivery waits in the lane's queue, which uses up no delivery attempts.
 * 2. Lookups run in the background, one at a time for each partition. Lanes wait for them only within `WaitBudget`.
 * 3. A delivery without ids is copied with the flow's own chain, so its batches can pass through.
 */
import { Effect, Fiber, Result, type Scope } from "effect"
import { contains, rangeSet } from "../../util/offsetRanges.ts"
import { RawRecords } from "../../kafka/wire/batch/rawRecords.ts"
import { Scratch } from "../../kafka/wire/batch/scratch.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { yieldIfDue } from "../../mirror/copy/yieldEventLoop.ts"
import type { CopyProblem, InterceptCopy } from "../../mirror/laneContext.ts"
import { tryReading } from "../../mirror/prepare.ts"
import { type Delivery, lastOffsetOf } from "../../mirror/sources/delivery.ts"
import { type SchemaCopier, SchemasUnavailable } from "./copier.ts"
import { IdRewriter } from "./idRewriter.ts"
import {
  type SchemaIdCandidate,
  describeAmbiguity,
  type PartIds,
  type ResolveId,
  TopicIds,
  type Verdicts
} from "./topicIds.ts"

const MAX_WAIT_MS = 500
const MAX_WAIT_SHARE = 0.25

/** Limits how long a flow's lanes wait for lookups. A short wait is much cheaper than a retry. */
class WaitBudget {
  #leftMs = MAX_WAIT_MS
  #atMs = -Infinity

  available(atMs: number): number {
    this.#leftMs = Math.min(MAX_WAIT_MS, this.#leftMs + (atMs - this.#atMs) * MAX_WAIT_SHARE)
    this.#atMs = atMs
    return this.#leftMs
  }

  spend(ms: number): void {
    this.#leftMs -= ms
  }
}

const NO_VERDICTS: Verdicts = new Map()

/** The lookups of one source partition. */
class Lookups {
  isRunning = false
  /** Why the last one failed. */
  problem: CopyProblem | null = null
  /** The last result, and the highest offset that it holds for. */
  verdicts = NO_VERDICTS
  validTo = -1
  /** Callbacks of the lanes whose deliveries wait. */
  readonly waiting = new Set<() => void>()
}

const lastOffset = ({ ranges }: Delivery): number => ranges.at(-1)?.last ?? -1

const describeWait = ([first]: Iterable<SchemaIdCandidate>): CopyProblem => ({
  reason: `waiting for the schema registries to resolve schema id ${first?.id}`,
  isUnreadable: false
})

/** Shared by all lanes, because each batch is inspected synchronously. */
const scratch = new Scratch()

const inspect = async (delivery: Delivery, rewriter: IdRewriter): Promise<void> => {
  const acquired = rangeSet(delivery.ranges)
  for (const batch of delivery.batches) {
    if (!acquired.some(({ first, last }) => first <= lastOffsetOf(batch) && last >= batch.baseOffset)) continue
    const records = new RawRecords(batch.view, batch.baseOffset, scratch)
    while (records.next()) if (contains(acquired, records.offset)) rewriter.inspectEncoded(records.bytes, records.keyAt)
    scratch.done()
    const pause = yieldIfDue(batch.view.sizeInBytes)
    if (pause !== undefined) await pause
  }
}

export interface IdHandling {
  readonly preservesIds: boolean
  /** A promoted topic is paused, and its subjects belong to the target's producers. */
  readonly isPaused: (topic: string) => boolean
}

/** `preserve-ids` copies only the selected subjects, so a record with any other id has nothing to wait for. */
const makeResolver = (copier: SchemaCopier, { isPaused, preservesIds }: IdHandling): ResolveId =>
  Effect.fnUntraced(function*(id, topic) {
    if (preservesIds) {
      if ((yield* copier.describeId(id, topic))?.subjects.length === 0) return { id }
      // The copy would put the subject back into IMPORT mode.
      if (isPaused(topic)) {
        return yield* new SchemasUnavailable({ what: `schema id ${id} was not copied, because ${topic} is paused` })
      }
    }
    return (yield* copier.copyId(id, topic)) ?? "unknown"
  })

/** Lookups end with `scope`. */
export const makeTranslator = (copier: SchemaCopier, scope: Scope.Scope, handling: IdHandling): InterceptCopy => {
  const { preservesIds } = handling
  const copySchema = makeResolver(copier, handling)
  const topics = new Map<string, { readonly ids: TopicIds; readonly partitions: Array<Lookups> }>()
  const budget = new WaitBudget()

  const warned = new Set<PartIds>()
  const warnOfAmbiguity = (topic: string, { key, value }: TopicIds): Effect.Effect<void> => {
    const part = [key, value].find((one) => one.isAmbiguous && !warned.has(one))
    if (part === undefined) return Effect.void
    warned.add(part)
    return Effect.logWarning(describeAmbiguity(topic, part))
  }

  const stateOf = ({ partition, topic, topicId }: Delivery) => {
    const key = `${topicId}/${topic}`
    const state = topics.getOrInsertComputed(key, () => ({
      ids: new TopicIds(topic, copier, copySchema, { acceptsUnknownIds: preservesIds }),
      partitions: []
    }))
    return { ids: state.ids, lookups: state.partitions[partition] ??= new Lookups() }
  }

  const runLookup = Effect.fnUntraced(
    function*(delivery: Delivery, candidates: ReadonlyArray<SchemaIdCandidate>, known: Verdicts) {
      const { ids, lookups } = stateOf(delivery)
      const result = yield* Effect.result(ids.lookUp(candidates)).pipe(
        Effect.ensuring(Effect.sync(() => void (lookups.isRunning = false)))
      )
      if (result._tag === "Failure") {
        lookups.problem = { reason: result.failure.message, isUnreadable: true }
        return null
      }
      lookups.problem = null
      lookups.verdicts = new Map([...known, ...result.success])
      lookups.validTo = lastOffset(delivery)
      for (const retry of lookups.waiting) retry()
      lookups.waiting.clear()
      return lookups.verdicts
    }
  )

  /** Starts a lookup unless one is running. Returns its verdicts, added to `known`, if they arrive within the budget. */
  const lookUp = Effect.fnUntraced(
    function*(delivery: Delivery, candidates: ReadonlyArray<SchemaIdCandidate>, known: Verdicts) {
      const { lookups } = stateOf(delivery)
      if (lookups.isRunning) return null
      lookups.isRunning = true
      const fiber = yield* Effect.forkIn(runLookup(delivery, candidates, known), scope)
      const startMs = yield* nowMs
      const waitMs = budget.available(startMs)
      if (waitMs <= 0 || lookups.problem !== null) return null
      const joined = yield* Effect.timeoutOption(Fiber.join(fiber), waitMs)
      budget.spend((yield* nowMs) - startMs)
      return joined._tag === "Some" ? joined.value : null
    }
  )

  return Effect.fnUntraced(function*({ chain, copy, delivery, retrySoon }) {
    const { ids, lookups } = stateOf(delivery)
    if (ids.key.rule === "never" && ids.value.rule === "never") return yield* copy(chain)
    let verdicts = lookups.validTo >= lastOffset(delivery) ? lookups.verdicts : NO_VERDICTS
    // Usually every id is known, and one pass is enough. Transforms must not see records in a pass that may be discarded.
    if (!preservesIds && chain === null && ids.hasMappings && !lookups.isRunning && lookups.problem === null) {
      const rewriter = new IdRewriter(ids, verdicts)
      const inPlace = (bytes: Buffer, keyAt: number) =>
        rewriter.overwriteEncoded(bytes, keyAt) || rewriter.pending.size > 0
      const copied = yield* copy({ ...rewriter.prependTo(null), inPlace })
      if (rewriter.pending.size === 0) return yield* Effect.as(warnOfAmbiguity(delivery.topic, ids), copied)
    }
    while (true) {
      const rewriter = new IdRewriter(ids, verdicts)
      const inspected = yield* tryReading(() => inspect(delivery, rewriter))
      if (inspected._tag === "Failure") return Result.fail(inspected.failure)
      if (rewriter.pending.size === 0) {
        if (preservesIds) return yield* copy(chain)
        const copied = yield* copy(rewriter.hasIds ? rewriter.prependTo(chain) : chain)
        // Another partition's lookup may have cleared `plainLongs` since the inspection.
        if (rewriter.isPremature) continue
        yield* warnOfAmbiguity(delivery.topic, ids)
        return copied
      }
      const candidates = [...rewriter.pending.values()]
      const found = yield* lookUp(delivery, candidates, verdicts)
      if (found === null) {
        lookups.waiting.add(retrySoon)
        return Result.fail(lookups.problem ?? describeWait(candidates))
      }
      verdicts = found
    }
  })
}
