/** What an operator is told when the primary is lost. integration/failover/rehearsedOutage.release.test.ts has the alerts. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { runAclCommand } from "../../../kit/embedded/aclCommand.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../recoveryWorld.ts"

const ROUND_TRIP = ["promote --to west", "reverse", "promote --to east", "reverse"]

/** Returns the headlines of `status` before and after the forced promotion, and that command's warnings. */
const loseEast = Effect.fnUntraced(function*(hasRehearsed: boolean) {
  const { east, run, start, west } = yield* makeRecoveryWorld()
  const { status } = yield* start
  const readHeadlines = Effect.map(status, (document) => renderStatus(document, "brief").match(/^Flow .*/gm))
  yield* Effect.sleep("20 seconds")
  if (hasRehearsed) {
    for (const line of ROUND_TRIP) yield* run(line)
    // Its members have joined on west.
    west.state.groups.get("app")!.protocolType = "consumer"
  }
  yield* Effect.sleep("20 seconds")
  east.stopBroker(1)
  yield* Effect.sleep("2 minutes")
  const inOutage = yield* readHeadlines
  const { findings, flows } = yield* run("promote --to west --force")
  assert.strictEqual(flows[0].checklist.join().includes("start the consumers of app soon"), hasRehearsed)
  yield* Effect.sleep("1 minute")
  const warnings = listCodes({ findings: findings.filter(({ severity }) => severity !== "note") })
  return { inOutage, warnings, afterward: yield* readHeadlines }
}, Effect.scoped)

it("a site that has rehearsed gets the same reports as one that has not", async () => {
  const reports: Array<Effect.Success<ReturnType<typeof loseEast>>> = []
  for (const hasRehearsed of [false, true]) {
    await inVirtualTime(Effect.map(loseEast(hasRehearsed), (report) => void reports.push(report)))
  }
  assert.match(reports[0]!.afterward!.join(), /has failed over/)
  assert.deepStrictEqual(reports[1], reports[0])
})

it("a forced promotion warns of an ACL that was waiting for the next sync, and prints its command", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { "sync.acls": "all", "sync.topic.acls.interval.seconds": 600 })
    const acls = { east: installAcls(world.east), west: installAcls(world.west) }
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    acls.east.add("ALLOW shop WRITE topic orders")
    yield* awaitVerdict(true, ({ failover }) => listCodes(failover).includes("acl-copy-pending"))
    world.east.stopBroker(1)
    const { findings } = yield* world.run("promote --force")
    const { remedies, severity } = findings.find(({ code }) => code === "acl-copy-missing")!
    assert.strictEqual(severity, "risk")
    for (const { command } of remedies) runAclCommand(acls, command!)
    assert.isTrue(acls.west.allows("shop WRITE topic orders"))
  })))
