/**
 * The one table of the ACLs that a flow needs, from its first run to `retire`. `check --print-acls` grants every row, and `check`
 * tests the rows that have a consequence (checkAcls.ts). docs/guides/security.md explains them.
 *
 * Pure: a principal without ACLs cannot list anything, so only the file is used.
 */
import { adminSettings, sourceSettings, targetSettings } from "../../../config/clients.ts"
import type { OffsetStore } from "../../../config/mm2/offsetStores.ts"
import { oppositeOf, whyIrreversible } from "../../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { CONSUMER_OFFSETS } from "../../../kafka/admin/clusterIdentity.ts"
import { controlTopicName } from "../../../flow/control/controlLog.ts"
import { leaderGroupId } from "../../../flow/control/leader.ts"
import { historyTopicName } from "../../../offsets/historyTopic.ts"
import { offsetsTopicName } from "../../../offsets/offsetsTopic.ts"
import { CLUSTER_NAME, type MissingAcl } from "../../../sync/acls/missingAcls.ts"
import { listOppositeFlows, toKeptPrefix } from "../../../sync/groups/originOffsets.ts"
import { checkpointsTopic, namingOf, offsetSyncsTopic } from "../../../topics/naming.ts"
import { expectsPartner } from "../../../topics/twoWayPairs.ts"
import { HEARTBEATS } from "../../../flow/heartbeatTopics.ts"
import { applyRouting, listTargetNames } from "../../../mirror/transforms/routed.ts"
import { ledgerTopicName } from "../../../txn/ledger/ledgerTopic.ts"
import { principalOf } from "../../../kafka/wire/security/principal.ts"
import { type NamePattern, toLiteralName, toNamePatterns, toPrefix } from "../../../sync/acls/namePatterns.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"

/** The reader connects to the source. The writer produces and consumes on the target, and the admin alters it. */
export type FlowClient = "reader" | "writer" | "admin"

type Patterns = ReadonlyArray<NamePattern>

/** What the file's patterns select. A grant covers the patterns, and `check` tests the names that the clusters have. */
export type SelectedNames = "source topics" | "target topics" | "synced groups" | "synced share groups"

export interface AclRequirement {
  readonly client: FlowClient
  readonly resource: MissingAcl["resource"]
  readonly names: Patterns | SelectedNames
  readonly operations: ReadonlyArray<string>
  /** What happens without it. Null if the running flow does not need it, or if another part of `check` tests it. */
  readonly consequence: string | null
}

/** How the flow would run now, which changes only the consequences. Both are null if it would not run. */
export interface EffectiveGuarantee {
  readonly guarantee: "exactly-once" | "at-least-once" | null
  readonly binding: string | null
}

export interface MirrorGrant extends NamePattern {
  /** The cluster's alias. */
  readonly cluster: string
  /** Null if only the brokers know it. */
  readonly principal: string | null
  readonly resource: MissingAcl["resource"]
  readonly operation: string
}

type Requirements = ReadonlyArray<AclRequirement>

export const NO_PRODUCER =
  "no records are written. From Kafka 2.8, WRITE on any topic suffices; with MSK IAM, allow WriteDataIdempotently"

export const NO_TRANSACTIONS = "no records are written, because the flow's transactions fail"

const CLUSTER = [toLiteralName(CLUSTER_NAME)]
const EVERY_NAME = [toPrefix("")]

const when = <A>(isNeeded: boolean, ...items: ReadonlyArray<A>): ReadonlyArray<A> => isNeeded ? items : []

const testedIf = (isUsed: boolean, consequence: string): string | null => isUsed ? consequence : null

const requireOf =
  (client: FlowClient) =>
  (
    resource: AclRequirement["resource"],
    names: AclRequirement["names"],
    operations: ReadonlyArray<string>,
    consequence: string | null = null
  ): AclRequirement => ({ client, resource, names, operations, consequence })

const reader = requireOf("reader")
const writer = requireOf("writer")
const admin = requireOf("admin")

