/** Implements `Registry` over the REST API: paths, paging, and validation of responses. */
import { Effect, Option, Schema } from "effect"
import { describeStatus, type HttpRequest, type HttpResponse, type SendRequest } from "./http.ts"
import {
  hasContext,
  type Registry,
  type RegistryCall,
  RegistryError,
  type SchemaDefinition,
  type SchemaVersion,
  type SubjectConfig
} from "./registry.ts"

const absent = <S extends Schema.Top>(schema: S) => Schema.optionalKey(Schema.NullOr(schema))

const nameFields = { subject: Schema.String, version: Schema.Int }
const definitionFields = {
  schema: Schema.String,
  schemaType: absent(Schema.String),
  references: absent(Schema.Array(Schema.Struct({ name: Schema.String, ...nameFields }))),
  metadata: absent(Schema.Unknown),
  ruleSet: absent(Schema.Unknown)
}
const DefinitionBody = Schema.Struct(definitionFields)
const VersionBody = Schema.Struct({ ...definitionFields, ...nameFields, id: Schema.Int, guid: absent(Schema.String) })

const ConfigBody = Schema.Struct({
  compatibilityLevel: absent(Schema.String),
  compatibility: absent(Schema.String),
  compatibilityPolicy: absent(Schema.Unknown),
  compatibilityGroup: absent(Schema.Unknown),
  alias: absent(Schema.String),
  normalize: absent(Schema.Boolean),
  validateFields: absent(Schema.Unknown),
  validateNewSchemas: absent(Schema.Unknown),
  validateRules: absent(Schema.Unknown),
  defaultMetadata: absent(Schema.Unknown),
  overrideMetadata: absent(Schema.Unknown),
  defaultRuleSet: absent(Schema.Unknown),
  overrideRuleSet: absent(Schema.Unknown)
})

const decode = {
  subjects: Schema.decodeUnknownOption(Schema.Array(Schema.String)),
  versions: Schema.decodeUnknownOption(Schema.Array(Schema.Int)),
  names: Schema.decodeUnknownOption(Schema.Array(Schema.Struct(nameFields))),
  listing: Schema.decodeUnknownOption(Schema.Array(Schema.Struct({ ...nameFields, id: Schema.Int }))),
  contextIds: Schema.decodeUnknownOption(Schema.Array(Schema.Struct({ context: Schema.String, id: Schema.Int }))),
  definition: Schema.decodeUnknownOption(DefinitionBody),
  version: Schema.decodeUnknownOption(VersionBody),
  id: Schema.decodeUnknownOption(Schema.Struct({ id: Schema.Int })),
  maxId: Schema.decodeUnknownOption(Schema.Struct({ maxId: absent(Schema.Int) })),
  aliases: Schema.decodeUnknownOption(
    Schema.Array(Schema.Struct({ ...nameFields, aliases: absent(Schema.Array(Schema.String)) }))
  ),
  config: Schema.decodeUnknownOption(ConfigBody),
  mode: Schema.decodeUnknownOption(Schema.Struct({ mode: absent(Schema.String) })),
  error: Schema.decodeUnknownOption(Schema.Struct({ error_code: Schema.Number }))
}
type Decoder<A> = (body: unknown) => Option.Option<A>

const toDefinition = (body: typeof DefinitionBody.Type): SchemaDefinition => ({
  schema: body.schema,
  schemaType: body.schemaType ?? "AVRO",
  references: body.references ?? [],
  ...(body.metadata ? { metadata: body.metadata } : {}),
  ...(body.ruleSet ? { ruleSet: body.ruleSet } : {})
})

/**
 * If the default context has no match, Confluent's registry responds with one from the subject of that name in another
 * context. Its id means another schema, or none, in the default context.
 */
const toVersionOf = (requested: string) => (body: typeof VersionBody.Type | null): SchemaVersion | null =>
  body === null || (hasContext(body.subject) && !hasContext(requested)) ? null : {
    ...toDefinition(body),
    subject: body.subject,
    version: body.version,
    id: body.id,
    ...(body.guid ? { guid: body.guid.toLowerCase() } : {})
  }

/** The level has one name in a response and another in a request. */
const toConfig = ({ compatibilityLevel, ...rest }: typeof ConfigBody.Type): SubjectConfig =>
  Object.fromEntries(
    Object.entries({ ...rest, compatibility: compatibilityLevel ?? rest.compatibility })
      .filter(([, value]) => value !== undefined && value !== null && value !== "")
  )

