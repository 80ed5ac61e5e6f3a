/** What a retention.bytes excuses, for a topic and for the groups that its limit has overtaken. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { describeLogDirs } from "../../../../src/kafka/wire/messages/describeLogDirs.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { Client } from "../../../drill/client.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

const LETTERS = "abcdefghij"
/** Each record takes a little more than 1,000 bytes. */
const FOUR_RECORDS = "4000"
const GIBIBYTE = String(2 ** 30)

type Side = World["east"]

const offsetOf = (side: Side, letter: string): number => side.offsetOf("logs", letter.repeat(1000))

const write = (side: Side, letters: string, timestampMs?: number): void => {
  for (const letter of letters) side.append("logs", 0, [{ value: letter.repeat(1000), timestampMs }])
}

/** The broker checks its limit, and a segment begins with this letter. */
const applyLimit = (side: Side, letter: string): void => {
  side.rollSegment("logs", 0, offsetOf(side, letter))
  side.applySizeLimit("logs", 0)
  assert.strictEqual(side.read("logs")[0], letter)
}

/** "logs" has a to j on both clusters, each in a transaction of its own. `pins` keeps a small limit below the floor of a copy. */
const makeWorld = Effect.fnUntraced(function*(limit: string, { pins = true } = {}) {
  const world = yield* makeRecoveryWorld([], pins ? { "topic.settings.pinned": { logs: ["retention\\.bytes"] } } : {})
  // With batches of this size, the number of offsets says nothing against any limit.
  world.east.createTopic("logs", { settings: { "retention.bytes": limit, "max.message.bytes": GIBIBYTE } })
  for (const letter of LETTERS) {
    write(world.east, letter)
    yield* world.catchUp
  }
  if (pins) world.west.configure("topic", "logs", { "retention.bytes": limit })
  return world
})

const findCode = ({ findings }, code: string) => findings.find((one) => one.code === code)

describe("copies that are missing in a topic with a size limit", () => {
  itVirtual.each([GIBIBYTE, FOUR_RECORDS])(
    "are lost if the copy is far below its own limit (%s)",
    (limit) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(limit, { pins: false })
        const { run, west } = world
        west.deleteRecords("logs", 0, offsetOf(west, "d"))
        assert.include((yield* run("verify", 1)).flows[0].partitions.find(({ lost }) => lost > 0), { deleted: 3 })
        assert.include((yield* run("promote", 1)).find("copies-deleted", "logs"), { records: 3 })
        const awaitVerdict = yield* watchVerdict(world)
        assert.include(findCode(yield* awaitVerdict(false), "copies-deleted"), { records: 3 })
      })
  )

  itVirtual(
    "are a warning while the copy fills the limit, and lost once it has deleted more",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(FOUR_RECORDS)
        const { run, west } = world
        applyLimit(west, "g")
        const warning = (yield* run("promote --dry-run")).find("copy-starts-later", "logs")
        assert.include(warning, { records: 6 })
        assert.include(warning.message, "it has reached its retention.bytes")
        const awaitVerdict = yield* watchVerdict(world)
        assert.strictEqual(findCode(yield* awaitVerdict(true), "copy-starts-later").message, warning.message)

        west.rollSegment("logs", 0, offsetOf(west, "i"))
        west.deleteRecords("logs", 0, offsetOf(west, "i"))
        assert.include(findCode(yield* awaitVerdict(false), "copies-deleted"), { records: 8 })
        assert.include((yield* run("promote", 1)).find("copies-deleted", "logs"), { records: 8 })
      })
  )

  itVirtual(
    "are lost if the copy has no record left, although its segment is still on the disk",
    () =>
      Effect.gen(function*() {
        const { run, west } = yield* makeWorld(FOUR_RECORDS)
        west.deleteRecords("logs", 0, west.log("logs", 0).endOffset)
        assert.include((yield* run("promote", 1)).find("copies-deleted", "logs"), { records: 10 })
      })
  )

  /** The broker has this config in place of Apache Kafka's, and returns it only if it is requested. */
  const tierWith = (name: string) => (west: Side) =>
    editResponses(west, describeConfigs, ({ results }, { request }) => ({
      results: results.map((result, n) => ({
        ...result,
        configs: result.configs.map((config) =>
          config.name === "remote.storage.enable" && request.resources[n].configurationKeys?.includes(name)
            ? { ...config, name, value: "true" }
            : config
        )
      }))
    }))

  itVirtual("are lost if they were deleted inside a segment that still fills the limit", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(FOUR_RECORDS)
      const { run, west } = world
      applyLimit(west, "g")
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true, ({ failover }) => findCode(failover, "copy-starts-later") !== undefined)
      west.deleteRecords("logs", 0, offsetOf(west, "h"))
      assert.include(findCode(yield* awaitVerdict(false), "copies-deleted"), { records: 7 })
      assert.include((yield* run("promote", 1)).find("copies-deleted", "logs"), { records: 7 })
    }))

  const UNKNOWN_SIZES = {
    "the mirror is denied": (west: Side) =>
      editResponses(west, describeLogDirs, () => ({ errorCode: CLUSTER_AUTHORIZATION_FAILED, results: [] })),
    "an older broker denies it": (west: Side) => editResponses(west, describeLogDirs, () => ({ results: [] })),
    "the topic is tiered": (west: Side) => west.configure("topic", "logs", { "remote.storage.enable": "true" }),
    "Confluent tiers the topic": tierWith("confluent.tier.enable"),
    "Redpanda tiers the topic": tierWith("redpanda.remote.read")
  }

  itVirtual.each(Object.keys(UNKNOWN_SIZES))(
    "are a warning that the size is unknown if %s",
    (cause) =>
      Effect.gen(function*() {
        const { run, west } = yield* makeWorld(GIBIBYTE)
        UNKNOWN_SIZES[cause](west)
        west.deleteRecords("logs", 0, offsetOf(west, "d"))
        const { message, records } = (yield* run("promote")).find("copy-starts-later", "logs")
        assert.strictEqual(records, 3)
        assert.include(message, "its size could not be determined")
      })
  )

  itVirtual.each(["before", "after"])(
    "are lost if a limit that they never reached is raised (%s the next sync)",
    (when) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(GIBIBYTE, { pins: false })
        const { east, run, until, west } = world
        west.deleteRecords("logs", 0, offsetOf(west, "d"))
        east.configure("topic", "logs", { "retention.bytes": "-1" })
        if (when === "after") {
          yield* world.start
          yield* until(() => west.state.settings.get("topic:logs")?.get("retention.bytes") !== GIBIBYTE)
        }
        assert.include((yield* run("promote --dry-run", 1)).find("copies-deleted", "logs"), { records: 3 })
      })
  )

  itVirtual("cost a command one request, however many partitions there are", () =>
    Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld([], { "sync.topic.configs.enabled": false })
      east.createTopic("logs", { partitions: 50 })
      const partitions = [...Array(50).keys()]
      for (const n of partitions) east.append("logs", n, [{ value: "a" }, { value: "b" }])
      yield* catchUp
      west.configure("topic", "logs", { "retention.bytes": "10" })
      let requests = 0
      west.faults(({ apiName }) => (requests += Number(apiName === "DescribeLogDirs"), null))
      yield* run("verify")
      assert.strictEqual(requests, 0)
      for (const n of partitions) west.deleteRecords("logs", n, 1)
      yield* run("verify")
      assert.strictEqual(requests, 1)
    }))
})

