import { produce } from "../../../src/kafka/wire/messages/produce.ts"
import type { Embedded } from "./embedded.ts"
import { intercept, mapResult } from "./intercept.ts"

/** Rejects every batch for the topic, until the returned function is called. */
export const rejectWrites = (embedded: Embedded, topic: string, errorCode: number): () => void => {
  let isActive = true
  intercept(embedded, produce, (call, handle) => {
    const id = embedded.state.topics.get(topic)?.id
    const { topicData } = call.request
    const rejected = topicData.filter(({ name, topicId }) => isActive && (name === topic || topicId === id))
    const errors = rejected.map(({ name, partitionData, topicId }) => ({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) => ({ index, errorCode, baseOffset: -1 }))
    }))
    const request = { ...call.request, topicData: topicData.filter((data) => !rejected.includes(data)) }
    return mapResult(handle({ ...call, request }), (rest) => ({ ...rest, responses: [...rest.responses, ...errors] }))
  })
  return () => void (isActive = false)
}