const requireMirroredTopics = (flow: ResolvedFlow): Requirements => {
  const { control, offsets } = flow
  const unsyncedGroups = "group offsets are not synced (sync.group.offsets.enabled)"
  const unsyncedConfigs = testedIf(control.syncSettings, "topic configs are not synced (sync.topic.configs.enabled)")
  const unknownConfigs = `new target topics ${
    control.syncSettings ? "are not created" : "get the target's default configs"
  }`
  return [
    reader("TOPIC", "source topics", ["READ"], "the topic is not mirrored"),
    reader("TOPIC", "source topics", ["DESCRIBE_CONFIGS"], unknownConfigs),
    writer("TOPIC", "target topics", ["WRITE"], "no records are written"),
    writer("TOPIC", "target topics", offsetModeOf(flow).targetOperations, "partitions may be blocked (offsets: equal)"),
    writer("TOPIC", "target topics", ["READ"], testedIf(offsets.map && offsets.syncGroups, unsyncedGroups)),
    writer("TOPIC", "target topics", ["DESCRIBE_CONFIGS"]),
    writer("CLUSTER", CLUSTER, ["IDEMPOTENT_WRITE"], NO_PRODUCER),
    admin("TOPIC", "target topics", ["CREATE"]),
    admin("TOPIC", "target topics", ["ALTER"], "partitions are not added to match the source"),
    admin("TOPIC", "target topics", ["DESCRIBE_CONFIGS"], unsyncedConfigs),
    ...when(
      (flow.reverses ?? flow).control.syncSettings,
      admin("TOPIC", "target topics", ["ALTER_CONFIGS"], unsyncedConfigs)
    ),
    ...when(
      control.syncTopicDeletes,
      admin("TOPIC", "target topics", ["DELETE"], "topic deletions are not synced (sync.topic.deletes)"),
      admin("TOPIC", [toPrefix(controlTopicName(""))], ["READ"]),
      reader(
        "TOPIC",
        [toLiteralName(CONSUMER_OFFSETS)],
        ["DESCRIBE"],
        "a deleted topic's copy is kept unless another topic shows that the source was not rebuilt (sync.topic.deletes)"
      )
    )
  ]
}

/** `retire` looks for all internal topics, whichever of them the flow uses. */
const requireInternalTopic = (topic: string, unusable: string | null, untrimmed: string | null): Requirements => {
  const names = [toLiteralName(topic)]
  return [
    writer("TOPIC", names, ["READ", "WRITE"], unusable),
    admin("TOPIC", names, ["CREATE"], unusable),
    writer("TOPIC", names, ["DELETE"], untrimmed),
    admin("TOPIC", names, ["DELETE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"])
  ]
}

const listTransactionalIds = (flow: ResolvedFlow): Patterns => [toPrefix(`onceover.${flow.name}`)]

const requireLedger = (flow: ResolvedFlow, { binding, guarantee }: EffectiveGuarantee): Requirements => {
  const { bindings, isTransactional } = offsetModeOf(flow)
  const isUsed = isTransactional && bindings.includes("ledger")
  const fallback = binding === "ledger" ? null : "exactly-once is unavailable without the ledger"
  const topic = ledgerTopicName(flow.name)
  const uncorrected = testedIf(isUsed, fallback ?? "the ledger's topic configs cannot be corrected")
  return [
    ...requireInternalTopic(
      topic,
      testedIf(isUsed, fallback ?? NO_TRANSACTIONS),
      testedIf(isUsed, "the ledger grows without bound")
    ),
    ...when(
      isTransactional,
      admin("TOPIC", [toLiteralName(topic)], ["DESCRIBE_CONFIGS", "ALTER_CONFIGS"], uncorrected),
      writer(
        "TRANSACTIONAL_ID",
        listTransactionalIds(flow),
        ["WRITE"],
        testedIf(guarantee === "exactly-once", NO_TRANSACTIONS)
      )
    )
  ]
}

