/** What an operator did with a release. capture.ts runs these on the release's code, and the tests on today's. */
import { Effect } from "effect"
import { join } from "node:path"
import { truncate } from "../kit/embedded/model/partitionLog.ts"
import { removeTopic } from "../modules/service/removeTopic.ts"
import type { OperatorWorld } from "./operatorWorld.ts"

/** Mirrors a, b and c. Group "app" has read all three, and group "slow" the first. */
const mirror = Effect.fnUntraced(function*({ east, onceover }: OperatorWorld, logStart = 0) {
  east.embedded.createTopic("orders")
  Object.assign(east.embedded.log("orders", 0), { startOffset: logStart, endOffset: logStart })
  east.produce("abc")
  yield* east.consume("app", "c")
  yield* east.consume("slow", "a")
  yield* onceover("run FILE --until-caught-up")
})

const promote = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  yield* world.onceover("promote FILE --json")
  world.west.produce("de")
  yield* world.west.consume("app", "d")
})

const reverse = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* promote(world)
  yield* world.onceover("reverse FILE --json")
  yield* world.onceover("run FILE --until-caught-up")
})

/** Leaves x stranded on east. */
const force = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  world.east.produce("x")
  yield* world.onceover("promote FILE --force --json")
  world.west.produce("de")
  yield* world.onceover("reverse FILE --dry-run --json", 1)
})

/** The commands that the other histories do not use. */
const operate = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { east, onceover, west } = world
  yield* mirror(world)
  yield* onceover("check FILE --json")
  yield* onceover("offsets list FILE --json")
  yield* onceover("offsets translate FILE --group slow --commit --json")
  yield* onceover("verify FILE --json")
  west.produce("z")
  yield* onceover("verify FILE --json", 1)
  yield* onceover("pause FILE --json")
  east.produce("d")
  yield* onceover("skip FILE --topic orders --partition 0 --offset 3 --json")
  yield* onceover("replay FILE --topic orders --from earliest --yes --json")
  yield* onceover("replay FILE --topic orders --cancel --json")
  yield* onceover("resume FILE --json")
  yield* onceover("retire FILE --flow flow --json", 1)
  east.embedded.createTopic("clicks")
  yield* onceover("init --source EAST --target WEST --for migration --topic clicks --out NEW --json")
})

/** The reports of a flow with equal offsets. It is a history of its own, because "equal" must end before the promotion. */
const promoteEqual = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world, 100)
  yield* world.onceover("check FILE --json")
  yield* world.onceover("offsets list FILE --json")
  yield* world.onceover("offsets translate FILE --group slow --json")
  yield* world.onceover("verify FILE --json")
  yield* world.onceover("promote FILE --json")
})

/** Moves group "app" ahead of its topic, to a standby on which "shop" may not write. */
const stage = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { east, onceover } = world
  east.acls.add("ALLOW shop ALL topic orders")
  east.embedded.createTopic("prices", { settings: { "cleanup.policy": "compact" } })
  east.embedded.append("prices", 0, [{ key: "tea", value: "3" }])
  yield* mirror(world, 100)
  yield* onceover("check FILE --print-acls --json")
  yield* onceover("keys FILE --topic prices --json")
  yield* onceover("promote FILE --group app --json")
  yield* onceover("plan FILE --json")
  yield* onceover("offsets translate FILE --group slow --as trial --commit --json")
})

/** Leaves a replay that no process has started. */
const requestReplay = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  yield* world.onceover("replay FILE --topic orders --from 1 --yes")
})

/** Masks one record, and dead-letters one that is not JSON. */
const mask = Effect.fnUntraced(function*({ east, onceover }: OperatorWorld) {
  east.embedded.createTopic("orders")
  east.embedded.append("orders", 0, [{ key: "k", value: `{"card":1}` }, { value: "x" }])
  yield* onceover("check FILE --sample 2 --json")
  yield* onceover("run FILE --until-caught-up")
  yield* onceover("verify FILE --json")
})

/** The source deletes d before it is mirrored, which stops the flow. */
const loseRecord = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  world.east.produce("d")
  world.east.produce("e")
  Object.assign(world.east.embedded.log("orders", 0), { startOffset: 4 })
  yield* world.onceover("run FILE --until-caught-up", 1)
  yield* world.onceover("check FILE --json", 1)
})

export const LONG_VALUE = "x".repeat(500)

