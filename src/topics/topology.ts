/**
 * The flows of one configuration as a graph: a node is a topic on a cluster, an edge is a flow that mirrors it.
 * The graph is computed from names alone. It knows neither the flows of other files nor the names that transforms choose per record.
 */
import { getIdentitiesRevision, isSameNode } from "../config/sameCluster.ts"
import { isHeaderFilter } from "../config/transforms.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { dropsAll, routeName } from "../mirror/transforms/routed.ts"
import { type Naming, namingOf } from "./naming.ts"

interface TopicNode {
  readonly cluster: string
  readonly topic: string
}

/** Names can grow with every hop, so the graph can be infinite. */
const MAX_HOPS = 16
const MAX_NODES = 10_000
/** The suffix that on.topic.recreated: new-topic appends. */
const GENERATION = /\.\d+$/

interface Edge {
  readonly naming: Naming
  /** The entries of topic.mapping, by target name. */
  readonly mappedFrom: ReadonlyMap<string, ReadonlyArray<readonly [source: string, target: string]>>
  /** Results of queries about this flow. They change only with the file's flows, or if two aliases turn out to name one cluster. */
  readonly results: Map<string, boolean>
  readonly flows: ResolvedConfig["flows"]
  readonly revision: number
}

const edges = new WeakMap<ResolvedFlow, Edge>()

const getEdge = (config: ResolvedConfig, flow: ResolvedFlow): Edge => {
  const revision = getIdentitiesRevision()
  const known = edges.get(flow)
  if (known?.revision !== revision || known.flows !== config.flows) edges.delete(flow)
  return edges.getOrInsertComputed(flow, () => ({
    // Aliases stand in for cluster ids, which are unknown without a connection.
    naming: namingOf(config, flow, { sourceId: flow.source, targetId: flow.target }),
    mappedFrom: Map.groupBy(flow.topicMapping, ([, target]) => target),
    results: new Map(),
    flows: config.flows,
    revision
  }))
}

/** Returns the name of a topic's copy, or null if the flow does not mirror the topic. */
const targetName = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): string | null => {
  const verdict = getEdge(config, flow).naming.verdict(topic)
  return verdict.mirrored ? routeName(flow, verdict.target) : null
}

/** The source topics that the flow would mirror to `target`, if they existed. */
const sourceNames = (config: ResolvedConfig, flow: ResolvedFlow, target: string): ReadonlyArray<string> => {
  const prefix = `${flow.sourceAlias}${flow.replicationPolicySeparator}`
  const names = new Set([
    target,
    ...(target.startsWith(prefix) ? [target.slice(prefix.length)] : []),
    ...(getEdge(config, flow).mappedFrom.get(target) ?? []).map(([source]) => source)
  ])
  return [...names].filter((name) => targetName(config, flow, name) === target)
}

type Neighbors = (node: TopicNode) => ReadonlyArray<TopicNode>

const downstream = (config: ResolvedConfig, flows: ReadonlyArray<ResolvedFlow>): Neighbors => (node) =>
  flows.flatMap((flow) => {
    const topic = isSameNode(config, flow.source, node.cluster) ? targetName(config, flow, node.topic) : null
    return topic === null ? [] : [{ cluster: flow.target, topic }]
  })

const upstream = (config: ResolvedConfig, flows: ReadonlyArray<ResolvedFlow>): Neighbors => (node) =>
  flows.filter((flow) => isSameNode(config, flow.target, node.cluster)).flatMap((flow) =>
    sourceNames(config, flow, node.topic).map((topic) => ({ cluster: flow.source, topic }))
  )

/** Yields the start nodes and every node reachable from them, nearest first. */
function* walk(start: Iterable<TopicNode>, neighbors: Neighbors): Generator<TopicNode, void> {
  const seen = new Set<string>()
  let level = [...start]
  for (let hop = 0; hop <= MAX_HOPS && level.length > 0; hop++) {
    const next: Array<TopicNode> = []
    for (const node of level) {
      const key = JSON.stringify([node.cluster, node.topic])
      if (seen.has(key)) continue
      if (seen.add(key).size > MAX_NODES) return
      yield node
      next.push(...neighbors(node))
    }
    level = next
  }
}

/**
 * Whether the records of a source topic return to the flow's source under a name that the flow mirrors again. Such
 * records need the provenance header. By default a disabled flow counts, because another process may run it.
 */
export const loopsBack = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  topic: string,
  through: "all flows" | "enabled flows" = "all flows"
): boolean =>
  getEdge(config, flow).results.getOrInsertComputed(`${through} ${topic}`, () => {
    const first = targetName(config, flow, topic)
    const flows = config.flows.filter(({ enabled }) => enabled || through === "all flows")
    return first !== null && flow.reverses === undefined &&
      walk([{ cluster: flow.target, topic: first }], downstream(config, flows)).some((node) =>
        isSameNode(config, node.cluster, flow.source) && targetName(config, flow, node.topic) !== null
      )
  })

