/** Stranded and expired records at a reversal: the trouble of one topic costs the others nothing. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { listCodes, makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

const FAILS_ON_GAPS = { "on.source.gap": "fail" }

describe("reverse", () => {
  it("has no note about another topic's stranded records that it was not meant to copy", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      yield* run("promote --force")
      for (const topic of ["orders", "logs"]) east.write(topic, "s")
      assert.notInclude(listCodes(yield* run("reverse --topic orders --stranded mirror")), "drain-incomplete")
      assert.deepStrictEqual([west.read("orders"), west.read("logs")], ["abcs", "abc"])
    })))

  it.each(["share", "consumer"])(
    "reports expired stranded records, and copies the rest (%s)",
    (protocol) =>
      inVirtualTime(Effect.gen(function*() {
        const settings = { ...FAILS_ON_GAPS, "group.protocol": protocol }
        const { catchUp, east, follow, run, start, west } = yield* makeRecoveryWorld(["logs"], settings)
        yield* catchUp
        yield* run("promote --force")
        for (const topic of ["orders", "logs"]) east.write(topic, "stu")
        east.expireBefore("logs", "u")
        const service = yield* start
        yield* service.started
        const reversed = yield* follow((yield* run("reverse", 1)).find("stranded-records", "orders"))
        assert.strictEqual(reversed.find("stranded-expired", "logs").records, 2)
        assert.deepStrictEqual([west.read("orders"), west.read("logs")], ["abcstu", "abcu"])
        assert.notInclude((yield* service.status).flows.map(({ state }) => state), "failed")
      }))
  )

  it(
    "leaves only a compacted topic's records, and counts what a stopped group would reread",
    () =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["prices"])
        east.configure("topic", "prices", { "cleanup.policy": "compact" })
        yield* catchUp
        yield* run("promote --force")
        for (const topic of ["orders", "prices"]) east.write(topic, "s")
        west.write("orders", "wxyz")
        yield* west.consumeThrough("app", "orders", "z")
        const refused = yield* run("reverse --stranded mirror", 1)
        assert.strictEqual(refused.find("stranded-reread", "app").records, 4)
        const partial = yield* follow(refused.find("stranded-in-compacted", "prices"))
        assert.match(partial.findings.find(({ code }) => code === "flow-partly-reversed")!.message, /^orders and new/)
        yield* run("reverse --stranded mirror --allow stranded-reread")
        assert.deepStrictEqual([west.read("orders"), west.read("prices")], ["abcwxyzs", "abc"])
        yield* west.consumeThrough("app", "orders", "s")
        yield* run("promote --to east")
        assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcswxyz", ""])
      }))
  )

  it("leaves one topic's stranded records on the old primary as advised, and still offers to copy the other's", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      yield* run("promote --force")
      for (const topic of ["orders", "logs"]) east.write(topic, "st")
      west.write("orders", "xy")
      yield* west.consumeThrough("app", "orders", "x")
      const { remedies } = (yield* run("reverse", 1)).find("stranded-records", "orders")
      const left = yield* follow({ remedies: remedies.filter(({ command }) => command?.includes("leave")) })
      assert.notInclude(listCodes(left), "stranded-records")
      yield* follow((yield* run("reverse", 1)).find("stranded-records", "logs"))
      yield* run("promote --to east")
      assert.deepStrictEqual([west.read("orders"), west.read("logs")], ["abcxy", "abcst"])
      assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcstxy", "y"])
    })))

  it("reports a stopped group's rereads in the status, and before promote waits for the clients", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, start, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote --force")
      east.write("orders", "s")
      west.write("orders", "wxyz")
      yield* west.consumeThrough("app", "orders", "z")
      yield* run("reverse --stranded mirror --allow stranded-reread")
      const service = yield* start
      const readBack = Effect.delay(Effect.map(service.status, ({ flows }) => flows[1]), "5 seconds")
      const back = yield* Effect.repeat(readBack, { until: (flow) => flow?.failover?.ready === false, times: 20 })
      assert.strictEqual(back?.groups?.find(({ group }) => group === "app")?.behindRecords, 4)
      const refused = yield* run("promote --to east --wait", 1)
      assert.strictEqual(refused.find("group-rereads", "app").records, 4)
      assert.notInclude(refused.progress, "waiting for the clients")
    })))

  it("reports a possible output in --json also when it copies every topic", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["invoices"])
      yield* catchUp
      east.write("orders", "stu")
      yield* east.consumeThrough("app", "orders", "t")
      east.write("invoices", "ST")
      yield* run("promote --force")
      assert.include(listCodes(yield* run("reverse --stranded mirror")), "stranded-output")
    })))

  it("helps to copy a pipeline's input and to leave its output", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["invoices"])
      yield* catchUp
      east.write("orders", "stu")
      yield* east.consumeThrough("app", "orders", "t")
      east.write("invoices", "ST")
      yield* run("promote --force")
      const refused = yield* run("reverse", 1)
      assert.lengthOf(refused.findings.filter(({ code }) => code === "stranded-output"), 1)
      assert.isFalse(refused.find("stranded-output", "invoices").remedies.some(({ command }) => command !== undefined))
      const left = yield* run("reverse --topic invoices --stranded leave")
      yield* follow(left.findings.find(({ code }) => code === "flow-partly-reversed")!)
      assert.deepStrictEqual([west.unread("app", "orders"), west.read("invoices")], ["stu", "abc"])
    })))

  it("reports how each --stranded choice affects a group that has read some stranded records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld()
      yield* catchUp
      east.write("orders", "stu")
      yield* east.consumeThrough("app", "orders", "t")
      yield* run("promote --force")
      const listCosts = (choice: string, code: number) =>
        Effect.map(
          run(`reverse --dry-run${choice}`, code),
          ({ findings }) =>
            findings.filter(({ subject }) => subject.name === "app").map((one) => `${one.code} ${one.records}`)
        )
      assert.deepStrictEqual(yield* listCosts("", 1), ["stranded-read 2", "stranded-unread 1"])
      assert.deepStrictEqual(yield* listCosts(" --stranded mirror", 0), ["stranded-read 2"])
      assert.deepStrictEqual(yield* listCosts(" --stranded leave", 0), ["stranded-unread 1"])
    })))

  it(
    "goes on if the new primary's oldest offsets expire, and reports only lost records",
    () =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, log, run, start, until, west } = yield* makeRecoveryWorld(["logs"], FAILS_ON_GAPS)
        yield* catchUp
        yield* run("promote --force")
        for (const topic of ["orders", "logs"]) west.write(topic, "xyz")
        yield* run("reverse")
        west.expireBefore("orders", "x")
        west.expireBefore("logs", "z")
        const service = yield* start
        yield* until(() => east.read("orders") === "abcxyz" && east.read("logs") === "abcz")
        const gaps = log.filter((line) => /no longer has|gone from the source/.test(line))
        assert.deepStrictEqual(gaps.map((line) => line.split(":")[0]), ["logs-0"])
        assert.strictEqual((yield* service.status).flows[1]!.totals.sourceGapRecords, 2)
      }))
  )
})

describe("the lag after a forced promotion", () => {
  it.each(["share", "consumer"])(
    "leaves out the copies that the flow's group has not learned of (%s)",
    (protocol) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "group.protocol": protocol })
        const { catchUp, east, run, start, until, west } = world
        yield* catchUp
        const isAcknowledgement = ({ apiName, request }) =>
          apiName === "OffsetCommit" || apiName === "ShareAcknowledge" ||
          (apiName === "ShareFetch" &&
            request.topics.some(({ partitions }) => partitions.some((one) => one.acknowledgementBatches.length > 0)))
        east.faults((one) => isAcknowledgement(one) ? { kind: "refuse" } : null)
        east.write("orders", "defg")
        yield* Effect.scoped(Effect.andThen(start, until(() => west.read("orders") === "abcdefg")))
        yield* run("promote --force")
        east.faults(() => null)
        east.write("orders", "st")
        const { status } = yield* start
        let lag: number | null | undefined
        for (let polls = 0; polls < 24 && typeof lag !== "number"; polls++) {
          lag = (yield* Effect.delay(status, "5 seconds")).flows[0].partitions.find(({ topic }) => topic === "orders")
            ?.lag
        }
        assert.strictEqual(lag, 2)
      }))
  )
})
