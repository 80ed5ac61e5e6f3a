/** A lane with an exactly-once binding. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { splitByTriage } from "../../../src/mirror/prepare.ts"
import type {
  Binding,
  BoundTransaction,
  SelfAcknowledgingTransaction,
  SourceRange,
  Triage
} from "../../../src/txn/binding.ts"
import { HeldBack, PartitionBlocked } from "../../../src/txn/producer/produceErrors.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld, type WorldOptions } from "./fakes.ts"
import { runWorld as run } from "../service/runWorld.ts"

const three = () => delivery([[0, 2]], [storedBatch([rec(0), rec(1), rec(2)])])

/** Returns each result once, in order. After that, all ranges are ours. */
const answers = (...list: Array<(range: SourceRange) => Partial<Triage>>): Binding["triage"] => (ranges) =>
  Effect.sync(() => {
    const [range] = ranges
    const answer = list.shift()
    return {
      done: [],
      wait: [],
      ours: answer === undefined ? ranges : [],
      ...(answer === undefined || range === undefined ? {} : answer(range))
    }
  })

const at = (range: SourceRange, first: number, last: number): SourceRange => ({ ...range, first, last })
const exactlyOnce: NonNullable<WorldOptions["binding"]> = { guarantee: "exactly-once" }

const rejecting: Partial<WorldOptions> = {
  deadLetters: true,
  transforms: [{
    name: "strict",
    apply: (record) => {
      if (record.offset === 1) throw new Error("cannot")
      return record
    }
  }]
}

describe("records in another lane's open transaction", () => {
  it.effect("are held, checked again, and acknowledged without output once they are done", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[three()]],
        triage: answers((range) => ({ wait: [range] }), (range) => ({ wait: [range] }), (range) => ({ done: [range] }))
      })
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, ["start", "settle 0-2:accept"])
      assert.lengthOf(world.target, 0)
      assert.deepStrictEqual(world.stalls, [], "a short wait is not a block")
    }))

  it.effect("block their partition when the other transaction stays open", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[three()]],
        triage: (wait) => Effect.succeed({ done: [], ours: [], wait })
      })
      yield* run(world, 10)
      assert.match(world.stalls[0] ?? "", /another transaction with these records is still open/)
    }))

  it.effect("are mirrored once the other has aborted", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], triage: answers((range) => ({ wait: [range] })) })
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, [
        "start",
        "write v0 v1 v2",
        "commit",
        "settle 0-2:accept"
      ])
    }))

  it.effect("do not delay other records in share mode", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[three()]],
        triage: answers(
          (range) => ({ wait: [at(range, 0, 0)], ours: [at(range, 1, 2)] }),
          (range) => ({ done: [at(range, 0, 0)] })
        )
      })
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, [
        "start",
        "write v1 v2",
        "commit",
        "settle 1-2:accept",
        "settle 0:accept"
      ])
    }))

  it("delay all later records if order is kept", () => {
    const range = { topic: "orders", topicId: three().topicId, partition: 0, first: 0, last: 2 }
    const triage: Triage = { done: [at(range, 0, 0)], wait: [at(range, 1, 1)], ours: [at(range, 2, 2)] }
    const ordered = splitByTriage(three(), triage, true)
    assert.deepStrictEqual(
      [ordered.done, ordered.wait?.ranges, ordered.ours],
      [
        [{ first: 0, last: 0 }],
        [{
          first: 1,
          last: 2,
          deliveryCount: 1
        }],
        null
      ]
    )
    const free = splitByTriage(three(), triage, false)
    assert.deepStrictEqual(
      [free.wait?.ranges, free.ours?.ranges],
      [
        [{ first: 1, last: 1, deliveryCount: 1 }],
        [{
          first: 2,
          last: 2,
          deliveryCount: 1
        }]
      ]
    )
  })
})

describe("a transaction that was aborted because the records are mirrored already", () => {
  it.effect("is not retried, and its records are acknowledged", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[three()]],
        outcomes: [{ kind: "aborted", reason: "mirrored already" }],
        triage: answers((range) => ({ ours: [range] }), (range) => ({ done: [range] }))
      })
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, ["start", "write v0 v1 v2", "aborted", "settle 0-2:accept"])
    }))
})

