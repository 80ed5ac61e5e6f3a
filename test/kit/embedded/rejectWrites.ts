import { produce } from "../../../src/wire/messages/produce.ts"
import type { Embedded } from "./embedded.ts"
import { intercept } from "./intercept.ts"

/** Rejects every Produce request for the topic, until the returned function is called. */
export const rejectWrites = (embedded: Embedded, topic: string, errorCode: number): () => void => {
  let isActive = true
  intercept(embedded, produce, (call, handle) => {
    const id = embedded.state.topics.get(topic)?.id
    const { topicData } = call.request
    if (!isActive || !topicData.some(({ name, topicId }) => name === topic || topicId === id)) return handle(call)
    return {
      responses: topicData.map(({ name, partitionData, topicId }) => ({
        name,
        topicId,
        partitionResponses: partitionData.map(({ index }) => ({ index, errorCode, baseOffset: -1 }))
      }))
    }
  })
  return () => void (isActive = false)
}
