/** What a DENY hides from the mirror is named, and the printed command ends it. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, type Scope } from "effect"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { runAclCommand } from "../../../kit/embedded/aclCommand.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { enforceDenies } from "../../../kit/embedded/enforceDenies.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../../commands/recoveryWorld.ts"

const makeSite = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld(["logs"], { "sync.acls": "all" })
  const acls = { east: installAcls(world.east), west: installAcls(world.west) }
  for (const side of ["east", "west"] as const) enforceDenies(world[side], acls[side])
  yield* world.east.consumeThrough("audit", "logs", "b")
  yield* world.catchUp
  const runFirstRemedy = ({ remedies }: Pick<Finding, "remedies">) => runAclCommand(acls, remedies[0]!.command!)
  return { ...world, acls, runFirstRemedy }
})

const withSite = (test: (site: Effect.Success<typeof makeSite>) => Effect.Effect<void, unknown, Scope.Scope>) => () =>
  inVirtualTime(Effect.flatMap(makeSite, test))

describe("a topic that is created under a denied name", () => {
  it.each([
    ["DENY ANONYMOUS ALL topic hr.*", "hr.*"],
    ["DENY * DESCRIBE topic h*", "h*"],
    ["DENY ANONYMOUS DESCRIBE topic hr.payroll 127.0.0.1", "hr.payroll"]
  ])(
    "is named by every report, and mirrored after the remedy (%s)",
    (deny, pattern) =>
      withSite(Effect.fnUntraced(function*(site) {
        const { acls, east, run, runFirstRemedy, west } = site
        acls.east.add(deny, "ALLOW hr WRITE topic hr.payroll")
        east.write("hr.payroll", "xy")
        const finding = (yield* run("promote", 1)).find("source-topics-unseen", pattern)
        assert.match(finding.message, /DENY .*hr\.payroll/)
        assert.include((yield* run("verify")).flows[0].warnings.join(), pattern)
        yield* run("promote --dry-run --topic orders")
        yield* run("promote --dry-run --topics ord.*")
        assert.include(listCodes(yield* run("promote --dry-run --topics .*", 1)), "source-topics-unseen")
        const awaitVerdict = yield* watchVerdict(site)
        assert.include((yield* awaitVerdict(false)).summary!.loss.verdict, `possibly records of ${pattern}`)
        runFirstRemedy(finding)
        yield* awaitVerdict(true)
        yield* run("promote")
        assert.strictEqual(west.read("hr.payroll"), "xy")
      }))()
  )

  it(
    "is not reported once the file excludes what the remedy names",
    withSite(Effect.fnUntraced(function*(site) {
      site.acls.east.add("DENY ANONYMOUS ALL topic hr.*")
      yield* site.configure({ "topics.exclude": ["hr\\.payroll"] })
      const { remedies } = (yield* site.run("promote --dry-run", 1)).find("source-topics-unseen", "hr.*")
      yield* site.configure({ "topics.exclude": [/'(.*)'/.exec(remedies.at(-1)!.text)![1]] })
      yield* site.run("promote --dry-run")
    }))
  )

  it(
    "is not reported if the file does not select it, or the DENY is for others",
    withSite(Effect.fnUntraced(function*(site) {
      site.acls.east.add("DENY intern ALL topic hr.*", "DENY ANONYMOUS ALL topic hr.* 10.0.0.9")
      yield* site.run("promote --dry-run")
      site.acls.east.add("DENY ANONYMOUS ALL topic hr.*")
      yield* site.configure({ topics: ["orders", "logs.*"] })
      yield* site.run("promote --dry-run")
    }))
  )

  it(
    "is named if the mirror only lacks an ALLOW",
    withSite(Effect.fnUntraced(function*({ acls, east, run }) {
      acls.east.add("ALLOW hr WRITE topic hr.payroll", "ALLOW hr WRITE topic hr.planned")
      denyTopics(east).add("hr.payroll")
      const { find, findings } = yield* run("promote --dry-run", 1)
      assert.include(find("source-topics-unseen", "hr.payroll").remedies[0]!.command!, "--print-acls")
      assert.notInclude(JSON.stringify(findings), "hr.planned")
    }))
  )
})

it.each(
  [
    ["east", "DENY ANONYMOUS ALL topic logs", "source-topic-hidden", "logs"],
    ["east", "DENY ANONYMOUS ALL topic *", "source-topic-hidden", "orders"],
    ["east", "DENY ANONYMOUS DESCRIBE group a*", "group-hidden", "audit"],
    ["east", "DENY ANONYMOUS READ topic logs", "mirror-denied", "logs"],
    ["west", "DENY ANONYMOUS WRITE topic log*", "mirror-denied", "logs"],
    ["west", "DENY ANONYMOUS ALL topic logs", "target-topic-missing", "logs"],
    ["west", "DENY ANONYMOUS ALL group app", "group-not-movable", "app"]
  ] as const
)(
  "the remedy removes the DENY (%s has %s)",
  (side, deny, code, name) =>
    withSite(Effect.fnUntraced(function*({ acls, run, runFirstRemedy }) {
      acls[side].add(deny)
      runFirstRemedy((yield* run("promote --dry-run", 1)).find(code, name))
      assert.isFalse(acls[side].has(deny))
      yield* run("promote")
    }))()
)

it(
  "a process that starts while every topic is hidden is not ready, and says so",
  withSite(Effect.fnUntraced(function*(site) {
    site.acls.east.add("DENY ANONYMOUS ALL topic *")
    const awaitVerdict = yield* watchVerdict(site)
    const { findings, summary } = yield* awaitVerdict(false)
    assert.match(summary!.failover.verdict, /^NOT ready/)
    assert.include(summary!.loss.verdict, "every record of ")
    site.runFirstRemedy(findings[0]!)
    yield* awaitVerdict(true)
  }))
)

it(
  "the status dates a hidden topic and group, also after a restart",
  withSite(Effect.fnUntraced(function*(site) {
    const { acls, east } = site
    yield* east.consumeThrough("billing", "orders", "a")
    const readHidden = Effect.fnUntraced(function*(awaitVerdict: Effect.Success<ReturnType<typeof watchVerdict>>) {
      const flow = yield* awaitVerdict(false, (one) => listCodes(one.failover).includes("source-topic-hidden"))
      const { causes, loss } = flow.summary!
      assert.match(loss.verdict, /every record of logs since .* \([6-8] min ago\)/)
      assert.match(loss.details.join(), /offsets of app have not been synced since .* \([6-8] min ago\)/)
      const groups = Object.fromEntries(flow.groups!.map(({ group, ready }) => [group, ready]))
      assert.deepStrictEqual(groups, { app: false, audit: false, billing: true })
      return Date.parse(causes.find(({ evidence }) => evidence?.code === "source-topic-hidden")!.since!)
    })
    const sinceMs = yield* Effect.scoped(Effect.gen(function*() {
      const awaitVerdict = yield* watchVerdict(site)
      yield* awaitVerdict(true)
      const deniedAtMs = yield* Clock.currentTimeMillis
      acls.east.add("DENY ANONYMOUS ALL topic logs", "DENY ANONYMOUS ALL group app")
      yield* Effect.sleep("6 minutes")
      const shownMs = yield* readHidden(awaitVerdict)
      assert.isAtMost(shownMs, deniedAtMs)
      return shownMs
    }))
    assert.strictEqual(yield* readHidden(yield* watchVerdict(site)), sinceMs)
  }))
)
