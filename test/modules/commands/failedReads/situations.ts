/** States in which a command that cannot be undone must refuse, or must change nothing. */
import { Effect } from "effect"
import { openSession } from "../../../../src/commands/session/flowSession.ts"
import { requireKnown } from "../../../../src/flow/findings/observed.ts"
import { readCommands } from "../../../../src/flow/state/flowCommands.ts"
import { consumerGroupHeartbeat } from "../../../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"
import { makeDeleteSync } from "../../../../src/sync/configs/deletions.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { runWords } from "../operator.ts"
import { makeRecoveryWorld, startCluster, type World } from "../recoveryWorld.ts"
import type { Outcome } from "./sweep.ts"

export const FLOW = "east-west"

/** The flow has mirrored "orders" and "stock", and no process runs. */
export const makeMirrored = (settings: Plain = {}, prepare: (world: World) => void = () => {}) =>
  makeRecoveryWorld(["stock"], { name: FLOW, ...settings }).pipe(
    Effect.tap((world) => Effect.sync(() => prepare(world))),
    Effect.tap(({ catchUp }) => catchUp)
  )

const runLine = (world: World, line: string): Effect.Effect<Outcome> =>
  Effect.suspend(() =>
    Effect.map(
      runWords(["onceover", ...line.split(" "), world.config().path]),
      ({ code, err, out }) => ({ isRefused: code !== 0, output: err + out })
    )
  )

const toSituation = <E, R>(make: Effect.Effect<World, E, R>, line: string, expected: RegExp) =>
  Effect.map(make, (world) => ({ world, act: runLine(world, line), expected }))

/** The member stays for as long as the test runs. */
const addMember = Effect.fnUntraced(function*(cluster: World["east"], groupId: string, topic: string) {
  cluster.configure("group", groupId, { "consumer.session.timeout.ms": String(2 ** 31 - 1) })
  const client = yield* cluster.cluster("member")
  yield* client.request({ kind: "group", key: groupId }, consumerGroupHeartbeat, {
    groupId,
    memberId: "member",
    memberEpoch: 0,
    rebalanceTimeoutMs: 2 ** 31 - 1,
    subscribedTopicNames: [topic],
    topicPartitions: []
  })
})

export const makeStranded = Effect.gen(function*() {
  const world = yield* makeMirrored()
  world.east.write("orders", "de")
  yield* world.run("promote --force")
  return world
})

const makeStrandedOnWest = Effect.gen(function*() {
  const world = yield* makeMirrored()
  for (const line of ["promote", "reverse"]) yield* world.run(line)
  yield* world.catchUp
  world.west.write("orders", "de")
  yield* world.run("promote --force --to east")
  return world
})

const makeWrittenStandby = Effect.tap(makeMirrored(), ({ west }) => Effect.sync(() => west.write("orders", "x")))

const makeWrittenBeforeCut = Effect.tap(makeWrittenStandby, ({ catchUp, east, run }) => {
  east.write("orders", "d")
  return Effect.andThen(catchUp, run("promote --force"))
})

const makeWithConsumer = Effect.tap(makeMirrored(), ({ east }) => addMember(east, "app", "orders"))

const makeLostCopies = Effect.tap(
  makeMirrored({ topics: ["orders"] }),
  ({ west }) => Effect.sync(() => west.expireBefore("orders", "c"))
)

const makeSharedGroup = Effect.gen(function*() {
  const world = yield* makeMirrored({ "group.id": "shared", "group.protocol": "consumer", "topics.exclude": ["audit"] })
  world.east.write("audit", "a")
  yield* addMember(world.east, "shared", "audit")
  return world
})

const makeReplayed = Effect.gen(function*() {
  const world = yield* makeMirrored()
  yield* world.run("replay --topic orders --from earliest --yes")
  yield* world.catchUp
  return world
})

const compactStock = ({ east }: World) => east.configure("topic", "stock", { "cleanup.policy": "compact" })

/** A flow of another file has mirrored north's "stock", with the key "n", into the same copy. */
const addOtherWriter = Effect.fnUntraced(function*(world: World) {
  const north = yield* startCluster("north", 3, 1)
  north.write("stock", "n")
  yield* world.pointSourceAt(north)
  yield* world.configure({ name: "other", "on.target.in.use": "continue", "on.already.mirrored": "continue" })
  yield* world.catchUp
  yield* world.pointSourceAt(world.east)
  yield* world.configure({ name: FLOW })
})

