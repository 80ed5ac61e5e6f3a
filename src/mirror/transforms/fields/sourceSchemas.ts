/**
 * The schemas of the source's registry, parsed for the readers. A transform is synchronous while it knows its record's schema. For a
 * new id it waits briefly, and then asks to be retried while the lookup goes on in the background.
 */
import { Effect, FiberSet, type Scope } from "effect"
import { monotonicMs } from "../../../kafka/wire/retry.ts"
import { type AvroType, parseAvroSchema } from "./avroSchema.ts"
import { parseJsonSchema } from "./jsonSchema.ts"
import type { JsonType } from "./jsonType.ts"
import { parseProtobufSchema, type ProtobufMessage } from "./protobufSchema.ts"
import type { SchemaText } from "./schemaText.ts"
import { UnusableSchema } from "./unreadable.ts"
import type { Part, SchemaId } from "./wireFormat.ts"

export type ParsedSchema =
  | { readonly format: "avro"; readonly type: AvroType }
  | { readonly format: "protobuf"; readonly messages: ReadonlyArray<ProtobufMessage> }
  | { readonly format: "json"; readonly type: JsonType | null }
  | { readonly format: "unusable"; readonly why: string }

export const parseSchema = (text: SchemaText): ParsedSchema => {
  try {
    if (text.schemaType === "AVRO") return { format: "avro", type: parseAvroSchema(text) }
    if (text.schemaType === "PROTOBUF") return { format: "protobuf", messages: parseProtobufSchema(text) }
    if (text.schemaType === "JSON") return { format: "json", type: parseJsonSchema(text) }
    return { format: "unusable", why: `has the type ${text.schemaType}, and not AVRO, PROTOBUF or JSON` }
  } catch (error) {
    if (error instanceof UnusableSchema) return { format: "unusable", why: error.message }
    throw error
  }
}

/** The lookup has begun. `waitForSchemas` catches this, and calls again once `ready` has resolved. */
export class SchemaPending extends Error {
  readonly ready: Promise<void>

  constructor(ready: Promise<void>) {
    super("a schema is being read")
    this.ready = ready
  }
}

/** The record may be sound, so the flow holds it. */
export class RegistryUnavailable extends Error {
  override readonly name = "RegistryUnavailable"
  readonly retriable = true
}

/**
 * Each context of a registry has its own ids, so an id means a schema only together with its source topic. These throw SchemaPending
 * or RegistryUnavailable.
 */
export interface SourceSchemas {
  /** Null if the registry does not know the id. */
  readonly find: (id: SchemaId, topic: string, part: Part) => ParsedSchema | null
  /** True if the id is registered under a subject for keys. */
  readonly isForKeys: (id: number, topic: string) => boolean
}

/** `subject` is the one that a serializer uses for the topic by default. */
type Read<K, A> = (id: K, subject: string) => Effect.Effect<A | null, { readonly message: string }>

export interface SchemaRequests {
  readonly readSchema: Read<SchemaId, SchemaText>
  /** Returns true or null. */
  readonly findKeySubject: Read<number, true>
}

type Lookup<A> =
  /** The first request, for which records wait. */
  | { readonly state: "pending"; readonly wait: SchemaPending }
  /** It is repeated after `untilMs`. */
  | { readonly state: "unknown"; readonly untilMs: number }
  | { readonly state: "unavailable"; readonly untilMs: number; readonly error: RegistryUnavailable }
  | { readonly state: "known"; readonly result: A }

export interface LookupTimes {
  /** How long a record waits for the first request. */
  readonly waitMs: number
  /** How long after a failed request the next one starts. */
  readonly retryMs: number
}

/** A lane serves other partitions too, so it does not wait for long. */
export const IN_LANE: LookupTimes = { waitMs: 500, retryMs: 500 }
/** A command has to end, so it waits for one request, with its retries, and does not repeat it. */
export const IN_COMMAND: LookupTimes = { waitMs: Infinity, retryMs: Infinity }

/** A producer registers a schema before it writes, so an unknown id hardly ever becomes valid. But it must not stay invalid. */
const UNKNOWN_ID_MS = 5_000
/** Each 2^24 consecutive numbers look like one id, so a topic whose keys are numbers can seem to have very many. */
const UNKNOWN_KEY_ID_MS = 3_600_000
const MAX_LOOKUPS = 100_000

