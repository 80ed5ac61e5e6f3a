/** A share group counts deliveries that no lane has received. Without the ledger, a flow still mirrors what the group archives. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { skipRecord } from "../../../../src/commands/operate/skip.ts"
import { readVerdict } from "../../../../src/checks/failover/readiness/readinessVerdict.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { showHostPort } from "../../../../src/kafka/wire/settings.ts"
import { Repairs } from "../../../../src/progress/repair/repairs.ts"
import { listStoredGaps } from "../../../../src/flow/state/storedGaps.ts"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { type Embedded, makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { Fault } from "../../../kit/embedded/faults.ts"
import { abortedBetween } from "../../../kit/embedded/model/partitionLog.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { acquire, member } from "../../../kit/shareMember.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { UnmappedModeRecord } from "../../../../src/flow/state/periods.ts"
import { CheckedOffsetsRecord, CheckingRecord } from "../../../../src/flow/state/repair.ts"

const AT_LEAST_ONCE = { "delivery.guarantee": "at-least-once" }
const KIP_1289 = { "exactly.once.bindings": ["kip-1289"], "exactly.once.fallback": "fail" }
const LEDGER = { "delivery.guarantee": "exactly-once", "exactly.once.bindings": ["ledger"] }
const COMMON = { "group.protocol": "share", topics: ["orders"], "refresh.topics.interval.seconds": 600 }
const CAUGHT_UP = { untilCaughtUp: true }
const MAP = offsetsTopicName("flow")
const THROTTLED: Fault = { kind: "throttle", ms: 500 }

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, n) => `r${1_000 + from + n}`)
const startOffset = ({ east }: FlowWorld): number => east.sharePartition("flow", "orders", 0)?.start ?? 0

/** As a read_committed consumer sees them, sorted. */
const readCopies = (target: Embedded): ReadonlyArray<string> =>
  (target.state.topics.get("east.orders")?.partitions ?? []).flatMap(({ log }) =>
    log.batches.filter(({ base, last, view }) =>
      !view.isControl && !abortedBetween(log, base, last + 1).some(({ producerId }) => producerId === view.producerId)
    ).flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
  ).toSorted()

/** KIP-1289 needs source and target in one cluster. Each world is one process. */
const makeOneCluster = Effect.fnUntraced(function*(flow: Record<string, unknown>, known?: Embedded) {
  const cluster = known ?? (yield* makeEmbedded({ kip1289: true }))
  const both = { "bootstrap.servers": [...cluster.state.brokers.values()].map(showHostPort).join() }
  if (known === undefined) both["bootstrap.servers"] = (yield* Effect.orDie(serve(cluster))).bootstrap
  const file = { clusters: { east: both, west: both }, "instance.id": known === undefined ? "one" : "two" }
  return { ...yield* makeFlowWorld(flow, file), east: cluster, west: cluster }
})

const append = ({ east }: FlowWorld, values = numbers(east.log("orders", 0).endOffset, 3)): number =>
  east.append("orders", 0, values.map((value) => ({ value })))

/** A world with three records on the source. */
const makeWorld = Effect.fnUntraced(function*(settings: Record<string, unknown>) {
  const flow = { ...COMMON, ...settings }
  const world = "exactly.once.bindings" in settings ? yield* makeOneCluster(flow) : yield* makeFlowWorld(flow)
  world.east.createTopic("orders")
  append(world)
  return world
})

const readControlRecords = Effect.fnUntraced(function*({ west }: FlowWorld) {
  return yield* (yield* makeControlLog({ target: yield* west.cluster("test"), flow: "flow", log: () => {} })).read
})

const awaitCopies = (world: FlowWorld, count: number) =>
  world.until(`${count} records`, () => new Set(readCopies(world.west)).size >= count && startOffset(world) >= count)

const assertCopies = (world: FlowWorld, count: number): void =>
  assert.deepStrictEqual(readCopies(world.west), numbers(0, count), world.lines.join("\n"))

/** Appends three records, and lets every ShareFetch of the running flow suffer the fault until the group has archived them. */
const archiveByFault = Effect.fnUntraced(function*(world: FlowWorld, fault: Fault) {
  world.east.faults(({ apiName }) => apiName === "ShareFetch" ? fault : null)
  yield* Effect.sleep("1 second")
  const first = append(world)
  while (startOffset(world) < first + 3) yield* Effect.sleep("100 millis")
  world.east.faults(() => null)
})

