/** `promote --dry-run` finds what would stop the promotion itself. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import type { GroupKind } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, deleteGroup } from "../../../../src/kafka/admin/groups.ts"
import { describeGroups } from "../../../../src/kafka/wire/messages/describeGroups.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../recoveryWorld.ts"

type Side = World["east"]

const commit = Effect.fnUntraced(function*(side: Side, group: string, kind: GroupKind, topic: string, offset: number) {
  yield* alterGroupOffsets(yield* side.cluster("test"), group, kind, [{ topic, partition: 0, offset, metadata: "" }])
})

describe("promote --dry-run", () => {
  const DESCRIBE_ONLY = 1 << 8
  const UNSYNCED = { "sync.group.offsets.enabled": false }

  /** Both commands stop for the same finding, although the flow has a backlog, and neither has moved a group. */
  const assertRefuses = Effect.fnUntraced(function*(world: World, code: string, subject: string, message: string) {
    world.east.write("orders", "d")
    for (const line of ["promote --dry-run", "promote"]) {
      const report = yield* world.run(line, 1)
      assert.include(report.find(code, subject).message, message)
      assert.deepStrictEqual([report.find(code, subject).outcome, report.flows[0].groupsMoved], ["stops", false])
    }
  })

  it.each([["consumer", "share"], ["share", "consumer"]] as const)(
    "finds a %s group whose id belongs to a %s group on the target",
    (onSource, onTarget) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        world.west.write("scratch", "a")
        yield* commit(world.west, "workers", onTarget, "scratch", 0)
        yield* commit(world.east, "workers", onSource, "orders", 1)
        yield* world.catchUp
        yield* assertRefuses(world, "group-not-movable", "workers", `a ${onTarget} group`)
        const { remedies } = (yield* world.run("promote --wait 10m", 1)).find("group-not-movable", "workers")
        assert.includeMembers(remedies[0].command, [`kafka-${onTarget}-groups.sh`, "--delete", "workers"])
        yield* deleteGroup(yield* world.west.cluster("test"), "workers")
        yield* world.run("promote")
      }))
  )

  it("finds a group that the mirror may not READ on the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], UNSYNCED)
      yield* world.catchUp
      editResponses(world.west, describeGroups, ({ groups }) => ({
        groups: groups.map((one) => one.groupId === "app" ? { ...one, authorizedOperations: DESCRIBE_ONLY } : one)
      }))
      yield* assertRefuses(world, "group-not-movable", "app", "may not READ the group")
    })))

  const denyOnTarget = ({ west }: World, isDenied: (topic: string) => boolean, operations: number) =>
    editResponses(west, metadata, (response) => ({
      ...response,
      topics: response.topics.map((one) => isDenied(one.name) ? { ...one, topicAuthorizedOperations: operations } : one)
    }))

  it("finds a topic in which the mirror may not commit", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], UNSYNCED)
      yield* world.catchUp
      denyOnTarget(world, (topic) => topic === "orders", DESCRIBE_ONLY | 1 << 4)
      yield* assertRefuses(world, "group-not-movable", "app", "may not READ orders")
    })))

  it.each(["", " --force"])(
    "finds a control topic that the mirror may not write%s",
    (flag) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* world.catchUp
        denyOnTarget(world, (topic) => topic.startsWith("__onceover_control"), DESCRIBE_ONLY | 1 << 3)
        const { flows: [{ problems }] } = yield* world.run(`promote --dry-run${flag}`, 1)
        assert.include(problems.join(), "may not WRITE __onceover_control")
      }))
  )

  it("finds a backlog that the running flow cannot mirror", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "sync.topic.configs.enabled": false })
      const verdict = yield* watchVerdict(world)
      yield* verdict(true)
      world.west.configure("topic", "orders", { "max.message.bytes": "1000" })
      world.east.append("orders", 0, [{ value: Buffer.from(crypto.getRandomValues(new Uint8Array(5_000))) }])
      yield* verdict(false, ({ failover }) => listCodes(failover).includes("partition-stalled"))
      for (const line of ["promote --dry-run", "promote"]) {
        assert.strictEqual((yield* world.run(line, 1)).find("backlog", "orders").outcome, "stops")
      }
    })))
})
