import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { type BrokerConnection, openConnection } from "../../../../../src/kafka/wire/client/connection.ts"
import { apiVersions } from "../../../../../src/kafka/wire/messages/apiVersions.ts"
import { findCoordinator } from "../../../../../src/kafka/wire/messages/findCoordinator.ts"
import { saslAuthenticate } from "../../../../../src/kafka/wire/messages/saslAuthenticate.ts"
import { saslHandshake } from "../../../../../src/kafka/wire/messages/saslHandshake.ts"
import type { SaslConfig } from "../../../../../src/kafka/wire/security/sasl.ts"
import { until } from "../../../../kit/until.ts"
import { answer, fakeBroker, type FakeRequest, type Handler, offer } from "../support/fakeBroker.ts"

const LIFETIME_MS = 1
const PLAIN: SaslConfig = { mechanism: "PLAIN", username: "alice", password: "hunter2" }

/**
 * A listener whose sessions are over at once, so that each request finds one that has to be renewed. As a broker does, it
 * hangs up on whatever comes between a handshake and its end.
 */
const shortSessions = (
  behaviour: {
    readonly handshake?: (request: FakeRequest, count: number) => Buffer | undefined
    readonly authenticate?: (request: FakeRequest, count: number) => Buffer | undefined
    readonly serve?: Handler
  } = {}
): Handler => {
  const open = new Set<number>()
  let handshakes = 0
  let authentications = 0
  return (request) => {
    if (request.key === apiVersions.key) return offer(request, [saslHandshake, saslAuthenticate, findCoordinator])
    if (request.key === saslHandshake.key) {
      open.add(request.connection)
      return behaviour.handshake?.(request, ++handshakes) ??
        answer(request, saslHandshake, { errorCode: 0, mechanisms: ["PLAIN", "OAUTHBEARER"] })
    }
    if (request.key === saslAuthenticate.key) {
      open.delete(request.connection)
      return behaviour.authenticate?.(request, ++authentications) ?? answer(request, saslAuthenticate, {
        errorCode: 0,
        errorMessage: null,
        authBytes: Buffer.alloc(0),
        sessionLifetimeMs: LIFETIME_MS
      })
    }
    if (open.has(request.connection)) return void request.socket.destroy()
    return behaviour.serve === undefined ? served(request) : behaviour.serve(request)
  }
}

const served = (request: FakeRequest) => answer(request, findCoordinator, { coordinators: [] })

const linkTo = (handler: Handler, sasl: SaslConfig = PLAIN) =>
  Effect.gen(function*() {
    const broker = yield* fakeBroker(handler)
    const opened = yield* openConnection({
      host: "127.0.0.1",
      port: broker.port,
      clientId: "test",
      connectTimeoutMs: 30_000,
      maxResponseBytes: 100_000,
      security: { protocol: "SASL_PLAINTEXT", tls: null, sasl }
    })
    const handshakes = () => broker.requests.filter(({ key }) => key === saslHandshake.key).length
    return { broker, opened, handshakes }
  })

/** Longer than any session of this file lives: whatever was renewed before now is over. */
const sessionOver = Effect.promise(() => {
  const started = performance.now()
  return until(() => performance.now() - started > 2 * LIFETIME_MS, { what: "the session to end" })
})

const send = (opened: BrokerConnection, timeoutMs = 30_000) =>
  opened.send(findCoordinator, 4, { coordinatorKeys: ["k"] }, timeoutMs)
const ask = (opened: BrokerConnection, timeoutMs?: number) => Effect.andThen(sessionOver, send(opened, timeoutMs))

