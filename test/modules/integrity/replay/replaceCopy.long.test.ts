/** The first remedy for a damaged copy gives an exact one, and the flow never takes its own writes for a client's. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { planStates } from "../../../../src/flow/state/flowCommands.ts"
import { openSender } from "../../../../src/flow/commands/sender.ts"
import { connectTarget } from "../../../../src/flow/connect.ts"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../../../src/flow/findings/remedy.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

const DELETION = "delete orders on \"west\""

const describeRemedies = ({ remedies }: Pick<Finding, "remedies">): string =>
  remedies.map(({ text }) => text).join("\n")

/** Does what each step of the first remedy says, with a flow that runs now and then. */
const followFirstRemedy = Effect.fnUntraced(function*(world: World, finding: Pick<Finding, "remedies">) {
  for (const step of listAlternatives(finding.remedies)[0]!) {
    if (step.text.includes("set on.target.recreated: refill")) {
      yield* world.configure({ "on.target.recreated": "refill" })
    }
    if (step.text.includes(DELETION)) world.west.remove("orders")
    if (step.text === "Once the flow has caught up") yield* world.catchUp
    if (step.command !== undefined) yield* world.follow({ remedies: [step] })
  }
})

const DAMAGES = {
  "copies-deleted": ({ west }: World) => Effect.sync(() => west.expireBefore("orders", "b")),
  "differences": ({ west }: World) => Effect.sync(() => west.write("orders", "x")),
  "copy-changed": ({ catchUp, west }: World) => {
    west.configure("topic", "orders", { "cleanup.policy": "compact" })
    west.punchHole("orders", 0, 0, 1)
    return catchUp
  },
  "copy-has-duplicates": ({ catchUp, run }: World) =>
    Effect.andThen(run("replay --topic orders --from earliest --yes"), catchUp)
}

describe.each(["share", "consumer"])("a damaged copy (%s)", (mode) => {
  const makeWorld = (settings = {}) =>
    Effect.tap(makeRecoveryWorld(["logs"], { "group.protocol": mode, ...settings }), ({ catchUp }) => catchUp)

  it.each(
    [
      ["copies-deleted", "refill", "promote", 1],
      ["copies-deleted", "fail", "check", 0],
      ["differences", "refill", "promote", 1],
      ["copy-changed", "refill", "check", 0],
      ["copy-has-duplicates", "fail", "promote --dry-run", 0]
    ] as const
  )(
    "is exact after the first remedy of %s (on.target.recreated: %s)",
    (code, setting, line, exitCode) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeWorld({ "on.target.recreated": setting })
        const { east, run, west } = world
        yield* DAMAGES[code](world)
        east.write("orders", "d")
        const finding = (yield* run(line, exitCode)).find(code, "orders")
        assert.strictEqual(describeRemedies(finding).includes("on.target.recreated"), setting === "fail")
        assert.notInclude(describeRemedies(finding), "no longer has")
        yield* followFirstRemedy(world, finding)
        assert.isEmpty((yield* run("promote")).findings.filter(({ severity }) => severity !== "note"))
        assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abcd", "d"])
      }))
  )

  it("is promoted with a warning after a replay, and without advice to delete it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* makeWorld()
      west.expireBefore("orders", "b")
      yield* run("replay --topic orders --from earliest --yes")
      const { find, flows } = yield* run("promote")
      assert.isEmpty(find("copy-has-duplicates", "orders").remedies)
      assert.include(flows[0].warnings.join(), "may read records twice")
    })))

  it("that was recreated has no records on the standby, until a client writes one", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld({ "on.target.recreated": "fail", "refresh.topics.interval.seconds": 60 })
      const { east, run, until, west } = world
      const recreated = yield* Effect.scoped(Effect.gen(function*() {
        const awaitVerdict = yield* watchVerdict(world)
        for (const letter of "defgh") {
          east.write("orders", letter)
          yield* until(() => west.read("orders").endsWith(letter))
        }
        west.remove("orders")
        east.write("orders", "ij")
        const { findings } = yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes("copy-incomplete"))
        assert.strictEqual(west.read("orders"), "ij")
        assert.notInclude(findings.map(({ code }) => code), "records-on-standby")
        return findings.find(({ code }) => code === "copy-incomplete")!
      }))
      assert.notInclude(listCodes(yield* run("check")), "records-on-standby")
      // The deleted topic had copies at these offsets.
      west.write("orders", "xy")
      assert.strictEqual((yield* run("check")).find("records-on-standby", "orders").records, 2)
      yield* run("replay --topic orders --from earliest --yes")
      yield* world.catchUp
      assert.strictEqual((yield* run("check")).find("records-on-standby", "orders").records, 2)
      yield* followFirstRemedy(world, recreated)
      yield* run("promote")
      assert.strictEqual(west.read("orders"), "abcdefghij")
    })))

  it.each(["idle", "writing"])(
    "is no cause for resume to blame a client while stranded records are copied, unless one is writing (%s)",
    (client) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "group.protocol": mode })
        const { east, run, west } = world
        for (const cluster of [east, west]) installAcls(cluster)
        yield* world.configure({ "standby.read.only": true, "sync.acls": "all" })
        yield* world.start
        yield* world.until(() => west.read("orders") === "abc")
        yield* run("promote --force")
        // This is what a `reverse --stranded mirror` leaves if it is killed.
        const flow = world.config().flows[0]!
        const sender = yield* openSender(yield* connectTarget(world.config(), flow), flow.name)
        const change = { command: "copy stranded", topics: ["orders"], isWholeFlow: false } as const
        yield* sender.send(yield* sender.order((records, n) => Effect.succeed(planStates(records, change, n))))
        const write = Effect.sync(() => {
          east.write("orders", "d")
          if (client === "writing") west.write("orders", "xy")
        })
        const writer = yield* Effect.forkChild(Effect.forever(Effect.delay(write, 20)))
        yield* world.until(() => west.read("orders").includes("d"))
        const { flows } = yield* run(client === "writing" ? "resume --pass-over" : "resume")
        yield* Fiber.interrupt(writer)
        assert.strictEqual(/are not blocked|were produced/.test(flows[0].notes.join()), client === "writing")
      }))
  )
})

