/** The decision to step aside, with real elections on an embedded cluster. The drill tests what the lanes and the syncs then do. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect, Exit, Fiber, Scope } from "effect"
import { makeLeadership } from "../../../../src/flow/control/leader.ts"
import { listProcesses } from "../../../../src/flow/control/otherProcesses.ts"
import { type FlowReach, listReachFindings, UNKNOWN_REACH } from "../../../../src/flow/status/reach.ts"
import type { Cluster } from "../../../../src/kafka/wire/cluster.ts"
import { describeGroups } from "../../../../src/kafka/wire/messages/describeGroups.ts"
import { makeFirstAnnouncement, StepAside } from "../../../../src/service/stepAside.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const STEP_MS = 250

/** The path from one process to a cluster of two brokers. What the process has noticed may differ from the truth. */
class Route {
  cut: ReadonlyArray<string> = []
  noticed: ReadonlyArray<string> = []

  set(...addresses: ReadonlyArray<string>): void {
    this.cut = this.noticed = addresses
  }

  wrap(cluster: Cluster): Cluster {
    return {
      ...cluster,
      countBrokers: () => 2,
      listUnreached: () => this.noticed.map((address) => ({ address, cause: "silent" })),
      probeBrokers: Effect.sync(() => {
        this.noticed = this.noticed.filter((address) => this.cut.includes(address))
        return this.cut.length === 0
      })
    }
  }
}

const makeWorld = Effect.gen(function*() {
  const west = yield* makeEmbedded({})
  const leaders: Array<() => boolean> = []
  const pass = Effect.fnUntraced(function*(ms: number) {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      yield* Effect.sleep(STEP_MS)
      assert.isAtMost(leaders.filter((leads) => leads()).length, 1)
    }
  })
  const start = Effect.fnUntraced(function*(instance: string, isSilent = false) {
    const scope = yield* Scope.fork(yield* Effect.scope)
    const cluster = yield* Scope.provide(west.cluster(instance), scope)
    const [source, target] = [new Route(), new Route()]
    const named = { flow: "flow", log: () => {} }
    let announced = makeFirstAnnouncement(instance)
    let reach: FlowReach = UNKNOWN_REACH
    const exchange = {
      get metadata() {
        const own = { who: instance, settings: {}, id: instance }
        return Buffer.from(JSON.stringify(isSilent ? own : { ...own, reach: announced }))
      },
      combine: () => Buffer.alloc(0),
      onAssignment: () => Effect.void
    }
    const election = yield* Scope.provide(makeLeadership({ ...named, cluster, exchange }), scope)
    const clock = yield* Clock.Clock
    let skippedNanos = 0n
    const monotonicTimeNanosUnsafe = () => clock.monotonicTimeNanosUnsafe() + skippedNanos
    const stepAside = new StepAside(
      {
        ...named,
        processId: instance,
        instance,
        clusters: { source: source.wrap(cluster), target: target.wrap(cluster) },
        election,
        mayBeUnregistered: Number.isFinite,
        onAnnouncement: (next) => void (announced = next),
        onChange: (next) => void (reach = next)
      },
      { ...clock, monotonicTimeNanosUnsafe }
    )
    if (!isSilent) yield* Effect.forkIn(stepAside.run, scope)
    leaders.push(election.leads)
    yield* pass(3_000)
    return {
      source,
      target,
      stepAside,
      describe: () => stepAside.isAside() ? "aside" : election.leads() ? "leads" : "works",
      reach: () => reach,
      listProcesses: listProcesses(cluster, named.flow),
      metadata: () => JSON.stringify(announced),
      skipAnHour: () => void (skippedNanos += 3_600_000_000_000n),
      stop: Scope.close(scope, Exit.void)
    }
  })
  return { west, pass, start, generation: () => [...west.state.groups.values()][0]?.generation }
})

const startTwo = Effect.gen(function*() {
  const world = yield* makeWorld
  const [a, b] = [yield* world.start("a"), yield* world.start("b")]
  return { ...world, a, b, describeAll: () => [a.describe(), b.describe()] }
})

const FLOW = { name: "flow", source: "east", target: "west" }

