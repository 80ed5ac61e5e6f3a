/** Reads with librdkafka, KafkaJS or @platformatic/kafka. ../README.md describes the arguments and the output. */
import { once } from "node:events"
import { createRequire } from "node:module"

const [library = "", bootstrap = "", groupId = "", isolation, ...topics] = process.argv.slice(2)
const isReadCommitted = isolation === "read_committed"
const inputEnded = once(process.stdin.resume(), "end")

type Bytes = Buffer | null | undefined

const encode = (bytes: Bytes): string => bytes?.toString("hex") ?? "null"

const print = (topic: string, key: Bytes, value: Bytes): void =>
  console.log(["record", topic, encode(key), encode(value)].join())

/** Each starts to read, and returns the function that commits and leaves the group. */
const READERS: Readonly<Record<string, () => Promise<() => Promise<unknown>>>> = {
  librdkafka: async () => {
    const { connect, disconnect, KafkaConsumer } = await import("../../kit/rdkafka.ts")
    const consumer = new KafkaConsumer(
      {
        "bootstrap.servers": bootstrap,
        "group.id": groupId,
        ...isReadCommitted && { "isolation.level": "read_committed" }
      },
      { "auto.offset.reset": "earliest" }
    )
    await connect(consumer)
    consumer.on("data", ({ key, topic, value }) => print(topic, key as Bytes, value))
    consumer.subscribe(topics).consume()
    return () => disconnect(consumer)
  },
  kafkajs: async () => {
    const { Kafka } = createRequire(import.meta.url)("kafkajs")
    const consumer = new Kafka({ brokers: [bootstrap] })
      .consumer({ groupId, ...isReadCommitted && { readUncommitted: false } })
    await consumer.connect()
    await consumer.subscribe({ topics, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message, topic }) => print(topic, message.key, message.value) })
    return () => consumer.disconnect()
  },
  platformatic: async () => {
    const { Consumer, FetchIsolationLevels } = await import("@platformatic/kafka")
    const consumer = new Consumer({ clientId: "application", groupId, bootstrapBrokers: [bootstrap] })
    const stream = await consumer.consume({
      topics,
      mode: "committed",
      fallbackMode: "earliest",
      ...isReadCommitted && { isolationLevel: FetchIsolationLevels.READ_COMMITTED }
    })
    stream.on("data", ({ key, topic, value }) => print(topic, key, value))
    return async () => {
      await stream.close()
      await consumer.close()
    }
  }
}

const stop = await READERS[library]!()
await inputEnded
await stop()
process.exit()