describe("the advice to delete a copy", () => {
  const damage = Effect.fnUntraced(function*(settings = {}) {
    const world = yield* makeRecoveryWorld(["logs"], settings)
    yield* world.catchUp
    world.west.expireBefore("orders", "b")
    return world
  })
  const readAdvice = ({ run }: World) =>
    Effect.map(run("check"), ({ find }) => describeRemedies(find("copies-deleted", "orders")))

  it("says that the source no longer has all records", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.catchUp
      world.east.expireBefore("orders", "b")
      world.west.expireBefore("orders", "c")
      const finding = (yield* world.run("promote", 1)).find("copies-deleted", "orders")
      assert.include(finding.remedies[0]!.text, "That loses any records that \"east\" no longer has")
    })))

  it.each([{}, { offsets: "equal", "group.protocol": "consumer", "on.source.gap": "fail" }])(
    "works for a paused topic (%j)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* damage(settings)
        yield* world.run("pause --topic orders")
        yield* followFirstRemedy(world, (yield* world.run("promote", 1)).find("copies-deleted", "orders"))
        yield* world.run("promote")
        assert.strictEqual(world.west.read("orders"), "abc")
      }))
  )

  it.each([false, true])(
    "works after a reversal (provenance header: %s)",
    (hasHeader) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "provenance.header.enabled": hasHeader })
        const { catchUp, east, run, west } = world
        yield* catchUp
        for (const line of ["promote", "reverse"]) yield* run(line)
        west.write("orders", "de")
        yield* catchUp
        east.remove("orders")
        yield* catchUp
        yield* run("promote --to east")
        assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcde", "de"])
      }))
  )

  it("is not given once a group has moved to the copy", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* damage()
      assert.include(yield* readAdvice(world), DELETION)
      yield* world.run("promote --group app --allow copies-deleted")
      assert.notInclude(yield* readAdvice(world), DELETION)
    })))

  it("is not repeated once the source is lost", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* damage()
      const awaitVerdict = yield* watchVerdict(world)
      assert.include(JSON.stringify(yield* awaitVerdict(false)), "delete orders")
      world.east.faults(() => ({ kind: "refuse" }))
      const { findings } = yield* awaitVerdict(false, (flow) => JSON.stringify(flow.failover).includes("found at"))
      assert.notInclude(JSON.stringify(findings), "delete orders")
      assert.notInclude(JSON.stringify((yield* world.run("promote --force")).json), "delete orders")
    })))
})
