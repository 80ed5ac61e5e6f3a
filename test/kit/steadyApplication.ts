/** A librdkafka application that works until it is stopped, and can then be started on another cluster. */
import { setTimeout as sleep } from "node:timers/promises"
import { type Bootstrap, type Loader, openLoader } from "./loader.ts"
import { call, connect, type Consumer, disconnect, KafkaConsumer, type Message } from "./rdkafka.ts"

export interface ApplicationSpec {
  /** Its group id, client id and transactional id. */
  readonly name: string
  /** Without an input, it generates consecutive numbers. */
  readonly input?: string
  /** It writes each value here, to the partition that it came from. */
  readonly output?: string
  readonly partitions: number
  readonly protocol?: "classic" | "consumer"
}

interface Item {
  readonly partition: number
  readonly value: string
}

const PAUSE_MS = 200

const subscribe = async ({ bootstrap }: Bootstrap, { name, protocol = "classic" }: ApplicationSpec, topic: string) => {
  const consumer = new KafkaConsumer(
    {
      "bootstrap.servers": bootstrap,
      "group.id": name,
      "client.id": name,
      "group.protocol": protocol,
      "enable.auto.commit": false,
      "isolation.level": "read_committed"
    },
    { "auto.offset.reset": "earliest" }
  )
  await connect(consumer)
  consumer.setDefaultConsumeTimeout(1)
  return consumer.subscribe([topic])
}

export class SteadyApplication {
  readonly spec: ApplicationSpec
  /** Every value that it has processed, on any cluster. */
  readonly values: Array<string> = []
  #isRunning = false
  #work: Promise<void> = Promise.resolve()

  constructor(spec: ApplicationSpec) {
    this.spec = spec
  }

  async start(cluster: Bootstrap): Promise<void> {
    const { input, name, output } = this.spec
    const consumer = input === undefined ? null : await subscribe(cluster, this.spec, input)
    const producer = output === undefined ? null : await openLoader(cluster, { transactionalId: name })
    this.#isRunning = true
    this.#work = this.#run(consumer, producer)
    // `stop` reports the failure.
    this.#work.catch(() => undefined)
  }

  /** It finishes its records, commits their offsets and leaves its group. */
  stop(): Promise<void> {
    this.#isRunning = false
    return this.#work
  }

  async #run(consumer: Consumer | null, producer: Loader | null): Promise<void> {
    try {
      while (this.#isRunning) {
        await (consumer === null ? this.#process(this.#generate(), producer) : this.#consume(consumer, producer))
        await sleep(PAUSE_MS)
      }
    } finally {
      await producer?.close()
      if (consumer !== null) await disconnect(consumer)
    }
  }

  #generate(): ReadonlyArray<Item> {
    const { partitions } = this.spec
    return Array.from({ length: 10 }, (_, n) => ({ partition: n % partitions, value: String(this.values.length + n) }))
  }

  async #consume(consumer: Consumer, producer: Loader | null): Promise<void> {
    const messages = await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(500, done as never))
    if (messages.length === 0) return
    await this.#process(messages.map(({ partition, value }) => ({ partition, value: String(value) })), producer)
    const next = new Map(
      messages.map(({ offset, partition, topic }) => [partition, { topic, partition, offset: offset + 1 }])
    )
    consumer.commitSync([...next.values()])
  }

  async #process(items: ReadonlyArray<Item>, producer: Loader | null): Promise<void> {
    await producer?.begin()
    await producer?.send(items.map((item) => ({ ...item, topic: this.spec.output ?? "" })))
    await producer?.commit()
    this.values.push(...items.map(({ value }) => value))
  }
}
