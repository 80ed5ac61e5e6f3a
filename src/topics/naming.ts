/**
 * Selects the source topics that a flow mirrors, and names their target topics. It sends no request, and a flow always gives
 * a source topic the same target topic. The rules apply in this order: internal topics, `topics.exclude`, `topics`, `topic.mapping`,
 * replication policy.
 *
 * A name alone does not prove where a topic came from. If it has the target's prefix, the verdict includes the name that the
 * original would have on the target (`origin`), and the caller checks whether that topic exists (selectTopics.ts).
 */
import { compilePatterns } from "../config/pattern.ts"
import { isSameNode } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import type { FlowClusters } from "../flow/connect.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import {
  HEARTBEATS,
  isHeartbeats,
  isHeartbeatTopic,
  learnApplicationTopics,
  listApplicationTopics
} from "../flow/heartbeatTopics.ts"
import { applyRouting, listTargetNames } from "../mirror/transforms/routed.ts"
import { listRecognizedTopics } from "../flow/state/identities.ts"

export interface NamingRules {
  readonly sourceAlias: string
  readonly targetAlias: string
  /** Other aliases that flows of the file use as the prefix of topics from the target. */
  readonly otherTargetAliases?: ReadonlyArray<string>
  /** Every cluster alias in the file. Only these count as prefixes, so a local "orders.v1" is not a remote topic. */
  readonly aliases: ReadonlySet<string>
  readonly policy: "default" | "identity"
  readonly separator: string
  readonly mapping: ReadonlyMap<string, string>
  /** Regular expressions that must match the whole name, as in MirrorMaker 2. */
  readonly include: ReadonlyArray<string>
  readonly exclude: ReadonlyArray<string>
  /** Source and target are the same cluster, so the flow could read its own output. */
  readonly sameCluster?: boolean
  /** The topics to which the transforms send the records of a target topic. Default: that topic. */
  readonly route?: (target: string) => ReadonlyArray<string>
  /** heartbeats.replication.enabled: heartbeat topics are mirrored regardless of the patterns. */
  readonly heartbeats?: boolean
  /** The topics that are only named like heartbeat topics. The set may grow. */
  readonly applicationTopics?: ReadonlySet<string>
}

/** Whether a source topic is mirrored. `reason` is for the log. */
export type TopicVerdict =
  | { readonly mirrored: true; readonly target: string }
  /**
   * `loop`: the patterns select the topic, but mirroring it would create a cycle. `origin`: its name on the target, if it
   * did come from there.
   */
  | { readonly mirrored: false; readonly loop: boolean; readonly reason: string; readonly origin?: string }

const unselected = (reason: string): TopicVerdict => ({ mirrored: false, loop: false, reason })
const looping = (reason: string) => ({ mirrored: false, loop: true, reason }) as const

/** An empty alias does not identify a cluster. */
const targetAliasesOf = ({ otherTargetAliases = [], targetAlias }: NamingRules): ReadonlyArray<string> =>
  [targetAlias, ...otherTargetAliases].filter((alias) => alias !== "")

/**
 * "A.B.topic" came through B and then A. Strips known aliases from the front until it has stripped the target's, and
 * returns the rest, which is the topic's name on the target. null: the topic did not come through the target.
 */
const originOnTarget = (topic: string, rules: NamingRules): string | null => {
  let rest = topic
  for (;;) {
    const prefix = [...rules.aliases].find((alias) => alias !== "" && rest.startsWith(`${alias}${rules.separator}`))
    if (prefix === undefined) return null
    rest = rest.slice(prefix.length + rules.separator.length)
    if (targetAliasesOf(rules).includes(prefix)) return rest
  }
}

/** Learns those that the direction has stored, or that `reverse` has given to it or taken from it. */
export const recallApplicationTopics = (flow: ResolvedFlow, records: ControlRecords): void => {
  const stored = listRecognizedTopics(records)
  learnApplicationTopics(flow, stored.filter((topic) => isHeartbeatTopic(flow, topic) && !flow.topicMapping.has(topic)))
}

/** Internal topics of onceover and MirrorMaker 2. MirrorMaker names its own with a dot or with the policy's separator. */
export const isMirrorState = (topic: string, separator: string): boolean =>
  topic.startsWith("__onceover_") ||
  [".", separator].some((between) =>
    topic.endsWith(topic.startsWith("mm2") ? `${between}internal` : `${between}checkpoints${between}internal`)
  )

/** The topics that are mirrored only if `topic.mapping` names them. */
export const isInternal = (topic: string, separator: string): boolean =>
  topic.startsWith("__") || topic.startsWith(".") || isMirrorState(topic, separator)

export const OWN_OUTPUT = "source and target are the same cluster, and the flow itself writes this topic"

export interface Naming {
  readonly verdict: (topic: string) => TopicVerdict
  /** The target topic's name, whether or not the patterns select the topic. */
  readonly targetName: (topic: string) => string
  /** True if `topic.mapping` names the topic. That overrides anything known about its origin. */
  readonly maps: (topic: string) => boolean
  /**
   * The source cluster's topics that the flow writes for a topic. Empty unless source and target are the same cluster. `verdict`
   * cannot recognize those that a RegexRouter names. `suffix` is that of a recreated topic (topicIds.ts).
   */
  readonly listOwnOutputs: (topic: string, suffix?: string) => ReadonlyArray<string>
}

