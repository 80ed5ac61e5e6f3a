/** librdkafka logs a failure at once, and delivers its error at the next poll. By then it may have logged others. */
import { assert, it } from "@effect/vitest"
import { Effect, Queue } from "effect"
import type { EventEmitter } from "node:events"
import { type MemberEvent, NativeMember } from "../../../../../src/kafka/group/membership/nativeMember.ts"

const REJECTION = "SASL authentication error: Authentication failed: Invalid username or password"

it.live.each([
  "SASL PLAIN mechanism handshake failed: Local: Broker transport failure: broker's supported mechanisms: (n/a)",
  "SASL authentication error: SaslAuthenticateRequest failed: Local: Broker transport failure",
  "Connect to ipv4#127.0.0.1:9092 failed: Connection refused"
])(
  "a rejected login is reported with its own cause, and not with the later line: %s",
  (later) =>
    Effect.gen(function*() {
      const events = yield* Queue.unbounded<MemberEvent>()
      const native = new NativeMember("billing", { "group.id": "billing" }, events).native as unknown as EventEmitter

      for (const message of [REJECTION, later]) native.emit("event.log", { fac: "FAIL", message })
      for (let n = 0; n < 2; n++) native.emit("event.error", { code: -1, message: "authentication failure" })

      const failure = (yield* Queue.takeAll(events)).find((event) => event.kind === "failed")
      assert.include(failure?.error.message, REJECTION)
    })
)