/** The source's login sends the acknowledgements. The binding needs one cluster, which a file shows only by equal addresses. */
const requireKip1289 = (config: ResolvedConfig, flow: ResolvedFlow): Requirements => {
  const { bindings, isTransactional } = offsetModeOf(flow)
  const [from, to] = [sourceSettings, targetSettings].map((select) => String(select(config, flow)["bootstrap.servers"]))
  const isPossible = isTransactional && bindings.includes("kip-1289") && flow.groupProtocol.value === "share" &&
    from === to
  return when(isPossible, reader("TRANSACTIONAL_ID", listTransactionalIds(flow), ["WRITE"]))
}

const requireOwnResources = (flow: ResolvedFlow, effective: EffectiveGuarantee): Requirements => {
  const hasMap = offsetModeOf(flow).storesMap && flow.offsets.map && effective.guarantee !== null
  const group = [toLiteralName(flow.groupId)]
  const leaderGroup = [toLiteralName(leaderGroupId(flow.name))]
  const unset = "the share group's configs cannot be set to the values that mirroring needs"
  return [
    reader("GROUP", group, ["READ", "DELETE"]),
    ...when(flow.groupProtocol.value === "share", reader("GROUP", group, ["DESCRIBE_CONFIGS", "ALTER_CONFIGS"], unset)),
    ...requireLedger(flow, effective),
    ...requireInternalTopic(
      offsetsTopicName(flow.name),
      testedIf(hasMap, "there is no offset map (offset.map.enabled)"),
      testedIf(hasMap, "the offset map grows without bound")
    ),
    ...requireInternalTopic(
      historyTopicName(flow.name),
      testedIf(hasMap, "groups that lag far behind read some records again"),
      testedIf(hasMap, "the offset map's history outlasts the mirrored records")
    ),
    ...requireInternalTopic(
      controlTopicName(flow.name),
      "the flow forgets its state when it stops, and no command reaches it",
      null
    ),
    writer("GROUP", leaderGroup, ["READ"], "no leader can be elected, so every process runs the control tasks"),
    admin("GROUP", leaderGroup, ["DELETE"])
  ]
}

const requireEmittedTopics = (
  { control, deadLetter, offsets, sourceAlias, targetAlias }: ResolvedFlow
): Requirements => {
  const { heartbeats, heartbeatsAt, internalSeparator, map, offsetSyncs, offsetSyncsAt } = offsets
  const onSource = (topic: string, consequence: string | null): Requirements => [
    reader("TOPIC", [toLiteralName(topic)], ["WRITE", "CREATE"], consequence),
    reader("CLUSTER", CLUSTER, ["IDEMPOTENT_WRITE"], consequence && "heartbeats and offset syncs are not written")
  ]
  const onTarget = (topic: string, consequence: string | null): Requirements => [
    writer("TOPIC", [toLiteralName(topic)], ["WRITE"], consequence),
    admin("TOPIC", [toLiteralName(topic)], ["CREATE"], consequence),
    admin("TOPIC", [toLiteralName(topic)], ["DESCRIBE"])
  ]
  const noHeartbeats = "the topic is not written (emit.heartbeats.enabled)"
  const noSyncs = testedIf(map, "the topic is not written (emit.offset-syncs.enabled)")
  const noCheckpoints = testedIf(map, "the topic is not written (emit.checkpoints.enabled)")
  const expiringLetters = "dead-letter records may expire before their source records (sync.topic.configs.enabled)"
  const syncs = offsetSyncsAt === "source"
    ? onSource(offsetSyncsTopic(targetAlias, internalSeparator), noSyncs)
    : onTarget(offsetSyncsTopic(sourceAlias, internalSeparator), noSyncs)
  return [
    ...when(heartbeats && heartbeatsAt !== "target", ...onSource(HEARTBEATS, noHeartbeats)),
    ...when(heartbeats && heartbeatsAt !== "source", ...onTarget(HEARTBEATS, noHeartbeats)),
    ...when(offsetSyncs, ...syncs),
    ...when(offsets.checkpoints, ...onTarget(checkpointsTopic(sourceAlias, internalSeparator), noCheckpoints)),
    ...deadLetter === null ? [] : [
      ...onTarget(deadLetter.topic, "dead-letter records cannot be written (errors.deadletterqueue.topic.name)"),
      writer("TOPIC", [toLiteralName(deadLetter.topic)], ["READ"]),
      ...when(
        control.syncSettings,
        admin("TOPIC", [toLiteralName(deadLetter.topic)], ["ALTER_CONFIGS"], expiringLetters)
      )
    ]
  ]
}

