/** Records that a share group has yet to read get small batches and transactions, on every route. No others do. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Clock, Effect } from "effect"
import { CLUSTER_AUTHORIZATION_FAILED, UNKNOWN_SERVER_ERROR } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { SHARE_MERGE_RECORDS, SHARE_TRANSACTION_RECORDS } from "../../../../src/mirror/shareLimits.ts"
import { PauseRecord } from "../../../../src/flow/state/commandRecords.ts"
import { readCommands } from "../../../../src/flow/state/flowCommands.ts"
import { RepairToken } from "../../../../src/mirror/sources/fetchHole.ts"
import { ShareReaders } from "../../../../src/sync/groups/shareReaders.ts"
import { LIMITS, member } from "../../../kit/shareMember.ts"
import { delivery, rec, storedBatch } from "../../mirror/batches.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import { measureCopy, startShareGroup } from "../../mirror/shareCopies.ts"

type Side = World["east"]

const BACKLOG = 3_000
/** With the three records that each topic of the world starts with. */
const END = BACKLOG + 3

/** Appends batches of ten records. */
const fill = (side: Side, topic: string, records = BACKLOG, partition = 0): void => {
  for (let n = 0; n < records; n += 10) side.append(topic, partition, Array(10).fill({ key: "k", value: "j" }))
}

const assertLimited = ({ batch, total, transaction }: ReturnType<typeof measureCopy>, expected: number): void => {
  assert.strictEqual(total, expected)
  assert.isAtMost(batch, SHARE_MERGE_RECORDS)
  assert.isAtMost(transaction, SHARE_TRANSACTION_RECORDS)
}

const assertUnlimited = ({ batch }: ReturnType<typeof measureCopy>): void =>
  assert.isAbove(batch, SHARE_TRANSACTION_RECORDS)

const routeTo = (regex: string, replacement: string) => ({
  transforms: ["route"],
  "transforms.route.type": "RegexRouter",
  "transforms.route.regex": regex,
  "transforms.route.replacement": replacement
})

describe.each(["share", "consumer"])("in %s mode", (mode) => {
  const makeWorld = (topics = ["jobs"], settings = {}) =>
    makeRecoveryWorld(topics, { "group.protocol": mode, ...settings })

  it("a backlog is limited from the start offset of the slowest group on", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld(["jobs", "read"])
      fill(world.east, "jobs", 4 * BACKLOG)
      fill(world.east, "read")
      yield* startShareGroup(world.east, "jobs", 4 * BACKLOG, "fast")
      yield* startShareGroup(world.east, "jobs", 3 * BACKLOG)
      yield* startShareGroup(world.east, "read", END)
      yield* world.catchUp
      assertUnlimited(measureCopy(world, "read"))
      assertLimited(measureCopy(world, "jobs", 3 * BACKLOG), END)
      yield* world.run("verify")
    })))

  it("merged topics share one limit, also if the group reads only one of them", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld(["jobs-1", "jobs-2", "jobs-3"], routeTo("jobs-.*", "jobs"))
      for (const topic of ["jobs-1", "jobs-2", "jobs-3"]) fill(world.east, topic)
      yield* startShareGroup(world.east, "jobs-1", END)
      yield* world.catchUp
      assertLimited(measureCopy(world, "jobs"), 3 * END)
    })))

  it("dead letters are limited at no cost for other records, and so is their replay", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld(["jobs"], {
        transforms: ["mask"],
        "transforms.mask.type": "MaskJson",
        "transforms.mask.fields": "secret",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dead"
      })
      // The mask can read no record of "jobs", so each run ends with an error.
      const catchUp = Effect.map(
        Effect.flip(world.catchUp),
        ({ message }) => assert.include(message, "has failed on jobs")
      )
      yield* catchUp
      yield* startShareGroup(world.west, "dead", 0)
      world.east.append("orders", 0, Array(BACKLOG).fill({ value: `{"secret":1}` }))
      fill(world.east, "jobs")
      yield* catchUp
      assertLimited(measureCopy(world, "dead"), END + 3)
      assertUnlimited(measureCopy(world, "orders"))
      yield* startShareGroup(world.east, "jobs", END)
      yield* world.configure({
        "on.record.refused": "deadletter",
        "errors.tolerance": undefined,
        transforms: undefined,
        "transforms.mask.type": undefined,
        "transforms.mask.fields": undefined
      })
      yield* world.run("replay --topic jobs --dead-letters --yes")
      assertLimited(measureCopy(world, "jobs"), END)
    })))
})

const makeWorld = (settings = {}) => makeRecoveryWorld(["jobs"], { "group.protocol": "consumer", ...settings })