describe("a SASL session with a limited lifetime", () => {
  it.live("is renewed on the same connection, between any number of requests", () =>
    Effect.scoped(Effect.gen(function*() {
      const { broker, handshakes, opened } = yield* linkTo(shortSessions())
      const many = Effect.forEach(Array.from({ length: 10 }), () => send(opened), { concurrency: "unbounded" })
      yield* Effect.promise(() =>
        until(async () => {
          await Effect.runPromise(many)
          return handshakes() >= 4
        }, { what: "three renewals" })
      )
      assert.strictEqual(broker.connections(), 1)
      assert.isFalse(opened.isExpiring)
      assert.strictEqual(opened.inflight, 0)
    })))

  it.live("is renewed after a request that the broker is still processing", () =>
    Effect.scoped(Effect.gen(function*() {
      let slow: Buffer | null = null
      const { opened, handshakes } = yield* linkTo(shortSessions({
        // The broker reads the handshake when it has answered what came before.
        handshake: (request, count) =>
          count < 3 || slow === null
            ? undefined
            : Buffer.concat([slow, answer(request, saslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })]),
        serve: (request) => {
          if (slow !== null) return served(request)
          slow = served(request)
          return undefined
        }
      }))
      const first = yield* Effect.forkChild(ask(opened), { startImmediately: true })
      yield* Effect.promise(() => until(() => slow !== null, { what: "the slow request to arrive" }))
      yield* ask(opened)
      yield* Fiber.join(first)
      assert.strictEqual(handshakes(), 3)
    })))

  it.live("stays in use and marks the connection as expiring if the broker cannot renew it", () =>
    Effect.scoped(Effect.gen(function*() {
      const quick = shortSessions()
      let handshakes = 0
      const { opened } = yield* linkTo((request) =>
        request.key === saslHandshake.key && ++handshakes > 1
          ? answer(request, saslHandshake, { errorCode: 34, mechanisms: [] })
          : quick(request)
      )
      yield* ask(opened)
      assert.isTrue(opened.isExpiring)
      yield* ask(opened)
      assert.strictEqual(handshakes, 2, "it is asked once")
    })))

  it.live("stays in use and marks the connection as expiring if no new token is available", () =>
    Effect.scoped(Effect.gen(function*() {
      let tokens = 0
      const token = () =>
        ++tokens === 1 ? Promise.resolve({ text: "hunter2", freshMs: 0 }) : Promise.reject(new Error("no token today"))
      const { opened, handshakes } = yield* linkTo(shortSessions(), {
        mechanism: "OAUTHBEARER",
        token,
        extensions: {}
      })
      yield* ask(opened)
      assert.isTrue(opened.isExpiring)
      assert.strictEqual(handshakes(), 1)
    })))

  it.live("closes the connection with the broker's error if renewal is rejected; queued requests are unsent", () =>
    Effect.scoped(Effect.gen(function*() {
      const { broker, opened } = yield* linkTo(shortSessions({
        authenticate: (request, count) =>
          count === 1 ? undefined : answer(request, saslAuthenticate, {
            errorCode: 58,
            errorMessage: "the password has changed",
            authBytes: Buffer.alloc(0),
            sessionLifetimeMs: 0
          })
      }))
      // With a wait for each request, the second could come after the connection has closed.
      yield* sessionOver
      const errors = yield* Effect.forEach([1, 2], () => Effect.flip(send(opened)), { concurrency: "unbounded" })
      for (const error of errors) {
        assert.deepInclude(error, { _tag: "ConnectionError", kind: "authentication", outcome: "unsent" })
        assert.match(error.message, /PLAIN.*the password has changed/)
      }
      assert.isFalse(opened.isOpen)
      assert.isFalse(broker.requests.some(({ key }) => key === findCoordinator.key))
    })))

  it.live("fails queued requests as unsent if the connection is lost during renewal", () =>
    Effect.scoped(Effect.gen(function*() {
      const { opened } = yield* linkTo(shortSessions({
        handshake: (request, count) => {
          if (count > 1) request.socket.destroy()
          return undefined
        }
      }))
      assert.deepInclude(yield* Effect.flip(ask(opened)), {
        _tag: "ConnectionError",
        kind: "closed",
        outcome: "unsent"
      })
    })))

  it.live("times out queued requests if the broker never responds to the renewal", () =>
    Effect.scoped(Effect.gen(function*() {
      const quick = shortSessions()
      let handshakes = 0
      const { opened } = yield* linkTo((request) =>
        request.key === saslHandshake.key && ++handshakes > 1 ? undefined : quick(request)
      )
      const error = yield* Effect.flip(ask(opened, 50))
      assert.deepInclude(error, { _tag: "ConnectionError", kind: "timeout", outcome: "unsent" })
      assert.isFalse(opened.isOpen)
    })))

  it.live("drops requests interrupted during renewal and sends the rest in order", () =>
    Effect.scoped(Effect.gen(function*() {
      let renewing: FakeRequest | null = null
      const quick = shortSessions()
      let handshakes = 0
      const { broker, opened } = yield* linkTo((request) => {
        if (request.key !== saslHandshake.key || ++handshakes !== 2) return quick(request)
        quick(request)
        renewing = request
        return undefined
      })
      yield* sessionOver
      const asked = (key: string) => opened.send(findCoordinator, 4, { coordinatorKeys: [key] }, 30_000)
      const [first, ...others] = yield* Effect.forEach(
        ["first", "second", "third"],
        (key) => Effect.forkChild(asked(key), { startImmediately: true })
      )
      yield* Effect.promise(() => until(() => renewing !== null, { what: "the handshake" }))
      yield* Fiber.interrupt(first as Fiber.Fiber<unknown>)
      const handshake = renewing as unknown as FakeRequest
      handshake.socket.write(answer(handshake, saslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] }))
      yield* Effect.forEach(others, (fiber) => Fiber.join(fiber))
      const keys = broker.requests.filter(({ key }) => key === findCoordinator.key).map(({ body }) => body.toString())
      assert.deepStrictEqual(keys.map((body) => /first|second|third/.exec(body)?.[0]), ["second", "third"])
    })))
})
