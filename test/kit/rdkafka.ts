/** librdkafka's clients. Importing this file loads the add-on, which `npm test` does not build. */
import RdKafka from "@confluentinc/kafka-javascript"

export const { AdminClient, KafkaConsumer, Producer } = RdKafka

export * from "./rdkafkaCalls.ts"
