/**
 * Remembers the flow's requests that change ACLs or topic configs, and that have got no response. A broker may still carry such a
 * request out, after later ones, and Kafka has no epoch that would reject it. So:
 *
 * - A command waits until none can arrive, before it makes a change that one could undo.
 * - The syncs repair what one has undone, and do not take that for another client's change.
 *
 * A request is stored before it is sent, because its process may be killed. If every attempt gets a response, the record is
 * deleted at once. Otherwise the leader deletes it after the first sync that began too late to miss the request's effect.
 *
 * `promote --force` waits only for what it can repair: a deleted ACL, a write block, or the timestamp type.
 */
import { Clock, Effect, Schema } from "effect"
import { poll } from "../../kafka/wire/poll.ts"
import { json, Text } from "./fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, untilDeleted } from "./recordKind.ts"

/** How long after its connection was closed a request is assumed to arrive at the latest. */
const LATE_MS = 60_000
/** The default of default.api.timeout.ms. Nothing shows for how long a killed process has retried its request. */
const RETRIES_MS = 60_000
/** A record that lasts longer was written by a clock that is ahead. */
const MAX_WAIT_MS = 2 * LATE_MS + RETRIES_MS
const POLL_MS = 500

const Side = Schema.Literals(["source", "target"])
const Api = Schema.Literals(["CreateAcls", "DeleteAcls", "IncrementalAlterConfigs"])
const ConfigValue = Schema.Struct({ name: Text, to: Schema.NullOr(Text) })

/** [the flow's cluster, API, until when the request may arrive]: the distinct config values that it sets. */
export const UnansweredRecord = defineKind(
  "unanswered",
  Schema.Tuple([Side, Api, Text]),
  json(Schema.Array(ConfigValue)),
  untilDeleted("cluster")
)

export type ChangingApi = typeof Api.Type

export const ACL_APIS: ReadonlyArray<ChangingApi> = ["CreateAcls", "DeleteAcls"]
export const CONFIG_APIS: ReadonlyArray<ChangingApi> = ["IncrementalAlterConfigs"]

export interface ChangingRequest {
  readonly side: typeof Side.Type
  readonly api: ChangingApi
  /** `to` null: it removes the topic's override. */
  readonly configs: ReadonlyArray<typeof ConfigValue.Type>
}

export interface UnansweredRequest extends ChangingRequest {
  readonly untilMs: number
}

const toKey = ({ api, side, untilMs }: UnansweredRequest) => [side, api, String(untilMs)] as const

export const recordUnanswered = (request: UnansweredRequest): ControlRecord =>
  UnansweredRecord.make(toKey(request), request.configs)

const forgetUnanswered = (request: UnansweredRequest): ControlRecord => UnansweredRecord.tombstone(toKey(request))

/** The requests that may still arrive, or whose effect no sync has repaired yet. */
export const listUnanswered = (
  records: ControlRecords,
  side: ChangingRequest["side"],
  apis: ReadonlyArray<ChangingApi>
): ReadonlyArray<UnansweredRequest> =>
  UnansweredRecord.list(records)
    .map(([[side, api, untilMs], configs]) => ({ side, api, configs, untilMs: Number(untilMs) }))
    .filter((request) => request.side === side && apis.includes(request.api))

export const mayArrive = ({ untilMs }: UnansweredRequest, wallMs: number): boolean =>
  wallMs < untilMs && untilMs - wallMs <= MAX_WAIT_MS

type RecordWriter<E> = (records: ReadonlyArray<ControlRecord>) => Effect.Effect<void, E>

/** Runs `send`, which must call its argument for each attempt that gets no response. */
export const trackRequest = Effect.fnUntraced(function*<A, E, WriteError>(
  write: RecordWriter<WriteError>,
  { api, configs, side }: ChangingRequest,
  send: (onUnanswered: () => void) => Effect.Effect<A, E>
): Effect.fn.Return<A, E | WriteError> {
  const distinct = new Map(configs.map(({ name, to }) => [JSON.stringify([name, to]), { name, to }]))
  const request = { side, api, configs: [...distinct.values()] }
  const inFlight = { ...request, untilMs: (yield* Clock.currentTimeMillis) + RETRIES_MS + LATE_MS }
  yield* write([recordUnanswered(inFlight)])
  let isAnswered = true
  const sent = yield* Effect.exit(send(() => void (isAnswered = false)))
  const untilMs = (yield* Clock.currentTimeMillis) + LATE_MS
  // If this fails, the first record stays, which only makes a command wait longer.
  yield* Effect.ignore(
    write([forgetUnanswered(inFlight), ...isAnswered ? [] : [recordUnanswered({ ...request, untilMs })]])
  )
  return yield* sent
})

export interface RequestWait<E> {
  readonly read: Effect.Effect<ControlRecords, E>
  readonly side: ChangingRequest["side"]
  readonly isAwaited: (request: ChangingRequest) => boolean
  /** Runs at each poll that finds a request. */
  readonly meanwhile: (secondsLeft: number) => Effect.Effect<void, E>
}

/** Waits until no request can arrive. A flow whose every request stays unanswered holds it up only for a limited time. */
export const awaitUnanswered = <E>({ isAwaited, meanwhile, read, side }: RequestWait<E>): Effect.Effect<void, E> => {
  const check = Effect.gen(function*() {
    const requests = listUnanswered(yield* read, side, Api.literals).filter(isAwaited)
    const wallMs = yield* Clock.currentTimeMillis
    const remainingMs = requests.filter((one) => mayArrive(one, wallMs)).map(({ untilMs }) => untilMs - wallMs)
    if (remainingMs.length > 0) yield* meanwhile(Math.ceil(Math.max(...remainingMs) / 1000))
    return remainingMs.length === 0
  })
  return Effect.asVoid(poll(check, { intervalMs: POLL_MS, timeoutMs: MAX_WAIT_MS, until: (isOver) => isOver }))
}

/** Runs a pass of the sync that repairs the effects of these requests, and then forgets those that it cannot have missed. */
export const forgetAfterSync = Effect.fnUntraced(function*<A, E, WriteError>(
  log: { readonly cached: () => ControlRecords; readonly write: RecordWriter<WriteError> },
  apis: ReadonlyArray<ChangingApi>,
  pass: Effect.Effect<A, E>
): Effect.fn.Return<A, E | WriteError> {
  const wallMs = yield* Clock.currentTimeMillis
  const requests = Side.literals.flatMap((side) => listUnanswered(log.cached(), side, apis))
  const report = yield* pass
  yield* log.write(requests.filter((one) => !mayArrive(one, wallMs)).map(forgetUnanswered))
  return report
})