/** Group "workers" has read a backlog that the flow has yet to mirror. The flow has synced the group before. */
const makeReadBacklog = Effect.gen(function*() {
  const world = yield* makeWorld()
  yield* startShareGroup(world.east, "jobs", 3)
  yield* world.catchUp
  assert.isTrue(world.west.state.shareGroups.has("workers"))
  fill(world.east, "jobs")
  yield* startShareGroup(world.east, "jobs", END)
  return world
})

describe("a backlog that the source's group has read", () => {
  it("is not limited by that group's synced offsets on the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReadBacklog
      yield* world.catchUp
      assertUnlimited(measureCopy(world, "jobs", 3))
    })))

  it("is limited if another group reads the copy", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReadBacklog
      yield* startShareGroup(world.west, "jobs", 0, "local")
      yield* world.catchUp
      assertLimited(measureCopy(world, "jobs", 3), BACKLOG)
    })))

  it("is limited as stranded records, which the moved group reads again", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReadBacklog
      world.east.faults(() => ({ kind: "refuse" }))
      yield* world.run("promote --force")
      world.east.faults(() => null)
      yield* world.start
      yield* world.run("reverse --stranded mirror")
      yield* world.until(() => measureCopy(world, "jobs").total === END)
      assertLimited(measureCopy(world, "jobs", 3), BACKLOG)
    })))

  it("is limited in a replay, but not in a refill", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReadBacklog
      yield* world.catchUp
      yield* world.run("replay --topic jobs --from earliest --yes")
      yield* world.catchUp
      assertLimited(measureCopy(world, "jobs", END), END)
      world.west.remove("jobs")
      yield* world.catchUp
      assertUnlimited(measureCopy(world, "jobs"))
    })))
})

/** Returns the target topics in which the first record of "jobs" is limited. */
const openReaders = Effect.fnUntraced(function*({ config, east, west }: World, records = new Map()) {
  const { id } = east.state.topics.get("jobs")!
  const topics = [{ source: "jobs", sourceId: id, target: "jobs", partitions: 2 }]
  const readers = new ShareReaders({
    config: config(),
    flow: config().flows[0]!,
    clusters: { source: yield* east.cluster("flow"), target: yield* west.cluster("flow") },
    records: () => records,
    commands: () => readCommands(records),
    topics: () => topics
  })
  yield* readers.refreshAll
  const first = { ...delivery([[0, 0]], [storedBatch([rec(0)])]), topic: "jobs", topicId: id, partition: 0 }
  return { readers, list: (change = {}) => readers.toLimits(true).listLimitedTargets({ ...first, ...change }) }
})

describe("records below the start offset of the source's group", () => {
  it("are limited wherever the group's offset on the target may not pass them", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeReadBacklog
      world.west.createTopic("urgent")
      yield* startShareGroup(world.west, "urgent", 0, "local")
      const { list, readers } = yield* openReaders(world)
      assert.deepStrictEqual(list(), [])
      assert.deepStrictEqual(list({ token: new RepairToken("archived") }), ["jobs"], "a repair")
      assert.deepStrictEqual(list({ partition: 1 }), ["jobs"], "a partition without a start offset")
      assert.deepStrictEqual(list({ topicId: world.east.state.topics.get("orders")!.id }), ["jobs"], "another topic id")
      readers.learnRoute("jobs", "urgent")
      assert.deepStrictEqual(list(), ["urgent"], "a topic that a user's transform has chosen")
      const worker = yield* member(yield* world.west.cluster("app"), "workers", ["jobs"])
      yield* worker.poll(LIMITS)
      yield* readers.refreshAll
      assert.deepStrictEqual(list(), ["jobs", "urgent"], "the group has a member on the target")
    })))
})

describe("a topic that only a group on the target reads", () => {
  it("is limited if a transform routes to it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld(routeTo("jobs", "tasks"))
      yield* world.catchUp
      yield* startShareGroup(world.west, "tasks", 0)
      fill(world.east, "jobs")
      yield* world.catchUp
      assertLimited(measureCopy(world, "tasks"), END)
    })))
})

