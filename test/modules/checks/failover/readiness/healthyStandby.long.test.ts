/** Settings and grants with which a standby that keeps up must not be taken for a stalled one. */
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { describeAcls } from "../../../../../src/kafka/wire/messages/describeAcls.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../../src/kafka/wire/protocol/errorCodes.ts"
import { installAcls } from "../../../../kit/embedded/acls.ts"
import { editResponses } from "../../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld } from "../../../commands/recoveryWorld.ts"
import { listReasons } from "../../../../kit/taskReasons.ts"

/** Writes a record every 5 seconds. Returns the flow's last status. */
const assertStaysReady = Effect.fnUntraced(function*({ east, start }, seconds: number) {
  const { status } = yield* start
  yield* Effect.sleep("30 seconds")
  for (let passed = 0; passed < seconds; passed += 5) {
    east.write("orders", "x")
    yield* Effect.sleep("5 seconds")
    const { failover } = (yield* status).flows[0]
    assert.isTrue(failover?.ready, JSON.stringify(failover))
  }
  return (yield* status).flows[0]
})

it("is ready if it may not list the ACLs, unless it must copy them all", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], {
      "sync.acls": "topics",
      "sync.topic.acls.enabled": true,
      "sync.topic.acls.interval.seconds": 2,
      "standby.read.only": false,
      "failover.strict": false
    })
    for (const cluster of [world.east, world.west]) installAcls(cluster)
    editResponses(world.east, describeAcls, (response) => ({ ...response, errorCode: CLUSTER_AUTHORIZATION_FAILED }))
    const { control } = yield* Effect.scoped(assertStaysReady(world, 20))
    assert.include(listReasons(control.find(({ task }) => task === "acls")).join(), "lacks DESCRIBE")
    yield* world.configure({ "sync.acls": "all" })
    const { status } = yield* world.start
    yield* Effect.sleep("50 seconds")
    assert.include(listCodes((yield* status).flows[0]!.failover!), "sync-stalled")
  })))

it("is ready between commits that are minutes apart", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { "group.protocol": "consumer", "offset.flush.interval.ms": 120_000 })
    yield* assertStaysReady(world, 100)
  })))