describe("a transaction that can only be aborted", () => {
  /** The first so many: a time-out or another worker has ended them while they were written. */
  const doomed = (times: number, reason: string): Partial<WorldOptions> => {
    let left = times
    const given = makeWorld({ deliveries: [] }).parts.binding
    return {
      outcomes: Array.from({ length: times }, () => ({ kind: "aborted", reason })),
      binding: {
        ...exactlyOnce,
        begin: Effect.suspend(() => left-- > 0 ? Effect.succeed(heldBack(reason)) : given.begin)
      }
    }
  }
  const heldBack = (reason: string): BoundTransaction => ({
    produce: (batches) =>
      Effect.succeed(
        batches.map(({ partition, topic }) => ({
          ok: false,
          error: new HeldBack({ topic, partition, written: "unknown" })
        }))
      ),
    stage: () => Effect.void,
    commit: Effect.succeed({ kind: "aborted", reason }),
    abort: Effect.succeed({ kind: "aborted", reason })
  })

  it.effect("is retried with a short backoff and less work, because the target rejected nothing", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], ...doomed(6, "timed out") })
      yield* run(world, 4)
      assert.deepStrictEqual(
        world.log.filter((line) => line.startsWith("settle")),
        [0, 1, 2].map((n) => `settle ${n}:accept`)
      )
    }))

  it.effect("is not reported as a block if the next one commits", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], ...doomed(1, "timed out") })
      yield* run(world, 3)
      assert.deepStrictEqual(world.stalls, [])
    }))

  it.effect("is reported if the next ones abort too", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], ...doomed(7, "timed out") })
      yield* run(world, 5)
      assert.match(world.stalls[0] ?? "", /transaction .* had to be aborted: timed out/)
    }))

  it.effect("also aborts its dead-letter record, which is written again in the next one", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], ...rejecting, ...doomed(1, "timed out") })
      assert.isTrue(Exit.isSuccess(yield* run(world, 3)))
      assert.deepStrictEqual(world.log.filter((line) => line.startsWith("settle")), [
        "settle 0:accept 1:reject 2:accept"
      ])
      assert.deepStrictEqual(world.stalls, [])
    }))
})

describe("a record that a transform fails on", () => {
  for (const mode of ["share", "consumer"] as const) {
    it.effect(`is held without stopping the flow while the dead-letter topic has too few replicas, ${mode} mode`, () =>
      Effect.gen(function*() {
        let left = 5
        const given = makeWorld({ deliveries: [] }).parts.binding
        const begin = Effect.map(given.begin, (transaction): BoundTransaction => ({
          ...transaction,
          produce: (batches) =>
            batches.every(({ topic }) => topic === "t") || left-- <= 0
              ? transaction.produce(batches)
              : Effect.succeed(batches.map(({ partition, topic }) => ({
                ok: false,
                error: new PartitionBlocked({ topic, partition, code: 19, detail: null, written: "no" })
              })))
        }))
        const world = makeWorld({ mode, deliveries: [[three()]], ...rejecting, binding: { ...exactlyOnce, begin } })
        assert.isTrue(Exit.isSuccess(yield* run(world, 20)))
        assert.match(
          world.stalls[0] ?? "",
          /"strict" failed on orders-0 offset 1: cannot; it could not be written to the dead-letter topic .*NOT_ENOUGH_REPLICAS/
        )
        assert.deepStrictEqual(
          world.log.filter((line) => line.startsWith("settle")),
          mode === "consumer" ? ["settle 0:accept 1:reject 2:accept"] : ["settle 0:accept 2:accept", "settle 1:reject"]
        )
      }))
  }
})

describe("a record that the target rejects", () => {
  it.effect("is retried with a growing backoff, although each empty transaction is aborted", () =>
    Effect.gen(function*() {
      let tries = 0
      const given = makeWorld({ deliveries: [], refuses: () => "partition" }).parts.binding
      const empty = Effect.map(given.begin, (transaction): BoundTransaction => ({
        ...transaction,
        produce: (batches) => {
          tries++
          return transaction.produce(batches)
        },
        commit: Effect.succeed({ kind: "aborted", reason: "it has outputs that stand for no source record" })
      }))
      const world = makeWorld({ deliveries: [[three()]], binding: { ...exactlyOnce, begin: empty } })
      yield* run(world, 60)
      assert.isAtMost(tries, 13)
      assert.isAtLeast(tries, 5)
    }))
})