describe("a process that cannot reach a broker", () => {
  itVirtual("gives up the lead to one that can, and both name it", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass } = yield* startTwo
      a.source.set("east:1")
      yield* pass(8_000)
      assert.deepStrictEqual(describeAll(), ["aside", "leads"])
      assert.isFalse(a.stepAside.mayRejoin())
      assert.deepStrictEqual([a, b].map(({ reach }) => reach().isReachedElsewhere), [true, false])
      // Processes of other releases read these bytes.
      assert.deepStrictEqual(
        [a.metadata(), b.metadata()],
        [
          "{\"instance\":\"a\",\"unreached\":[{\"address\":\"east:1\",\"cause\":\"silent\",\"end\":\"source\"}],\"version\":1,\"confirmed\":[],\"isAside\":true}",
          "{\"instance\":\"b\",\"unreached\":[],\"version\":0,\"confirmed\":[\"a 1\"],\"isAside\":false}"
        ]
      )
      for (const { reach } of [a, b]) {
        const [finding, ...others] = listReachFindings(FLOW, reach())
        assert.match(finding!.message, /instance a\b.* the source "east" at east:1/)
        assert.isEmpty(others)
      }
    }))

  itVirtual("passes the lead on until a process that works has it", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass, start } = yield* startTwo
      const c = yield* start("c")
      for (const one of [a, b]) one.source.set("east:1")
      yield* pass(12_000)
      assert.deepStrictEqual([...describeAll(), c.describe()], ["aside", "aside", "leads"])
    }))

  itVirtual("keeps its duties if the other has the same outage, and has not noticed yet", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass } = yield* startTwo
      a.source.set("east:1", "east:2")
      b.source.cut = a.source.cut
      yield* pass(20_000)
      assert.deepStrictEqual(describeAll(), ["leads", "works"])
      assert.deepStrictEqual(a.reach(), UNKNOWN_REACH)
    }))

  itVirtual("keeps its duties if it is only the last to notice the end of an outage", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass } = yield* startTwo
      for (const one of [a, b]) one.source.set("east:1", "east:2")
      yield* pass(8_000)
      b.source.set()
      a.source.cut = []
      yield* pass(8_000)
      assert.deepStrictEqual(describeAll(), ["leads", "works"])
    }))

  itVirtual("does not rely on a confirmation from before it lost another broker", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass } = yield* startTwo
      a.source.noticed = ["east:1"]
      yield* pass(8_000)
      a.source.set("east:2")
      b.source.cut = a.source.cut
      yield* pass(8_000)
      assert.deepStrictEqual(describeAll(), ["leads", "works"])
    }))

  itVirtual(
    "keeps its duties beside a member that announces no reach, and causes no rebalance",
    () =>
      Effect.gen(function*() {
        const { generation, pass, start } = yield* makeWorld
        const a = yield* start("a")
        yield* start("silent", true)
        const before = generation()
        a.source.set("east:1")
        yield* pass(10_000)
        assert.deepStrictEqual([a.describe(), generation()], ["leads", before])
      })
  )

  itVirtual("stays out of the flow's group only if it has also lost the election's", () =>
    Effect.gen(function*() {
      const { b, describeAll, pass, west } = yield* startTwo
      b.target.cut = ["west:1"]
      west.faults(({ client }) => client === "b" ? { kind: "refuse" } : null)
      yield* pass(8_000)
      // It may have been frozen.
      assert.isTrue(b.stepAside.mayRejoin())
      b.target.set("west:1")
      assert.isFalse(b.stepAside.mayRejoin())
      yield* pass(20_000)
      // By now the target may be down for the other too.
      assert.deepStrictEqual([...describeAll(), b.reach().isReachedElsewhere], ["leads", "aside", false])
      west.faults(() => null)
      yield* pass(2_000)
      assert.deepStrictEqual([...describeAll(), b.reach().isReachedElsewhere], ["leads", "aside", true])
    }))
})

