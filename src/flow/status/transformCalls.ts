/**
 * Remembers, for each transform of a flow, whether its calls succeed in this process. service/brokenTransforms.ts judges that,
 * and service/catchUp/leftOutRecords.ts does for each topic.
 */
import type { ProblemOwner } from "./problems.ts"

export const BROKEN_TRANSFORMS: ProblemOwner = { name: "transforms", isTask: true }

/** A transform whose last calls have all failed. */
export interface FailingTransform {
  readonly name: string
  /** An earlier call has succeeded. */
  readonly hasWorked: boolean
}

export interface FailedCall {
  /** Identifies the record, which may be tried many times. */
  readonly record: string
  /** The transform has asked for a retry, as it does while its service is down. */
  readonly isTemporary: boolean
}

/** Fewer different records than this may just be malformed. */
const FAILED_RECORDS = 3

export type TopicResult = "worked" | "only failed"

export class TransformCalls {
  /** Why a broken transform keeps this process from being ready, if one does. */
  whyBroken: string | null = null
  /** By source topic: the records that were dead-lettered or skipped because a transform failed on them. */
  readonly leftOut = new Map<string, number>()
  /** By source topic, and then by transform. */
  readonly #results = new Map<string, Map<string, TopicResult>>()
  readonly #worked = new Set<string>()
  /** The first records on which each transform has failed since its last success. */
  readonly #failures = new Map<string, { readonly records: Set<string>; isTemporary: boolean }>()

  add(name: string, failure: FailedCall | null): void {
    if (failure === null) {
      this.#worked.add(name)
      return void this.#failures.delete(name)
    }
    const known = this.#failures.getOrInsertComputed(name, () => ({ records: new Set(), isTemporary: true }))
    if (known.records.size < FAILED_RECORDS) known.records.add(failure.record)
    known.isTemporary = failure.isTemporary
  }

  /** A tombstone does not show that a transform can read a topic's values. */
  addResult(name: string, { sourceTopic, value }: { sourceTopic: string; value: unknown }, hasFailed: boolean): void {
    const results = this.#results.get(sourceTopic) ?? this.#results.getOrInsert(sourceTopic, new Map())
    if (hasFailed) results.getOrInsert(name, "only failed")
    else if (value !== null) results.set(name, "worked")
  }

  listResults(topic: string): ReadonlyMap<string, TopicResult> {
    return this.#results.get(topic) ?? new Map()
  }

  addLeftOut(topic: string, records: number): void {
    this.leftOut.set(topic, (this.leftOut.get(topic) ?? 0) + records)
  }

  hasWorked(name: string): boolean {
    return this.#worked.has(name)
  }

  isFailureTemporary(name: string): boolean {
    return this.#failures.get(name)?.isTemporary === true
  }

  listFailing(): ReadonlyArray<FailingTransform> {
    return [...this.#failures].filter(([, { records }]) => records.size >= FAILED_RECORDS)
      .map(([name]) => ({ name, hasWorked: this.hasWorked(name) }))
  }
}
