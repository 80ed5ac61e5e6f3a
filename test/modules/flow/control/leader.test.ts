/** Leader election for the control tasks, on an in-memory cluster with a virtual clock. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { leaderGroupId, type Leadership, makeLeadership } from "../../../../src/flow/control/leader.ts"
import { joinGroup } from "../../../../src/kafka/wire/messages/joinGroup.ts"
import { heartbeat } from "../../../../src/kafka/wire/messages/heartbeat.ts"
import { leaveGroup } from "../../../../src/kafka/wire/messages/leaveGroup.ts"
import { syncGroup } from "../../../../src/kafka/wire/messages/syncGroup.ts"
import { CurrentPace, Pace } from "../../../../src/util/pace.ts"

const quiet = () => undefined

/** Advances the clock in small steps until the condition holds, and fails after `ms`. */
const passUntil = (test: () => boolean, ms: number, each: () => void = () => undefined) =>
  Effect.gen(function*() {
    for (let passed = 0; passed < ms; passed += 50) {
      if (test()) return passed
      yield* TestClock.adjust(50)
      each()
    }
    return yield* Effect.die(new Error(`not within ${ms} ms`))
  })

const started = Effect.gen(function*() {
  const embedded = yield* makeEmbedded({})
  const join = (name: string) =>
    Effect.gen(function*() {
      const scope = yield* Scope.make()
      const cluster = yield* Scope.provide(embedded.cluster(name), scope)
      const member = yield* Scope.provide(makeLeadership({ cluster, flow: "f", log: quiet }), scope)
      return { ...member, close: Scope.close(scope, Exit.void) }
    })
  return { embedded, join }
})

