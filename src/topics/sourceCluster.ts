/**
 * Binds a flow to the source cluster whose records it has mirrored. Another cluster behind the same alias is a wrong address or a
 * replacement. Either way, its topics and groups must not change the target, which may have the only copy.
 */
import { Effect } from "effect"
import { makeAdminCommand, toClusterAddress } from "../flow/findings/adminCommand.ts"
import { hasSelection } from "../flow/state/directions.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import { DirectionRecord } from "../flow/state/commandRecords.ts"
import { SourceTopicRecord } from "../flow/control/controlRecords.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { FlowStopped } from "../flow/errors.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"
import { makeAdvisedError } from "../flow/findings/remedy.ts"
import { checkHasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { listTargetNames, listUnpredictable } from "../mirror/transforms/routed.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { RoutedTargetIdRecord, SourceClusterRecord, TargetIdRecord } from "../flow/state/topicRecords.ts"
import { adviseOnNewSource } from "./freshStart.ts"
import { isHeartbeatTopic } from "./naming.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { listNamedTopics, listStoredTopics, planForgetting } from "./storedTopics.ts"

interface BoundFlow extends Pick<ConnectedFlow, "config" | "flow"> {
  readonly clusters: Pick<ConnectedFlow["clusters"], "sourceId" | "target">
}

/** Releases up to 0.7.0 went on with any cluster, so a flow may have stored several. */
const listSourceClusters = (records: ControlRecords): ReadonlySet<string> =>
  new Set([
    ...SourceTopicRecord.list(records).flatMap(([, { cluster }]) => cluster ?? []),
    ...SourceClusterRecord.list(records).map(([, id]) => id)
  ])

const isOtherCluster = (records: ControlRecords, sourceId: string): boolean => {
  const stored = listSourceClusters(records)
  return stored.size > 0 && !stored.has(sourceId)
}

/** False only if no target topic has ever had a record. The user's code may have written to any topic. */
const mayHaveMirrored = Effect.fnUntraced(function*({ clusters, config, flow }: BoundFlow, records: ControlRecords) {
  const topics = listNamedTopics(config, flow, records).filter(({ source }) => !isHeartbeatTopic(flow, source))
  if (listUnpredictable(flow).length > 0 || DirectionRecord.list(records).length > 0) return true
  const names = topics.flatMap(listTargetNames)
  const hasHadRecords = yield* checkHasHadRecords(clusters.target, names)
  return names.some((name) => hasHadRecords(name) !== "never")
})

/** After a failback, the reverse flow's records only describe the standby of that time. */
const isIdleReverseFlow = (flow: BoundFlow["flow"], records: ControlRecords): boolean =>
  flow.reverses !== undefined && !hasSelection(flow, records) && listStoredTopics(flow, records).length === 0 &&
  DirectionRecord.list(records).every(([, { isOpen }]) => !isOpen)

const reportOtherStandby = ({ clusters, config, flow }: BoundFlow, records: ControlRecords): Finding => {
  const message =
    `"${flow.source}" is now the cluster ${clusters.sourceId}, but "${flow.target}" still has the state of flow ${flow.name} from a failback from the cluster ${
      [...listSourceClusters(records)].join(" and ")
    }`
  const address = toClusterAddress(config, flow.target)
  // The ledger and the offset map must stay. Their records name their source cluster.
  const command = makeAdminCommand("kafka-topics.sh", address, { delete: true, topic: controlTopicName(flow.name) })
  return makeFinding("source-cluster-changed", aboutFlow(flow.name), message, {
    remedies: [
      { text: `If the address is wrong, correct the bootstrap.servers of "${flow.source}"` },
      { text: `If "${flow.source}" was replaced, then to delete that state, which has none of your records`, command }
    ]
  })
}

const reportOtherCluster = ({ clusters, config, flow }: BoundFlow, records: ControlRecords): Finding => {
  const { source, target } = flow
  const failOver = {
    text: `If the earlier cluster is lost, and the applications are to move to "${target}"`,
    command: makeCommand("promote", config.path, { flow: (flow.reverses ?? flow).name, to: target, force: true })
  }
  const message =
    `"${source}" is now the cluster ${clusters.sourceId}, but flow ${flow.name} has mirrored the cluster ${
      [...listSourceClusters(records)].join(" and ")
    }. "${target}" may have the only copy of those records, so the flow does not use the other cluster`
  return makeFinding("source-cluster-changed", aboutFlow(flow.name), message, {
    remedies: [
      { text: `If the address is wrong, correct the bootstrap.servers of "${source}"` },
      ...flow.isFailoverEnabled ? [failOver] : [],
      ...adviseOnNewSource(config, flow)
    ]
  })
}

/** Returns a finding if the flow has mirrored records of another cluster than its source is now, and otherwise null. */
export const findOtherSource = Effect.fnUntraced(function*(bound: BoundFlow, records: ControlRecords) {
  const isRefused = isOtherCluster(records, bound.clusters.sourceId) && (yield* mayHaveMirrored(bound, records))
  if (!isRefused) return null
  return (isIdleReverseFlow(bound.flow, records) ? reportOtherStandby : reportOtherCluster)(bound, records)
})

export const assertSameSource = (bound: BoundFlow, records: ControlRecords) =>
  Effect.flatMap(
    findOtherSource(bound, records),
    (finding) => finding === null ? Effect.void : Effect.fail(makeAdvisedError(FlowStopped, finding))
  )

/** Forgets an earlier source cluster, so that no topic counts as recreated. Call it only after `assertSameSource` has passed. */
export const planSourceChange = (records: ControlRecords, sourceId: string): ReadonlyArray<ControlRecord> =>
  !isOtherCluster(records, sourceId) ? [] : [
    ...[TargetIdRecord, RoutedTargetIdRecord].flatMap((kind) => kind.list(records).map(([key]) => kind.tombstone(key))),
    ...planForgetting(records, () => true),
    SourceClusterRecord.tombstone([])
  ]

/** Stores the source's cluster id if its brokers have no topic ids. Otherwise each topic's SourceTopicRecord has it. */
export const planSourceCluster = (
  records: ControlRecords,
  sourceId: string,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<ControlRecord> =>
  topics.some((topic) => !isTopicId(topic.sourceId)) && !listSourceClusters(records).has(sourceId)
    ? [SourceClusterRecord.make([], sourceId)]
    : []
