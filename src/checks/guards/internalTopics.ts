/**
 * Keeps a flow's internal topics from losing records. A topic that an administrator has created for the flow has the
 * cluster's defaults, under which the broker deletes the flow's state after a week.
 *
 * The flow corrects such a topic once the guards have admitted it. If it may not, a new flow refuses to start. A flow that has run goes on and reports a
 * problem, because stopping it would not keep the broker from deleting anything.
 */
import { Effect, Result } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { makeAdminCommand } from "../../flow/findings/adminCommand.ts"
import { CONTROL_CONFIGS, controlTopicName } from "../../flow/control/controlLog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { type JudgedFinding, judgeForRun } from "../../flow/findings/policy.ts"
import { type Change, describeChange } from "../../kafka/admin/changes.ts"
import {
  correctConfigs,
  groupByTopic,
  isRisk,
  listUnmetConfigs,
  type UnmetConfig
} from "../../kafka/admin/correctConfigs.ts"
import { MIN_ISR, SAFE_REPLICAS, safeMinIsr, UNCLEAN_ELECTION } from "../../kafka/admin/createTopics.ts"
import { describeTopicConfigs, type TopicConfig } from "../../kafka/admin/describeConfigs.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import { findTopic, planInternalTopics } from "../../kafka/admin/internalTopic.ts"
import type { RequiredConfig } from "../../kafka/admin/requiredConfigs.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import type { BrokerError, WireError } from "../../kafka/wire/errors.ts"
import { isDenied, orIfDenied } from "../../kafka/wire/denied.ts"
import { HISTORY_CONFIGS, historyTopicName } from "../../offsets/historyTopic.ts"
import { OFFSETS_CONFIGS, offsetsTopicName } from "../../offsets/offsetsTopic.ts"
import { LEDGER_CONFIGS, ledgerTopicName, listLedgerConfigs } from "../../txn/ledger/ledgerTopic.ts"
import type { Log } from "../../util/log.ts"
import { listTopics } from "../../util/plural.ts"

interface InternalTopicSpec {
  readonly name: string
  readonly configs: ReadonlyArray<RequiredConfig>
  readonly pinsMinIsr?: boolean
}

/** A topic that is missing, and that the flow cannot create. */
export interface RejectedTopic extends InternalTopicSpec {
  readonly error: BrokerError
}

/** The configs under which an internal topic loses records, and the cluster that has them. */
export interface UnsafeConfigs {
  readonly address: ClusterAddress
  readonly configs: ReadonlyArray<UnmetConfig>
}

const listInternalTopics = (flow: ResolvedFlow): ReadonlyArray<InternalTopicSpec> => {
  const { bindings, isTransactional, storesMap } = offsetModeOf(flow)
  const ledger = { name: ledgerTopicName(flow.name), configs: LEDGER_CONFIGS, pinsMinIsr: true }
  const map = [
    { name: offsetsTopicName(flow.name), configs: OFFSETS_CONFIGS },
    { name: historyTopicName(flow.name), configs: HISTORY_CONFIGS }
  ]
  return [
    { name: controlTopicName(flow.name), configs: CONTROL_CONFIGS },
    ...isTransactional && bindings.includes("ledger") ? [ledger] : [],
    ...storesMap && flow.offsets.map ? map : []
  ]
}

const readInternalTopics = Effect.fnUntraced(function*(admin: Cluster, flow: ResolvedFlow) {
  const topics = listInternalTopics(flow)
  const described = yield* describeTopicConfigs(admin, topics.map(({ name }) => name))
  const ledgerName = ledgerTopicName(flow.name)
  const ledger = described.get(ledgerName)?.ok === true
    ? (yield* admin.retrying(admin.leaders([ledgerName]))).get(ledgerName)
    : undefined
  const unmet = topics.flatMap(({ configs, name }) => {
    const found = described.get(name)
    const needed = name === ledger?.name ? listLedgerConfigs(ledger) : configs
    return found?.ok === true ? listUnmetConfigs(name, needed, found) : []
  })
  // A hosted service may not report a config at all. Only the ledger refuses that, when it is opened.
  return { described, unmet: unmet.filter(({ current }) => current !== null) }
})

