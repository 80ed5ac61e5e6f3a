/** A steady producer and a read_committed consumer, both librdkafka with its default timeouts. One clock times both. */
import { listTopics } from "../../test/kit/admin.ts"
import { identityOf, readTopics } from "../../test/kit/auditor.ts"
import { compare, describeComparison } from "../../test/kit/compare.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { connect, disconnect, KafkaConsumer, Producer } from "../../test/kit/rdkafka.ts"
import { until } from "../../test/kit/until.ts"
import { TIMEOUT_MS } from "./clusters.ts"

export const PARTITIONS = 6
/** Each partition gets one record per interval, so a delay is measured up to this much too short. */
const INTERVAL_MS = 100
const VALUE_BYTES = 200

export interface Probe {
  /** Waits until the consumer has every record that was sent before the call. The load continues. */
  readonly untilDelivered: () => Promise<void>
  /** Returns a test of the same. */
  readonly expectDelivery: () => () => boolean
  /** Waits likewise, and returns the longest delay of the records that arrived since the previous call. */
  readonly takeLongestDelayMs: () => Promise<number>
  /** Ends the load, and returns the number of records. Fails unless the copy is exact and in order. */
  readonly audit: () => Promise<number>
  readonly close: () => Promise<void>
}

export const startProbe = async (source: Bootstrap, target: Bootstrap, topic: string): Promise<Probe> => {
  const wait = { everyMs: 250, timeoutMs: TIMEOUT_MS }
  await until(async () => (await listTopics(target)).has(topic), { ...wait, what: `the target topic ${topic}` })
  const producer = new Producer({ "bootstrap.servers": source.bootstrap, "enable.idempotence": true }, {})
  const consumer = new KafkaConsumer(
    {
      "bootstrap.servers": target.bootstrap,
      "group.id": `probe-${topic}`,
      "enable.auto.commit": false,
      "isolation.level": "read_committed"
    },
    {}
  )
  await Promise.all([connect(producer), connect(consumer)])

  /** The time at which each record on its way was sent, by its number, oldest first. */
  const inFlight = new Map<number, number>()
  let sent = 0
  let longestMs = 0
  consumer.on("data", ({ key }) => {
    const number = Number(String(key))
    const sentAt = inFlight.get(number)
    // The audit reports duplicates.
    if (sentAt !== undefined) longestMs = Math.max(longestMs, performance.now() - sentAt)
    inFlight.delete(number)
  })
  consumer.setDefaultConsumeLoopTimeoutDelay(1)
  consumer.assign(Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition, offset: 0 })))
  consumer.consume()

  const timer = setInterval(() => {
    for (let partition = 0; partition < PARTITIONS; partition++, sent++) {
      inFlight.set(sent, performance.now())
      producer.produce(topic, partition, Buffer.from(`${sent}|`.padEnd(VALUE_BYTES, "x")), String(sent))
    }
    producer.poll()
  }, INTERVAL_MS)

  const oldest = () => inFlight.keys().next().value ?? sent
  const expectDelivery = () => {
    const end = sent
    return () => oldest() >= end
  }
  const untilDelivered = async () => {
    await until(expectDelivery(), {
      ...wait,
      what: () => `record ${oldest()} of ${topic}-${oldest() % PARTITIONS} to reach the consumer`
    })
  }
  return {
    untilDelivered,
    expectDelivery,
    takeLongestDelayMs: async () => {
      await untilDelivered()
      const delayMs = longestMs
      longestMs = 0
      return delayMs
    },
    audit: async () => {
      clearInterval(timer)
      await untilDelivered()
      const [originals, copies] = await Promise.all([readTopics(source, [topic]), readTopics(target, [topic])])
      const result = compare(originals, copies)
      const faults = [result.lost, result.doubled, result.altered, result.misplaced, result.outOfOrder, result.foreign]
      // When a partition's leader changes, librdkafka can bump its producer epoch and write a record to the source twice.
      // An exact copy has both.
      const distinct = new Set(originals.map(identityOf)).size
      if (distinct !== sent) {
        throw new Error(`the source topic ${topic} has ${distinct} distinct records, but ${sent} were sent`)
      }
      if (faults.flat().length > 0) throw new Error(`the copy of ${topic} is not exact: ${describeComparison(result)}`)
      return originals.length
    },
    close: async () => {
      clearInterval(timer)
      await Promise.all([producer, consumer].filter((client) => client.isConnected()).map(disconnect))
    }
  }
}