const openLookups = Effect.fnUntraced(
  function*<K, A>(read: Read<K, A>, part: Part, times: LookupTimes, unknownMs: number) {
    type Lookups = Map<K, Lookup<A>>
    const clock = yield* Effect.clockWith(Effect.succeed)
    const fork = yield* FiberSet.makeRuntime()
    const byTopic = new Map<string, Lookups>()
    let started = 0

    const markUnavailable = (lookups: Lookups, id: K, message: string, untilMs: number): void =>
      void lookups.set(id, { state: "unavailable", untilMs, error: new RegistryUnavailable(message) })

    const request = (lookups: Lookups, id: K, topic: string): Effect.Effect<void> =>
      read(id, `${topic}-${part}`).pipe(
        Effect.catchDefect((defect) => Effect.fail(defect instanceof Error ? defect : new Error(String(defect)))),
        Effect.match({
          onFailure: ({ message }) =>
            markUnavailable(
              lookups,
              id,
              `schema id ${id} cannot be read: ${message}`,
              monotonicMs(clock) + times.retryMs
            ),
          onSuccess: (result) =>
            void lookups.set(
              id,
              result === null
                ? { state: "unknown", untilMs: monotonicMs(clock) + unknownMs }
                : { state: "known", result }
            )
        })
      )

    const start = (id: K, topic: string): SchemaPending => {
      if (++started % MAX_LOOKUPS === 0) byTopic.clear()
      const lookups = byTopic.getOrInsertComputed(topic, () => new Map())
      const { promise, resolve } = Promise.withResolvers<void>()
      const wait = new SchemaPending(promise)
      lookups.set(id, { state: "pending", wait })
      const stopWaiting = (): void => {
        const message = `the source's schema registry has not yet responded for schema id ${id}`
        if (lookups.get(id)?.state === "pending") markUnavailable(lookups, id, message, Infinity)
        resolve()
      }
      const timeout = Effect.delay(Effect.andThen(Effect.sync(stopWaiting), Effect.never), times.waitMs)
      // An observer also runs if the scope has closed, so no record waits forever.
      fork(Effect.raceFirst(request(lookups, id, topic), timeout)).addObserver(stopWaiting)
      return wait
    }

    return (id: K, topic: string): A | null => {
      const lookups = byTopic.get(topic)
      const lookup = lookups?.get(id)
      if (lookups === undefined || lookup === undefined) throw start(id, topic)
      if (lookup.state === "known") return lookup.result
      if (lookup.state === "pending") throw lookup.wait
      const isDue = monotonicMs(clock) >= lookup.untilMs
      if (lookup.state === "unknown") {
        if (isDue) throw start(id, topic)
        return null
      }
      if (isDue) {
        lookups.set(id, { ...lookup, untilMs: Infinity })
        fork(request(lookups, id, topic))
      }
      throw lookup.error
    }
  }
)

/** Lookups end with the scope. */
export const openSourceSchemas = Effect.fnUntraced(function*(
  { findKeySubject, readSchema }: SchemaRequests,
  times: LookupTimes
): Effect.fn.Return<SourceSchemas, never, Scope.Scope> {
  /** Many topics may have one schema. */
  const parsed = new Map<string, ParsedSchema>()
  const parseOnce = (text: SchemaText) => parsed.getOrInsertComputed(JSON.stringify(text), () => parseSchema(text))
  const readParsed = (id: SchemaId, subject: string) =>
    Effect.map(readSchema(id, subject), (text) => text && parseOnce(text))
  const ofKeys = yield* openLookups(readParsed, "key", times, UNKNOWN_ID_MS)
  const ofValues = yield* openLookups(readParsed, "value", times, UNKNOWN_ID_MS)
  const findForKeys = yield* openLookups(findKeySubject, "key", times, UNKNOWN_KEY_ID_MS)
  return {
    find: (id, topic, part) => part === "key" ? ofKeys(id, topic) : ofValues(id, topic),
    isForKeys: (id, topic) => findForKeys(id, topic) !== null
  }
})
