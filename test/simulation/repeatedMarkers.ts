/** Markers that reach a partition again, as they do after a coordinator's request has timed out or the coordinator has moved. */
import type { BatchView } from "../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import type { World } from "./simulation.ts"

export const isCommitMarker = (marker: BatchView): boolean => decodeRecords(marker)[0]?.key?.readInt16BE(2) === 1

/** Repeats each producer's last markers, commit or abort, in the target's partitions for which `isRepeated` returns true. */
export const repeatMarkers = (world: World, isRepeated: (topic: string) => boolean, markersPerProducer = 1): void => {
  const { history, plan, target } = world
  for (const { id: topicId, name: topic, partitions } of target.state.topics.values()) {
    for (const [partition, { log }] of partitions.entries()) {
      if (!isRepeated(topic)) continue
      const markers = log.batches.map(({ view }) => view).filter(({ isControl }) => isControl)
      for (const [producerId, own] of Map.groupBy(markers, (marker) => marker.producerId)) {
        for (const marker of own.slice(-markersPerProducer)) {
          const wasOpen = typeof log.producers.get(producerId)?.transactionStart === "number"
          const isWritten = target.repeatMarker({
            transactionalId: "",
            participant: { kind: "partition", topic, topicId, partition },
            producerId,
            epoch: marker.producerEpoch,
            committed: isCommitMarker(marker),
            version: plan.transactionVersion
          })
          if (isWritten && wasOpen) {
            history.add("world", `a repeated marker ends a transaction in ${topic}-${partition}`)
          }
        }
      }
    }
  }
}