/** The target rejects two records for their size. Once its limit is raised, the operator replays the first of them. */
const replayDeadLetters = Effect.fnUntraced(function*({ east, onceover, west }: OperatorWorld) {
  east.embedded.createTopic("orders")
  west.embedded.createTopic("orders", { settings: { "max.message.bytes": "300" } })
  for (const value of ["a", LONG_VALUE, LONG_VALUE.repeat(2), "b"]) east.embedded.append("orders", 0, [{ value }])
  yield* onceover("run FILE --until-caught-up")
  yield* onceover("replay FILE --topic orders --dead-letters --json", 1)
  west.embedded.configure("topic", "orders", { "max.message.bytes": "800" })
  yield* onceover("replay FILE --topic orders --dead-letters --yes --json", 1)
  yield* onceover("check FILE --json")
})

/** Replays twice, and then someone deletes the first of the new copies. */
const deleteCopies = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { onceover, west } = world
  yield* mirror(world)
  for (const from of [0, 2]) {
    yield* onceover(`replay FILE --topic orders --from ${from} --yes`)
    yield* onceover("run FILE --until-caught-up")
  }
  yield* onceover("verify FILE --incremental --json")
  const log = west.embedded.log("orders", 0)
  const secondCopyOfA = log.batches.filter(({ view }) => !view.isControl)[1]!.view.baseOffset
  Object.assign(log, { startOffset: secondCopyOfA + 1 })
  yield* onceover("verify FILE --json", 1)
})

/** Each cluster has its own "orders", and a prefixed copy of the other's. Group "app" reads both on east. */
const mirrorBothWays = Effect.fnUntraced(function*({ east, onceover, west }: OperatorWorld) {
  for (const { embedded } of [east, west]) embedded.createTopic("orders")
  east.produce("abc")
  west.produce("pqr")
  yield* onceover("run FILE --until-caught-up")
  yield* east.consume("app", "b")
  yield* east.consume("app", "p", "west.orders")
  yield* onceover("run FILE --until-caught-up")
})

const promoteOneWay = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirrorBothWays(world)
  yield* world.onceover("promote FILE --to west --json")
})

/** The reports of a flow whose transforms choose the target topics. */
const route = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  yield* world.onceover("check FILE --json")
})

/** Another team uses "payments" on west. The promotion gives "orders" its source's LogAppendTime. */
const promoteBesideOthers = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { east, onceover, west } = world
  east.embedded.createTopic("orders", { settings: { "message.timestamp.type": "LogAppendTime" } })
  east.produce("abc")
  yield* east.consume("app", "b")
  yield* onceover("run FILE --until-caught-up")
  for (const { embedded } of [east, west]) embedded.createTopic("payments")
  west.embedded.append("payments", 0, [{ value: "w" }])
  east.embedded.append("payments", 0, [{ value: "e" }])
  yield* onceover("run FILE --until-caught-up", 1)
  yield* onceover("check FILE --json", 1)
  yield* onceover("verify FILE --topic orders --json")
  yield* onceover("promote FILE --topic orders --json")
  west.produce("d")
  yield* onceover("resume FILE --topic orders", 1)
})

/** Someone deletes the copy, and the flow fills it again. */
const refill = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* mirror(world)
  yield* removeTopic(world.west.embedded, "orders")
  yield* world.onceover("check FILE --json")
  yield* world.onceover("run FILE --until-caught-up")
  yield* world.onceover("promote FILE --dry-run --json")
})

/** The source is restored from a backup that lacks d and e, and gives their offsets to x and y. */
const restoreSource = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { east, onceover } = world
  yield* mirror(world)
  east.produce("de")
  yield* onceover("run FILE --until-caught-up")
  truncate(east.embedded.log("orders", 0), 3)
  east.produce("xyz")
})

/** The flow finds where the logs diverge, and replays from there. */
const replayRestored = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* restoreSource(world)
  yield* world.onceover("run FILE --until-caught-up")
  yield* world.onceover("check FILE --json")
})

/** Without the offset map, the flow cannot find where the logs diverge, and holds the partition. */
const holdRestored = Effect.fnUntraced(function*(world: OperatorWorld) {
  yield* restoreSource(world)
  yield* world.onceover("run FILE --until-caught-up", 1)
})

/** The source topic is recreated with a shorter retention, so the target has the only copy of a, b and c. */
const recreateSource = Effect.fnUntraced(function*(world: OperatorWorld) {
  const { east, onceover } = world
  yield* mirror(world)
  yield* removeTopic(east.embedded, "orders")
  east.embedded.createTopic("orders", { settings: { "retention.ms": "3600000" } })
  east.produce("x")
  yield* onceover("run FILE --until-caught-up")
  yield* onceover("check FILE --json")
})

