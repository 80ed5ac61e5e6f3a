/** The offsets of a target partition that `verify` compares. */
import { Effect } from "effect"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listUncomparedChanges } from "../../sync/configs/changedCopies.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { awaitStableEnds } from "./bounds.ts"
import type { TargetRange } from "./ranges.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { comparesContents } from "./repeatable.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"
import type { PlanRequest } from "./planRequest.ts"
import { type ConfigsByTopic, findRevertedConfigs, interpretConfigs, readConfigs } from "./topicConfigs.ts"

/** Records after an open transaction are invisible to read_committed consumers, so nothing can be concluded. */
const failOpenTransaction = (name: string) =>
  Effect.fail(
    new OperationFailed(
      "open-transaction",
      `a transaction in ${name} on the target is still open and hides later records, so the partition is not ` +
        "compared; run verify again after it has ended"
    )
  )

/**
 * Reads the start and end offsets of these target topics. A range begins where this direction did, and ends at the cut if the topic is
 * promoted. An open transaction fails only its own partition.
 */
export const planTargets = Effect.fnUntraced(function*(
  request: PlanRequest,
  names: ReadonlyArray<string>,
  sourceConfigs: ConfigsByTopic,
  unreadable: Set<string>
) {
  const { clusters: { target }, controlRecords, flow, onWait, options, topics: mirrored } = request
  const metadata = yield* findTopics(target, names)
  const topics = [...metadata.values()].map(({ id, name, partitions }): MirroredTopic => (
    { source: name, sourceId: id, target: name, partitions: partitions.length }
  ))
  const { ends, open } = yield* awaitStableEnds(target, topics, onWait)
  const starts = yield* listStartOffsets(target, topics)
  const targetConfigs = yield* readConfigs(target, topics.map(({ source }) => source), unreadable)
  const revertedConfigs = yield* findRevertedConfigs(request, sourceConfigs, targetConfigs)
  const sources = new Map(mirrored.map((topic) => [topic.target, topic]))
  const history = readHistory(controlRecords)
  const changes = Map.groupBy(listUncomparedChanges(controlRecords), ({ topic }) => topic)
  const ranges = new Map<string, Effect.Effect<TargetRange, WireError>>()
  for (const { partitions, source: topic, sourceId: topicId } of topics) {
    const source = sources.get(topic)
    const copy = history.target({ name: topic, id: topicId })
    const { cut, passedOver } = copy
    const openings = source === undefined ? [] : copy.listOpeningOffsets(source)
    // A promoted topic's configs and keys are its clients', so they are no sign of damage.
    const reverted = cut === undefined ? revertedConfigs.get(topic) : undefined
    const causes = new Set(cut === undefined ? changes.get(source?.source ?? "")?.map(({ cause }) => cause) : [])
    const values = targetConfigs.get(topic)
    const configs = interpretConfigs(values && new Map([...values, ...reverted ?? []]))
    for (const partition of partitionIndexes(partitions)) {
      const name = partitionName(topic, partition)
      const opening = openings[partition] ?? 0
      const from = Math.max(starts.get(name) ?? 0, opening)
      // The records after a promoted topic's cut, and their open transactions, are the clients'.
      const end = cut === undefined ? Infinity : cut.targetOffsets[partition] ?? 0
      const range = {
        topic,
        topicId,
        partition,
        from,
        to: Math.max(from, Math.min(ends.get(name) ?? 0, end)),
        leaderEpoch: metadata.get(topic)?.partitions[partition]?.leaderEpoch,
        passedOver: passedOver[partition],
        deletedOffsets: from - opening,
        ...configs,
        isDeleting: reverted !== undefined,
        wasDeleting: causes.has("config"),
        hasClientKeys: causes.has("records"),
        startOffset: starts.get(name) ?? 0,
        isPromoted: cut !== undefined,
        hashing: {
          ...configs.hashing,
          ...offsetModeOf(flow).keepsOffsets && { offsets: true as const },
          ...(!comparesContents(flow) || options.ignoresContents === true) && { ignoresContents: true as const }
        }
      }
      ranges.set(name, open.has(name) && range.to < end ? failOpenTransaction(name) : Effect.succeed(range))
    }
  }
  return { metadata, ranges }
})