/** Brokers silently omit what a principal may not describe, and `promote` must account for everything. */
const requireListing = (client: typeof reader): Requirements => [
  client("CLUSTER", CLUSTER, ["DESCRIBE", "DESCRIBE_CONFIGS"]),
  client("TOPIC", EVERY_NAME, ["DESCRIBE"]),
  client("GROUP", EVERY_NAME, ["DESCRIBE"]),
  client("TRANSACTIONAL_ID", EVERY_NAME, ["DESCRIBE"]),
  client("TOPIC", [toPrefix(controlTopicName("")), toPrefix(ledgerTopicName(""))], ["READ"])
]

export const UNREADABLE_GROUPS = "group offsets cannot be read"

const requireFailover = ({ offsets: { checkpoints, map, syncGroups } }: ResolvedFlow): Requirements => {
  const early = "the share group starts some partitions at the earliest offset (sync.group.offsets.enabled)"
  const unsynced = "the group's offsets are not synced (sync.group.offsets.enabled)"
  return [
    ...[reader, writer, admin].flatMap(requireListing),
    ...when(map && (syncGroups || checkpoints), reader("GROUP", "synced groups", ["DESCRIBE"], UNREADABLE_GROUPS)),
    reader("GROUP", "synced share groups", ["DESCRIBE_CONFIGS"], testedIf(map && syncGroups, early)),
    ...when(map, writer("GROUP", "synced groups", ["READ"], testedIf(syncGroups, unsynced)))
  ]
}

/** In a two-way mirror, a flow keeps on its source the offsets of the groups that read its copies. */
const requireOriginOffsets = (config: ResolvedConfig, flow: ResolvedFlow): Requirements =>
  listOppositeFlows(config, flow).filter(({ offsets }) => offsets.syncGroups).flatMap((other) => [
    reader("GROUP", [toPrefix(toKeptPrefix(other))], ["READ"]),
    ...[reader, writer].map((client) => client("GROUP", other.offsets.groups.flatMap(toNamePatterns), ["DESCRIBE"]))
  ])

/** The groups of a two-way topic are synced with the partner's offset map. A guard tests that, once the partner is known. */
const requirePartnerMaps = (config: ResolvedConfig, flow: ResolvedFlow): Requirements => {
  const inFile = listOppositeFlows(config, flow).filter(() => flow.control.provenance && flow.offsets.map)
  const keepsNames = flow.replicationPolicy === "identity" || flow.topicMapping.size > 0
  const names = [offsetsTopicName, historyTopicName].flatMap((nameOf) =>
    expectsPartner(flow) ? [toPrefix(nameOf(""))] : inFile.map(({ name }) => toLiteralName(nameOf(name)))
  )
  return when(keepsNames && flow.reverses === undefined && names.length > 0, reader("TOPIC", names, ["READ"]))
}

const requireAclChanges = ({ control }: ResolvedFlow): Requirements => {
  const unsynced = "ACLs are not synced (sync.topic.acls.enabled)"
  const unblocked = "writes to the standby are not blocked"
  return [
    ...when(
      control.syncAcls,
      reader("CLUSTER", CLUSTER, ["DESCRIBE"], unsynced),
      admin("CLUSTER", CLUSTER, ["DESCRIBE", "ALTER"], unsynced)
    ),
    ...when(
      control.isStandbyReadOnly,
      ...[reader, admin].map((client) => client("CLUSTER", CLUSTER, ["ALTER"], unblocked))
    )
  ]
}

