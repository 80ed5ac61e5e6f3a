/**
 * A child process that reads target partitions to their ends with librdkafka in read_committed, and prints their digests.
 * Its argument is a `ReadRequest` as JSON.
 */
import { call, connect, KafkaConsumer, type Message, TO_THE_END } from "../test/kit/rdkafka.ts"
import { addRecord, type Digest } from "./digest.ts"

export interface ReadRequest {
  readonly bootstrap: string
  readonly prefix: string
  readonly partitionsPerTopic: number
  /** The range of partitions to read, numbered across all topics. `to` is exclusive. */
  readonly from: number
  readonly to: number
  /** A header that every record must have. */
  readonly header?: string | undefined
  /** The schema id that every value must have, and the id that it had on the source. */
  readonly schemaId?: { readonly source: number; readonly target: number } | undefined
}

const { bootstrap, from, header, partitionsPerTopic, prefix, schemaId, to } = JSON.parse(
  process.argv[2] ?? ""
) as ReadRequest

const consumer = new KafkaConsumer(
  {
    "bootstrap.servers": bootstrap,
    "group.id": `bench-reader-${process.pid}`,
    "enable.auto.commit": false,
    "isolation.level": "read_committed",
    ...TO_THE_END
  },
  { "auto.offset.reset": "error" }
)
await connect(consumer)

const partitions = Array.from({ length: to - from }, (_, n) => ({
  topic: `${prefix}${Math.floor((from + n) / partitionsPerTopic)}`,
  partition: (from + n) % partitionsPerTopic,
  offset: 0
}))
const digests = partitions.map((): Digest => ({ count: 0, sum: 0 }))
const unfinished = new Set(partitions.map(({ partition, topic }) => `${topic}/${partition}`))
consumer.on("partition.eof", ({ partition, topic }) => void unfinished.delete(`${topic}/${partition}`))
consumer.setDefaultConsumeTimeout(20)
consumer.assign(partitions)

const add = ({ headers, key, offset, partition, timestamp = 0, topic, value }: Message): void => {
  const digest = digests[Number(topic.slice(prefix.length)) * partitionsPerTopic + partition - from]
  const reject = (problem: string) => new Error(`offset ${offset} of ${topic}-${partition} ${problem}`)
  if (digest === undefined || key == null || value === null) throw reject("was not sent by the producer")
  if (header !== undefined && headers?.some((one) => header in one) !== true) throw reject(`has no header ${header}`)
  if (schemaId !== undefined) {
    if (value.readInt32BE(1) !== schemaId.target) throw reject(`does not have schema id ${schemaId.target}`)
    value.writeInt32BE(schemaId.source, 1)
  }
  addRecord(digest, key, value, timestamp)
}

while (unfinished.size > 0) {
  const messages = await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(2_000, done as never))
  for (const message of messages) add(message)
}
process.stdout.write(`digests ${JSON.stringify(digests)}\n`)