describe("while the share groups cannot be read", () => {
  it("every topic is limited, and the status says why", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* startShareGroup(world.east, "jobs", 0)
      fill(world.east, "jobs", 4 * BACKLOG)
      world.east.faults(({ apiName }) => apiName === "DescribeShareGroupOffsets" ? { kind: "refuse" } : null)
      const { status } = yield* world.start
      yield* world.until(() => measureCopy(world, "jobs").total === 4 * BACKLOG + 3)
      assertLimited(measureCopy(world, "jobs"), 4 * BACKLOG + 3)
      const readTasks = Effect.map(status, ({ flows }) => JSON.stringify(flows[0]!.control))
      yield* Effect.sleep("20 seconds")
      assert.include(yield* readTasks, "could not read all share groups")
      world.east.faults(() => null)
      yield* Effect.sleep("40 seconds")
      fill(world.east, "orders")
      yield* world.until(() => measureCopy(world, "orders").total === END)
      assertUnlimited(measureCopy(world, "orders"))
      assert.notInclude(yield* readTasks, "could not read all share groups")
    })))

  const failListing = ({ west }: World, errorCode: number): void => {
    const response = { throttleTimeMs: 0, errorCode, groups: [] }
    west.faults(({ apiName }) => apiName === "ListGroups" ? { kind: "answer", response } : null)
  }

  it("the reason is kept, and a denial limits nothing, since it would never end", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      failListing(world, UNKNOWN_SERVER_ERROR)
      const { list, readers } = yield* openReaders(world)
      assert.deepStrictEqual(list(), ["jobs"])
      assert.include(readers.unread.get("target"), "ListGroups")
      failListing(world, CLUSTER_AUTHORIZATION_FAILED)
      yield* readers.refreshAll
      assert.deepStrictEqual(list(), [])
    })))

  it("a command waits for seconds, and then limits every record", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* startShareGroup(world.east, "jobs", 3)
      world.east.faults(({ apiName }) => apiName === "DescribeShareGroupOffsets" ? { kind: "refuse" } : null)
      const startMs = yield* Clock.currentTimeMillis
      const { list } = yield* openReaders(world)
      assert.isBelow((yield* Clock.currentTimeMillis) - startMs, 15_000)
      assert.deepStrictEqual(list(), ["jobs"])
    })))
})

describe("a group that slows a backlog", () => {
  const LARGE = 30_000

  it("is named by check and by the status, until the file excludes it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld({ "max.bytes.per.second": 10_000 })
      fill(world.east, "jobs", LARGE)
      yield* startShareGroup(world.east, "jobs", 0)
      yield* startShareGroup(world.east, "jobs", LARGE, "fast")
      const listNamed = Effect.gen(function*() {
        const { runFindings } = (yield* world.run("check")).flows[0]
        const { status } = yield* world.start
        yield* Effect.sleep("12 seconds")
        const shown = (yield* status).flows[0]!.control!.flatMap(({ reasonDetails = [] }) => reasonDetails)
        return [runFindings, shown].map((all) =>
          all.filter(({ code }) => code === "share-group-slows").map(({ message }) => message.split(",")[0])
        )
      }).pipe(Effect.scoped)
      const named = ["share group workers has yet to read the backlog of jobs"]
      assert.deepStrictEqual(yield* listNamed, [named, named])
      yield* world.configure({ "groups.exclude": ["workers"] })
      assert.deepStrictEqual(yield* listNamed, [[], []])
    })))

  it("is logged once, although its topics change", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      for (const topic of ["jobs", "orders"]) yield* startShareGroup(world.east, topic, 0)
      const { status } = yield* world.start
      yield* world.until(() => world.west.read("jobs") + world.west.read("orders") === "abcabc")
      world.east.faults(({ apiName }) =>
        apiName === "Fetch" ? { kind: "delay", requestMs: 600_000, responseMs: 0 } : null
      )
      yield* Effect.sleep("1 second")
      const readTasks = Effect.delay(Effect.map(status, ({ flows }) => JSON.stringify(flows[0]!.control)), "11 seconds")
      fill(world.east, "jobs", 4 * BACKLOG)
      assert.include(yield* readTasks, "the backlog of jobs, so")
      fill(world.east, "orders", 4 * BACKLOG)
      assert.include(yield* readTasks, "the backlog of jobs, orders, so")
      assert.lengthOf(world.log.filter((line) => line.includes("has yet to read the backlog")), 1)
    })))

  it("is not named for a paused topic", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* startShareGroup(world.east, "jobs", 0)
      const backlogs = [{ topic: "jobs", partition: 0, position: 0, end: LARGE }]
      const [running, paused] = [
        yield* openReaders(world),
        yield* openReaders(world, new Map([PauseRecord.make(["jobs"], true)]))
      ]
      assert.lengthOf(running.readers.findSlowingGroups(backlogs), 1)
      assert.isEmpty(paused.readers.findSlowingGroups(backlogs))
    })))

  it("is not named for records that the flow has mirrored", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld()
      fill(world.east, "jobs", LARGE)
      yield* startShareGroup(world.east, "jobs", 0)
      yield* world.catchUp
      assert.notInclude(JSON.stringify((yield* world.run("check")).json), "share-group-slows")
    })))
})