const requireTakeOver = ({ offsets, sourceAlias }: ResolvedFlow, store: OffsetStore): Requirements => {
  const topics = [
    store.offsetsTopic,
    store.connectorOffsetsTopic ?? [],
    store.shared?.statusTopics ?? [],
    checkpointsTopic(sourceAlias, offsets.internalSeparator)
  ]
  return [
    writer("TOPIC", topics.flat().map(toLiteralName), ["READ"]),
    writer("GROUP", [toLiteralName(store.workerGroup)], ["DESCRIBE"])
  ]
}

/** Lists what one direction of a flow needs. */
export const listRequirements = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  effective: EffectiveGuarantee = { guarantee: null, binding: null }
): Requirements => [
  ...requireMirroredTopics(flow),
  ...requireOwnResources(flow, effective),
  ...requireKip1289(config, flow),
  ...requireEmittedTopics(flow),
  ...when(flow.isFailoverEnabled, ...requireFailover(flow)),
  ...requireOriginOffsets(config, flow),
  ...when(flow.isFailoverEnabled, ...requirePartnerMaps(config, flow)),
  ...requireAclChanges(flow)
]

const listTargetPatterns = (config: ResolvedConfig, flow: ResolvedFlow, sources: Patterns): Patterns => {
  const { targetName } = namingOf(config, flow, { sourceId: "source", targetId: "target" })
  const route = (target: string): Patterns => listTargetNames(applyRouting(flow, { target })).map(toLiteralName)
  const targets = [
    // Only a whole name can be routed. check/printAcls.ts warns of the rest.
    ...sources.flatMap(({ isPrefix, name }) => isPrefix ? [toPrefix(targetName("") + name)] : route(targetName(name))),
    ...flow.topicMapping.values().flatMap(route)
  ]
  // A recreated topic gets a numbered target topic.
  return flow.control.onTopicRecreated === "new-topic" ? targets.map(({ name }) => toPrefix(name)) : targets
}

const listSelectedPatterns = (config: ResolvedConfig, flow: ResolvedFlow): Record<SelectedNames, Patterns> => {
  const sources = [...flow.topics, ...when(flow.offsets.heartbeatsMirrored, HEARTBEATS)].flatMap(toNamePatterns)
  const groups = flow.offsets.groups.flatMap(toNamePatterns)
  return {
    "source topics": sources,
    "target topics": listTargetPatterns(config, flow, sources),
    "synced groups": groups,
    // The kafka-acls.sh of a cluster without share groups rejects the operations on a group's configs.
    "synced share groups": flow.groupProtocol.value === "share" ? groups : []
  }
}

const toGrants = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  requirements: Requirements
): ReadonlyArray<MirrorGrant> => {
  const selected = listSelectedPatterns(config, flow)
  const grantees = {
    reader: { cluster: flow.source, principal: principalOf(sourceSettings(config, flow)) },
    writer: { cluster: flow.target, principal: principalOf(targetSettings(config, flow)) },
    admin: { cluster: flow.target, principal: principalOf(adminSettings(config, flow, "target")) }
  }
  return requirements.flatMap(({ client, names, operations, resource }) =>
    (typeof names === "string" ? selected[names] : names).flatMap((pattern) =>
      operations.map((operation) => ({ ...grantees[client], resource, operation, ...pattern }))
    )
  )
}

/** The grants for both directions, which may repeat and imply each other. `stores`: where a MirrorMaker 2 file's offsets are. */
export const listRequiredGrants = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  stores: ReadonlyArray<OffsetStore>
): ReadonlyArray<MirrorGrant> => {
  const directions = whyIrreversible(flow) === null ? [flow, oppositeOf(flow)] : [flow]
  const store = stores.find(({ source, target }) => source === flow.source && target === flow.target)
  return [
    ...directions.flatMap((direction) => toGrants(config, direction, listRequirements(config, direction))),
    ...store === undefined ? [] : toGrants(config, flow, requireTakeOver(flow, store))
  ]
}