describe("a partly written unit", () => {
  const refusing: Partial<WorldOptions> = { refuses: (values) => values.includes("v2") ? "records" : null }
  it.effect("records the written part in the same transaction, and holds the rest", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], binding: exactlyOnce, ...refusing })
      yield* run(world, 5)
      assert.deepStrictEqual(world.target.map((r) => r.value?.toString()), ["v0", "v1"])
      const settled = world.log.filter((line) => line.startsWith("settle"))
      assert.deepStrictEqual(settled, ["settle 0-1:accept"])
      assert.isBelow(world.log.indexOf("write v1"), world.log.indexOf("commit"))
      assert.isAbove(world.log.indexOf(settled[0] as string), world.log.indexOf("commit"))
    }))

  it.effect("writes that part again when the transaction was aborted", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[three()]],
        binding: exactlyOnce,
        outcomes: [{ kind: "aborted", reason: "fenced" }],
        ...refusing
      })
      yield* run(world, 5)
      const afterAbort = world.log.slice(world.log.indexOf("aborted") + 1)
      assert.include(afterAbort.join("; "), "write v0")
      assert.include(afterAbort.join("; "), "v1")
      assert.deepStrictEqual(world.log.filter((line) => line.startsWith("settle")), ["settle 0-1:accept"])
    }))

  it.effect("has its written part acknowledged under at-least-once too", () =>
    Effect.gen(function*() {
      const world = makeWorld({ deliveries: [[three()]], ...refusing })
      yield* run(world, 5)
      assert.deepStrictEqual(world.log.filter((line) => line.startsWith("settle")), ["settle 0-1:accept"])
    }))
})

describe("a self-acknowledging binding", () => {
  const itself = (outcomes: NonNullable<WorldOptions["outcomes"]>, left: ReadonlyArray<SourceRange>) => {
    const world = makeWorld({ deliveries: [[three()]], outcomes })
    const { binding, events, source } = world.parts
    const begin = Effect.map(binding.begin, (given): SelfAcknowledgingTransaction => ({
      ...given,
      left: () => outcomes.length > 0 ? left : []
    }))
    const say = (what: string, ranges: ReadonlyArray<{ readonly first: number; readonly last: number }>) =>
      void world.log.push(`${what} ${ranges.map(({ first, last }) => `${first}-${last}`).join(" ")}`)
    Object.assign(binding, { ...exactlyOnce, kind: "self-acknowledging", begin })
    Object.assign(events, { acknowledged: (_: unknown, acks: []) => say("told", acks) })
    Object.assign(source, {
      forget: (_: unknown, ranges: []) => Effect.sync(() => say("forget", ranges)),
      keep: (_: unknown, ranges: []) => Effect.sync(() => say("keep", ranges))
    })
    return world
  }

  it.effect("reports what a commit acknowledged, so that its later deletion does not look like a loss", () =>
    Effect.gen(function*() {
      const world = itself([], [])
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, ["start", "write v0 v1 v2", "forget 0-2", "commit", "told 0-2"])
    }))

  it.effect("returns unstaged records of an aborted transaction to the lane, which mirrors them again", () =>
    Effect.gen(function*() {
      const { topicId } = three()
      const world = itself(
        [{ kind: "aborted", reason: "a broker does not take it" }],
        [{ topic: "orders", topicId, partition: 0, first: 1, last: 2 }]
      )
      yield* run(world, 2)
      assert.deepStrictEqual(world.log, [
        "start",
        "write v0 v1 v2",
        "forget 0-2",
        "keep 1-2",
        "aborted",
        "write v1 v2",
        "forget 1-2",
        "commit",
        "told 1-2"
      ])
    }))

  it.effect("reports the source broker's reason if it keeps rejecting the acknowledgements", () =>
    Effect.gen(function*() {
      const world = itself(
        Array.from({ length: 7 }, () => ({ kind: "aborted", reason: "a broker does not take it" })),
        [{ topic: "orders", topicId: three().topicId, partition: 0, first: 0, last: 2 }]
      )
      yield* run(world, 4)
      assert.include(world.stalls[0], "a broker does not take it")
    }))
})