/** The patterns were validated when the configuration was loaded. */
export const makeNaming = (rules: NamingRules): Naming => {
  const { mapping, policy, route = (target) => [target], separator, sourceAlias } = rules
  const include = compilePatterns(rules.include)
  const exclude = compilePatterns(rules.exclude)
  const prefix = `${sourceAlias}${separator}`
  const hasHeartbeats = (topic: string): boolean =>
    isHeartbeats(topic, separator) && rules.applicationTopics?.has(topic) !== true
  const targetName = (topic: string): string =>
    mapping.get(topic) ?? (policy === "identity" && !hasHeartbeats(topic) ? topic : `${prefix}${topic}`)
  const mappedTargets = new Set(mapping.values())
  const listOwnOutputs = (topic: string, suffix = ""): ReadonlyArray<string> =>
    rules.sameCluster === true ? route(targetName(topic) + suffix) : []
  /** Within one cluster: true if the flow writes this topic, or would mirror it onto itself. */
  const isOwnOutput = (topic: string): boolean =>
    rules.sameCluster === true &&
    (listOwnOutputs(topic).includes(topic) || mappedTargets.has(topic) ||
      (policy === "default" && topic.startsWith(prefix)))
  /** Heartbeat topics are prefixed under every policy, so the name shows whether one came through the target. */
  const heartbeatVerdict = (topic: string): TopicVerdict | null => {
    const forced = rules.heartbeats === true
    if (!(forced || policy === "identity") || !hasHeartbeats(topic) || mapping.has(topic)) return null
    const hops = `${separator}${topic.slice(0, -HEARTBEATS.length)}`
    const through = (rules.sameCluster === true ? [sourceAlias] : targetAliasesOf(rules))
      .find((alias) => hops.includes(`${separator}${alias}${separator}`))
    if (through !== undefined) return unselected(`its name shows that it came through "${through}"`)
    return forced ? { mirrored: true, target: targetName(topic) } : null
  }
  const verdict = (topic: string): TopicVerdict => {
    const heartbeat = heartbeatVerdict(topic)
    if (heartbeat !== null) return heartbeat
    if (isInternal(topic, separator) && !mapping.has(topic)) {
      return unselected("it is an internal topic; name it in topic.mapping to mirror it")
    }
    if (exclude?.test(topic)) return unselected("topics.exclude matches it")
    if (!include?.test(topic)) return unselected("no pattern of topics matches it")
    if (isOwnOutput(topic)) return looping(OWN_OUTPUT)
    // Under the default policy, a topic with the target's prefix came from there. Mirroring it back would be a loop.
    const origin = policy === "default" && !mapping.has(topic) ? originOnTarget(topic, rules) : null
    if (origin === null) return { mirrored: true, target: targetName(topic) }
    const reason =
      `its name shows that it came from "${rules.targetAlias}", the target of this flow, which has a topic ${origin}; name it in topic.mapping to mirror it anyway`
    return { ...looping(reason), origin }
  }
  return { verdict, targetName, maps: (topic) => mapping.has(topic), listOwnOutputs }
}

const listAliases = (config: ResolvedConfig, flow: ResolvedFlow) => {
  const { clusters, flows } = config
  const onward = flows.filter(({ source }) => isSameNode(config, source, flow.target))
  return {
    flows,
    otherTargetAliases: onward.map(({ sourceAlias }) => sourceAlias),
    aliases: new Set([...clusters.keys(), flow.targetAlias, ...flows.map(({ sourceAlias }) => sourceAlias)])
  }
}

/** A reload changes the file's other flows under a running flow (service/reload.ts). */
const followAliases = (config: ResolvedConfig, flow: ResolvedFlow) => {
  let known = listAliases(config, flow)
  return () => known = known.flows === config.flows ? known : listAliases(config, flow)
}

export const namingOf = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { sharesId, sourceId, targetId }: Pick<FlowClusters, "sharesId" | "sourceId" | "targetId">
): Naming => {
  const readAliases = followAliases(config, flow)
  return makeNaming({
    sameCluster: sourceId === targetId && sharesId !== true,
    route: (target) => listTargetNames(applyRouting(flow, { target })),
    sourceAlias: flow.sourceAlias,
    targetAlias: flow.targetAlias,
    get otherTargetAliases() {
      return readAliases().otherTargetAliases
    },
    get aliases() {
      return readAliases().aliases
    },
    policy: flow.replicationPolicy,
    separator: flow.replicationPolicySeparator,
    mapping: flow.topicMapping,
    include: flow.topics,
    exclude: flow.topicsExclude,
    heartbeats: flow.offsets.heartbeatsMirrored,
    applicationTopics: listApplicationTopics(flow)
  })
}

/**
 * Returns a test for the source topics that the file selects. It needs no cluster. The control topic may list others: those of
 * an earlier version of the file, or of another file that has the same flow name.
 */
export const makeFileFilter = (config: ResolvedConfig, flow: ResolvedFlow): (topic: string) => boolean => {
  const { verdict } = namingOf(config, flow, { sourceId: "source", targetId: "target" })
  return (topic) => {
    const found = verdict(topic)
    return found.mirrored || found.loop
  }
}

/** The topic is on the target. `separator` is replication.policy.separator. */
export const checkpointsTopic = (source: string, separator: string): string =>
  `${source}${separator}checkpoints${separator}internal`

/** `other` is the alias of the flow's cluster that does not have the topic. */
export const offsetSyncsTopic = (other: string, separator: string): string =>
  `mm2-offset-syncs${separator}${other}${separator}internal`
