/** Maps the schema ids of source records for `verify`, and finds those whose schema the target lacks. Writes to no registry. */
import { Deferred, Effect, FiberSet } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { SchemaCopier } from "../../mirror/schemas/copier.ts"
import { IdRewriter, toFailure, UnknownSchemaId } from "../../mirror/schemas/idRewriter.ts"
import { type CopierOptions, openCopier } from "../../mirror/schemas/open.ts"
import { type LookupError, type ResolveId, TopicIds, type Verdicts } from "../../mirror/schemas/topicIds.ts"
import type { TransformOutcome } from "../../mirror/transforms/transform.ts"
import type { Rec } from "../../wire/batch/records.ts"
import type { MapIds } from "./ranges.ts"

const MAX_LISTED = 10

const makeResolver = (copier: SchemaCopier, preservesIds: boolean): ResolveId =>
  Effect.fnUntraced(function*(id, topic, guid) {
    if ((yield* copier.source.schemaById(id)) === null) return "unknown"
    const target = preservesIds ? { id, ...guid === null ? {} : { guid } } : yield* copier.findId(id, topic)
    if (target === null || !(yield* copier.isEquivalent(id, target.id))) return "missing"
    return preservesIds && guid !== null && (yield* copier.target.idOfGuid(guid)) === null ? "missing" : target
  })

export const openSchemaCheck = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions) {
    const copier = yield* openCopier(config, flow, options)
    const preservesIds = flow.schemas?.mode === "preserve-ids"
    const resolve = makeResolver(copier, preservesIds)
    const topics = new Map<string, TopicIds>()
    const missing = new Set<string>()
    const failure = yield* Deferred.make<never, LookupError>()
    const run = yield* FiberSet.makeRuntimePromise()

    const mapIds: MapIds = async (topic, given, isRequired) => {
      const ids = topics.get(topic) ?? new TopicIds(topic, copier, resolve)
      topics.set(topic, ids)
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
        const records = results.map(({ record, rewritten }) => {
          if (!(rewritten instanceof UnknownSchemaId)) return rewritten
          if (!rewritten.isMissingOnTarget && !preservesIds) failures.set(record, toFailure(rewritten))
          if (rewritten.isMissingOnTarget && isRequired(record.offset)) {
            missing.add(`${rewritten.candidate.id} (${rewritten.candidate.part}s of ${topic})`)
          }
          return record
        })
        return { records, failures }
      }
    }

    const listProblems = (): ReadonlyArray<string> => {
      if (missing.size === 0) return []
      const more = missing.size > MAX_LISTED ? ` and ${missing.size - MAX_LISTED} more` : ""
      return [
        `${copier.target.name} has no equivalent schema for source schema id ` +
        `${[...missing].slice(0, MAX_LISTED).join(", ")}${more}, so consumers of the target cannot decode those records`
      ]
    }

    return { mapIds, listProblems, awaitFailure: Deferred.await(failure) }
  }
)
