/**
 * Karapace responds to the id of a subject that the client may not read as if it did not exist, and leaves the subject out of
 * its lists. So an unknown id in a topic without a subject is either other data that starts with a zero byte, or the id of a
 * hidden schema. Serialized records use a few ids that the registry could have issued, and other data rarely does.
 */
import { Effect } from "effect"
import type { Registry, RegistryCall } from "./registry.ts"
import type { Part, SchemaId } from "./wireFormat.ts"

export interface IdRange {
  readonly first: number
  readonly last: number
}

/** More different ids than this, in the records of one fetch, are a number or a length in other data. */
const MAX_SCHEMAS = 32
/** No visible id may mean that the registry hides them all. */
const ANY_ID: IdRange = { first: 1, last: 1_000_000 }
/** Confluent Cloud counts from here, and the other registries from 1. */
const FIRST_CLOUD_ID = 100_001
/** How far past a visible id a registry is assumed to have counted, if it does not report its highest id. */
const UNREPORTED_IDS = 1_000
/** Each of these subjects may be soft-deleted, and then has no latest version. */
const MAX_PROBES = 10

/** The ids that the registry may have issued so far. `subjects` are those that it lists. */
export const readIssuedIds = Effect.fnUntraced(function*(registry: Registry, subjects: ReadonlyArray<string>) {
  for (const subject of subjects.slice(0, MAX_PROBES)) {
    const known = yield* registry.version(subject, "latest")
    if (known === null) continue
    const last = (yield* registry.maxId(known.id)) ?? known.id + UNREPORTED_IDS
    return { first: known.id >= FIRST_CLOUD_ID ? FIRST_CLOUD_ID : 1, last }
  }
  return ANY_ID
})

/** Returns one of the unknown ids that some payloads start with, if they look like those of hidden schemas. */
export const findHiddenId = (
  unknown: ReadonlyArray<number>,
  readIssued: RegistryCall<IdRange>
): RegistryCall<number | undefined> => {
  if (unknown.length === 0 || unknown.length > MAX_SCHEMAS) return Effect.succeed(undefined)
  return Effect.map(readIssued, ({ first, last }) => {
    const possible = unknown.filter((id) => id >= first && id <= last)
    // One corrupt record must not release the others.
    return 2 * possible.length >= unknown.length ? possible[0] : undefined
  })
}

export const describeHiddenId = (source: Registry, topic: string, part: Part, id: SchemaId): string =>
  `the ${part}s of ${topic} seem to have schema id ${id}, which ${source.name} does not know or hides from the mirror, ` +
  `and which may mean another schema on the target; grant the mirror read access to the topic's subjects, such as ${topic}-${part}, ` +
  `or, if these bytes are no id of that registry, add ${topic}-${part} to schemas.ids.never`
