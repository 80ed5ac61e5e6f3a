/**
 * The ordered list of reasons to refuse a flow before it reads its topics, for `run` and `check`. The guards come after it. Each
 * refusal has the grants or the setting that end it. Nothing here changes a cluster.
 */
import { Effect } from "effect"
import {
  type Acl,
  ALLOW,
  GROUP_RESOURCE,
  PREFIXED,
  type ResourcePattern,
  toLiteral,
  toOperation,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE,
  WILDCARD
} from "../sync/acls/acl.ts"
import { makeAclCommands } from "../sync/acls/aclCommands.ts"
import { missingOnTopics } from "../sync/acls/missingAcls.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { assertMembership, type FlowClusters } from "../flow/connect.ts"
import { assertMayReadControlTopic, controlTopicName } from "../flow/control/controlLog.ts"
import { leaderGroupId } from "../flow/control/leader.ts"
import { ClusterUnusable, FlowStopped, type RequirementsUnmet, StartRefused } from "../flow/errors.ts"
import {
  aboutFlow,
  describeFinding,
  describeForLog,
  type Finding,
  makeFinding,
  type Remedy
} from "../flow/findings/finding.ts"
import type { JudgedFinding } from "../flow/findings/policy.ts"
import {
  CONSUMER_MODE_SETTINGS,
  findUnmetRequirements,
  toRequirementsError,
  USE_CONSUMER_MODE
} from "../flow/requirements.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { UNKNOWN_PRINCIPAL, UNNAMED_PRINCIPAL } from "../kafka/wire/security/principal.ts"
import { offsetsTopicName } from "../offsets/offsetsTopic.ts"
import { SHARE_ISOLATION_KEY, whyNotReadCommitted } from "../share/groupConfig.ts"
import { shareGroupConfigs } from "../progress/start/group/prepareShareGroup.ts"
import type { BindingChoice, BindingName } from "../txn/binding.ts"
import { type BindingHooks, chooseGuarantee, reasonsOf } from "./bindings.ts"
import { type InternalTopicPlan, planOwnState } from "../checks/guards/internalTopics.ts"
import { checkGroupRead } from "../kafka/admin/authorizedOperations.ts"
import { assertGroupType } from "../kafka/group/groupType.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import { NO_SHARE_GROUPS } from "../share/errors.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import { listInternalTopics } from "../offsets/internalTopics.ts"
import { toSteps } from "../flow/findings/remedy.ts"

const allow = (
  { principal }: Cluster,
  operations: ReadonlyArray<string>,
  resources: ReadonlyArray<ResourcePattern>
): ReadonlyArray<Acl> =>
  resources.flatMap((resource) =>
    operations.map((operation) => ({
      ...resource,
      principal: principal === UNNAMED_PRINCIPAL ? UNKNOWN_PRINCIPAL : principal,
      host: WILDCARD,
      operation: toOperation(operation),
      permissionType: ALLOW
    }))
  )

const adviseGrants = (cluster: Cluster, acls: ReadonlyArray<Acl>): ReadonlyArray<Remedy> => {
  const isUnnamed = acls.some(({ principal }) => principal === UNKNOWN_PRINCIPAL)
  const text = `To grant the ACLs${isUnnamed ? `, with the mirror's principal in place of ${UNKNOWN_PRINCIPAL}` : ""}`
  return toSteps(text, makeAclCommands(cluster.address, "add", acls))
}

/** All that the flow needs to keep its state on the target, so that one grant does not lead to the next refusal. */
const allowOwnState = (flow: ResolvedFlow, { target, targetAdmin }: FlowClusters): ReadonlyArray<Acl> => {
  const topics = listInternalTopics(flow.name).map((name) => toLiteral(TOPIC_RESOURCE, name))
  return [
    ...allow(target, ["READ", "WRITE", "DELETE"], topics),
    ...allow(targetAdmin, ["CREATE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"], topics),
    ...allow(target, ["READ"], [toLiteral(GROUP_RESOURCE, leaderGroupId(flow.name))])
  ]
}

const allowTransactions = (flow: ResolvedFlow, client: Cluster): ReadonlyArray<Acl> =>
  allow(
    client,
    ["WRITE"],
    [{
      resourceType: TRANSACTIONAL_ID_RESOURCE,
      resourceName: `onceover.${flow.name}`,
      patternType: PREFIXED
    }]
  )

