/** The ways in which Kafka 4.4.0 stops delivering a share partition at aborted records. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, makeRecords, openLoader } from "../../kit/loader.ts"
import { assertOrdered, judge, mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { acknowledgeAll, acquire, connect, member, prepare } from "../../kit/shareMember.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
/** More than the group's record locks. */
const BACKLOG = 9_000
const COMPACTED = { "cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.0001" }

/** Leaves the flow stopped, with a backlog after the offsets that are gone. */
const strandGroup = async () => {
  const topic = unique("stuck")
  await createTopic(source, topic, { configs: COMPACTED })
  const flow = { name: topic, topics: [topic], "group.protocol": "share", "group.id": topic }
  let written = 0
  const next = (count: number) => {
    const records = makeRecords({ topic, count, from: written })
    return records.map((record) => ({ ...record, key: `k${written++}`, timestamp: Date.now() }))
  }
  const loader = await openLoader(source, { transactionalId: topic })
  const transact = async (count: number, end: "abort" | "commit") => {
    await loader.begin()
    await loader.send(next(count))
    await loader[end]()
  }
  const mirror = await startOnceover({ config: mirrorConfig(source, target, flow) })
  try {
    await mirror.untilRunning()
    const untilPassed = (offset: number) =>
      until(async () => (await mirror.status()).flows[0].partitions[0]?.position >= offset, {
        what: `the flow to pass offset ${offset}`,
        timeoutMs: 60_000
      })
    await transact(20, "commit")
    await untilPassed(21)
    await transact(3, "abort")
    await untilPassed(25)
    await mirror.kill("SIGTERM")
    await mirror.exit()
  } finally {
    await mirror.dispose()
  }
  await until(async () => {
    // The cleaner leaves the active segment alone, and keeps a producer's last batch.
    await transact(1, "commit")
    return (await readTopics(source, [topic], { isolation: "read_uncommitted" })).length === written - 3
  }, { what: "the cleaner to remove the aborted records", timeoutMs: 60_000 })
  await loader.close()
  for (let n = 0; n < BACKLOG; n += 1_000) await load(source, next(1_000))
  return { flow, topic, committed: written - 3 }
}

it.concurrent("run --until-caught-up mirrors the records after a stuck share group's start offset once", async () => {
  const { committed, flow, topic } = await strandGroup()
  await mirrorUntilCaughtUp(source, target, flow)
  assertOrdered((await judge(source, target, [topic])).comparison, committed)
})

it.concurrent("two processes move a stuck share group's start offset forward, and mirror the backlog once", async ({ onTestFinished }) => {
  const { committed, flow, topic } = await strandGroup()
  const mirrors = await Promise.all([0, 1].map(() => startOnceover({ config: mirrorConfig(source, target, flow) })))
  onTestFinished(async () => void await Promise.all(mirrors.map((mirror) => mirror.dispose())))
  const output = () => mirrors.map((mirror) => mirror.output()).join("\n")
  await until(async () => (await readTopics(target, [`east.${topic}`])).length >= committed, {
    what: () => `the backlog; ${output()}`,
    timeoutMs: 90_000,
    everyMs: 1_000
  })
  assertOrdered((await judge(source, target, [topic])).comparison, committed)
  assert.include(output(), `${topic}-0: moved share group ${topic} from offset 21 to `)
})

/** Returns a flow of an uncompacted topic with 100 mirrored records, and then aborted ones. */
const abortAfterCommit = async (aborted: number) => {
  const topic = unique("aborted")
  const flow = { name: topic, topics: [topic], "group.protocol": "share", "group.id": topic }
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: 100 }), { transactionalId: topic })
  await mirrorUntilCaughtUp(source, target, flow)
  const loader = await openLoader(source, { transactionalId: topic })
  await loader.begin()
  await loader.send(makeRecords({ topic, count: aborted, prefix: "aborted" }))
  await loader.abort()
  await loader.close()
  return { flow, topic }
}

it.concurrent("a flow gets past an aborted transaction with more records than the share group has locks", async () => {
  const { flow, topic } = await abortAfterCommit(BACKLOG)
  await load(source, makeRecords({ topic, count: 10, from: 100 }))
  await mirrorUntilCaughtUp(source, target, flow)
  assertOrdered((await judge(source, target, [topic])).comparison, 110)
})

it.concurrent("a flow gets past a few aborted records after another client has acknowledged a large batch and left", async () => {
  const { flow, topic } = await abortAfterCommit(50)
  await load(source, makeRecords({ topic, count: 6_000, from: 100 }), {
    properties: { "linger.ms": 1_000, "batch.size": 5_000_000 },
    codec: "zstd"
  })
  await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const cluster = yield* connect(source.bootstrap)
    yield* prepare(cluster, topic)
    const other = yield* member(cluster, topic, [topic])
    const acquired = yield* acquire(other, 6_000)
    yield* acknowledgeAll(other, acquired, "accept")
  })))
  await load(source, makeRecords({ topic, count: 10, from: 6_100 }))
  await mirrorUntilCaughtUp(source, target, flow)
  const keys = new Set((await readTopics(target, [`east.${topic}`])).map(({ key }) => String(key)))
  for (let n = 6_100; n < 6_110; n++) assert.isTrue(keys.has(`key-${n}`))
})