describe("a process that has lost the target", () => {
  itVirtual.each([[true, "aside"], [false, "works"]] as const)(
    "steps aside only if the leader may not know its lanes (a lane has rejoined: %s)",
    ([hasRejoined, expected]) =>
      Effect.gen(function*() {
        const { b, pass, west } = yield* startTwo
        b.target.cut = ["west:1"]
        west.faults(({ client }) => client === "b" ? { kind: "refuse" } : null)
        yield* pass(8_000)
        if (hasRejoined) assert.isTrue(b.stepAside.mayRejoin())
        b.target.set("west:1")
        yield* pass(1_000)
        const found = b.describe()
        west.faults(() => null)
        yield* pass(2_000)
        assert.strictEqual(found, expected)
      })
  )
})

describe("a process that has stepped aside", () => {
  itVirtual("waits longer each time before it returns, until it has worked for an hour", () =>
    Effect.gen(function*() {
      const { b, pass } = yield* startTwo
      const isBackAfter = Effect.fnUntraced(function*(ms: number) {
        b.source.set("east:1")
        yield* pass(8_000)
        assert.strictEqual(b.describe(), "aside")
        b.source.set()
        yield* pass(ms)
        return b.describe() === "works"
      })
      assert.isTrue(yield* isBackAfter(15_000))
      // A link that flaps never works for long enough.
      for (let flap = 0; flap < 3; flap++) assert.isFalse(yield* isBackAfter(15_000))
      assert.isTrue(yield* isBackAfter(25_000))
      b.skipAnHour()
      assert.isTrue(yield* isBackAfter(15_000))
    }))

  itVirtual("leads again when it is alone, and starts no lanes without a source", () =>
    Effect.gen(function*() {
      const { a, b, pass } = yield* startTwo
      a.source.set("east:1", "east:2")
      yield* pass(8_000)
      yield* Effect.forkChild(b.stop)
      yield* pass(4_000)
      assert.deepStrictEqual([a.describe(), a.stepAside.mayResumeLanes(), a.reach()], ["leads", false, UNKNOWN_REACH])
      a.source.set()
      assert.isTrue(a.stepAside.mayResumeLanes())
    }))

  for (const isAlone of [true, false]) {
    itVirtual(
      `announces its return ${isAlone ? "when it is alone" : "beside a member that announces no reach"}`,
      () =>
        Effect.gen(function*() {
          const { a, b, pass, start } = yield* startTwo
          if (!isAlone) yield* start("silent", true)
          a.target.set("west:1")
          yield* pass(8_000)
          assert.strictEqual(a.describe(), "aside")
          yield* Effect.forkChild(b.stop)
          yield* pass(4_000)
          a.target.set()
          yield* pass(20_000)
          assert.isFalse(a.stepAside.isAside())
          // A command does not wait for a process that the group lists as aside.
          const listed = yield* Effect.forkChild(a.listProcesses)
          yield* pass(1_000)
          assert.strictEqual((yield* Fiber.join(listed))?.find(({ id }) => id === "a")?.reach?.isAside, false)
        })
    )
  }

  itVirtual("no longer blames itself when the source is down for the other too", () =>
    Effect.gen(function*() {
      const { a, b, describeAll, pass } = yield* startTwo
      for (const one of [a, b]) {
        one.source.set("east:1", "east:2")
        yield* pass(8_000)
      }
      assert.deepStrictEqual([...describeAll(), a.reach().isReachedElsewhere], ["aside", "leads", false])
      a.source.set()
      yield* pass(8_000)
      assert.deepStrictEqual(describeAll(), ["leads", "aside"])
    }))
})

itVirtual(
  "a process may have unlisted others only while it cannot describe a group in which it is not alone",
  () =>
    Effect.gen(function*() {
      const { pass, start, west } = yield* makeWorld
      west.faults(({ apiKey }) => apiKey === describeGroups.key ? { kind: "loseRequest", then: "close" } : null)
      const a = yield* start("a")
      assert.isFalse(a.stepAside.mayHaveUnlisted())
      const b = yield* start("b")
      const readBoth = () => [a, b].map(({ stepAside }) => stepAside.mayHaveUnlisted())
      yield* pass(5_000)
      assert.deepStrictEqual(readBoth(), [true, true])
      west.faults(() => null)
      yield* pass(15_000)
      assert.deepStrictEqual(readBoth(), [false, false])
    })
)