/** Appends records, which processes then acquire and die with, until the group has archived them. */
const archiveByKills = Effect.fnUntraced(function*(world: FlowWorld, values?: Array<string>) {
  const first = append(world, values)
  while (startOffset(world) <= first) {
    yield* Effect.scoped(Effect.gen(function*() {
      yield* acquire(yield* member(yield* Effect.orDie(world.east.cluster("killed")), "flow", ["orders"]), 1)
      world.east.disconnect("killed")
    }))
  }
})

/** Appends three records, and moves the group past them. Unlike an archival, that shows in the reported start offset at once. */
const passUnseen = Effect.fnUntraced(function*(world: FlowWorld) {
  const at = { topic: "orders", partition: 0, offset: append(world) + 3, metadata: "" }
  yield* alterGroupOffsets(yield* world.east.cluster("admin"), "flow", "share", [at])
})

describe.each([["at-least-once", AT_LEAST_ONCE], ["KIP-1289", KIP_1289]])(
  "with %s",
  (_, binding) => {
    itVirtual.each(
      [
        ["throttled", THROTTLED],
        ["dropped with its connection", { kind: "loseAnswer", then: "close" }],
        ["not received in time", { kind: "loseAnswer", then: "silence" }]
      ] as const
    )("records arrive although each response with them is %s", ([, fault]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ ...binding, "consumer.override.request.timeout.ms": 2_000 })
        yield* world.run
        yield* awaitCopies(world, 3)
        yield* archiveByFault(world, fault)
        append(world)
        yield* awaitCopies(world, 9)
        yield* Effect.sleep("1 second")
        assertCopies(world, 9)
        assert.match(world.lines.join("\n"), /orders-0: fetched by offset and mirrored 3 records .*: 3-5/)
      }))

    itVirtual.each([["the same binding", {}], ["the ledger", LEDGER]] as const)(
      "records that only killed processes have acquired arrive in the next run, with %s",
      ([, next]) =>
        Effect.gen(function*() {
          const world = yield* makeWorld(binding)
          yield* world.runAs({}, CAUGHT_UP)
          yield* archiveByKills(world)
          append(world)
          for (const settings of [next, {}, next]) {
            yield* world.runAs(settings, CAUGHT_UP)
            assertCopies(world, 9)
          }
        })
    )

    itVirtual("two processes mirror an archived record once", () =>
      Effect.gen(function*() {
        const world = yield* makeOneCluster({ ...COMMON, ...binding })
        world.east.createTopic("orders")
        append(world)
        yield* world.run
        yield* (yield* makeOneCluster({ ...COMMON, ...binding }, world.east)).run
        yield* awaitCopies(world, 3)
        yield* archiveByFault(world, THROTTLED)
        yield* awaitCopies(world, 6)
        yield* Effect.sleep("31 seconds")
        assertCopies(world, 6)
      }))
  }
)

itVirtual(
  "archived records that the source has deleted are a gap",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(AT_LEAST_ONCE)
      yield* world.runAs({}, CAUGHT_UP)
      yield* archiveByKills(world)
      yield* Effect.scoped(Effect.gen(function*() {
        // The group's progress hides the archived records from every other check.
        world.east.faults(({ purpose }) => purpose.startsWith("repair") ? { kind: "refuse" } : null)
        append(world)
        yield* world.run
        yield* world.until("the later records", () => startOffset(world) === 9)
        append(world)
        yield* world.until("the last records", () => startOffset(world) === 12)
      }))
      world.east.faults(() => null)
      world.east.deleteRecords("orders", 0, 6)
      yield* world.runAs({}, CAUGHT_UP)
      const gaps = listStoredGaps(yield* readControlRecords(world))
      assert.deepStrictEqual(gaps.map(({ from, to }) => [from, to]), [[3, 6]], world.lines.join("\n"))
      assert.match(world.lines.join("\n"), /^Warn orders-0: the source no longer has offsets 3 to 5/m)
    })
)

itVirtual(
  "skip leaves out an archived record that the target rejects",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ ...AT_LEAST_ONCE, "sync.topic.configs.enabled": false })
      world.west.createTopic("east.orders", { settings: { "max.message.bytes": "1000" } })
      yield* world.runAs({}, CAUGHT_UP)
      yield* archiveByKills(world, ["x".repeat(2_000), "r1003"])
      append(world, ["r1004"])
      yield* world.run
      yield* world.until("the block", () => world.lines.some((line) => line.endsWith("--offset 3")))
      yield* skipRecord(yield* world.config({}), {
        command: "skip",
        flow: null,
        topic: "orders",
        partition: 0,
        offset: 3
      })
      yield* awaitCopies(world, 5)
      assertCopies(world, 5)
    })
)

