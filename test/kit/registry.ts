/**
 * A schema registry double on loopback, following Confluent's REST API: modes, chosen ids, soft deletes, references and
 * paging. It does not parse schemas: equal JSON or equal text is one schema, and `incompatible` decides compatibility.
 * A profile (registryProfiles.ts) makes it behave as one of the real registries.
 */
import { createHash } from "node:crypto"
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from "node:http"
import { createServer as createTlsServer, type ServerOptions } from "node:https"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import { PROFILES, type RegistryKind, type RegistryProfile } from "./registryProfiles.ts"

export interface Definition {
  readonly schema: string
  readonly schemaType?: string
  readonly references?: ReadonlyArray<{ readonly name: string; readonly subject: string; readonly version: number }>
  readonly metadata?: unknown
  readonly ruleSet?: unknown
}

export interface StoredVersion extends Definition {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly guid: string
  deleted: boolean
}

export interface SeenRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly atMs: number
}

export interface Reply {
  readonly status: number
  /** A string is sent as it is, anything else as JSON. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

const GLOBAL = ""
const ok = (body: unknown): Reply => ({ status: 200, body })
export const errorReply = (code: number, message: string): Reply => ({
  status: Number(String(code).slice(0, 3)),
  body: { error_code: code, message }
})

const compact = (schema: string): string => {
  try {
    return JSON.stringify(JSON.parse(schema))
  } catch {
    return schema
  }
}

/** Stands for normalization, which the double applies to JSON by sorting the keys of the outermost object. */
const normalize = (definition: Definition): Definition => {
  if (!definition.schema.startsWith("{")) return definition
  const sorted = Object.entries(JSON.parse(definition.schema) as object).sort(([a], [b]) => a < b ? -1 : 1)
  return { ...definition, schema: JSON.stringify(Object.fromEntries(sorted)) }
}

type Config = Readonly<Record<string, unknown>>

type Metadata = { readonly properties?: Readonly<Record<string, string>> } | undefined

/** Outside IMPORT mode, Confluent's registry replaces this property with the number that it gives the version. */
const withVersionProperty = (definition: Definition, version: number): Definition => {
  const metadata = definition.metadata as Metadata
  if (metadata?.properties?.["confluent:version"] === undefined) return definition
  const properties = { ...metadata.properties, "confluent:version": String(version) }
  return { ...definition, metadata: { ...metadata, properties } }
}

const guidOf = ({ metadata, references = [], ruleSet, schema, schemaType = "AVRO" }: Definition): string => {
  const named = references.map(({ name, subject, version }) => [name, subject, version])
  return createHash("md5").update(JSON.stringify([compact(schema), schemaType, named, metadata, ruleSet])).digest("hex")
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")
}

export class RegistryDouble {
  url = ""
  readonly subjects = new Map<string, Array<StoredVersion>>()
  /** By subject. The empty name holds the registry's default. */
  readonly modes = new Map([[GLOBAL, "READWRITE"]])
  readonly levels = new Map([[GLOBAL, "BACKWARD"]])
  /** The other fields of a config. */
  readonly configs = new Map<string, Config>()
  /** The subjects that ACLs let the client read. Null if it may read all. Only a profile that hides subjects uses it. */
  readable: RegExp | null = null
  readonly profile: RegistryProfile
  readonly requests: Array<SeenRequest> = []
  /** Replaces the response if it returns one. "hang" sends none, and "reset" closes the connection. */
  intercept: (request: SeenRequest) => Reply | "hang" | "reset" | undefined = () => undefined
  /** Whether a subject that has versions rejects this schema, unless its level is NONE. */
  incompatible: (definition: Definition) => boolean = () => false
  /** The most entries in one response. */
  pageSize = 1_000
  /** As Apicurio does, responds with 200 and an id of its own. */
  ignoresChosenIds = false
  nextId = 1
  /** How many connections were accepted. A client needs one for each concurrent request. */
  connections = 0
  /** The size of all response bodies. */
  bytesSent = 0
  stop: () => Promise<void> = () => Promise.resolve()
  readonly #byId = new Map<number, Array<StoredVersion>>()
  readonly #idByGuid = new Map<string, number>()
  readonly #contexts = new Set<string>()

  constructor(kind: RegistryKind = "confluent") {
    this.profile = PROFILES[kind]
  }

