/** The predicates, which select the records that a transform applies to. Those on the envelope are Kafka Connect's. */
import { isMask } from "../../config/transforms.ts"
import type { PredicateSpec, TransformSpec } from "../../config/types.ts"
import { MaskCounts } from "../../metrics/maskCounts.ts"
import { boundedRegex } from "../../util/boundedRegex.ts"
import { type ContentTest, makeFieldMatches, makeKeySample } from "./contentPredicates.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { type Parameters, readParameters } from "./parameters.ts"
import type { Envelope, OnEnvelope, TransformStep } from "./transform.ts"
import { waitForSchemas } from "./withFields.ts"

type EnvelopeTest = (record: Envelope) => boolean

const onEnvelope: Readonly<Record<string, (parameters: Parameters) => EnvelopeTest>> = {
  TopicNameMatches: ({ required }) => {
    const regex = boundedRegex(required("pattern"))
    return (record) => regex.test(record.topic)
  },
  HasHeaderKey: ({ required }) => {
    const key = Buffer.from(required("name"))
    return (record) => record.headers.some((h) => h.key.equals(key))
  },
  RecordIsTombstone: () => (record) => record.value === null
}

const onContent: Readonly<Record<string, typeof makeFieldMatches>> = {
  FieldMatches: makeFieldMatches,
  KeySample: makeKeySample
}

export const predicateTypes: ReadonlyArray<string> = [...Object.keys(onEnvelope), ...Object.keys(onContent)]

export const makePredicate = (spec: PredicateSpec): EnvelopeTest => {
  const make = onEnvelope[spec.type]
  if (make === undefined) throw new Error(`${spec.type} is not a predicate on the envelope`)
  return make(readParameters(spec))
}

export const withPredicate = (transform: TransformStep, predicate: EnvelopeTest, negate: boolean): TransformStep => {
  const restrict = (step: OnEnvelope | undefined): OnEnvelope | undefined =>
    step && ((record) => predicate(record) === negate ? record : step(record))
  return {
    ...transform,
    apply: (record) => (predicate(record) === negate ? record : transform.apply(record)),
    onEnvelope: restrict(transform.onEnvelope),
    route: restrict(transform.route)
  }
}

const withContentTest = (transform: TransformStep, test: ContentTest, spec: TransformSpec): TransformStep => {
  const { apply, name, route } = transform
  // A tombstone has no fields. A deletion must reach the copy, and its key must not get there unmasked.
  const selectsUntested = isMask(spec) || (spec.type !== "Filter" && spec.negate)
  return {
    ...transform,
    apply: waitForSchemas((record) => {
      const result = test(record)
      return (result === null ? selectsUntested : result !== spec.negate) ? apply(record) : record
    }),
    onEnvelope: undefined,
    // Some records may always pass a filter.
    route: route && ((record) => record.isSelectedBy?.(name) === true ? route(record) ?? record : record)
  }
}

/** Restricts a transform to the records that match its predicate (with `negate`, that do not). Other records pass unchanged. */
export const addPredicate = (
  step: TransformStep,
  spec: TransformSpec,
  schemas: SourceSchemas | null = null,
  counts = new MaskCounts()
): TransformStep => {
  const { negate, predicate } = spec
  if (predicate === null) return step
  const test = onContent[predicate.type]?.(readParameters(predicate), predicate.name, counts, schemas)
  return test === undefined ? withPredicate(step, makePredicate(predicate), negate) : withContentTest(step, test, spec)
}