itVirtual(
  "a healthy flow pays one check of its group every 30 seconds, and no fetch, duplicate or warning",
  () =>
    Effect.gen(function*() {
      const countRequests = Effect.scoped(Effect.gen(function*() {
        const world = yield* makeWorld({ ...AT_LEAST_ONCE, "sync.group.offsets.enabled": false })
        yield* world.run
        yield* Effect.sleep("40 seconds")
        const requests: Array<string> = []
        world.east.faults(({ apiName, purpose }) => {
          requests.push(purpose.startsWith("repair") ? "repair" : apiName)
          return null
        })
        for (let round = 0; round < 12; round++) {
          append(world)
          yield* Effect.sleep("5 seconds")
        }
        assertCopies(world, 39)
        return { requests, warnings: world.lines.filter((line) => /^(Warn|Error)/.test(line)) }
      }))
      const checked = yield* countRequests
      const unchecked = yield* Effect.acquireUseRelease(
        Effect.sync(() => vi.spyOn(Repairs.prototype, "run", "get").mockReturnValue(Effect.never)),
        () => countRequests,
        (spy) => Effect.sync(() => spy.mockRestore())
      )
      assert.notInclude(checked.requests, "repair")
      assert.includeMembers(unchecked.warnings, checked.warnings)
      assert.isAtMost(checked.requests.length - unchecked.requests.length, 30)
    })
)

itVirtual("what the ledger has mirrored in between is not mirrored again", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(AT_LEAST_ONCE)
    for (const settings of [{}, { ...LEDGER, "offset.map.enabled": false }, {}]) {
      append(world)
      yield* world.runAs(settings, CAUGHT_UP)
    }
    assertCopies(world, 12)
  }))

describe("without the offset map", () => {
  itVirtual("a flow takes the ledger in place of KIP-1289, and is refused if it may not", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ ...KIP_1289, "offset.map.enabled": false, ordering: "none" })
      yield* world.runAs({}, CAUGHT_UP)
      assert.match(world.lines.join("\n"), /kip-1289: without the offset map, .* set offset.map.enabled: true/)
      assertCopies(world, 0)
      yield* world.runAs({ "exactly.once.bindings": ["kip-1289", "ledger"] }, CAUGHT_UP)
      assert.include(world.lines, "Info effective guarantee: exactly-once (ledger)")
      assertCopies(world, 3)
    }))

  itVirtual.each([["at-least-once", AT_LEAST_ONCE], ["KIP-1289", KIP_1289]] as const)(
    "%s mirrors nothing until the target accepts the map",
    ([, binding]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(binding)
        world.west.createTopic(MAP, { settings: { "max.message.bytes": "10" } })
        yield* world.run
        yield* Effect.sleep("10 seconds")
        assertCopies(world, 0)
        assert.match(world.lines.join("\n"), / because it cannot use its offset map: .*MESSAGE_TOO_LARGE/)
        world.west.configure("topic", MAP, { "max.message.bytes": "1048588" })
        yield* awaitCopies(world, 3)
        assertCopies(world, 3)
      })
  )
})

