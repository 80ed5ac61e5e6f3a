/** Synced offsets are committed again before the target can expire them. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { renewGroups } from "../../../../src/sync/groups/offsetRenewal.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const RETENTION_MS = 180_000

const makeWorld = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld([], { "group.protocol": "consumer" })
  world.west.configure("broker", "", { "offsets.retention.minutes": String(RETENTION_MS / 60_000) })
  yield* world.catchUp
  yield* world.west.consumeThrough("local", "orders", "a")
  const commits: Array<{ group: string; atMs: number }> = []
  world.west.faults(({ apiName, nowMs, request }) => {
    if (apiName === "OffsetCommit") commits.push({ group: request.groupId, atMs: nowMs })
    return { kind: "delay", requestMs: 2, responseMs: 0 }
  })
  return { ...world, listCommits: (id: string) => commits.filter(({ group }) => group === id).map(({ atMs }) => atMs) }
})

it("renews an unchanged offset, also while the source is down, and leaves the target's own groups alone", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, listCommits, start, west } = yield* makeWorld
    const startedMs = yield* Clock.currentTimeMillis
    yield* start
    yield* Effect.sleep(RETENTION_MS)
    east.stopBroker(1)
    yield* Effect.sleep(RETENTION_MS)
    const times = [startedMs, ...listCommits("app"), yield* Clock.currentTimeMillis]
    assert.isBelow(Math.max(...times.slice(1).map((atMs, n) => atMs - times[n])), RETENTION_MS * 0.75)
    assert.strictEqual(west.unread("app", "orders"), "")
    assert.isEmpty(listCommits("local"))
  })))

it("renews the offsets in a forced promotion, but not in its dry run", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, listCommits, run, west } = yield* makeWorld
    east.stopBroker(1)
    assert.notInclude(listCodes(yield* run("promote --force --dry-run")), "offsets-may-expire")
    assert.isEmpty(listCommits("app"))
    west.state.groups.get("local").protocolType = "consumer"
    const { find } = yield* run("promote --force")
    assert.lengthOf(listCommits("app"), 1)
    assert.strictEqual(west.unread("app", "orders"), "")
    assert.include(find("offsets-may-expire", "local").message, "has had members")
  })))

it("does not move a group that has committed since its offsets were listed", () =>
  inVirtualTime(Effect.gen(function*() {
    const { listCommits, west } = yield* makeWorld
    const positions = [{ topic: "orders", partition: 0, offset: 1, metadata: "" }]
    assert.isEmpty(yield* renewGroups(yield* west.cluster("flow"), [{ id: "app", positions }]))
    assert.isEmpty(listCommits("app"))
  })))