/** Leaves out a topic that is missing or cannot be described. */
export const readUnsafeConfigs = (admin: Cluster, flow: ResolvedFlow): Effect.Effect<UnsafeConfigs, WireError> =>
  Effect.map(
    readInternalTopics(admin, flow),
    ({ unmet }) => ({ address: admin.address, configs: unmet.filter(isRisk) })
  )

const toAssignment = ({ name, value }: TopicConfig): string => `${name}=${value}`

const makeAlterCommand = (address: ClusterAddress, topic: string, configs: ReadonlyArray<TopicConfig>) =>
  makeAdminCommand("kafka-configs.sh", address, {
    alter: true,
    "entity-type": "topics",
    "entity-name": topic,
    "add-config": configs.map(toAssignment).join(",")
  })

const describeUnsafe = ({ current, name, risk, topic }: UnmetConfig): string =>
  `${topic} has ${name}=${current}, so ${risk}`

/** One finding for all topics, which usually share the cause. */
export const reportUnsafeConfigs = (
  flow: ResolvedFlow,
  { address, configs: unsafe }: UnsafeConfigs
): ReadonlyArray<Finding> => {
  if (unsafe.length === 0) return []
  const message = `"${flow.target}" does not keep the flow's state: ${unsafe.map(describeUnsafe).join("; ")}`
  const commands = groupByTopic(unsafe).map(([topic, configs]) => makeAlterCommand(address, topic, configs))
  const remedies = toSteps("To correct the configs", commands)
  return [makeFinding("internal-topic-unsafe", aboutFlow(flow.name), message, { remedies })]
}

/**
 * For `check`. A start goes on without these topics if it can, and reports what it then leaves undone. With equal offsets it cannot
 * do without the control topic, which has its producer id.
 */
export const reportMissingTopics = Effect.fnUntraced(
  function*(admin: Cluster, flow: ResolvedFlow, missing: ReadonlyArray<RejectedTopic>) {
    if (missing[0] === undefined) return []
    const replicas = Math.min(SAFE_REPLICAS, (yield* admin.retrying(admin.brokers)).length)
    const durable = [`${UNCLEAN_ELECTION}=false`, `${MIN_ISR}=${safeMinIsr(replicas)}`]
    const commands = missing.map(({ configs, name }) =>
      makeAdminCommand("kafka-topics.sh", admin.address, {
        create: true,
        "if-not-exists": true,
        topic: name,
        partitions: 1,
        "replication-factor": replicas,
        config: [...new Set([...configs.map(toAssignment), ...durable])]
      })
    )
    const names = missing.map(({ name }) => name).join(", ")
    const message = `${admin.principal} cannot create these internal topics on "${flow.target}": ${names}${
      isDenied(missing[0].error) ? "" : ` (${missing[0].error.message})`
    }`
    const remedies = toSteps("To create them with the configs that keep the flow's state", commands)
    if (!offsetModeOf(flow).keepsOffsets) {
      return [makeFinding("internal-topic-missing", aboutFlow(flow.name), message, { remedies })]
    }
    const translate = { text: "If the target allows no such topic, set offsets: translated" }
    const what = `${message}. A flow with offsets: equal cannot run without its control topic`
    return [makeFinding("flow-unsupported", aboutFlow(flow.name), what, { remedies: [...remedies, translate] })]
  }
)

const reportUnread = (admin: Cluster, flow: ResolvedFlow, unread: ReadonlyArray<InternalTopicSpec>) => {
  const commands = unread.map(({ configs, name }) => makeAlterCommand(admin.address, name, configs.filter(isRisk)))
  const message = `could not check whether "${flow.target}" keeps the flow's state: ${admin.principal} ` +
    `can neither create ${listTopics(unread.map(({ name }) => name))} nor read the configs there`
  const remedies = [{ text: "Grant it DESCRIBE_CONFIGS" }, ...toSteps("To be sure of the configs", commands)]
  return unread.length === 0 ? [] : [makeFinding("not-checked", aboutFlow(flow.name), message, { remedies })]
}