export const describeNoBinding = (flow: ResolvedFlow, choice: BindingChoice): string => {
  const why = flow.exactlyOnceFallback === "fail"
    ? " and exactly.once.fallback is fail"
    : ", because the mirror lacks ACLs"
  return `${choice.wanted} is not available${why}: ${reasonsOf(choice).join("; ")}`
}

/** For a choice without a candidate. */
export const refuseWithoutBinding = (flow: ResolvedFlow, clusters: FlowClusters, choice: BindingChoice): Finding => {
  const message = describeNoBinding(flow, choice)
  if (choice.denied.length === 0) return makeFinding("flow-unsupported", aboutFlow(flow.name), message)
  const acls = [
    ...allowOwnState(flow, clusters),
    ...allowTransactions(flow, clusters.target),
    ...choice.denied.includes("kip-1289") ? allowTransactions(flow, clusters.source) : []
  ]
  // Without the ACLs, share mode would be refused under at-least-once too.
  const mode = flow.groupProtocol.value === "share" ? ` and ${CONSUMER_MODE_SETTINGS}` : ""
  const fallBack = {
    text: `To mirror without them, which can duplicate records, set exactly.once.fallback: at-least-once${mode}`
  }
  const remedies = [...adviseGrants(clusters.target, acls), fallBack]
  return makeFinding("acl-missing", aboutFlow(flow.name), message, { remedies })
}

/** Kafka's default for a share group is read_uncommitted, and a member cannot choose its own isolation level. */
const checkIsolation = Effect.fnUntraced(function*(flow: ResolvedFlow, { source }: FlowClusters) {
  const { groupId, overrides } = shareGroupConfigs(flow)
  const why = overrides[SHARE_ISOLATION_KEY] === "read_committed" ? yield* whyNotReadCommitted(source, groupId) : null
  if (why === null) return []
  const message =
    `the flow would mirror aborted records, because it cannot confirm ${SHARE_ISOLATION_KEY}=read_committed for its share group: ${why.message}`
  const acls = allow(source, ["DESCRIBE_CONFIGS", "ALTER_CONFIGS"], [toLiteral(GROUP_RESOURCE, groupId)])
  const remedies = [...why.isDenied ? adviseGrants(source, acls) : [], USE_CONSUMER_MODE]
  return [makeFinding("share-mode-unsafe", aboutFlow(flow.name), message, { remedies })]
})

/** Whether only the offset map and the control topic show which of the records that the group has archived are mirrored. */
export const repairsFromMap = (flow: ResolvedFlow, binding: BindingName): boolean =>
  flow.groupProtocol.value === "share" && binding !== "ledger"

const listRepairTopics = ({ name }: ResolvedFlow) => [offsetsTopicName(name), controlTopicName(name)]

/** Why the target rejects a topic that repair needs without the ledger, whatever the mirror's ACLs are. Null if it does not. */
export const whyNoRepairTopics = (flow: ResolvedFlow, { rejected }: InternalTopicPlan): string | null => {
  const lacking = rejected.filter(({ error, name }) => listRepairTopics(flow).includes(name) && !isDenied(error))
  const names = lacking.map(({ name }) => name).join(" and ")
  return lacking[0] === undefined ? null : `it cannot create ${names}: ${lacking[0].error.message}`
}

const checkRepairState = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, plan: InternalTopicPlan) {
    const refuse = (why: string, remedies: ReadonlyArray<Remedy>) => {
      const message =
        `without the ledger, the flow could lose the records that its share group archives, because ${why}`
      return [
        makeFinding("share-mode-unsafe", aboutFlow(flow.name), message, { remedies: [...remedies, USE_CONSUMER_MODE] })
      ]
    }
    if (!flow.offsets.map) return refuse("it has no offset map", [{ text: "Set offset.map.enabled: true" }])
    const whyNotCreated = whyNoRepairTopics(flow, plan)
    if (whyNotCreated !== null) return refuse(whyNotCreated, [])
    const { target, targetAdmin } = clusters
    const topics = listRepairTopics(flow)
    const needs = ["READ", "WRITE"].map((operation) => ({ operation, feature: "repair" }))
    const [missing] = [
      ...yield* missingOnTopics({ cluster: target, principal: target.principal }, topics, needs),
      ...topics.filter((topic) => plan.rejected.some(({ name }) => name === topic))
        .map((topic) => ({ principal: targetAdmin.principal, operation: "CREATE", names: [topic] }))
    ]
    if (missing === undefined) return []
    return refuse(
      `${missing.principal} lacks ${missing.operation} on ${missing.names.join(" and ")} of "${flow.target}"`,
      adviseGrants(clusters.target, allowOwnState(flow, clusters))
    )
  }
)