  /** Stores a version directly, whatever the mode. */
  add(subject: string, definition: Definition, wanted: { id?: number; version?: number } = {}): StoredVersion {
    const versions = this.subjects.get(subject) ?? []
    const guid = guidOf(definition)
    const id = wanted.id ?? this.#idByGuid.get(guid) ?? this.nextId
    const version = wanted.version ?? (versions.at(-1)?.version ?? 0) + 1
    const stored = { ...definition, subject, version, id, guid, deleted: false }
    // Each context has its own ids. A request reaches those of another than the default by its subject.
    const context = /^:\..*?:/.exec(subject)?.[0]
    if (context !== undefined) this.#contexts.add(context)
    else {
      this.nextId = Math.max(this.nextId, id + 1)
      this.#idByGuid.set(guid, id)
      this.#byId.set(id, [...this.#byId.get(id) ?? [], stored])
    }
    // An import replaces a version that has the same number.
    const isErased = (one: StoredVersion) => this.profile.erasesRegisteredAgain && one.deleted && one.id === id
    const others = versions.filter((one) => one.version !== version && !isErased(one))
    this.subjects.set(subject, [...others, stored].sort((a, b) => a.version - b.version))
    return stored
  }

  /** Each subject's versions as `version:id`. */
  get ids(): Record<string, ReadonlyArray<string>> {
    return Object.fromEntries([...this.subjects].map(([name, all]) => [name, all.map((v) => `${v.version}:${v.id}`)]))
  }

  /** The schemas of a subject that are not deleted, oldest first. */
  live(subject: string): ReadonlyArray<string> {
    return (this.subjects.get(subject) ?? []).filter(({ deleted }) => !deleted).map(({ schema }) => schema)
  }

  /** The requests that can change the registry. */
  get writes(): ReadonlyArray<string> {
    return this.requests.filter(({ method, path }) => method !== "GET" && !/^\/subjects\/[^/]+$/.test(path))
      .map(({ method, path }) => `${method} ${path}`)
  }

  #ownConfig(subject: string): Config | undefined {
    if (!this.levels.has(subject) && !this.configs.has(subject)) return undefined
    return { ...this.configs.get(subject), compatibilityLevel: this.levels.get(subject) ?? "BACKWARD" }
  }

  /** A subject's own config replaces the global one as a whole. */
  effectiveConfig(subject: string): Config {
    return this.#ownConfig(subject) ?? this.#ownConfig(GLOBAL) ?? {}
  }

