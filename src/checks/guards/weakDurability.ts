/** Warns of topics that the flow writes to and that can lose acknowledged records, each with the command that repairs it. */
import { Effect } from "effect"
import { MIN_ISR, SAFE_REPLICAS, safeMinIsr, UNCLEAN_ELECTION } from "../../kafka/admin/createTopics.ts"
import { describeTopicConfigs, TOPIC_OVERRIDE, type DescribedConfig } from "../../kafka/admin/describeConfigs.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { pluralize } from "../../util/plural.ts"
import type { BrokerNode, Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { offsetsTopicName } from "../../offsets/offsetsTopic.ts"
import { sourcesByTarget } from "../../topics/destinations.ts"
import { listEmittedTopics } from "../../topics/emittedTopics.ts"
import type { Facts } from "./facts.ts"
import { ADVISORY, type Guard } from "./guard.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { aboutFlow, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { makeAdminCommand, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"

/** The partitions in one reassignment command. */
const MAX_PARTITIONS = 12
const PLAN_FILE = "reassign.json"
const TO_REPAIR = "To repair it"

/** Topic names with their configured replication factor; -1 if none is configured. */
type WrittenTopics = Map<string, number>

/** Internal topics come first, because `/status` shows only the first findings. */
const listWrittenTopics = ({ binding, flow, topics }: Facts): Record<"source" | "target", WrittenTopics> => {
  const { deadLetter, name, offsets } = flow
  const written = { source: new Map<string, number>(), target: new Map<string, number>() }
  if (binding === "ledger") written.target.set(ledgerTopicName(name), -1)
  written.target.set(controlTopicName(name), -1)
  if (offsets.map && offsetModeOf(flow).storesMap) written.target.set(offsetsTopicName(name), -1)
  if (deadLetter !== null) written.target.set(deadLetter.topic, deadLetter.replicationFactor)
  for (const emitted of listEmittedTopics(flow)) written[emitted.end].set(emitted.name, emitted.replicas)
  for (const target of sourcesByTarget(topics).keys()) written.target.set(target, flow.replicationFactor)
  return written
}

/** Adds brokers to a partition's replicas. Prefers racks that it does not use yet, and rotates by partition. */
const addReplicas = (
  { partition, replicas }: TopicMetadata["partitions"][number],
  brokers: ReadonlyArray<BrokerNode>,
  wanted: number
): ReadonlyArray<number> => {
  const result = [...replicas]
  const first = partition % brokers.length
  const rotated = [...brokers.slice(first), ...brokers.slice(0, first)]
  while (result.length < wanted) {
    const racks = new Set(brokers.filter(({ id }) => result.includes(id)).map(({ rack }) => rack))
    const unused = rotated.filter(({ id }) => !result.includes(id))
    const next = unused.find(({ rack }) => !racks.has(rack)) ?? unused[0]
    if (next === undefined) break
    result.push(next.id)
  }
  return result
}

interface Weakness {
  readonly problem: string
  readonly remedies: ReadonlyArray<Remedy>
}

const findTooFewReplicas = (
  { name, partitions }: TopicMetadata,
  brokers: ReadonlyArray<BrokerNode>,
  configured: number,
  address: ClusterAddress
): Weakness | null => {
  const wanted = Math.min(SAFE_REPLICAS, brokers.length, configured > 0 ? configured : Infinity)
  const weak = partitions.filter(({ replicas }) => replicas.length < wanted)
  if (weak.length === 0) return null
  const plan = weak.slice(0, MAX_PARTITIONS).map((one) => ({
    topic: name,
    partition: one.partition,
    replicas: addReplicas(one, brokers, wanted)
  }))
  const fewest = weak.reduce((least, { replicas }) => Math.min(least, replicas.length), wanted)
  const part = weak.length > plan.length ? ` in ${weak.length} partitions (the command covers ${plan.length})` : ""
  const writePlan = ["sh", "-c", `echo "$0" > ${PLAN_FILE}`, JSON.stringify({ version: 1, partitions: plan })]
  const reassign = makeAdminCommand("kafka-reassign-partitions.sh", address, {
    "reassignment-json-file": PLAN_FILE,
    execute: true
  })
  return {
    problem: `it has ${pluralize(fewest, "replica")} instead of ${wanted}${part}`,
    remedies: toSteps(TO_REPAIR, [writePlan, reassign])
  }
}

const findUnsafeConfigs = (
  { name, partitions }: TopicMetadata,
  configs: ReadonlyArray<DescribedConfig>,
  address: ClusterAddress
): Weakness | null => {
  const replicas = partitions.reduce((least, one) => Math.min(least, one.replicas.length), Infinity)
  const [unclean, minIsr] = [UNCLEAN_ELECTION, MIN_ISR].map((key) => configs.find((config) => config.name === key))
  const clusterMin = Number(minIsr?.synonyms?.find(({ source }) => source !== TOPIC_OVERRIDE)?.value ?? 1)
  const wanted = Math.min(replicas, Math.max(safeMinIsr(replicas), clusterMin))
  const unsafe = [
    ...unclean?.value === "true" ? [{ key: UNCLEAN_ELECTION, now: "true", safe: "false" }] : [],
    ...Number(minIsr?.value ?? wanted) < wanted ? [{ key: MIN_ISR, now: minIsr?.value, safe: wanted }] : []
  ]
  const command = makeAdminCommand("kafka-configs.sh", address, {
    alter: true,
    "entity-type": "topics",
    "entity-name": name,
    "add-config": unsafe.map(({ key, safe }) => `${key}=${safe}`).join(",")
  })
  return unsafe.length === 0 ? null : {
    problem: unsafe.map(({ key, now }) => `${key} is ${now}`).join(" and "),
    remedies: [{ text: TO_REPAIR, command }]
  }
}

/** Skips topics that do not exist or may not be described; `check` reports missing ACLs separately. */
const checkCluster = Effect.fnUntraced(
  function*({ config, flow }: Facts, cluster: Cluster, alias: string, written: WrittenTopics) {
    if (written.size === 0) return []
    const existing = yield* orIfDenied(findTopics(cluster, written.keys()), new Map<string, TopicMetadata>())
    const configs = yield* describeTopicConfigs(cluster, [...existing.keys()], [MIN_ISR, UNCLEAN_ELECTION])
    const brokers = (yield* cluster.retrying(cluster.brokers)).toSorted((a, b) => a.id - b.id)
    const address = toClusterAddress(config, alias)
    return [...written].flatMap(([name, configured]): ReadonlyArray<Finding> => {
      const topic = existing.get(name)
      const described = configs.get(name)
      if (topic === undefined) return []
      return [
        findTooFewReplicas(topic, brokers, configured, address),
        described?.ok === true ? findUnsafeConfigs(topic, described.settings, address) : null
      ].filter((weakness) => weakness !== null).map(({ problem, remedies }) => {
        const message = `topic ${name} on "${alias}" can lose acknowledged records when a broker fails: ${problem}`
        return makeFinding("weak-durability", aboutFlow(flow.name), message, { remedies })
      })
    })
  }
)

export const weakDurability: Guard = {
  ...ADVISORY,
  task: "durability",
  subject: "the durability of the flow's topics",
  run: Effect.fnUntraced(function*(facts) {
    const { clusters, flow } = facts
    const { source, target } = listWrittenTopics(facts)
    return {
      findings: [
        ...yield* checkCluster(facts, clusters.targetAdmin, flow.target, target),
        ...yield* checkCluster(facts, clusters.source, flow.source, source)
      ]
    }
  })
}
