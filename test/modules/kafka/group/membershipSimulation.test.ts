/** Many KIP-848 members of one group, in virtual time. fast-check prints the shortest failing sequence. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger, Random } from "effect"
import { TestClock } from "effect/testing"
import * as fc from "fast-check"
import { passing } from "../../../kit/passing.ts"
import { Dice } from "../../../simulation/dice.ts"
import { AssigningCoordinator } from "./assigningCoordinator.ts"
import { join, type Joined } from "./joinMember.ts"

const MEMBERS = 4
const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 1, max: 8_000 }) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("subscribe" as const),
      member: fc.nat(MEMBERS - 1),
      topics: fc.subarray(["t", "u", "v"])
    })
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constantFrom("leave" as const, "expel" as const), member: fc.nat(MEMBERS - 1) })
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("grow" as const), topic: fc.constantFrom("t", "u", "v") }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("finish" as const), member: fc.nat(MEMBERS - 1), ms: fc.nat(9_000) })
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("unnamed" as const),
      topic: fc.constantFrom("t", "u", "v"),
      is: fc.boolean()
    })
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("storm" as const), loss: fc.constantFrom(0, 0.2, 0.6) }) }
)
type Step = typeof step extends fc.Arbitrary<infer A> ? A : never

/** Two members that are both in the group must never own the same partition. */
const simulate = (steps: ReadonlyArray<Step>, seed: number) =>
  Effect.gen(function*() {
    const coordinator = new AssigningCoordinator({ t: 5, u: 2, v: 1 })
    coordinator.strict = seed % 2 === 0
    const dice = new Dice(seed, "weather")
    let loss = 0
    coordinator.weather = () => dice.chance(loss) ? dice.pick(["request lost", "answer lost"]) : "fair"
    const members: Array<Joined | null> = new Array(MEMBERS).fill(null)
    const isKnown = (member: number) => coordinator.members.has(coordinator.ids.get(`m${member}`) ?? "")
    const subscribed = new Map<number, ReadonlyArray<string>>()
    const check = () => {
      const owners = new Map<string, number>()
      for (const [n, member] of members.entries()) {
        if (member === null || !isKnown(n)) continue
        assert.deepStrictEqual(member.errors, [])
        for (const place of member.owned) owners.set(place, (owners.get(place) ?? 0) + 1)
      }
      for (const [place, count] of owners) assert.strictEqual(count, 1, `${place} has ${count} owners`)
    }
    const act = (one: Step) =>
      Effect.gen(function*() {
        switch (one.kind) {
          case "pass":
            return yield* TestClock.adjust(one.ms)
          case "storm":
            loss = one.loss
            return
          case "unnamed":
            if (one.is) coordinator.unnamed.add(one.topic)
            else coordinator.unnamed.delete(one.topic)
            return
          case "grow":
            coordinator.topics.set(one.topic, (coordinator.topics.get(one.topic) ?? 0) + 1)
            return
          case "subscribe": {
            const before = members[one.member]
            const member = before ?? (yield* join(coordinator, `m${one.member}`, { onAssigned: check }))
            members[one.member] = member
            yield* member.membership.subscribe(one.topics)
            subscribed.set(one.member, one.topics)
            return
          }
          case "expel":
          case "finish":
          case "leave":
            break
        }
        const member = members[one.member]
        if (member === null || member === undefined) return
        if (one.kind === "finish") member.finishMs = one.ms
        else if (one.kind === "expel") coordinator.expel(coordinator.ids.get(`m${one.member}`) ?? "")
        else {
          members[one.member] = null
          subscribed.delete(one.member)
          yield* passing(member.leave, 5)
        }
      })
    for (const one of steps) {
      yield* act(one)
      check()
    }
    loss = 0
    coordinator.unnamed.clear()
    for (const member of members) if (member !== null) member.finishMs = 0
    // If a leave request was lost three times, the session timeout removes the member.
    yield* TestClock.adjust(60_000)
    for (const [topic, count] of coordinator.topics) {
      const wanted = [...subscribed.values()].some((topics) => topics.includes(topic))
      for (let p = 0; p < count; p++) {
        const owners = members.filter((member) => member?.owned.has(`${topic}-${p}`) === true).length
        assert.strictEqual(owners, wanted ? 1 : 0, `${topic}-${p} at the end`)
      }
    }
    for (const member of members) if (member !== null) yield* passing(member.leave)
  }).pipe(Effect.provideService(Random.Random, new Dice(seed, "ids").service), Effect.provide(Logger.layer([])))

describe("members of one group, under random joins, losses and delays", () => {
  it("never share a partition, and eventually own all partitions", async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 3, maxLength: 25, size: "max" }),
        fc.nat(),
        (steps, seed) => Effect.runPromise(simulate(steps, seed).pipe(Effect.scoped, Effect.provide(TestClock.layer())))
      ),
      { numRuns: 100 }
    )
  })
})
