/**
 * Binds a flow to the source cluster whose records it has mirrored. Another cluster behind the same alias is a wrong address or a
 * replacement. Either way, its topics and groups must not change the target, which may have the only copy.
 */
import { Effect } from "effect"
import { isFailoverRuledOut } from "../config/purpose.ts"
import { makeAdminCommand, toClusterAddress } from "../flow/findings/adminCommand.ts"
import { hasSelection } from "../flow/state/directions.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { FlowStopped } from "../flow/errors.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"
import { makeAdvisedError } from "../flow/findings/remedy.ts"
import { checkHasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import { listTargetNames, listUnpredictable } from "../mirror/transforms/routed.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { adviseOnNewSource } from "./freshStart.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { listNamedTopics } from "./storedTopics.ts"
import { isOtherCluster, listStoredTopics } from "../flow/state/identities.ts"
import { readHistory } from "../flow/state/topicHistory.ts"
import { listSourceClusters } from "../flow/state/upgrade.ts"

interface BoundFlow extends Pick<ConnectedFlow, "config" | "flow"> {
  readonly clusters: Pick<ConnectedFlow["clusters"], "sourceId" | "target">
}

/** False only if no target topic has ever had a record. The user's code may have written to any topic. */
const mayHaveMirrored = Effect.fnUntraced(function*({ clusters, config, flow }: BoundFlow, records: ControlRecords) {
  const topics = listNamedTopics(config, flow, records).filter(({ source }) => !isHeartbeatTopic(flow, source))
  if (listUnpredictable(flow).length > 0 || readHistory(records).directions.size > 0) return true
  const names = topics.flatMap(listTargetNames)
  const hasHadRecords = yield* checkHasHadRecords(clusters.target, names)
  return names.some((name) => hasHadRecords(name) !== "never")
})

/** After a failback, the reverse flow's records only describe the standby of that time. */
const isIdleReverseFlow = (flow: BoundFlow["flow"], records: ControlRecords): boolean =>
  flow.reverses !== undefined && !hasSelection(flow, records) && listStoredTopics(flow, records).length === 0 &&
  readHistory(records).openDirections.size === 0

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
      ...isFailoverRuledOut(flow) ? [] : [failOver],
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
