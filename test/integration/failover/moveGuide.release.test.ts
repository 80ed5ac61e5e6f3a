/** The README and the guide to moving on real brokers. A shell runs their commands as written, and librdkafka judges the result. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { openReader } from "../../../scripts/docs/runbooks/reader.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { commitOffsets, joinGroup, readAsGroup } from "../../kit/groups.ts"
import { getGuideVersions } from "../../kit/guideVersions.ts"
import { cluster, type KafkaCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"

const produce = (to: KafkaCluster, ...values: ReadonlyArray<string>) =>
  Effect.promise(() => load(to, values.map((value) => ({ topic: "orders", partition: 0, value }))))

/** Billing must read exactly these orders. It then commits past them. */
const assertReads = (from: KafkaCluster, ...expected: ReadonlyArray<string>) =>
  Effect.promise(async () => {
    const records = await readAsGroup(from, "billing", "orders", 1)
    assert.deepStrictEqual(records.map(({ value }) => String(value)), expected)
    await commitOffsets(from, "billing", [{ topic: "orders", partition: 0, offset: records.at(-1)!.offset + 1 }])
  })

/** Runs the page's commands up to `run`, and waits for the copies. Billing has read the first of two orders. */
const startMirror = Effect.fnUntraced(function*(page: string) {
  const start = (name: "east" | "west") => cluster({ name, version: getGuideVersions()[name] })
  const [east, west] = yield* Effect.all([start("east"), start("west")], { concurrency: 2 })
  yield* Effect.promise(() => createTopic(east, "orders", { partitions: 1 }))
  yield* produce(east, "a", "b")
  yield* Effect.promise(() => commitOffsets(east, "billing", [{ topic: "orders", partition: 0, offset: 1 }]))
  const reader = yield* openReader(page, { east, west })
  yield* reader.init()
  yield* reader.run("check")
  yield* reader.start("run")
  yield* reader.waitForStatus("the flow to catch up", ({ partitions }) => partitions[0]?.position === 2)

  /** Billing runs on east, and gets one more order there, until `promote` waits for the clients. */
  const promote = Effect.gen(function*() {
    const member = yield* Effect.promise(() => joinGroup(east, "billing", "orders"))
    const job = yield* reader.startWaiting("promote --wait")
    yield* produce(east, "c")
    yield* Effect.promise(member.leave)
    yield* reader.finish(job, { prints: "Promoted." })
  })
  return { east, west, reader, promote }
})

it.live("the README moves a group, which reads each record once", () =>
  Effect.gen(function*() {
    const { promote, west } = yield* startMirror("README.md")
    yield* promote
    yield* produce(west, "d")
    yield* assertReads(west, "b", "c", "d")
  }))

it.live("the guide takes a group to west and back, and it reads each record once", () =>
  Effect.gen(function*() {
    const { east, promote, reader, west } = yield* startMirror("docs/guides/move.md#Move all applications at once")
    yield* reader.run("verify", { prints: "Equal." })
    yield* reader.run("offsets list", { prints: "billing" })
    yield* promote
    yield* produce(west, "d")
    yield* assertReads(west, "b", "c", "d")

    yield* reader.run("reverse", { prints: "Reversed." })
    yield* produce(west, "e")
    yield* reader.run("promote --to east", { prints: "Promoted." })
    yield* produce(east, "f")
    yield* assertReads(east, "e", "f")
    const records = yield* Effect.promise(() => readTopics(east, ["orders"]))
    assert.deepStrictEqual(records.map(({ value }) => String(value)), ["a", "b", "c", "d", "e", "f"])
  }))
