/**
 * What is known about the schema ids in one source topic, and how the registries are asked for more.
 *
 * That an id maps to a target id is permanent. That some bytes are not an id, or an unknown one, holds only for records that
 * were fetched before the registry said so: a producer registers a schema before it writes a record with it.
 */
import { Effect } from "effect"
import type { SchemaCopier, SchemasUnavailable, TargetId, TopicSubject } from "./copier.ts"
import type { RegistryError } from "./registry.ts"
import { type BodyCheck, makeBodyCheck } from "./shortPayloads.ts"
import { encodePrefix, hasBytesAt, type Part, readGuid, type SchemaId } from "./wireFormat.ts"

export type LookupError = SchemasUnavailable | RegistryError

/** Bytes that may be a schema id. `long`: they start a payload of 8 bytes. */
export interface Candidate {
  readonly part: Part
  readonly form: "header" | "payload" | "long"
  readonly id: SchemaId
}

export const candidateKey = ({ form, id, part }: Candidate): string => `${part} ${form} ${id}`

/** `unknown`: the source registry lacks the id. `missing`: the target lacks its schema, which only `verify` can find. */
export type Verdict = "not-an-id" | "unknown" | "missing"

/** By `candidateKey`. */
export type Verdicts = ReadonlyMap<string, Verdict>

/** Finds a source schema on the target. `guid` is set if the record names the schema by it. */
export type ResolveId = (
  id: number,
  topic: string,
  guid: string | null
) => Effect.Effect<TargetId | Exclude<Verdict, "not-an-id">, LookupError>

export interface IdMapping {
  /** The version byte and the id on the target. */
  readonly prefix: Buffer
  /** Null if the id belongs to the part's own subject, so that a payload of 8 bytes needs no further evidence. */
  readonly checkBody: BodyCheck | null
}

const MAX_PLAIN_LONGS = 10_000
const CONCURRENCY = 4

/** The permanent facts about a topic's keys or values. */
export class PartIds {
  readonly part: Part
  readonly mappings = new Map<SchemaId, IdMapping>()
  /** Apparent ids at the start of longs. They are remembered, so that a topic with long keys does not depend on the registry. */
  readonly plainLongs = new Set<number>()
  #lastGuid = ""
  #lastGuidPrefix: Buffer | null = null

  constructor(part: Part) {
    this.part = part
  }

  /** Allocates only if the GUID differs from the previous one. */
  readGuid(bytes: Buffer, at: number): string {
    if (this.#lastGuidPrefix === null || !hasBytesAt(bytes, at, this.#lastGuidPrefix)) {
      this.#lastGuid = readGuid(bytes, at)
      this.#lastGuidPrefix = encodePrefix(this.#lastGuid)
    }
    return this.#lastGuid
  }
}

/** The subjects that may describe a topic's keys or values. */
const indexSubjects = (topic: string, part: Part, all: ReadonlyArray<TopicSubject>) => {
  const own = all.filter(({ role }) => role === part)
  const shared = all.filter(({ role }) => role === "either")
  const byId = new Map<SchemaId, { readonly id: number; readonly isOwn: boolean }>()
  for (const { role, versions } of [...shared, ...own]) {
    for (const { guid, id } of versions) {
      for (const name of [id, guid ?? id]) byId.set(name, { id, isOwn: role === part })
    }
  }
  /** For each form: whether an id must be genuine even if none of these subjects has it. */
  const isCertain = {
    header: own.length + shared.length > 0,
    payload: own.length > 0 || (part === "value" && shared.some(({ subject }) => subject.startsWith(`${topic}-`))),
    long: own.length > 0
  }
  return { byId, isCertain }
}

export class TopicIds {
  readonly key = new PartIds("key")
  readonly value = new PartIds("value")
  readonly #topic: string
  readonly #copier: SchemaCopier
  readonly #resolve: ResolveId

  constructor(topic: string, copier: SchemaCopier, resolve: ResolveId) {
    this.#topic = topic
    this.#copier = copier
    this.#resolve = resolve
  }

  get hasMappings(): boolean {
    return this.key.mappings.size + this.value.mappings.size > 0
  }

  /** Afterwards each candidate has a mapping or a verdict. The verdicts hold for the records fetched before the call. */
  readonly lookUp = Effect.fnUntraced({ self: this }, function*(this: TopicIds, candidates: Iterable<Candidate>) {
    const subjects = yield* this.#copier.readTopicSubjects(this.#topic)
    const indexes = {
      key: indexSubjects(this.#topic, "key", subjects),
      value: indexSubjects(this.#topic, "value", subjects)
    }
    const verdicts = new Map<string, Verdict>()
    const genuine: Array<Candidate> = []
    for (const { part, plainLongs } of [this.key, this.value]) {
      if (indexes[part].isCertain.long || plainLongs.size > MAX_PLAIN_LONGS) plainLongs.clear()
    }
    for (const candidate of candidates) {
      const { form, id, part } = candidate
      if (indexes[part].byId.has(id) || indexes[part].isCertain[form]) genuine.push(candidate)
      else {
        verdicts.set(candidateKey(candidate), "not-an-id")
        if (form === "long") this[part].plainLongs.add(Number(id))
      }
    }
    yield* Effect.forEach(
      genuine,
      (candidate) =>
        Effect.map(this.#map(candidate, indexes[candidate.part].byId.get(candidate.id)), (verdict) => {
          if (verdict !== null) verdicts.set(candidateKey(candidate), verdict)
        }),
      { concurrency: CONCURRENCY, discard: true }
    )
    return verdicts as Verdicts
  })

  /** Adds the candidate's mapping and returns null, or returns why it has none. */
  readonly #map = Effect.fnUntraced({ self: this }, function*(
    this: TopicIds,
    { id: name, part }: Candidate,
    listed: { readonly id: number; readonly isOwn: boolean } | undefined
  ): Effect.fn.Return<Verdict | null, LookupError> {
    const { source } = this.#copier
    const guid = typeof name === "string" ? name : null
    const id = typeof name === "number" ? name : listed?.id ?? (yield* source.idOfGuid(name))
    if (id === null) return "unknown"
    const target = yield* this.#resolve(id, this.#topic, guid)
    if (typeof target === "string") return target
    const definition = guid !== null || listed?.isOwn === true ? null : yield* source.schemaById(id)
    this[part].mappings.set(name, {
      // A target without GUIDs gets a numeric id, which the header allows too.
      prefix: encodePrefix(guid === null ? target.id : target.guid ?? target.id),
      checkBody: definition === null ? null : makeBodyCheck(definition)
    })
    return null
  })
}