describe("a group that has not read records which only the source has", () => {
  const makeGroupWorld = Effect.fnUntraced(function*(lastRead: string) {
    const world = yield* makeWorld(FOUR_RECORDS)
    yield* world.east.consumeThrough("audit", "logs", lastRead.repeat(1000))
    applyLimit(world.east, "d")
    applyLimit(world.west, "g")
    return world
  })

  itVirtual("is a warning before the clients stop, if the source has overtaken it too", () =>
    Effect.gen(function*() {
      const world = yield* makeGroupWorld("a")
      yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (awaitVerdict) => awaitVerdict(true)))
      const { find, progress } = yield* world.run("promote --wait 5m")
      assert.include(find("unread-deleted", "audit"), { records: 3, severity: "warning", outcome: "reported" })
      assert.match(progress, /\[unread-deleted\] group audit[^]*waiting for the clients/)
    }))

  itVirtual("stops the move if the source still has its next record", () =>
    Effect.gen(function*() {
      const { run } = yield* makeGroupWorld("c")
      assert.include((yield* run("promote", 1)).find("unread-records", "audit"), { records: 3, outcome: "stops" })
    }))

  itVirtual("stops the move if nothing excuses the missing records", () =>
    Effect.gen(function*() {
      const { run, west } = yield* makeGroupWorld("a")
      west.rollSegment("logs", 0, offsetOf(west, "i"))
      west.deleteRecords("logs", 0, offsetOf(west, "i"))
      const refused = yield* run("promote --allow copies-deleted", 1)
      assert.include(refused.find("unread-records", "audit"), { records: 5, outcome: "stops" })
    }))

  itVirtual.each([{ "topic.start": { logs: "latest" } }, { "auto.offset.reset": "latest" }])(
    "stops the move if they precede the flow's start, although the source has overtaken it (%j)",
    (settings) =>
      Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* makeRecoveryWorld([], settings)
        east.write("logs", "abcdefgh")
        yield* east.consumeThrough("audit", "logs", "a")
        yield* catchUp
        east.write("logs", "ij")
        yield* catchUp
        east.expireBefore("logs", "f")
        assert.include((yield* run("promote", 1)).find("unread-records", "audit"), { records: 3, outcome: "stops" })
        yield* east.consumeThrough("audit", "logs", "h")
        yield* run("promote")
        assert.strictEqual(west.unread("audit", "logs"), "ij")
      })
  )

  /** The group has read a committed transaction, which the source has deleted with all that precedes "a". */
  const AFTER_LAST_READ = {
    "its marker": [[], "unread-records"],
    "an aborted transaction": [["abort"], "unread-records"],
    "a committed transaction": [["commit"], "unread-deleted"]
  } as const

  itVirtual.each(Object.keys(AFTER_LAST_READ))(
    "counts as overtaken only if the source has deleted a record that it has not read (%s)",
    (name) =>
      Effect.gen(function*() {
        const [outcomes, code] = AFTER_LAST_READ[name]
        const world = yield* makeRecoveryWorld([], { "topic.settings.pinned": { logs: ["retention\\.bytes"] } })
        const { catchUp, east, run, west } = world
        east.createTopic("logs")
        const client = new Client(yield* east.cluster("test"))
        const transact = Effect.fnUntraced(function*(value: string, count: number, commits: boolean) {
          const at = { topic: "logs", partition: 0 }
          const transaction = yield* client.beginTransaction("producer", at)
          yield* client.produce(at, Array(count).fill({ value, headers: [] }), transaction)
          yield* client.endTransaction(transaction, commits)
        })
        yield* transact("read", 1, true)
        yield* east.consumeThrough("audit", "logs", "read")
        for (const outcome of outcomes) yield* transact("x", 20, outcome === "commit")
        for (const letter of LETTERS) {
          write(east, letter)
          yield* catchUp
        }
        east.deleteRecords("logs", 0, offsetOf(east, "a"))
        west.configure("topic", "logs", { "retention.bytes": FOUR_RECORDS })
        applyLimit(west, "g")
        assert.include((yield* run("promote", code === "unread-records" ? 1 : 0)).find(code, "audit"), { records: 6 })
      })
  )

  itVirtual.each([[0, "unread-deleted"], [1, "unread-records"]] as const)(
    "is overtaken by one offset that was deleted before the flow began only if that cannot be a marker (offset %d)",
    ([offset, code]) =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "topic.settings.pinned": { logs: ["retention\\.bytes"] } })
        const { catchUp, east, run, west } = world
        east.write("logs", "x".repeat(offset + 1))
        const committed = { topic: "logs", partition: 0, offset, metadata: "" }
        yield* alterGroupOffsets(yield* east.cluster("team"), "audit", "consumer", [committed])
        east.deleteRecords("logs", 0, offset + 1)
        for (const letter of LETTERS) {
          write(east, letter)
          yield* catchUp
        }
        west.configure("topic", "logs", { "retention.bytes": FOUR_RECORDS })
        applyLimit(west, "g")
        assert.include((yield* run("promote", code === "unread-records" ? 1 : 0)).find(code, "audit"), { records: 6 })
      })
  )

  itVirtual.each([
    ["has not run", "unread-deleted"],
    ["has read a record", "unread-records"],
    ["is new", "unread-records"],
    ["has not run, and nothing excuses the deletion", "unread-records"]
  ])(
    "in a failback, is a warning only if a move has left it at the log start (it %s)",
    ([what, code]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(FOUR_RECORDS)
        const { east, run, west } = world
        if (what !== "is new") yield* east.consumeThrough("audit", "logs", "a".repeat(1000))
        applyLimit(east, "c")
        applyLimit(west, "b")
        for (const line of ["promote", "reverse"]) yield* run(line)
        applyLimit(east, "g")
        const atStart = { topic: "logs", partition: 0, offset: offsetOf(west, "b"), metadata: "" }
        if (what === "is new") yield* alterGroupOffsets(yield* west.cluster("test"), "audit", "consumer", [atStart])
        if (what === "has read a record") yield* west.consumeThrough("audit", "logs", "b".repeat(1000))
        if (what.endsWith("deletion")) east.deleteRecords("logs", 0, offsetOf(east, "j"))
        const back = yield* run("promote --to east --allow copies-deleted", code === "unread-records" ? 1 : 0)
        assert.isAbove(back.find(code, "audit").records!, 0)
        assert.strictEqual(back.findings.some(({ message }) => message.includes("has not run")), what === "has not run")
      })
  )

  itVirtual.each(["", "c"])(
    "in a failback, stops the move if any record between the markers is recent (%j)",
    (recent) =>
      Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* makeRecoveryWorld()
        east.createTopic("logs")
        const nowMs = yield* Clock.currentTimeMillis
        // The copies lie between recent markers, and are too large for one fetch.
        for (const letter of "abcdefghij") {
          const timestampMs = letter === recent ? nowMs : nowMs - 8 * 86_400_000
          east.append("logs", 0, [{ value: letter.repeat(20_000), timestampMs }])
          yield* catchUp
        }
        east.write("logs", "z")
        yield* east.consumeThrough("audit", "logs", "a".repeat(20_000))
        for (const line of ["promote", "reverse"]) yield* run(line)
        east.expireBefore("logs", "z")
        const back = yield* run("promote --to east", recent === "" ? 0 : 1)
        back.find(recent === "" ? "unread-expired" : "unread-records", "audit")
        assert.strictEqual(listCodes(back).includes("copies-deleted"), recent !== "")
        assert.strictEqual(west.read("logs").length, 200_001)
      })
  )
})
