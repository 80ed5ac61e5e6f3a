/** The source offsets that a flow has certainly processed, whether it has mirrored their records or left them out. */
import { Effect } from "effect"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { between, type RangeSet, union } from "../../util/offsetRanges.ts"
import { makeDoneLookup } from "../gaps/doneLookup.ts"
import { readPositions } from "./positions.ts"

/** Returns one set for each partition. */
export type ReadProcessed = (topic: MirroredTopic) => Effect.Effect<ReadonlyArray<RangeSet>, WireError>

/** A group's offset trails the ledger, which is read once, at the first call. */
export const makeProcessedReader = Effect.fnUntraced(
  function*({ clusters, flow }: Pick<ConnectedFlow, "clusters" | "flow">): Effect.fn.Return<ReadProcessed> {
    const { doneIn } = yield* makeDoneLookup(clusters, flow.name, { isRequired: true })
    const group = {
      cluster: clusters.source,
      committed: flow.isolationLevel === "read_committed",
      groupId: flow.groupId,
      mode: flow.groupProtocol.value
    }
    return Effect.fnUntraced(function*(topic: MirroredTopic) {
      const positions = yield* readPositions(group, [topic])
      return yield* Effect.forEach(listSourcePartitions(topic), (at) => {
        const passed = between(0, positions.get(partitionNameOf(at))?.position ?? 0)
        return Effect.map(doneIn(at), (done) => union(passed, done))
      })
    })
  }
)
