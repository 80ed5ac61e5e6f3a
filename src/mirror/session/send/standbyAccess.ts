/** What `reverse` and `resume` do about access when a flow's target becomes the standby. Every step can be repeated. */
import { Effect } from "effect"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { fetchAcls } from "../../tasks/access/aclRequests.ts"
import type { AclLog } from "../../tasks/access/aclState.ts"
import { addBlocks, removeBlocks } from "../../tasks/access/changeBlocks.ts"
import { storeRevokedCopies } from "../../tasks/access/revokedCopies.ts"
import type { AclRoute } from "../../tasks/access/topicCopies.ts"
import { blocksWrites, forgetBlock, listBlocks, recordBlock } from "../../tasks/access/writeBlocks.ts"
import { readCommands } from "../../state/commandRecords/flowCommands.ts"
import { CommandError, type CommandSender } from "../../state/commandRecords/sender.ts"
import { connectFlow, type TargetClusters } from "../../connect.ts"
import { WritableTopicRecord } from "../../tasks/access/controlRecords.ts"
import { reportWrittenStandby } from "../../tasks/failover/blockFindings.ts"
import { findActiveProducers, QUIET_PERIOD, readSourceEnds } from "../../tasks/failover/sourceEnds.ts"
import { listStoredTopics } from "../../state/topics/storedTopics.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import type { CommandRun } from "../../../commands/commandRun.ts"

export interface StandbyDirection extends Pick<CommandRun, "config" | "flow"> {
  readonly clusters: TargetClusters
  readonly sender: CommandSender
}

/** A command's reads and writes fail if the control topic is unusable, so there is no problem left to ask for. */
export const toAclLog = ({ read, write }: CommandSender): AclLog => ({ read, write, problem: () => null })

const findWrittenTopics = Effect.fnUntraced(function*(cluster: Cluster, names: ReadonlyArray<string>) {
  const found = [...(yield* findTopics(cluster, names)).values()]
  if (found.length === 0) return new Set<string>()
  const read = readSourceEnds(
    cluster,
    found.map(({ name, partitions }) => ({ source: name, partitions: partitions.length }))
  )
  const active = findActiveProducers(cluster.name, yield* read, yield* Effect.delay(read, QUIET_PERIOD))
  return new Set(active.map(({ subject }) => subject.name))
})

const blockTopics = Effect.fnUntraced(function*(direction: StandbyDirection, topics: ReadonlyArray<AclRoute>) {
  const { clusters, sender } = direction
  yield* addBlocks(direction, { cluster: clusters.targetAdmin, side: "target", controlLog: toAclLog(sender) }, topics)
  const marked = topics.filter(({ target }) => WritableTopicRecord.get(sender.records, [target]) === true)
  yield* sender.write(marked.map(({ target }) => WritableTopicRecord.tombstone([target])))
})

/**
 * Call it before the flow writes to these topics again. A topic that an application still writes to gets no blocks, because
 * the application might drop its records. Returns a finding for each of those.
 */
export const prepareStandby = Effect.fnUntraced(
  function*(direction: StandbyDirection, topics: ReadonlyArray<AclRoute>) {
    const { clusters: { target, targetAdmin }, flow, sender } = direction
    if (topics.length === 0) return []
    yield* storeRevokedCopies(flow, targetAdmin, toAclLog(sender))
    if (!blocksWrites(flow) || (yield* orIfDenied(fetchAcls(targetAdmin), null)) === null) return []
    const blocked = new Set(listBlocks(sender.records, "target").map(({ resourceName }) => resourceName))
    const written = yield* findWrittenTopics(
      target,
      topics.map((topic) => topic.target).filter((name) => !blocked.has(name))
    )
    yield* sender.write([...written].map((name) => WritableTopicRecord.make([name], true)))
    yield* blockTopics(direction, topics.filter((topic) => !written.has(topic.target)))
    return topics.filter((topic) => written.has(topic.target)).map(({ source }) =>
      reportWrittenStandby(direction, source)
    )
  }
)

/**
 * Moves the records of the blocks that `promote` has put on the old primary into that cluster's own control topic, where a
 * forced failback finds them. The topics that `resume` can still take back keep their records.
 */
export const transferBlocks = Effect.fnUntraced(
  function*(closed: Pick<StandbyDirection, "flow" | "sender">, opening: CommandSender) {
    const { flow, sender } = closed
    const resumable = new Set(listStoredTopics(flow, sender.records).map(({ source }) => source))
    const blocks = listBlocks(sender.records, "source").filter(({ resourceName }) => !resumable.has(resourceName))
    yield* opening.write(blocks.map((block) => recordBlock("target", block)))
    yield* sender.write(blocks.map((block) => forgetBlock("source", block)))
  }
)

/** For `resume`. It also blocks the topics that an earlier command has left writable. */
export const blockResumed = Effect.fnUntraced(
  function*(direction: StandbyDirection, isSelected: (topic: string) => boolean) {
    const { flow, sender: { records } } = direction
    const { may } = readCommands(records)
    const topics = listStoredTopics(flow, records).flatMap(({ source, target }) =>
      target !== null && isSelected(source) ? [{ source, target }] : []
    )
    const isWritable = ({ source, target }: AclRoute): boolean =>
      may("acls", source) && WritableTopicRecord.get(records, [target]) === true
    yield* blockTopics(direction, topics.filter(isWritable))
    return yield* prepareStandby(direction, topics.filter(({ source }) => !may("acls", source)))
  }
)

/** For `resume`, once the state is stored. It connects to the source only if that has blocks. */
export const unblockResumed = Effect.fnUntraced(
  function*({ config, flow, sender }: StandbyDirection, isSelected: (topic: string) => boolean) {
    const { may } = readCommands(sender.records)
    const isPrimary = (topic: string): boolean => isSelected(topic) && may("acls", topic)
    if (!listBlocks(sender.records, "source").some(({ resourceName }) => isPrimary(resourceName))) return
    yield* connectFlow(config, flow).pipe(
      Effect.flatMap(({ source }) =>
        removeBlocks({ cluster: source, side: "source", controlLog: toAclLog(sender) }, isPrimary)
      ),
      Effect.mapError(({ message }) =>
        new CommandError({
          what:
            `the topics are resumed, but applications still cannot write to them on "${flow.source}": ${message}. Run resume again`
        })
      )
    )
  },
  Effect.scoped
)