describe("around a change of the offset map", () => {
  const WITH_MAP = { "offset.map.enabled": true }
  const LEDGER_WITHOUT_MAP = { ...LEDGER, "offset.map.enabled": false }

  itVirtual.each(
    [
      ["is disabled, and the ledger takes over", AT_LEAST_ONCE, LEDGER_WITHOUT_MAP],
      ["is enabled, and the flow leaves the ledger", LEDGER_WITHOUT_MAP, { ...AT_LEAST_ONCE, ...WITH_MAP }]
    ] as const
  )("the records that the group has passed arrive once if the map %s", ([, before, after]) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(before)
      yield* world.runAs({}, CAUGHT_UP)
      yield* passUnseen(world)
      append(world)
      yield* world.runAs(after, CAUGHT_UP)
      assertCopies(world, 9)
    }))

  itVirtual.each([["at-least-once", AT_LEAST_ONCE], ["KIP-1289", KIP_1289]] as const)(
    "with %s, the records that the group archives before and after the map is recreated arrive once",
    ([, binding]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(binding)
        yield* world.runAs({}, CAUGHT_UP)
        yield* passUnseen(world)
        yield* removeTopic(world.west, MAP)
        append(world)
        world.east.faults(({ apiName }) => apiName === "ShareFetch" ? THROTTLED : null)
        yield* world.run
        yield* world.until("the archival", () => startOffset(world) === 9)
        world.east.faults(() => null)
        yield* awaitCopies(world, 9)
        assertCopies(world, 9)
      })
  )

  itVirtual(
    "KIP-1289 duplicates nothing that an earlier release has mirrored without the map",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(KIP_1289)
        for (let run = 0; run < 2; run++) {
          append(world)
          yield* world.runAs({}, CAUGHT_UP)
        }
        // Such a release has left an unmapped period, and no checked offsets.
        const control = yield* makeControlLog({
          target: yield* world.west.cluster("test"),
          flow: "flow",
          log: () => {}
        })
        const checked = CheckedOffsetsRecord.list(yield* control.read).map(([key]) =>
          CheckedOffsetsRecord.tombstone(key)
        )
        yield* control.write([...checked, CheckingRecord.tombstone(["flow"]), UnmappedModeRecord.make([], "share")])
        yield* removeTopic(world.west, MAP)
        append(world)
        yield* world.runAs({}, CAUGHT_UP)
        assertCopies(world, 12)
      })
  )

  itVirtual(
    "a map that is deleted under a running flow costs no record, and no duplicate of a checked one",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(AT_LEAST_ONCE)
        yield* world.run
        yield* Effect.sleep("40 seconds")
        yield* archiveByFault(world, THROTTLED)
        yield* removeTopic(world.west, MAP)
        append(world)
        yield* awaitCopies(world, 9)
        assert.deepStrictEqual(readCopies(world.west).slice(0, 4), numbers(0, 4))
      })
  )

  itVirtual(
    "a flow that has long had the ledger duplicates nothing if it loses the ledger and the map",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(AT_LEAST_ONCE)
        for (const settings of [{}, LEDGER]) {
          append(world)
          yield* world.runAs(settings, CAUGHT_UP)
        }
        for (const topic of [MAP, ledgerTopicName("flow")]) yield* removeTopic(world.west, topic)
        append(world)
        yield* world.runAs({ ...LEDGER, "on.ledger.lost": "adopt" }, CAUGHT_UP)
        assertCopies(world, 12)
      })
  )
})

describe.each([["at-least-once", AT_LEAST_ONCE], ["the ledger", LEDGER]])("with %s, a failing check", (_, binding) => {
  /** Starts a flow that cannot fetch its archived records. Returns an effect that waits a little, and reads its stalls. */
  const startFailing = Effect.fnUntraced(function*(world: FlowWorld) {
    yield* world.runAs({}, CAUGHT_UP)
    yield* passUnseen(world)
    world.east.faults(({ purpose }) => purpose.startsWith("repair") ? { kind: "refuse" } : null)
    yield* world.runAs({ "consumer.override.default.api.timeout.ms": 2_000 })
    const control = yield* makeControlLog({ target: yield* world.west.cluster("test"), flow: "flow", log: () => {} })
    return Effect.delay(control.read, "5 seconds").pipe(
      Effect.map((records) => readVerdict(records).findings.filter(({ code }) => code === "sync-stalled"))
    )
  })

  itVirtual("raises no alarm if it is short", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(binding)
      const readStalls = yield* startFailing(world)
      for (let round = 0; round < 20; round++) {
        if (round === 5) world.east.faults(() => null)
        assert.isEmpty(yield* readStalls)
      }
      assert.match(world.lines.join("\n"), /^Info orders-0: could not check for archived records/m)
      assertCopies(world, 6)
    }))

  itVirtual("makes the flow not ready if it lasts, until it succeeds", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(binding)
      const readStalls = yield* startFailing(world)
      const [stall] = yield* Effect.repeat(readStalls, { until: (found) => found.length > 0, times: 20 })
      assert.deepInclude(stall, { severity: "problem", cause: { task: "repair" } })
      assert.match(stall?.message ?? "", /"west" may lack records .* orders-0: could not check for archived records/)
      world.east.faults(() => null)
      assert.isEmpty(yield* Effect.repeat(readStalls, { until: (found) => found.length === 0, times: 12 }))
      assertCopies(world, 6)
    }))
})