describe("the leader of a flow's control tasks", () => {
  it.effect("is exactly one process, and another takes over as soon as it stops", () =>
    Effect.scoped(Effect.gen(function*() {
      const { join } = yield* started
      const all = [yield* join("a"), yield* join("b"), yield* join("c")]
      const leading = () => all.filter((one) => one.leads()).length
      const never2 = () => assert.isAtMost(leading(), 1)
      yield* passUntil(() => leading() === 1, 20_000, never2)
      const first = all.findIndex((one) => one.leads())
      yield* Effect.forkChild(all[first]!.close)
      yield* passUntil(() => !all[first]!.leads() && leading() === 1, 5_000, never2)
      for (const one of all) yield* Effect.forkChild(one.close)
      yield* TestClock.adjust(5_000)
    })))

  it.effect("gives up leadership after a bug, logs it, and leads again later", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({})
      const cluster = yield* embedded.cluster("a")
      const said: Array<string> = []
      let broken = false
      const member = yield* makeLeadership({
        cluster: {
          ...cluster,
          request: (...given) =>
            Effect.suspend(() => broken ? Effect.die(new TypeError("not a function")) : cluster.request(...given))
        },
        flow: "f",
        log: (level, line) => void said.push(`${level} ${line}`)
      })
      yield* passUntil(member.leads, 20_000)
      broken = true
      yield* passUntil(() => !member.leads(), 5_000)
      assert.include(said.at(-1), "error unexpected error in leader election: TypeError: not a function")
      broken = false
      yield* passUntil(member.leads, 60_000)
    })))

  it.effect("is still elected, without member metadata, if the coordinator cannot store that metadata", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded({})
      const metadata = () =>
        [...embedded.state.groups.values()].flatMap((group) => [...group.members.values()]).reduce(
          (sum, { protocols }) => sum + (protocols[0]?.metadata.length ?? 0),
          0
        )
      // As in Kafka, the group's record must fit in one batch.
      embedded.faults(({ apiKey }) =>
        apiKey === syncGroup.key && metadata() > 1_000
          ? { kind: "answer", response: { errorCode: -1, assignment: Buffer.alloc(0) } }
          : null
      )
      const talk = { metadata: Buffer.alloc(400), combine: () => Buffer.alloc(0), onAssignment: () => Effect.void }
      const all: Array<Leadership> = []
      const leading = () => all.filter((one) => one.leads()).length
      const never2 = () => assert.isAtMost(leading(), 1)
      for (const name of ["a", "b", "c", "d"]) {
        all.push(
          yield* makeLeadership({ cluster: yield* embedded.cluster(name), flow: "f", log: quiet, exchange: talk })
        )
        yield* passUntil(() => leading() === 1, 20_000, never2)
      }
      for (let n = 0; n < 1_200; n++) {
        yield* TestClock.adjust(50)
        never2()
      }
      assert.strictEqual(leading(), 1)
    })))

  it.effect("steps down when disconnected, before another leads, and does not lead again while that one does", () =>
    Effect.scoped(Effect.gen(function*() {
      const { embedded, join } = yield* started
      const one = yield* join("one")
      yield* passUntil(one.leads, 20_000)
      const two = yield* join("two")
      let cut = false
      const names = new Set([heartbeat.key, joinGroup.key, leaveGroup.key])
      embedded.faults((call) =>
        cut && call.client === "one" && names.has(call.apiKey) ? { kind: "loseRequest", then: "silence" } : null
      )
      yield* TestClock.adjust(3_000)
      assert.deepStrictEqual([one.leads(), two.leads()], [true, false])
      cut = true
      yield* passUntil(two.leads, 15_000, () => assert.isFalse(one.leads() && two.leads()))
      cut = false
      for (let n = 0; n < 400; n++) {
        yield* TestClock.adjust(50)
        assert.deepStrictEqual([one.leads(), two.leads()], [false, true])
      }
      for (const member of [one, two]) yield* Effect.forkChild(member.close)
      yield* TestClock.adjust(5_000)
    })))

  it.effect("runs its work while it leads, interrupts it on losing leadership, and restarts it on regaining it", () =>
    Effect.scoped(Effect.gen(function*() {
      const { embedded, join } = yield* started
      const events: Array<string> = []
      const member = yield* join("one")
      const work = Effect.onInterrupt(
        Effect.andThen(Effect.sync(() => events.push("begins")), Effect.never),
        () => Effect.sync(() => events.push("interrupted"))
      )
      yield* Effect.forkChild(member.whileLeading(work))
      yield* passUntil(() => events.length === 1, 20_000)
      embedded.faults((call) =>
        call.apiKey === heartbeat.key ? { kind: "answer", response: { throttleTimeMs: 0, errorCode: 25 } } : null
      )
      yield* passUntil(() => events.length >= 2, 20_000)
      embedded.faults(() => null)
      yield* passUntil(() => events.length >= 3, 20_000)
      assert.deepStrictEqual(events.slice(0, 3), ["begins", "interrupted", "begins"])
      assert.strictEqual(yield* member.whileLeading(Effect.succeed("done")), "done")
      yield* Effect.forkChild(member.close)
      yield* TestClock.adjust(5_000)
    })))

  // The lease ends 5 s after the last confirmed heartbeat was sent, and the session after 6 s.
  it.effect.each([3_000, 3_700, 4_200, 5_500, 7_000, 20_000])(
    "exists again after the broker has paused for %i ms",
    (pauseMs) =>
      Effect.scoped(Effect.gen(function*() {
        const embedded = yield* makeEmbedded({})
        const cluster = yield* embedded.cluster("a")
        let delayMs = 0
        const member = yield* makeLeadership({
          cluster: {
            ...cluster,
            request: (...given) => {
              const request = Effect.delay(cluster.request(...given), delayMs)
              delayMs = 0
              return request
            }
          },
          flow: "f",
          log: quiet
        })
        yield* passUntil(member.leads, 20_000)
        delayMs = pauseMs
        yield* passUntil(() => delayMs === 0, 20_000)
        yield* TestClock.adjust(pauseMs)
        yield* passUntil(member.leads, 20_000)
        assert.strictEqual(yield* member.whileLeading(Effect.succeed("ran")), "ran")
      }))
  )

  it.effect("keeps leading an idle flow over a link with a round trip of 1.5 s", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* (yield* makeEmbedded({})).cluster("a")
      const pace = new Pace()
      pace.set("idle-alone")
      const lines: Array<string> = []
      const member = yield* makeLeadership({
        cluster: {
          ...cluster,
          request: (...given) => Effect.delay(cluster.request(...given), given[1].key === heartbeat.key ? 1_500 : 0)
        },
        flow: "f",
        log: (_, line) => void lines.push(line)
      }).pipe(Effect.provideService(CurrentPace, pace))
      yield* passUntil(member.leads, 20_000)
      for (let n = 0; n < 300; n++) yield* TestClock.adjust(100)
      assert.deepStrictEqual(lines, ["this process runs the control tasks"])
    })))

  it("uses a reserved group id", () => {
    assert.strictEqual(leaderGroupId("east->west"), "__onceover_control_east->west")
  })
})
