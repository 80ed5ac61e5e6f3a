/** Lets a command judge the starts of a flow's logs as the service does (src/integrity/differences), but one partition at a time. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../../config/types.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { partitionIndexes, partitionNameOf, type TopicPartition } from "../../../kafka/wire/partitionName.ts"
import { judgeDifference, type Judgment } from "../../../integrity/differences/judge.ts"
import { judgePairs, type MeasuredPair } from "../../../integrity/differences/observe.ts"
import { readCopySizes, requestCopySizes } from "../../../integrity/differences/sizes.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"

export type JudgePair = (pair: MeasuredPair) => Effect.Effect<Judgment, WireError>

/** A broker goes through all its logs for each request, so one request for all copies serves the next judgments too. */
const SIZES_VALID_FOR = "10 seconds"

export const makeStartJudge = Effect.fnUntraced(function*(
  { source, target }: Pick<FlowClusters, "source" | "target">,
  flow: ResolvedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<Pick<MirroredTopic, "partitions" | "target">>
): Effect.fn.Return<JudgePair> {
  const all = topics.flatMap(({ partitions, target: topic }) =>
    partitionIndexes(partitions).map((partition) => ({ topic, partition }))
  )
  const readAll = yield* Effect.cachedWithTTL(requestCopySizes(target, all), SIZES_VALID_FOR)
  const readSizes = Effect.fnUntraced(function*(copies: ReadonlyArray<TopicPartition>) {
    const { sizes } = yield* readAll
    return copies.every((copy) => sizes.has(partitionNameOf(copy))) ? sizes : yield* readCopySizes(target, copies)
  })
  const judgedFlow = { source, target, records, isSynced: flow.control.syncSettings, readSizes }
  return (pair) =>
    Effect.map(judgePairs(judgedFlow, [pair]), ([one]) => one?.judged ?? judgeDifference(pair.measured, {}))
})