  /** The definition that a request for this subject means. */
  #parse(subject: string, { metadata, ruleSet, ...rest }: Definition): Definition {
    const definition = this.profile.metadata === "stored" && (metadata || ruleSet)
      ? { ...rest, metadata, ruleSet }
      : rest
    return this.effectiveConfig(subject)["normalize"] === true ? normalize(definition) : definition
  }

  #isReadable(subject: string): boolean {
    return !this.profile.hidesSubjects || this.readable?.test(subject) !== false
  }

  #register(subject: string, { id, version, ...given }: Definition & { id?: number; version?: number }): Reply {
    if (this.profile.metadata === "rejected" && (given.metadata || given.ruleSet)) return errorReply(422, "parse error")
    const definition = this.#parse(subject, given)
    const mode = this.modes.get(subject) ?? this.modes.get(GLOBAL)
    const live = (this.subjects.get(subject) ?? []).filter(({ deleted }) => !deleted)
    const guid = guidOf(definition)
    const same = live.find((one) => one.guid === guid && (id ?? one.id) === one.id && version === undefined)
    if (same !== undefined) return ok({ id: same.id })
    if (mode !== (id === undefined ? "READWRITE" : "IMPORT")) return errorReply(42205, `${subject} is in ${mode} mode`)
    const missing = definition.references?.find((to) =>
      !this.subjects.get(to.subject)?.some((v) => v.version === to.version)
    )
    if (missing !== undefined) return errorReply(42201, `Invalid schema: ${missing.name} is not registered`)
    if (id === undefined || this.ignoresChosenIds) {
      const isChecked = live.length > 0 && (this.levels.get(subject) ?? this.levels.get(GLOBAL)) !== "NONE"
      if (isChecked && this.incompatible(definition)) return errorReply(409, "The schema is incompatible")
      const next = (this.subjects.get(subject)?.at(-1)?.version ?? 0) + 1
      return ok({ id: this.add(subject, withVersionProperty(definition, next)).id })
    }
    if (this.#byId.get(id)?.some((one) => one.guid !== guid)) return errorReply(42205, `Id ${id} has another schema`)
    return ok({ id: this.add(subject, definition, { id, ...(version === undefined ? {} : { version }) }).id })
  }

  #softDelete(subject: string, version: number): Reply {
    const found = this.subjects.get(subject)?.find((one) => one.version === version)
    if (found === undefined || found.deleted) return errorReply(found ? 40406 : 40402, "Version not found")
    const isReferenced = [...this.subjects.values()].flat().some(({ deleted, references = [] }) =>
      !deleted && references.some((to) => to.subject === subject && to.version === version)
    )
    if (isReferenced) return errorReply(42206, "The version is referenced")
    found.deleted = true
    return ok(version)
  }

  #mode(method: string, subject: string, query: URLSearchParams, { mode }: { readonly mode: string }): Reply {
    if (method === "GET") {
      return this.modes.has(subject) ? ok({ mode: this.modes.get(subject) }) : errorReply(40409, "No mode")
    }
    if (this.profile.importMode !== "accepted") return errorReply(this.profile.importMode, "The mode cannot be set")
    if (mode === "IMPORT" && query.get("force") !== "true" && this.subjects.has(subject)) {
      return errorReply(42205, "The subject is not empty")
    }
    this.modes.set(subject, mode)
    return ok({ mode })
  }

  #config(method: string, subject: string, query: URLSearchParams, body: Config): Reply {
    if (method === "GET") {
      const config = query.get("defaultToGlobal") === "true" ? this.effectiveConfig(subject) : this.#ownConfig(subject)
      return config === undefined ? errorReply(40408, "The subject has no config") : ok(config)
    }
    const { compatibility, ...others } = body
    const { otherConfigs } = this.profile
    const hasOthers = Object.keys(others).length > 0
    if (otherConfigs === "rejected" && hasOthers) return errorReply(422, "parse error")
    if (otherConfigs !== "stored" && compatibility === undefined) return errorReply(422, "No compatibility level")
    if (typeof compatibility === "string") this.levels.set(subject, compatibility)
    if (otherConfigs === "stored" && hasOthers) {
      const merged = Object.entries({ ...this.configs.get(subject), ...others })
      this.configs.set(subject, Object.fromEntries(merged.filter(([, value]) => value !== null)))
    }
    return ok(body)
  }

  #listAliases(subject: string): ReadonlyArray<string> {
    return [...this.configs].filter(([, { alias }]) => alias === subject).map(([name]) => name)
  }

  /** As Confluent's `getSchemaKeyUsingContexts`: a subject that lacks the id in the default context is tried in the others. */
  #findInContext(id: number, subject: string | null): StoredVersion | undefined {
    const find = (name: string) => this.subjects.get(name)?.find((one) => one.id === id)
    if (subject === null || find(subject) !== undefined) return undefined
    return [...this.#contexts].map((context) => find(context + subject)).find((found) => found !== undefined)
  }

  #describeId(
    id: number,
    route: string | undefined,
    query: URLSearchParams,
    page: (items: ReadonlyArray<unknown>) => Reply
  ): Reply {
    const { profile } = this
    const listUses = (one: number) =>
      (this.#byId.get(one) ?? []).filter((use) =>
        this.subjects.get(use.subject)?.includes(use) && this.#isReadable(use.subject)
      )
    const inContext = this.#findInContext(id, query.get("subject"))
    if (inContext !== undefined) {
      const { subject, version } = inContext
      if (route !== undefined) return page([route === "subjects" ? subject : { subject, version }])
      return ok({ ...this.#toBody(inContext), subject: undefined, version: undefined, id: undefined })
    }
    const [first] = this.#byId.get(id) ?? []
    if (route === "subjects" && !profile.listsSubjectsOfId) return errorReply(404, "Not found")
    if (first === undefined) return errorReply(40403, "Schema not found")
    if (route === "ids") return ok([{ context: ".", id }])
    if (route !== undefined) {
      const hasDeleted = query.get("deleted") === "true" && (route === "subjects" || profile.listsDeletedVersionsOfId)
      const uses = listUses(profile.listsLastIdOfSchema ? this.#idByGuid.get(first.guid) ?? id : id)
        .filter(({ deleted }) => !deleted || hasDeleted)
      return page(uses.map(({ subject, version }) => route === "subjects" ? subject : { subject, version }))
    }
    if (profile.hidesSubjects && this.readable !== null && listUses(id).every(({ deleted }) => deleted)) {
      return errorReply(40403, "Schema not found")
    }
    const maxId = profile.reportsMaxId && query.get("fetchMaxId") === "true" ? this.nextId - 1 : undefined
    return ok({ ...this.#toBody(first), subject: undefined, version: undefined, id: undefined, maxId })
  }

  #toBody({ guid, ...rest }: StoredVersion) {
    return this.profile.hasGuids ? { ...rest, guid } : rest
  }

  respond(method: string, path: string, body: unknown): Reply {
    const [route = "", search] = path.split("?")
    const query = new URLSearchParams(search)
    const { profile } = this
    const [resource = "", given = GLOBAL, third, fourth] = route.slice(1).split("/").map(decodeURIComponent)
    const visible = (all: ReadonlyArray<StoredVersion> = []) =>
      all.filter(({ deleted }) => !deleted || query.get("deleted") === "true")
    const page = (items: ReadonlyArray<unknown>): Reply => {
      if (!profile.hasPaging) return ok(items)
      const offset = Number(query.get("offset"))
      return ok(items.slice(offset, offset + Math.min(this.pageSize, Number(query.get("limit") ?? Infinity))))
    }
    const prefix = profile.hasSubjectPrefix ? query.get("subjectPrefix") ?? "" : ""
    const listed = () =>
      [...this.subjects].filter(([subject, all]) =>
        subject.startsWith(prefix) && visible(all).length > 0 && this.#isReadable(subject)
      )
    if (route === "/subjects") return page(listed().map(([subject]) => subject))
    if (route === "/schemas" && profile.listsSchemas) {
      const versions = listed().flatMap(([, all]) => visible(all).slice(query.get("latestOnly") === "true" ? -1 : 0))
      const hasAliases = query.get("aliases") === "true" && profile.otherConfigs === "stored"
      return page(
        versions.map((one) => ({
          ...this.#toBody(one),
          aliases: hasAliases ? this.#listAliases(one.subject) : undefined
        }))
      )
    }
    if (resource === "schemas" && (given === "ids" || (given === "guids" && profile.hasGuids))) {
      return this.#describeId(
        (given === "guids" ? this.#idByGuid.get(third ?? "") : Number(third)) ?? NaN,
        fourth,
        query,
        page
      )
    }
    if (!["mode", "config", "subjects"].includes(resource)) return errorReply(404, "Not found")
    if (given !== GLOBAL && !this.#isReadable(given)) return errorReply(40401, "Subject not found")
    if (resource === "mode") return this.#mode(method, given, query, (body ?? {}) as { mode: string })
    if (resource === "config") return this.#config(method, given, query, body as Config)

    const name = String(this.configs.get(given)?.["alias"] || given)
    if (method === "DELETE") return this.#softDelete(name, Number(fourth))
    if (method === "POST" && third === "versions") return this.#register(name, body as Definition)
    const versions = visible(this.subjects.get(name))
    const noSubject = versions.length === 0 ? errorReply(40401, "Subject not found") : null
    if (method === "GET" && fourth === undefined) return noSubject ?? page(versions.map(({ version }) => version))
    const findIn = (all: ReadonlyArray<StoredVersion>) =>
      method === "POST"
        ? all.filter(({ guid }) => guid === guidOf(this.#parse(name, body as Definition))).at(
          profile.findsOldestMatch ? 0 : -1
        )
        : fourth === "latest" || fourth === "-1"
        ? all.at(-1)
        : all.find(({ version }) => version === Number(fourth))
    // Confluent's registry falls back to the subject of that name in any other context.
    const found = findIn(versions) ??
      [...this.#contexts].flatMap((context) => findIn(visible(this.subjects.get(context + name))) ?? [])[0]
    if (found !== undefined) return ok(this.#toBody(found))
    return noSubject ?? errorReply(method === "POST" ? 40403 : 40402, "Not found")
  }
}

export const startRegistry = async (tls?: ServerOptions, kind?: RegistryKind): Promise<RegistryDouble> => {
  const registry = new RegistryDouble(kind)
  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const seen = {
      method: request.method ?? "",
      path: request.url ?? "",
      headers: request.headers,
      atMs: performance.now()
    }
    const sent = await text(request).catch(() => null)
    registry.requests.push(seen)
    const reply = sent === null
      ? "reset"
      : registry.intercept(seen) ?? registry.respond(seen.method, seen.path, sent === "" ? undefined : JSON.parse(sent))
    if (reply === "reset") response.destroy()
    else if (reply !== "hang") {
      response.writeHead(reply.status, { "content-type": "application/vnd.schemaregistry.v1+json", ...reply.headers })
      const body = typeof reply.body === "string" ? reply.body : JSON.stringify(reply.body)
      registry.bytesSent += body?.length ?? 0
      response.end(body)
    }
  }
  const listener = (request: IncomingMessage, response: ServerResponse) => void handle(request, response)
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener)
  server.on("connection", () => registry.connections++)
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  registry.url = `${tls === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}`
  registry.stop = () =>
    new Promise((resolve) => {
      server.close(() => resolve())
      server.closeAllConnections()
    })
  return registry
}
