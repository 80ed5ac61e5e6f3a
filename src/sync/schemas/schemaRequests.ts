/** The requests for the schemas with which transforms read fields. */
import { Effect } from "effect"
import type { ResolvedConfig } from "../../config/types.ts"
import type { SchemaText } from "../../mirror/transforms/fields/schemaText.ts"
import type { SchemaRequests } from "../../mirror/transforms/fields/sourceSchemas.ts"
import { openRegistry } from "./open.ts"
import { qualifySubject, type Registry, type RegistryError, type SchemaReference } from "./registry.ts"
import { reject } from "./writers.ts"

/** Returns all that the references lead to, each after those that it refers to itself. `parent` has the references. */
const readReferences = Effect.fnUntraced(function*(
  registry: Registry,
  references: ReadonlyArray<SchemaReference>,
  parent: string,
  seen: Set<string>
): Effect.fn.Return<SchemaText["references"], RegistryError> {
  const texts: Array<SchemaText["references"][number]> = []
  for (const { name, subject: written, version } of references) {
    const subject = qualifySubject(written, parent)
    const key = JSON.stringify([name, subject, version])
    if (seen.has(key)) continue
    seen.add(key)
    const found = yield* registry.version(subject, version === -1 ? "latest" : version)
    if (found === null) {
      return yield* reject(
        `it refers to version ${version} of subject ${subject}, which ${registry.name} lacks or hides; ` +
          "grant the mirror read access to that subject"
      )
    }
    texts.push(...yield* readReferences(registry, found.references, subject, seen), { name, schema: found.schema })
  }
  return texts
})

const makeSchemaRequests = (registry: Registry): SchemaRequests => ({
  readSchema: Effect.fnUntraced(function*(written, subject) {
    const where = typeof written === "number" ? { id: written, subject } : yield* registry.locateGuid(written)
    const definition = where === null ? null : yield* registry.schemaById(where.id, where.subject)
    if (where === null || definition === null) return null
    const { references, schema, schemaType } = definition
    // Only the id's versions show in which context the registry has found it.
    const [use] = references.length === 0 ? [] : yield* registry.versionsOfId(where.id, where.subject)
    return {
      schema,
      schemaType,
      references: yield* readReferences(registry, references, use?.subject ?? "", new Set())
    }
  }),
  findKeySubject: (id, subject) =>
    Effect.map(registry.subjectsOfId(id, subject), (subjects) => subjects.some((one) => one.endsWith("-key")) || null)
})

export const openSchemaRequests = (config: ResolvedConfig, alias: string) =>
  Effect.map(openRegistry(config, alias), makeSchemaRequests)
