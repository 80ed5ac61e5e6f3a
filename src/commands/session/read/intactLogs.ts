/** Checks the source's logs as the flow does at its start, because they may have been restored while it was stopped. Changes nothing. */
import { Effect } from "effect"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { makeEqualLogCheck } from "../../../offsets/equal/sourceHistory.ts"
import { selectUnshrunk } from "../../../offsets/onlyCopies.ts"
import { type CheckedPartition, checkLogs, nameOf } from "../../../offsets/truncation/checkLogs.ts"
import { KnownLogs } from "../../../offsets/truncation/knownLogs.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { readMirroredTopics } from "./mirroredTopics.ts"

/** The command has made no earlier check, and makes no later one. */
const ONLY_CHECK = { wasShort: true, wasInterrupted: true, isProgressKnown: false, reported: null } as const

/** Leaves out a topic that could not be checked. A log that the flow has stored nothing about only has to be long enough. */
export const selectIntactLogs = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) {
    if (offsetModeOf(flow).keepsOffsets) return yield* makeEqualLogCheck(clusters, Effect.succeed(records))(topics)
    const toStored = (topic: MirroredTopic) => ({ ...topic, clusterId: clusters.sourceId })
    const mirrored = yield* readMirroredTopics(clusters.target, flow, topics.map(toStored), records)
    const findProcessed = (topic: MirroredTopic, partition: number) =>
      mirrored.mirroredEndOf(toStored(topic), partition)
    const unshrunk = yield* selectUnshrunk(clusters.source, topics, findProcessed)
    const logs = new KnownLogs(() => records)
    const partitions = unshrunk.flatMap((topic) =>
      logs.readStored(topic).flatMap((known, partition): ReadonlyArray<CheckedPartition> =>
        known === undefined
          ? []
          : [{ ...ONLY_CHECK, topic, partition, known, processed: findProcessed(topic, partition) }]
      )
    )
    if (partitions.length === 0) return unshrunk
    const { copies: index, isComplete: isMapComplete, map, metadata, starts } = mirrored
    const readCopies = Effect.succeed(
      offsetModeOf(flow).storesMap ? { map, isMapComplete, index, topics: metadata, starts } : null
    )
    const verdicts = yield* checkLogs({ flow, clusters, recordsAtStart: records, readCopies }, partitions)
    const intact = new Set(verdicts.flatMap(([at, { kind }]) => kind === "intact" ? [nameOf(at)] : []))
    const doubtful = new Set(partitions.flatMap((at) => intact.has(nameOf(at)) ? [] : [at.topic]))
    return unshrunk.filter((topic) => !doubtful.has(topic))
  },
  Effect.orElseSucceed((): ReadonlyArray<MirroredTopic> => [])
)
