/** Extracts the offsets that lanes accept from their share-group requests. */
import type { Passing } from "../kit/embedded/faults.ts"
import { shareAcknowledge } from "../../src/kafka/wire/messages/shareAcknowledge.ts"
import { shareFetch } from "../../src/kafka/wire/messages/shareFetch.ts"
import type { Checker } from "./checker.ts"

const ACCEPT = 1

interface Asking {
  readonly topics: ReadonlyArray<{
    readonly topicId: string
    readonly partitions: ReadonlyArray<{
      readonly partitionIndex: number
      readonly acknowledgementBatches: ReadonlyArray<{
        readonly firstOffset: number
        readonly lastOffset: number
        /** One type for the whole range, or one per offset. */
        readonly acknowledgeTypes: ReadonlyArray<number>
      }>
    }>
  }>
}

/** Passes each range that a request accepts to the checker, which may throw a Violation. */
export const checkAccepted = (passing: Passing, checker: Checker): void => {
  if (passing.apiKey !== shareAcknowledge.key && passing.apiKey !== shareFetch.key) return
  for (const { partitions, topicId } of (passing.request as Asking).topics) {
    for (const { acknowledgementBatches, partitionIndex } of partitions) {
      for (const { acknowledgeTypes, firstOffset, lastOffset } of acknowledgementBatches) {
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          const type = acknowledgeTypes.length === 1 ? acknowledgeTypes[0] : acknowledgeTypes[offset - firstOffset]
          if (type === ACCEPT) checker.accepting(topicId, partitionIndex, offset)
        }
      }
    }
  }
}