/** Leaves out defaults, because older registries reject fields that they do not know. */
const toBody = ({ metadata, references, ruleSet, schema, schemaType }: SchemaDefinition) => ({
  schema,
  schemaType: schemaType === "AVRO" ? undefined : schemaType,
  references: references.length === 0 ? undefined : references,
  metadata,
  ruleSet
})

const escape = (name: string): string => encodeURIComponent(name.toWellFormed())
const scoped = (resource: string, subject: string | null): string =>
  subject === null ? resource : `${resource}/${escape(subject)}`

/** Only the registry's own 404 counts. One from a proxy must not turn a valid id into an unknown one. */
const isNotFound = ({ body, status }: HttpResponse): boolean => status === 404 && Option.isSome(decode.error(body))
/** For resources that not every registry has. */
const isUnsupported = ({ status }: HttpResponse): boolean => [404, 405, 501].includes(status)
/** Listing schemas needs a permission of its own. */
const isUnlistable = (response: HttpResponse): boolean => isUnsupported(response) || response.status === 403
const never = (): boolean => false

const PAGE_LIMIT = 10_000
const MAX_LISTED = 2_000_000

export const makeRegistry = (name: string, send: SendRequest, loginFlaw: string): Registry => {
  const toError = ({ method, path }: HttpRequest, response: HttpResponse): RegistryError => {
    const { status } = response
    const request = `${method} ${path.split("?")[0]}`
    const error = (kind: RegistryError["kind"], what: string) => new RegistryError({ kind, status, what })
    if (status === 401 || status === 403) {
      const remedy = status === 401 ? `check basic.auth.* or bearer.auth.*${loginFlaw}` : "grant the permission"
      return error("denied", `${name} denied ${request} with HTTP ${status}; ${remedy}`)
    }
    if (status >= 400) return error("rejected", `${name} rejected ${request} with ${describeStatus(response)}`)
    const what = status >= 300 ? `a redirect (HTTP ${status}), which is not followed` : "an unexpected body"
    return error("unavailable", `${name} responded to ${request} with ${what}; check schema.registry.url`)
  }

  const call = <A>(request: HttpRequest, decoder: Decoder<A>, isAbsent = isNotFound): RegistryCall<A | null> =>
    Effect.flatMap(send(request), (response) => {
      if (isAbsent(response)) return Effect.succeed(null)
      const decoded = response.status >= 200 && response.status < 300 ? decoder(response.body) : Option.none()
      return Option.isSome(decoded) ? Effect.succeed(decoded.value) : Effect.fail(toError(request, response))
    })

  const get = <A>(path: string, decoder: Decoder<A>, isAbsent = isNotFound) =>
    call({ method: "GET", path }, decoder, isAbsent)
  const put = (path: string, body: unknown) => Effect.asVoid(call({ method: "PUT", path, body }, Option.some, never))

  /**
   * A registry may cap pages at any size, or ignore paging. So a list ends with a page that adds nothing, or that is
   * shorter than one that the registry has returned for this kind of list.
   */
  const makeLister = <A>(decoder: Decoder<ReadonlyArray<A>>, isAbsent = isNotFound) => {
    let longestPage = 0
    return Effect.fnUntraced(function*(path: string, count = Infinity) {
      const items = new Map<string, A>()
      for (let offset = 0; offset < MAX_LISTED;) {
        const page = yield* get(`${path}&offset=${offset}&limit=${PAGE_LIMIT}`, decoder, isAbsent)
        if (page === null && offset === 0) return null
        const before = items.size
        for (const item of page ?? []) items.set(JSON.stringify(item), item)
        if (page === null || items.size === before || page.length < longestPage) return [...items.values()]
        if (items.size >= count) return [...items.values()]
        longestPage = page.length
        offset += page.length
      }
      const what = `${name} lists more than ${MAX_LISTED} entries in ${path.split("?")[0]}`
      return yield* new RegistryError({ kind: "rejected", status: 200, what })
    })
  }
  const listSubjects = makeLister(decode.subjects, never)
  const listVersions = makeLister(decode.versions)
  const listNames = makeLister(decode.names)
  const listSchemas = makeLister(decode.listing, isUnlistable)
  const listAliased = makeLister(decode.aliases, isUnlistable)

  const versionsOfId: Registry["versionsOfId"] = Effect.fnUntraced(function*(id, subject) {
    const path = `/schemas/ids/${id}/versions?deleted=true`
    const ofSubject = subject === undefined ? null : yield* listNames(`${path}&subject=${escape(subject)}`)
    return ofSubject ?? (yield* listNames(path)) ?? []
  })

  const subjectsOfId: Registry["subjectsOfId"] = Effect.fnUntraced(function*(id, ofSubject) {
    const names = yield* versionsOfId(id, ofSubject)
    if (names.length > 0) return [...new Set(names.map(({ subject }) => subject))]
    return (yield* get(`/schemas/ids/${id}/subjects?deleted=true`, decode.subjects, isUnsupported)) ?? []
  })

  const version: Registry["version"] = (subject, number) =>
    Effect.map(
      get(`/subjects/${escape(subject)}/versions/${number}?deleted=${number !== "latest"}`, decode.version),
      toVersionOf(subject)
    )

  const schemaById: Registry["schemaById"] = Effect.fnUntraced(function*(id, subject) {
    const path = `/schemas/ids/${id}`
    const ofSubject = subject === undefined ? null : yield* get(`${path}?subject=${escape(subject)}`, decode.definition)
    const body = ofSubject ?? (yield* get(path, decode.definition))
    if (body !== null) return toDefinition(body)
    // With ACLs, Karapace does not find an id whose versions are all soft-deleted, but it still lists them.
    const [use] = yield* versionsOfId(id)
    const found = use === undefined ? null : yield* version(use.subject, use.version)
    return found?.id === id ? toDefinition(found) : null
  })

  const locateGuid: Registry["locateGuid"] = (guid) =>
    Effect.map(get(`/schemas/guids/${guid}/ids`, decode.contextIds, isUnsupported), (ids) => {
      const found = ids?.find(({ context }) => context === ".") ?? ids?.[0]
      if (found === undefined) return null
      return found.context === "." ? { id: found.id } : { id: found.id, subject: `:${found.context}:` }
    })

  const lookUp: Registry["lookUp"] = Effect.fnUntraced(function*(subject, definition) {
    const find = (deleted: boolean) =>
      Effect.map(
        call(
          { method: "POST", path: `/subjects/${escape(subject)}?deleted=${deleted}`, body: toBody(definition) },
          decode.version
        ),
        toVersionOf(subject)
      )
    // Redpanda returns the oldest match, although the schema may have been deleted and registered again.
    return (yield* find(false)) ?? (yield* find(true))
  })

  return {
    name,
    subjects: (prefix = "") =>
      listSubjects(`/subjects?deleted=true${prefix === "" ? "" : `&subjectPrefix=${escape(prefix)}`}`).pipe(
        Effect.map((subjects) => (subjects ?? []).filter((subject) => subject.startsWith(prefix)))
      ),
    versions: (subject, only) =>
      listVersions(`/subjects/${escape(subject)}/versions?deleted=${only !== "live"}`).pipe(
        Effect.map((versions) => (versions ?? []).toSorted((a, b) => a - b))
      ),
    version,
    latestVersions: (prefix, count) => listSchemas(`/schemas?latestOnly=true&subjectPrefix=${escape(prefix)}`, count),
    aliases: () =>
      listAliased("/schemas?latestOnly=true&aliases=true").pipe(
        Effect.map((all) => (all ?? []).flatMap(({ aliases }) => aliases ?? []))
      ),
    maxId: (id) => Effect.map(get(`/schemas/ids/${id}?fetchMaxId=true`, decode.maxId), (body) => body?.maxId ?? null),
    schemaById,
    idOfGuid: (guid) =>
      Effect.map(locateGuid(guid), (found) => found !== null && found.subject === undefined ? found.id : null),
    locateGuid,
    versionsOfId,
    subjectsOfId,
    lookUp,
    register: (subject, definition, wanted) => {
      const body = { ...toBody(definition), id: wanted?.id, version: wanted?.version }
      return call({ method: "POST", path: `/subjects/${escape(subject)}/versions`, body }, decode.id, never).pipe(
        Effect.map((response) => (response as { readonly id: number }).id)
      )
    },
    softDelete: (subject, version) =>
      call({ method: "DELETE", path: `/subjects/${escape(subject)}/versions/${version}` }, Option.some),
    config: (subject, scope) =>
      get(scoped("/config", subject) + (scope ? "?defaultToGlobal=true" : ""), decode.config, isUnsupported).pipe(
        Effect.map((body) => body && toConfig(body))
      ),
    setConfig: (subject, config) => put(scoped("/config", subject), config),
    mode: (subject) =>
      Effect.map(get(scoped("/mode", subject), decode.mode, isUnsupported), (body) => body?.mode ?? null),
    // Without force, entering IMPORT mode fails for a subject with versions, and erases its soft-deleted ones.
    setMode: (subject, mode) => put(`${scoped("/mode", subject)}?force=true`, { mode })
  }
}