/**
 * Another cluster from which the records of a source topic reach the same target topic, or null. A flow that filters
 * by a header is ignored, because that is how a file drops the duplicates. So is one that filters the whole topic out.
 */
export const findDuplicateRoute = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): string | null => {
  const carriesAll = (one: ResolvedFlow): boolean =>
    one.transforms.length === 0 ||
    !(one.transforms.some(isHeaderFilter) || dropsAll(one, { target: getEdge(config, one).naming.targetName(topic) }))
  const target = carriesAll(flow) ? targetName(config, flow, topic) : null
  const flows = config.flows.filter((one) => one.enabled && carriesAll(one))
  const isTarget = (alias: string): boolean => isSameNode(config, alias, flow.target)
  const inbound = flows.filter((other) => isTarget(other.target) && !isSameNode(config, other.source, flow.source))
  if (target === null || inbound.length === 0) return null
  const between = flows.filter((other) => !isTarget(other.source) && !isTarget(other.target))
  const origins = walk([{ cluster: flow.source, topic }], upstream(config, between))
  const deliver = downstream(config, inbound)
  return walk(origins, downstream(config, between))
    .find((node) => deliver(node).some((copy) => copy.topic === target))?.cluster ?? null
}

/** Whether the flow would write to a target topic, if its source had a matching topic. */
export const mayWriteTo = (config: ResolvedConfig, flow: ResolvedFlow, target: string): boolean =>
  getEdge(config, flow).results.getOrInsertComputed(
    `writes ${target}`,
    () => [target, target.replace(GENERATION, "")].some((name) => sourceNames(config, flow, name).length > 0)
  )

/** Whether the flow's `topics` has the very name of a topic that it would mirror to `target`, and not only a pattern. */
export const namesSourceOf = (config: ResolvedConfig, flow: ResolvedFlow, target: string): boolean =>
  sourceNames(config, flow, target).some((name) => flow.topics.includes(name))

/** Whether the flow would mirror this source topic, if it existed. */
export const mayMirrorTopic = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): boolean =>
  targetName(config, flow, topic) !== null

/** Whether the flow would mirror this source topic under its own name. */
export const keepsName = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): boolean =>
  targetName(config, flow, topic) === topic

/** Whether the flow would write to a target topic from a topic of another name, to which no flow mirrors the records back. */
export const writesRenamedCopy = (config: ResolvedConfig, flow: ResolvedFlow, target: string): boolean =>
  getEdge(config, flow).results.getOrInsertComputed(
    `renames to ${target}`,
    () =>
      [target, target.replace(GENERATION, "")].some((name) =>
        sourceNames(config, flow, name).some((source) => source !== name && !loopsBack(config, flow, source))
      )
  )

/** The enabled flows that lead to the flow's source without passing its target, whatever their topics. */
export const listUpstreamFlows = (config: ResolvedConfig, flow: ResolvedFlow): ReadonlyArray<ResolvedFlow> => {
  const others = config.flows.filter(({ enabled, source }) =>
    enabled && !isSameNode(config, source, flow.source) && !isSameNode(config, source, flow.target)
  )
  const reached = new Set([flow.source])
  for (const cluster of reached) {
    for (const { source, target } of others) if (isSameNode(config, target, cluster)) reached.add(source)
  }
  return others.filter(({ target }) => reached.values().some((cluster) => isSameNode(config, target, cluster)))
}

/** The flows that may bring records to a source topic, going back as far as the flow's target. Disabled flows count. */
export const listFlowsFeeding = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  topic: string,
  mayWriteAnywhere: (other: ResolvedFlow) => boolean
): ReadonlyArray<ResolvedFlow> => {
  const others = config.flows.filter(({ source, target }) =>
    !isSameNode(config, target, flow.target) && (!isSameNode(config, source, flow.source) || source === target)
  )
  const nodes = [...walk([{ cluster: flow.source, topic }], upstream(config, others))]
  return others.filter((other) =>
    nodes.some((node) =>
      isSameNode(config, node.cluster, other.target) &&
      (mayWriteAnywhere(other) || mayWriteTo(config, other, node.topic))
    )
  )
}

/** For a flow whose two aliases name one cluster: whether a topic's records leave that cluster, and return to the topic. */
export const isInnerHopOfRing = (config: ResolvedConfig, flow: ResolvedFlow, topic: string): boolean => {
  const first = targetName(config, flow, topic)
  if (first === null) return false
  const aliases = [flow.source, flow.target]
  const isInside = ({ cluster }: TopicNode): boolean => aliases.includes(cluster)
  const next = downstream(config, config.flows.filter(({ reverses }) => reverses === undefined))
  const neighbors: Neighbors = (node) =>
    isInside(node) ? aliases.flatMap((cluster) => next({ ...node, cluster })) : next(node)
  const outside = walk([{ cluster: flow.target, topic: first }], neighbors).filter((node) => !isInside(node))
  return walk(outside, neighbors).some((node) => isInside(node) && node.topic === topic)
}
