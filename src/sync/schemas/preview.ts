/** For `check`: what copying the schemas would do, and what would prevent it. Writes nothing. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { pluralize } from "../../util/plural.ts"
import { limitMessages } from "./flowSchemas.ts"
import { describeEncryption, isEncrypted } from "./formats.ts"
import { MAX_CONCURRENT_REQUESTS } from "./http.ts"
import { catchPatternTimeout, type CopierOptions, openContext, type SchemaContext } from "./open.ts"
import type { RegistryCall } from "./registry.ts"
import { makeVersionCopier } from "./versionCopier.ts"

const preview = Effect.fnUntraced(function*(flow: ResolvedFlow, context: SchemaContext) {
  const { catalog, mirrored, route, settings, source, target, writer } = context
  const problems = new Set<string>()
  const reportProblems = () => makeFindings("schemas-unusable", aboutFlow(flow.name), limitMessages([...problems]))
  const attempt = <A>(call: RegistryCall<A>) =>
    Effect.catch(catchPatternTimeout(call), ({ message }) => Effect.sync(() => void problems.add(message)))
  const [all] = yield* Effect.all([
    attempt(Effect.map(source.subjects(), (names) => names.map(route))),
    attempt(target.subjects())
  ], { concurrency: 2 })
  if (all === undefined || problems.size > 0) return { changes: [], findings: reportProblems() }
  const routes = all.filter(({ isSelected }) => isSelected)
  const unselected = all.filter(({ isSelected, topic }) => !isSelected && topic !== null && mirrored().has(topic))
    .map(({ subject }) =>
      `subject ${subject} is not selected, so the target's consumers may be unable to decode its topic; ` +
      "check schemas.subjects and schemas.subjects.exclude"
    )

  /** The source ids that each target subject lacks. */
  const missing = new Map<string, Set<number>>()
  const finder = makeVersionCopier({
    ...context,
    readOnly: true,
    onCopy: ({ original, subject }) =>
      Effect.suspend(() => {
        const ids = missing.get(subject)
        missing.set(subject, (ids ?? new Set<number>()).add(original.id))
        return ids === undefined ? writer.assertWritable(subject) : Effect.void
      })
  })
  yield* Effect.forEach(routes, ({ subject, targets }) =>
    attempt(Effect.gen(function*() {
      for (const original of yield* catalog.read(subject)) {
        for (const name of targets) yield* attempt(finder.copyOne(original, name))
      }
    })), { concurrency: MAX_CONCURRENT_REQUESTS, discard: true })

  const encrypted = routes.filter(({ subject }) => catalog.cached(subject)?.some(isEncrypted))
  const count = [...missing.values()].reduce((sum, ids) => sum + ids.size, 0)
  const what = `${pluralize(count, "schema version")} to ${pluralize(missing.size, "subject")} in ${target.name}`
  const hint = settings.subjects === null ? "; list the subjects of RecordNameStrategy in schemas.subjects" : ""
  const change: Change = {
    kind: "copy-schemas",
    cluster: flow.target,
    message: `would copy ${what} (${settings.mode})`
  }
  const warnings = routes.length === 0
    ? [`no subject in ${source.name} currently matches the flow${hint}`]
    : limitMessages([...unselected, ...encrypted.map(({ subject }) => describeEncryption(`subject ${subject}`))])
  return {
    changes: count === 0 ? [] : [change],
    findings: [...reportProblems(), ...makeFindings("schema-not-copied", aboutFlow(flow.name), warnings)]
  }
})

export const previewSchemas = (config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions) =>
  Effect.scoped(Effect.flatMap(openContext(config, flow, options), (context) => preview(flow, context)))
