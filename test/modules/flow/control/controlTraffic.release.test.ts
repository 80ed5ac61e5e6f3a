/** What a large, healthy flow writes to its control topic, which every start reads in full. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect, Metric } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { sum } from "../../../../src/util/sum.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"

const TOPICS = Array.from({ length: 50 }, (_, n) => `topic-${n}`)
const PARTITIONS = 100
/** What this test measures in 0.11.0, whose processes report nothing to each other. */
const EARLIER = { records: 4, bytes: 291 }

const listControlRecords = ({ west }: World) =>
  [...west.state.topics.values()].filter(({ name }) => name.startsWith("__onceover_control_"))
    .flatMap(({ partitions }) => partitions[0].log.batches.flatMap(({ view }) => decodeRecords(view)))

it("four processes that mirror 5,000 partitions under load write no more to the control topic than in 0.11.0", () =>
  inVirtualTime(Effect.gen(function*() {
    const intervals = ["refresh.topics", "refresh.groups", "sync.group.offsets"].map((
      task
    ) => [`${task}.interval.seconds`, 15])
    const world = yield* makeRecoveryWorld([], { "group.protocol": "consumer", ...Object.fromEntries(intervals) })
    for (const topic of TOPICS) world.east.createTopic(topic, { partitions: PARTITIONS })
    const start = Effect.suspend(() => Effect.provideService(world.start, Metric.MetricRegistry, new Map()))
    const processes = yield* Effect.replicateEffect(start, 4)
    const readFlows = Effect.forEach(processes, ({ status }) => Effect.map(status, ({ flows }) => flows[0]))
    yield* Effect.sleep("30 seconds")

    const before = listControlRecords(world).length
    for (let second = 0; second < 30; second += 5) {
      for (const topic of TOPICS.slice(0, 5)) world.east.append(topic, second, [{ value: "a" }])
      world.east.append("orders", 0, [{ value: `${second}` }])
      yield* world.east.consumeThrough("app", "orders", `${second}`)
      yield* Effect.sleep("5 seconds")
    }
    const written = listControlRecords(world).slice(before)
    for (const { partitions, summary } of yield* readFlows) {
      assert.lengthOf(partitions, TOPICS.length * PARTITIONS + 1)
      assert.deepStrictEqual([summary.failover.verdict, summary.causes], ["ready", []])
    }
    const keys = written.map(({ key }) => `${key}`).join(" ")
    assert.isAtMost(sum(written.map(({ key, value }) => key.length + (value?.length ?? 0))), EARLIER.bytes, keys)
    assert.isAtMost(written.length, EARLIER.records, keys)
  })))