/** The topics that the flow could not have created, and so cannot vouch for, are split by whether they exist. */
const planCreations = Effect.fnUntraced(function*(admin: Cluster, topics: ReadonlyArray<InternalTopicSpec>) {
  const planned = yield* planInternalTopics(admin, topics.map((topic) => ({ ...topic, partitions: 1 })), "internal")
  const creations = new Map<string, Change>()
  const rejected: Array<RejectedTopic> = []
  const unread: Array<InternalTopicSpec> = []
  for (const topic of topics) {
    const result = planned.get(topic.name)
    if (result === undefined) continue
    if (Result.isSuccess(result)) creations.set(topic.name, result.success)
    else if ((yield* orIfDenied(findTopic(admin, topic.name), undefined)) === undefined) {
      rejected.push({ ...topic, error: result.failure })
    } else if (topic.configs.some(isRisk)) unread.push(topic)
  }
  return { creations, rejected, unread }
})

const toChange = ({ name: cluster }: Cluster, { current, name, topic, value }: UnmetConfig): Change => ({
  kind: "set-config",
  cluster,
  resource: "topic",
  name: topic,
  config: name,
  from: current,
  to: value
})

export interface InternalTopicPlan {
  /** By topic. */
  readonly creations: ReadonlyMap<string, Change>
  readonly corrections: ReadonlyArray<Change>
  readonly rejected: ReadonlyArray<RejectedTopic>
  /** An unsafe config refuses the flow if its internal topics are still empty. */
  readonly findings: ReadonlyArray<JudgedFinding>
}

/** Changes nothing: the brokers only validate each creation, with its real configs, and each correction. */
export const planOwnState = Effect.fnUntraced(function*(
  admin: Cluster,
  flow: ResolvedFlow
): Effect.fn.Return<InternalTopicPlan, WireError> {
  const { described, unmet } = yield* readInternalTopics(admin, flow)
  const { corrected, unsafe } = yield* correctConfigs(admin, unmet, true)
  const topics = listInternalTopics(flow)
  const readable = topics.map(({ name }) => name).filter((name) => described.get(name)?.ok === true)
  const hasHadRecords = unsafe.length === 0 ? null : yield* checkHasHadRecords(admin, readable)
  const isRefused = hasHadRecords !== null && readable.every((name) => hasHadRecords(name) === "never")
  // Most flows never need the history topic. Validating it at every start would make a restart wait for the controller.
  const settled = readable.includes(offsetsTopicName(flow.name)) ? [...readable, historyTopicName(flow.name)] : readable
  const { creations, rejected, unread } = yield* planCreations(
    admin,
    topics.filter(({ name }) => !settled.includes(name))
  )
  return {
    creations,
    corrections: corrected.map((config) => toChange(admin, config)),
    rejected,
    findings: [
      ...judgeForRun(reportUnsafeConfigs(flow, { address: admin.address, configs: unsafe }), isRefused),
      ...judgeForRun(reportUnread(admin, flow, unread))
    ]
  }
})

/**
 * A start corrects all configs, after the guards. A running flow, whose topics an administrator may change or recreate, corrects
 * the risks. The failover check reports what remains.
 */
export const correctInternalTopics = Effect.fnUntraced(
  function*(admin: Cluster, flow: ResolvedFlow, log: Log, which: "all" | "risks" = "risks") {
    const { unmet } = yield* readInternalTopics(admin, flow)
    const { corrected } = yield* correctConfigs(admin, which === "all" ? unmet : unmet.filter(isRisk), false)
    for (const config of corrected) {
      const { current, name, risk, topic, value } = config
      if (risk === null) log("info", describeChange(toChange(admin, config), "made"))
      else log("warn", `set ${name} of the internal topic ${topic} from ${current} to ${value}, because ${risk}`)
    }
  }
)