/** The copy of a has expired, but not yet its original, when the source's retention is raised. */
const raiseRetention = Effect.fnUntraced(function*({ east, onceover, west }: OperatorWorld) {
  east.embedded.createTopic("orders", { settings: { "retention.ms": "3600000" } })
  for (const value of "abc") east.embedded.append("orders", 0, [{ value, timestampMs: 1_000 }])
  yield* onceover("run FILE --until-caught-up")
  Object.assign(west.embedded.log("orders", 0), { startOffset: 1 })
  east.embedded.configure("topic", "orders", { "retention.ms": "-1" })
  yield* onceover("run FILE --until-caught-up")
  yield* onceover("promote FILE --dry-run --json")
})

const ROUTING = {
  transforms: "route,own",
  "transforms.route.type": "RegexRouter",
  "transforms.route.regex": "orders",
  "transforms.route.replacement": "deletions",
  "transforms.route.predicate": "tombstone",
  "transforms.own.type": "module",
  "transforms.own.path": join(import.meta.dirname, "unchanged.ts"),
  predicates: "tombstone",
  "predicates.tombstone.type": "RecordIsTombstone"
}

const DEAD_LETTERING = {
  "on.record.refused": "deadletter",
  "errors.deadletterqueue.topic.name": "dead-letters",
  "sync.topic.configs.enabled": false
}

const PREFIXED = { "group.protocol": "consumer", "replication.policy": "default", "tasks.max": 1 }

const MASKING = {
  transforms: "mask",
  "transforms.mask.type": "MaskJson",
  "transforms.mask.fields": "card",
  "transforms.mask.replacement": "*",
  "errors.tolerance": "all",
  "errors.deadletterqueue.topic.name": "dead-letters",
  "errors.deadletterqueue.content": "position"
}

const READ_ONLY_STANDBY = { "sync.acls": "all", "standby.read.only": true, "failover.strict": true }

const WRITTEN_BY_INIT = { "on.target.in.use": "fail", "on.target.recreated": "refill" }

const AT_LEAST_ONCE = { "group.protocol": "share", "delivery.guarantee": "at-least-once" }

const WITHOUT_MAP = { "offset.map.enabled": false, "sync.group.offsets.enabled": false }

export const HISTORIES = {
  promoted: { flow: { "group.protocol": "consumer" }, play: promote },
  reversed: { flow: { "group.protocol": "share" }, play: reverse },
  forced: { flow: { "group.protocol": "share" }, play: force },
  equal: { flow: { offsets: "equal" }, play: (world: OperatorWorld) => mirror(world, 100) },
  equalPromoted: { flow: { offsets: "equal" }, play: promoteEqual },
  operated: { flow: { "group.protocol": "consumer" }, play: operate },
  staged: { flow: { "group.protocol": "consumer", ...READ_ONLY_STANDBY }, play: stage },
  replayRequested: { flow: { "group.protocol": "consumer" }, play: requestReplay },
  masked: { flow: { "group.protocol": "consumer", ...MASKING }, play: mask },
  gap: { flow: { "group.protocol": "share", "on.source.gap": "fail" }, play: loseRecord },
  deadLettersReplayed: { flow: { "group.protocol": "consumer", ...DEAD_LETTERING }, play: replayDeadLetters },
  copiesDeleted: { flow: { "group.protocol": "consumer" }, play: deleteCopies },
  twoWay: { flow: PREFIXED, opposite: PREFIXED, play: mirrorBothWays },
  twoWayPromoted: { flow: PREFIXED, opposite: PREFIXED, play: promoteOneWay },
  routed: { flow: { "group.protocol": "consumer", ...ROUTING }, play: route },
  besideOthers: { flow: { "group.protocol": "share", ...WRITTEN_BY_INIT }, play: promoteBesideOthers },
  refilled: { flow: { "group.protocol": "share", ...WRITTEN_BY_INIT }, play: refill },
  atLeastOnce: { flow: AT_LEAST_ONCE, play: mirror },
  // Up to 0.10.0, this was captured without the offset map, which such a flow must now enable.
  atLeastOnceWithoutMap: { flow: { ...AT_LEAST_ONCE, "sync.group.offsets.enabled": false }, play: mirror },
  restored: { flow: { "group.protocol": "consumer", "on.source.gap": "continue" }, play: replayRestored },
  doubted: { flow: { "group.protocol": "consumer", ...WITHOUT_MAP }, play: holdRestored },
  sourceRecreated: { flow: { "group.protocol": "consumer" }, play: recreateSource },
  retentionRaised: { flow: { "group.protocol": "consumer" }, play: raiseRetention }
}
