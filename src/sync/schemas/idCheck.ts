/** Maps the schema ids of source records for `verify`, and finds those that it cannot vouch for. Writes to no registry. */
import { Deferred, Effect, FiberSet } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { SchemaCopier } from "./copier.ts"
import { limitMessages } from "./flowSchemas.ts"
import { describeEncryption, FormatSurvey, isEncrypted } from "./formats.ts"
import { IdRewriter, toFailure, UnknownSchemaId } from "./idRewriter.ts"
import { type CopierOptions, openCopier } from "./open.ts"
import { describeAmbiguity, type LookupError, type ResolveId, TopicIds, type Verdicts } from "./topicIds.ts"
import type { MirrorRecord, TransformOutcome } from "../../mirror/transforms/transform.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"

/**
 * Returns the records with the ids that their schemas have on the target.  It reports a
 * schema that the target lacks if `isRequired` holds for the record's offset.
 */
export type MapIds = (
  topic: string,
  records: ReadonlyArray<Rec>,
  isRequired: (offset: number) => boolean
) => Promise<MappedRecords>

export type MappedRecord = Rec & Pick<MirrorRecord, "translatedIds">

export interface MappedRecords {
  readonly records: ReadonlyArray<MappedRecord>
  /** The records that are unchanged because the target lacks their schema. */
  readonly untranslated?: ReadonlySet<Rec>
  /** The records with an unknown id, which are unchanged, and the failure that a lane would handle. */
  readonly failures?: ReadonlyMap<Rec, TransformOutcome>
}

const MAX_LISTED = 10
const PARTS = ["key", "value"] as const

const makeResolver = (copier: SchemaCopier, preservesIds: boolean, warnings: Set<string>): ResolveId =>
  Effect.fnUntraced(function*(id, topic, guid) {
    const definition = yield* copier.source.schemaById(id)
    if (definition === null) return "unknown"
    if (isEncrypted(definition)) warnings.add(describeEncryption(`a schema in ${topic}`))
    const target = preservesIds ? { id, ...guid === null ? {} : { guid } } : yield* copier.findId(id, topic)
    if (target === null || !(yield* copier.isEquivalent(id, target.id))) return "missing"
    return preservesIds && guid !== null && (yield* copier.target.idOfGuid(guid)) === null ? "missing" : target
  })

export const openSchemaCheck = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions) {
    const copier = yield* openCopier(config, flow, options)
    const preservesIds = flow.schemas?.mode === "preserve-ids"
    const encrypted = new Set<string>()
    const resolve = makeResolver(copier, preservesIds, encrypted)
    const topics = new Map<string, { readonly ids: TopicIds } & Record<"key" | "value", FormatSurvey>>()
    const missing = new Set<string>()
    const failure = yield* Deferred.make<never, LookupError>()
    const run = yield* FiberSet.makeRuntimePromise()

    const mapIds: MapIds = async (topic, given, isRequired) => {
      const state = topics.get(topic) ?? {
        ids: new TopicIds(topic, copier, resolve),
        key: new FormatSurvey(topic, "key"),
        value: new FormatSurvey(topic, "value")
      }
      topics.set(topic, state)
      const { ids } = state
      for (const record of given) for (const part of PARTS) state[part].add(record)
      let verdicts: Verdicts = new Map()
      while (true) {
        const rewriter = new IdRewriter(ids, verdicts)
        const results = given.map((record) => ({ record, rewritten: rewriter.rewrite(record) }))
        if (rewriter.pending.size > 0) {
          // The range reader cannot fail from its callback, so a failure ends the comparison through `awaitFailure`.
          const lookUp = Effect.catch(
            ids.lookUp(rewriter.pending.values()),
            (error) => Effect.andThen(Deferred.fail(failure, error), Effect.never)
          )
          verdicts = new Map([...verdicts, ...await run(lookUp)])
          continue
        }
        const failures = new Map<Rec, TransformOutcome>()
        const untranslated = new Set<Rec>()
        const records = results.map(({ record, rewritten }) => {
          if (!(rewritten instanceof UnknownSchemaId)) return rewritten
          if (!rewritten.isMissingOnTarget && !preservesIds) failures.set(record, toFailure(rewritten))
          if (rewritten.isMissingOnTarget) untranslated.add(record)
          if (rewritten.isMissingOnTarget && isRequired(record.offset)) {
            missing.add(`${rewritten.candidate.id} (${rewritten.candidate.part}s of ${topic})`)
          }
          return record
        })
        return { records, failures, untranslated }
      }
    }

    /** The ids that were not checked. The file can turn each problem into a note. */
    const listUnchecked = Effect.gen(function*() {
      const [problems, warnings, notes] = [[] as Array<string>, [] as Array<string>, [] as Array<string>]
      for (const [topic, state] of topics) {
        for (const part of PARTS) {
          const [ids, what, name] = [state.ids[part], `the ${part}s of ${topic}`, `${topic}-${part}`]
          if (ids.rule === "never") {
            notes.push(`schema ids in ${what} were not checked, because schemas.ids.never lists them`)
            continue
          }
          for (const found of yield* state[part].list(copier)) {
            // Preserved ids are right wherever they are in a record.
            const list = preservesIds && found.format === "streams" ? warnings : problems
            list.push(
              `${what} carry ${found.name}, which onceover can neither translate nor verify; make sure that they ` +
                `mean the same schemas to the target's consumers, then add ${name} to schemas.ids.never`
            )
          }
          if (ids.isAmbiguous) problems.push(describeAmbiguity(topic, ids))
          const [misfit, excluded] = [ids.omissions.get("misfit"), ids.omissions.get("excluded")]
          if (misfit !== undefined) {
            warnings.push(
              `some of ${what} start like schema id ${misfit} but do not fit that schema, so they are mirrored ` +
                `unchanged; add ${name} to schemas.ids.always if they carry ids, or else to schemas.ids.never`
            )
          }
          if (excluded !== undefined) {
            warnings.push(
              `${what} keep the source's schema id ${excluded}, because schemas.subjects.exclude lists its subject`
            )
          }
        }
      }
      return { problems, warnings, notes }
    })

    const report = Effect.map(listUnchecked, (unchecked) => {
      const [problems, warnings] = [unchecked.problems, [...unchecked.warnings, ...encrypted]]
      const isComplete = problems.length + warnings.length + unchecked.notes.length === 0
      const checked = `${isComplete ? "the" : "apart from the exceptions in this report, the"} schema ids in the ` +
        `records were checked against both registries${preservesIds ? "" : ", and translated before the comparison"}`
      const more = missing.size > MAX_LISTED ? ` and ${missing.size - MAX_LISTED} more` : ""
      const lacking = `${copier.target.name} has no equivalent schema for source schema id ` +
        `${
          [...missing].slice(0, MAX_LISTED).join(", ")
        }${more}, so consumers of the target cannot decode those records` +
        (preservesIds ? "; make sure that schemas.subjects selects their subjects, and run the flow" : "")
      return {
        problems: [...missing.size > 0 ? [lacking] : [], ...limitMessages(problems)],
        warnings: limitMessages(warnings),
        notes: [checked, ...limitMessages(unchecked.notes)]
      }
    })

    return { mapIds, listUnchecked, report, awaitFailure: Deferred.await(failure) }
  }
)
