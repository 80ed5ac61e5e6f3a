/**
 * Compares topic ids. A cluster has none before Kafka 2.8 or with an older inter.broker.protocol.version. An upgrade
 * assigns ids to existing topics, which must not be mistaken for recreation.
 */
import { ZERO_UUID } from "./protocol/schema.ts"

/** False if the topic has no id or its id is unknown. */
export const isTopicId = (id: string): boolean => id !== "" && id !== ZERO_UUID

/** Whether the topic was deleted and recreated. False unless both ids are known. */
export const wasRecreated = (before: string, now: string): boolean =>
  before !== now && isTopicId(before) && isTopicId(now)
