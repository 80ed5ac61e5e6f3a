/** A source gap outlasts the process that found it, and the source itself. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { GapBaselineRecord, listStoredGaps, planGap } from "../../../../src/flow/state/storedGaps.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

const REFUSAL = /orders-0: .*offsets 3 to \d.*To accept the loss, start the flow once with on.source.gap: continue/
const isBlocked = (line: string): boolean =>
  /^orders-0 is blocked: .*on.source.gap is fail.*To accept the loss/.test(line)
const FAIL = { name: "standby", "group.id": "standby", "on.source.gap": "fail" }

type World = Effect.Success<ReturnType<typeof makeRecoveryWorld>>

/** Writes d, e and f, and deletes the offsets below `logStart`. */
const loseRecords = ({ east }: World, logStart: number): void => {
  east.write("orders", "def")
  east.deleteRecords("orders", 0, logStart)
}

/** Between two fetches: one that is waiting would get the records as soon as they are appended. */
const loseWhileRunning = Effect.fnUntraced(function*(world: World, logStart: number) {
  yield* world.until(() => world.west.read("orders") === "abc")
  let isLost = false
  world.east.faults(({ apiName }) => {
    if (isLost || !["Fetch", "ShareFetch"].includes(apiName)) return null
    isLost = true
    loseRecords(world, logStart)
    return null
  })
  yield* world.until(() => isLost)
})

/** Release 0.3.0 stored none. */
const deleteBaselines = Effect.fnUntraced(function*(west: World["west"]) {
  const controlLog = yield* makeControlLog({ target: yield* west.cluster("old"), flow: "standby", log: () => {} })
  const baselines = GapBaselineRecord.list(yield* controlLog.read)
  yield* controlLog.write(baselines.map(([key]) => GapBaselineRecord.tombstone(key)))
})

const assertRefusedUntilAccepted = Effect.fnUntraced(function*({ catchUp, configure, run }: World) {
  assert.match((yield* run("check", 1)).flows[0].problems.join(), REFUSAL)
  assert.match((yield* run("promote --dry-run", 1)).flows[0].problems.join(), REFUSAL)
  for (let start = 0; start < 2; start++) assert.match((yield* Effect.flip(catchUp)).message, REFUSAL)
  assert.strictEqual((yield* run("promote", 1)).find("source-gap", "orders").outcome, "stops")
  yield* configure({ "on.source.gap": "continue" })
  yield* catchUp
  yield* configure(FAIL)
  yield* catchUp
  assert.strictEqual((yield* run("promote")).find("source-gap-passed", "orders").outcome, "reported")
})

describe.each([
  ["share", "exactly-once"],
  ["share", "at-least-once"],
  ["consumer", "exactly-once"],
  ["consumer", "at-least-once"]
])("a source gap (%s, %s)", (protocol, guarantee) => {
  const settings = { ...FAIL, "group.protocol": protocol, "delivery.guarantee": guarantee, "failover.strict": false }

  it.each([5, 6])(
    "that opens up to offset %i blocks its partition in every run until it is accepted",
    (logStart) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], settings)
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.start
          yield* Effect.sleep("6 seconds")
          yield* loseWhileRunning(world, logStart)
          yield* world.until(() => world.log.some(isBlocked))
        }))
        yield* assertRefusedUntilAccepted(world)
        assert.strictEqual(world.west.read("orders"), logStart === 5 ? "abcf" : "abc")
      }))
  )

  it("blocks only its partition, until another process accepts it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["logs"], settings)
      const { catchUp, configure, east, run, until, west } = world
      east.grow("orders", 2)
      yield* catchUp
      loseRecords(world, 5)
      east.write("logs", "d")
      east.append("orders", 1, [{ value: "x" }])
      const { status } = yield* world.start
      const readCopy = () => valuesOf(west, "orders").join("")
      yield* until(() => west.read("logs") === "abcd" && readCopy().includes("x") && world.log.some(isBlocked))
      east.write("orders", "g")
      yield* Effect.sleep("40 seconds")
      assert.strictEqual(readCopy(), "abcx")
      const listBlocked = Effect.map(
        status,
        ({ flows }) => flows[0]!.partitions.filter(({ state }) => state === "blocked")
      )
      assert.containSubset(yield* listBlocked, [{ topic: "orders", partition: 0 }])
      assert.lengthOf(yield* listBlocked, 1)
      yield* configure({ "on.source.gap": "continue" })
      yield* world.start
      yield* until(() => readCopy() === "abcfgx")
      assert.isEmpty(yield* listBlocked)
      assert.match((yield* run("verify")).flows[0].warnings.join(), /orders-0: .*offsets 3 to 4/)
      assert.deepInclude((yield* run("promote")).find("source-gap-passed", "orders"), {
        severity: "warning",
        outcome: "reported"
      })
    })))

  it("is logged once, and reported by a later leader and after the source has died", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...settings, "on.source.gap": "continue" })
      const { catchUp, east, log, run } = world
      yield* catchUp
      loseRecords(world, 6)
      for (let start = 0; start < 2; start++) yield* catchUp
      assert.lengthOf(log.filter((line) => /offsets \d to 5/.test(line)), 1)
      const { status } = yield* world.start
      yield* Effect.sleep("45 seconds")
      assert.include(listCodes((yield* status).flows[0]!.failover!), "source-gap-passed")
      east.freezeBroker(1)
      const reported = (yield* run("promote --force")).findings.filter(({ code }) => code === "source-gap-passed")
      assert.deepStrictEqual(reported.map(({ records }) => records), [3])
    })))
})

