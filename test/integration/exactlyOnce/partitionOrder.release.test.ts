/** Partition order through a share group on real brokers, judged by librdkafka in read_committed. */
import { Effect } from "effect"
import { afterEach, assert, it } from "vitest"
import { offsetsOf } from "../../../src/index.ts"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { type AuditRecord, readTopics } from "../../kit/auditor.ts"
import { load as loadConfig } from "../../kit/configFile.ts"
import { makeRecords, openLoader } from "../../kit/loader.ts"
import { assertExact } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, type Onceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { freezeInTransaction, killInTransaction } from "../../kit/transactions.ts"
import { until } from "../../kit/until.ts"
import { metric, shareMembers, untilMirrored } from "../../kit/mirrorRun.ts"

const { source, target } = sharedClusters()
const started: Array<Onceover> = []
afterEach(async () => {
  await Promise.all(started.splice(0).map((mirror) => mirror.dispose()))
})

const KEYS = 500
const CHUNK = 50

/** Updates keys in transactions until it is stopped, and aborts every fifth: the log has markers and aborted records. */
const startUpdates = async (topic: string) => {
  const loader = await openLoader(source, { transactionalId: unique("updates") })
  const state = { committed: 0, isRunning: true }
  const loop = (async () => {
    for (let round = 0; state.isRunning; round++) {
      const from = round * CHUNK
      const records = [...makeRecords({ topic, count: CHUNK, partitions: 2, from })]
      await loader.begin()
      await loader.send(records.map((record, n) => ({ ...record, key: `key-${(from + n) % KEYS}` })))
      if (round % 5 === 3) await loader.abort()
      else {
        await loader.commit()
        state.committed += CHUNK
      }
    }
  })()
  // `stop` reports a failure.
  loop.catch(() => undefined)
  return {
    stop: async (): Promise<number> => {
      state.isRunning = false
      await loop
      await loader.close()
      return state.committed
    }
  }
}

const lastValues = (records: ReadonlyArray<AuditRecord>): ReadonlyMap<string, string> =>
  new Map(records.map(({ key, value }) => [String(key), String(value?.toString("hex"))]))

it("6 members on 2 compacted partitions keep their order under SIGKILL and SIGSTOP", async () => {
  const topic = unique("ordering")
  const targetTopic = `east.${topic}`
  await createTopic(source, topic, { partitions: 2, configs: { "cleanup.policy": "compact" } })
  const flow: Config = {
    name: topic,
    topics: [topic],
    "group.id": topic,
    "exactly.once.fallback": "fail",
    "tasks.max": 2,
    "ledger.patience.ms": 2_000,
    "producer.override.transaction.timeout.ms": 5_000,
    "consumer.override.share.record.lock.duration.ms": "5000"
  }
  const start = async (instance: string): Promise<Onceover> => {
    const mirror = await startOnceover({ config: mirrorConfig(source, target, flow, { "instance.id": instance }) })
    started.push(mirror)
    await mirror.untilRunning()
    return mirror
  }
  const commits = (mirror: Onceover) => metric(mirror, "onceover_transactions_total", { outcome: "committed" })
  const untilCommitted = async (mirror: Onceover): Promise<void> => {
    const before = await commits(mirror)
    await until(async () => (await commits(mirror)) >= before + 5, {
      timeoutMs: 90_000,
      what: () => `five more commits; the log ends with\n${mirror.output().slice(-2_000)}`
    })
  }
  const ids = { killed: unique("killed"), frozen: unique("frozen") }
  const survivor = await start("survivor")
  const [killed, frozen] = await Promise.all([start(ids.killed), start(ids.frozen)])
  await until(async () => (await shareMembers(source, topic)) === 6, { what: "six members" })

  const updates = await startUpdates(topic)
  await Promise.all([survivor, killed, frozen].map(untilCommitted))
  await killInTransaction(killed, { target, instance: ids.killed })
  await untilCommitted(survivor)
  await freezeInTransaction(frozen, { target, instance: ids.frozen })
  await untilCommitted(await start(ids.killed))
  await frozen.kill("SIGCONT")
  await untilCommitted(frozen)
  const count = await updates.stop()

  await untilMirrored(source, target, { topic, targetTopic }, started)
  await untilSettled(target, [targetTopic])
  const comparison = await untilMirrored(source, target, { topic, targetTopic }, started)
  assertExact(comparison, count)
  assert.deepStrictEqual(comparison.outOfOrder, [])
  const [originals, copies] = await Promise.all([readTopics(source, [topic]), readTopics(target, [targetTopic])])
  assert.deepStrictEqual(lastValues(copies), lastValues(originals))

  // With order kept, a source offset translates to the copy of its record, and no record is read twice.
  const { config } = await Effect.runPromise(loadConfig(mirrorConfig(source, target, flow)))
  assert.isNotNull(config)
  const inFirst = (records: ReadonlyArray<AuditRecord>) => records.filter(({ partition }) => partition === 0)
  for (const fraction of [0.3, 0.6, 0.9]) {
    const n = Math.floor(fraction * inFirst(originals).length)
    const offset = inFirst(originals)[n]?.offset ?? -1
    const question = { kind: "position", topic, partition: 0, offset, reverse: false } as const
    const [row] = await Effect.runPromise(offsetsOf(config, { flow: null, question }))
    assert.deepInclude(row, { targetOffset: inFirst(copies)[n]?.offset ?? -1, exact: true, readAgain: 0 })
  }
})