/** Runs the two passes that a deletion takes. The topic refresh has found only "orders". */
export const syncDeletions = Effect.fnUntraced(
  function*({ config: readConfig, east }: World) {
    const config = readConfig()
    const flow = config.flows[0]!
    const { reader: { controlLog, ...reader } } = yield* openSession({ config, flow })
    const clusters = yield* requireKnown(reader.clusters)
    const orders = { source: "orders", sourceId: east.state.topics.get("orders")!.id, target: "orders", partitions: 1 }
    const pass = makeDeleteSync({
      ...clusters,
      flow: flow.name,
      naming: namingOf(config, flow, clusters),
      unpredictable: [],
      controlLog,
      withCommands: (change) => Effect.flatMap(controlLog.read, (records) => change(readCommands(records))),
      selectIntact: Effect.succeed,
      topics: () => [orders],
      onDeleted: () => {}
    })
    return JSON.stringify([yield* pass, yield* pass])
  },
  Effect.catch(({ message }) => Effect.succeed(message)),
  Effect.map((output): Outcome => ({ isRefused: true, output }))
)

const toDeletionSync = <E, R>(make: Effect.Effect<World, E, R>, expected: RegExp) =>
  Effect.map(make, (world) => ({ world, act: syncDeletions(world), expected, decidesOnce: true }))

const SYNCS_DELETIONS = { "sync.topic.deletes": true }
const removeStock = ({ east }: World) => Effect.sync(() => east.remove("stock"))

export const OF_RETIRE = {
  "with stranded records": toSituation(makeStranded, "retire --yes", /records-past-cut/),
  "with records that a failback has stranded": toSituation(makeStrandedOnWest, "retire --yes", /"west" has .*records/),
  "with a producer's record on the standby": toSituation(makeWrittenStandby, "retire --yes", /records-on-standby/)
}

export const OF_REVERSE = {
  "with stranded records": toSituation(makeStranded, "reverse", /--stranded mirror/),
  "with a producer's record before the cut": toSituation(makeWrittenBeforeCut, "reverse", /target-only-records/)
}

/** `promote` runs the flow and compares the clusters before it decides. These records say how the flow ran, and what was equal. */
const OF_RUNNING_FLOW = /\["(checked-offsets|checking|group-committer|lanes|unnoted|unordered(-end)?|verified)"/

const toPromotion = <E, R>(make: Effect.Effect<World, E, R>, expected: RegExp) =>
  Effect.map(toSituation(make, "promote", expected), (situation) => ({ ...situation, ignored: OF_RUNNING_FLOW }))

export const OF_PROMOTE = {
  "with a running consumer": toPromotion(makeWithConsumer, /consumers-active/),
  "with copies that the standby has deleted": toPromotion(makeLostCopies, /copies-deleted/)
}

const DELETE_KEYS = "keys --topic stock --delete"
const makeCompacted = makeMirrored({}, compactStock)

export const OF_KEYS = {
  "with the same keys on both clusters": toSituation(makeCompacted, DELETE_KEYS, /stock/),
  "with another flow's keys in the copy": toSituation(
    Effect.tap(makeCompacted, addOtherWriter),
    DELETE_KEYS,
    /flow other also writes/
  )
}

const REPLAY = "replay --topic orders --from earliest --yes"

export const OF_REPLAY = {
  "with another application in the flow's group": toSituation(
    makeSharedGroup,
    REPLAY,
    /another flow or application reads/
  ),
  "when it repeats the last one": toSituation(makeReplayed, REPLAY, /already|earlier|before/)
}

export const OF_DELETION_SYNC = {
  "with a topic that the source still has": toDeletionSync(makeMirrored(SYNCS_DELETIONS), /"findings":\[\]/),
  "with another flow's records in the copy": toDeletionSync(
    makeMirrored(SYNCS_DELETIONS).pipe(Effect.tap(addOtherWriter), Effect.tap(removeStock)),
    /flow other has also mirrored to it/
  )
}
