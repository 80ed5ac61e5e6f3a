/** Slow, failing, filtered and oversized records among kills and freezes, judged by librdkafka in read_committed. */
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { assert, it } from "vitest"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, type LoadRecord } from "../../kit/loader.ts"
import { metric } from "../../kit/mirrorRun.ts"
import { mirrorConfig, type Onceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const PARTITIONS = 3
const COUNT = 1_500
const MAX_MESSAGE_BYTES = 20_000

/** By a divisor of the record's number. */
const KINDS = [[97, "oversized"], [53, "slow"], [17, "flaky"], [13, "filtered"], [7, "bad"]] as const

const makeRecord = (topic: string, n: number): LoadRecord => {
  const kind = KINDS.find(([divisor]) => n % divisor === 0)?.[1] ?? "good"
  const value = kind === "oversized" ? randomBytes(2 * MAX_MESSAGE_BYTES) : String(n)
  return { topic, partition: n % PARTITIONS, key: `${kind}-${n}`, value }
}

const listKeys = (records: ReadonlyArray<Pick<LoadRecord, "key">>) => records.map(({ key }) => String(key))

it.concurrent.for(["share", "consumer"])(
  "every record is in the target or the dead-letter topic once, or was filtered (%s mode)",
  async (mode, { onTestFinished }) => {
    const topic = unique("mixed")
    const [copy, dead] = [`east.${topic}`, `${topic}-dead`]
    await createTopic(source, topic, { partitions: PARTITIONS })
    await createTopic(target, copy, {
      partitions: PARTITIONS,
      configs: { "max.message.bytes": `${MAX_MESSAGE_BYTES}` }
    })
    const flow = {
      name: topic,
      topics: [topic],
      "group.id": topic,
      "group.protocol": mode,
      "exactly.once.fallback": "fail",
      "sync.topic.configs.enabled": false,
      "on.record.refused": "deadletter",
      "errors.deadletterqueue.topic.name": dead,
      "errors.deadletterqueue.content": "record",
      transforms: "lookup",
      "transforms.lookup.type": "module",
      "transforms.lookup.path": join(projectRoot, "test/fixtures/unreliableLookup.ts"),
      "transforms.lookup.concurrency": 4,
      "transforms.lookup.timeout.ms": 3_000
    }
    const start = async (id: string): Promise<Onceover> => {
      const mirror = await startOnceover({ config: mirrorConfig(source, target, flow, { "instance.id": topic + id }) })
      onTestFinished(() => mirror.dispose())
      await mirror.untilRunning()
      return mirror
    }
    const sent: Array<LoadRecord> = []
    const send = (): Promise<unknown> => {
      const records = Array.from({ length: COUNT }, (_, n) => makeRecord(topic, sent.length + n))
      sent.push(...records)
      return load(source, records)
    }
    const select = (kinds: RegExp) => sent.filter(({ key }) => kinds.test(String(key)))
    const untilProcessed = () =>
      until(async () => (await readTopics(target, [copy, dead])).length >= select(/^(?!filtered)/).length, {
        what: "every record on the target",
        timeoutMs: 120_000,
        everyMs: 500
      })
    /** Sends records, and signals the process while it has some of them. */
    const interrupt = async (mirror: Onceover, signal: NodeJS.Signals): Promise<void> => {
      const countCommits = () => metric(mirror, "onceover_transactions_total")
      const before = await countCommits()
      await send()
      await until(async () => await countCommits() > before, { what: "a transaction" })
      await mirror.kill(signal)
    }

    await interrupt(await start("a"), "SIGKILL")
    const frozen = await start("a")
    await interrupt(frozen, "SIGSTOP")
    await start("b")
    await untilProcessed()
    await frozen.kill("SIGCONT")
    await send()
    await untilProcessed()
    await untilSettled(target, [copy, dead])

    const copies = await readTopics(target, [copy])
    for (let partition = 0; partition < PARTITIONS; partition++) {
      assert.deepStrictEqual(
        listKeys(copies.filter((record) => record.partition === partition)),
        listKeys(select(/^(good|slow|flaky)/).filter((record) => record.partition === partition))
      )
    }
    assert.deepStrictEqual(
      listKeys(await readTopics(target, [dead])).sort(),
      listKeys(select(/^(bad|oversized)/)).sort()
    )
  }
)