/** The message is one line, from which a command can be pasted only if no text follows it. */
export const toStartRefused = (finding: Finding): StartRefused => {
  const remedies = finding.remedies.toSorted((a, b) => Number("command" in a) - Number("command" in b))
  return Object.assign(new StartRefused({ what: describeFinding({ ...finding, remedies }) }), { advice: finding })
}

/** What a start fails with. The supervisor decides by the error's type whether it tries again. */
export type RefusalError = ClusterUnusable | FlowStopped | RequirementsUnmet

export interface StartListener<E> {
  /** `run` fails with the error. `check` keeps the findings, and goes on to find the other problems. */
  readonly refuse: (findings: ReadonlyArray<Finding>, error: RefusalError) => Effect.Effect<void, E>
  readonly warn: (finding: JudgedFinding) => void
}

/** Returns false if the brokers lack what every later step needs. */
const checkBrokers = Effect.fnUntraced(
  function*<E>(config: ResolvedConfig, flow: ResolvedFlow, clusters: FlowClusters, { refuse }: StartListener<E>) {
    const { source } = clusters
    const unmet = yield* findUnmetRequirements(config, flow, clusters)
    if (unmet.length > 0) yield* refuse(unmet.map(({ finding }) => finding), toRequirementsError(unmet))
    const lacksShareGroups = flow.groupProtocol.value === "share" &&
      ((yield* source.retrying(source.features)).get("share.version") ?? 0) === 0
    if (lacksShareGroups) {
      const finding = makeFinding("flow-unsupported", aboutFlow(flow.name), NO_SHARE_GROUPS)
      yield* refuse([finding], new FlowStopped({ what: NO_SHARE_GROUPS }))
    }
    return unmet.length === 0 && !lacksShareGroups
  }
)

const checkGroup = Effect.fnUntraced(
  function*<E>(config: ResolvedConfig, flow: ResolvedFlow, { source }: FlowClusters, { refuse }: StartListener<E>) {
    // The ACL comes first: without it the group's type cannot be described either.
    const what = yield* checkGroupRead(source, flow.groupId)
    if (what !== null) {
      const error = new ClusterUnusable({ end: "source", alias: flow.source, what })
      return yield* refuse([makeFinding("acl-missing", aboutFlow(flow.name), what)], error)
    }
    yield* assertGroupType(source, flow.groupId, flow.groupProtocol.value)
    yield* assertMembership(config, flow, source)
  }
)

/** Goes through the refusals in their order, and chooses the binding on the way. Null if the brokers rule the flow out. */
export const examineStart = Effect.fnUntraced(function*<E>(
  { clusters, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">,
  hooks: BindingHooks,
  listener: StartListener<E>
) {
  const refuseFor = (findings: ReadonlyArray<Finding>) =>
    Effect.forEach(findings, (finding) => listener.refuse([finding], toStartRefused(finding)))
  if (!(yield* checkBrokers(config, flow, clusters, listener))) return null
  yield* checkGroup(config, flow, clusters, listener)
  // Before the binding is chosen, because an unsafe ledger topic rules the ledger out.
  const ownState = yield* planOwnState(clusters.targetAdmin, flow)
  for (const finding of ownState.findings) {
    if (finding.outcome !== "stops") listener.warn(finding)
    else yield* listener.refuse([finding], new FlowStopped({ what: describeForLog(finding) }))
  }
  const choice = yield* chooseGuarantee(config, flow, clusters, hooks)
  const { candidate } = choice
  if (candidate === null) yield* refuseFor([refuseWithoutBinding(flow, clusters, choice)])
  if (flow.groupProtocol.value === "share") yield* refuseFor(yield* checkIsolation(flow, clusters))
  if (candidate !== null && repairsFromMap(flow, candidate.name)) {
    yield* refuseFor(yield* checkRepairState(flow, clusters, ownState))
  }
  yield* assertMayReadControlTopic(clusters.target, flow.name)
  return { choice, ownState }
})