it.each([
  ["consumer", "share", false],
  ["consumer", "share", true],
  ["share", "consumer", false],
  ["share", "consumer", true]
])(
  "finds a gap that opens during a switch from %s to %s mode (with an upgrade: %s)",
  (from, to, isUpgrade) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...FAIL, "group.protocol": from })
      yield* world.catchUp
      if (isUpgrade) yield* deleteBaselines(world.west)
      loseRecords(world, 6)
      yield* world.configure({ "group.protocol": to, "group.id": "switched" })
      assert.match((yield* Effect.flip(world.catchUp)).message, REFUSAL)
    }))
)

it("is also shown by a process that does not own the partition", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { ...FAIL, "group.protocol": "consumer" })
    const services = [yield* world.start, yield* world.start]
    yield* loseWhileRunning(world, 5)
    yield* Effect.sleep("10 seconds")
    for (const { status } of services) assert.match((yield* status).flows[0]!.reason ?? "", /orders-0.*on.source.gap/)
    assert.lengthOf(world.log.filter((line) => /^orders-0: offsets 3 to 4.*mirrored$/.test(line)), 1)
  })))

it("does not stop a failback for a gap from before a forced promotion", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], FAIL)
    const { catchUp, east, run, west } = world
    yield* catchUp
    loseRecords(world, 6)
    yield* Effect.flip(catchUp)
    assert.include(listCodes(yield* run("promote --force")), "source-gap")
    for (const command of ["reverse --stranded leave", "promote --to east", "reverse"]) {
      yield* run(command)
      yield* catchUp
    }
    east.write("orders", "g")
    yield* catchUp
    assert.strictEqual(west.read("orders"), "abcg")
  })))

describe("a gap that the share group has passed, and that no process has stored", () => {
  const passGap = Effect.fnUntraced(function*(offset: number) {
    const world = yield* makeRecoveryWorld([], { ...FAIL, "group.protocol": "share" })
    yield* world.catchUp
    loseRecords(world, offset)
    const moved = { topic: "orders", partition: 0, offset, metadata: "" }
    yield* alterGroupOffsets(yield* world.east.cluster("broker"), "standby", "share", [moved])
    return world
  })

  it.each([5, 6])(
    "is found in the ledger, up to offset %i",
    (offset) => inVirtualTime(Effect.flatMap(passGap(offset), assertRefusedUntilAccepted))
  )

  it("does not stop a flow that is upgraded from a release without stored gaps", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, west } = yield* passGap(5)
      yield* deleteBaselines(west)
      for (let start = 0; start < 2; start++) yield* catchUp
      assert.strictEqual(west.read("orders"), "abcf")
      yield* deleteBaselines(west)
      yield* configure({ "group.id": "switched" })
      yield* catchUp
    })))
})

it("keeps the stored format", () => {
  const record = [
    `["source-gap","orders","id","2","deleted"]`,
    `{"from":3,"to":5,"records":2,"earlierRecords":1,"message":"m","isAccepted":false,"turn":0,"foundAtMs":7}`
  ] as const
  assert.deepStrictEqual(listStoredGaps(new Map([record])).map(planGap), [record])
  assert.deepStrictEqual(GapBaselineRecord.make(["orders", "id"], [4, null]), [
    `["gap-baseline","orders","id"]`,
    "[4,null]"
  ])
})
