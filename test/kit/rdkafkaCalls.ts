/** Promises over librdkafka's callbacks (the node-rdkafka style API). This file does not load the add-on. */
import type RdKafka from "@confluentinc/kafka-javascript"

export type Consumer = RdKafka.KafkaConsumer
export type Sender = RdKafka.Producer
export type Message = RdKafka.Message
export type Failure = RdKafka.LibrdKafkaError

/** Settings in Kafka's names: security and the like. */
export type ClientProperties = Readonly<Record<string, string | number | boolean>>

/**
 * For a consumer that reads up to the ends of its partitions. An end is told by a fetch that has waited in vain, half a second
 * unless told otherwise; and each time that its queue is full it would rest for a whole one.
 */
export const TO_THE_END = {
  "enable.partition.eof": true,
  "fetch.wait.max.ms": 20,
  "fetch.queue.backoff.ms": 10
} as const

type Callback<A> = (error: Failure | null | undefined, value: A) => void

/** An Error with the client's words and code, from whatever it hands over. */
export const toError = (what: string, failure: unknown): Error => {
  const { code, message } = failure as { message?: string; code?: number }
  return new Error(`${what}: ${message ?? String(failure)}${code === undefined ? "" : ` (${code})`}`)
}

export const call = <A>(what: string, run: (callback: Callback<A>) => unknown): Promise<A> =>
  new Promise((resolve, reject) => {
    run((error, value) => error ? reject(toError(what, error)) : resolve(value))
  })

/** Never collected: the add-on frees a client without waiting for its threads, which may end the process. */
const kept: Array<Consumer | Sender> = []

export const connect = async (client: Consumer | Sender): Promise<void> => {
  kept.push(client)
  // An error event throws without a listener; what matters comes through the callbacks.
  const events: NodeJS.EventEmitter = client
  events.on("event.error", () => undefined)
  await call("connect", (callback) => client.connect({ timeout: 30_000 }, callback as never))
}

export const disconnect = (client: Consumer | Sender): Promise<unknown> =>
  new Promise((resolve) => {
    // The add-on (1.10.1) frees a producer on another thread and stops its timer only afterwards. A poll takes no lock:
    // one that falls in between ends the process. What is outstanding is served by the flush that comes first.
    if ("setPollInterval" in client) client.setPollInterval(0)
    client.disconnect(() => resolve(undefined))
  })
