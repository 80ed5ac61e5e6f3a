/** Names the applications' share groups that would slow the flow's backlog. */
import { Effect } from "effect"
import { startOf } from "../../../config/flowStart.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import { listReachableLastStableOffsets, listReachableStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { ShareReaders } from "../../../sync/groups/shareReaders.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../../topics/selectTopics.ts"

export const checkShareReaders = Effect.fnUntraced(
  function*(connected: ConnectedFlow, topics: ReadonlyArray<MirroredTopic>) {
    const { clusters: { source }, controlLog, flow } = connected
    const records = controlLog.cached()
    const commands = readCommands(records)
    const readers = new ShareReaders({
      ...connected,
      records: () => records,
      commands: () => commands,
      topics: () => topics
    })
    yield* readers.refreshAll
    if (!readers.mayHaveGroups) return []
    const mirrored = topics.filter((topic) => commands.may("records", topic.source))
    const progress = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, mirrored)
    const starts = (yield* listReachableStartOffsets(source, mirrored)).found
    const ends = (yield* listReachableLastStableOffsets(source, mirrored)).found
    return readers.findSlowingGroups(
      mirrored.flatMap(listSourcePartitions).flatMap((at) => {
        const name = partitionNameOf(at)
        const [start, end, begun] = [starts.get(name), ends.get(name), progress.get(name)]
        if (start === undefined || end === undefined) return []
        // Any other start may leave no backlog. The running flow reports the group if it does.
        if (begun === undefined && startOf(flow, at.topic) !== "earliest") return []
        // A share group's start offset may trail its lag.
        return [{ ...at, end, position: Math.max(start, begun?.position ?? 0, end - (begun?.lag ?? end)) }]
      })
    )
  },
  // The other checks report a source whose offsets cannot be read.
  Effect.orElseSucceed(() => [])
)
