/** The settings of a first file that depend on what the clusters offer. */
import { Effect } from "effect"
import { oppositeOf, whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { GroupProtocol } from "../../config/flowSettings.ts"
import { fetchAcls } from "../../sync/acls/aclRequests.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { describeFinding } from "../../flow/findings/finding.ts"
import { knownOr, type Observed, toKnown, toUnknown } from "../../flow/findings/observed.ts"
import type { UnmetRequirement } from "../../flow/requirements.ts"
import { shareGroupConfigs } from "../../progress/start/group/prepareShareGroup.ts"
import { prepareGroup } from "../../share/groupConfig.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { metadata } from "../../kafka/wire/messages/metadata.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { MARKER_RISK } from "../../checks/failover/markerClients.ts"
import {
  findSourceWithoutTransactions,
  listWithoutTopicIds,
  reportMissingTopicIds
} from "../session/preview/checkFailback.ts"
import { inStep } from "../progress.ts"
import { checkMarkerClients } from "../session/preview/checkClients.ts"
import { whyAclsAreFixed } from "../../sync/acls/fixedAcls.ts"
import { type FilePart, type Line, NO_PART } from "./firstFile.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { BindingChoice } from "../../txn/binding.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { readOtherFlows } from "../../topics/otherFlows.ts"
import { dropFinalPeriod } from "../../util/text.ts"

/** The most record locks that brokers allow a partition by default. */
const RECORD_LOCKS = 4_000
/** If a partition's locks allow fewer records per second than this, they limit the flow before its CPU does. */
const MIN_SHARE_RATE = 40_000

/** A record stays locked for up to two round trips to the source and four to the target. Null if that is no limit. */
const describeLockLimit = (sourceMs: number, targetMs: number): string | null => {
  const rate = Math.round(RECORD_LOCKS * 1000 / (2 * sourceMs + 4 * targetMs))
  return rate >= MIN_SHARE_RATE
    ? null
    : `A round trip takes ${sourceMs} ms to the source and ${targetMs} ms to the target, so in share mode ` +
      `record locks would limit a partition to about ${rate} records per second.`
}

const measureRoundTripMs = Effect.fnUntraced(function*(cluster: Cluster) {
  const startedMs = yield* nowMs
  yield* cluster.retrying(cluster.request({ kind: "any" }, metadata, { topics: [], allowAutoTopicCreation: false }))
  return Math.round((yield* nowMs) - startedMs)
})

const MIN_SAMPLES = 8
const MEASURING_MS = 4_000

/**
 * Load and new connections only add time, so one fast request to each cluster shows that it is near. A busy machine delays many
 * requests in a row, so a cluster counts as distant only if none has been fast for some seconds.
 */
const measureLockLimit = Effect.fnUntraced(function*({ source, target }: FlowClusters) {
  const deadlineMs = (yield* nowMs) + MEASURING_MS
  let [sourceMs, targetMs] = [Infinity, Infinity]
  for (let samples = 1;; samples++) {
    sourceMs = Math.min(sourceMs, yield* measureRoundTripMs(source))
    targetMs = Math.min(targetMs, yield* measureRoundTripMs(target))
    const limit = describeLockLimit(sourceMs, targetMs)
    if (limit === null || (samples >= MIN_SAMPLES && (yield* nowMs) >= deadlineMs)) return limit
  }
}, inStep("measuring the round trips"))

/** Brokers with this share.version have every group config that share mode sets. */
const CONFIGURABLE_SHARE_VERSION = 2

/** Before its grants, the mirror cannot try the configs out. Those grants will allow it to set them. */
const whyNoShareGroup = Effect.fnUntraced(function*(source: Cluster, flow: ResolvedFlow, needsGrants: boolean) {
  const version = (yield* source.retrying(source.features)).get("share.version") ?? 0
  if (version === 0) return "The source has no share groups."
  if (needsGrants) {
    return version >= CONFIGURABLE_SHARE_VERSION
      ? null
      : `Share mode needs group configs that a source with share.version=${version} may lack.`
  }
  const [denied] = (yield* prepareGroup({ cluster: source, ...shareGroupConfigs(flow), mode: "validate" })).warnings
  return denied === undefined
    ? null
    : `Share mode needs the group config ${denied.key}, which the source does not let onceover set.`
})

/** A broker keeps state for each partition of a share group, even an idle one. bench/tables.md has the cost. */
const MAX_SHARE_PARTITIONS_PER_BROKER = 2_000

const describeBrokerLoad = (partitions: number, brokers: number): string | null =>
  partitions <= MAX_SHARE_PARTITIONS_PER_BROKER * brokers
    ? null
    : `A source broker leads about ${
      Math.round(partitions / brokers)
    } of the partitions, and a share group would cost it more CPU time.`

interface SourceView {
  /** The mirror may not use the flow's group yet, in either mode. */
  readonly needsGrants: boolean
  /** The selected partitions that the mirror can see. */
  readonly partitions: number
  readonly unmet: ReadonlyArray<UnmetRequirement>
  /** Why the target rules share mode out, or null. */
  readonly barred: string | null
}

const whyNotShareMode = Effect.fnUntraced(
  function*(clusters: FlowClusters, flow: ResolvedFlow, { barred, needsGrants, partitions, unmet }: SourceView) {
    const { source } = clusters
    if (offsetModeOf(flow).name === "equal") return "Equal offsets need consumer mode."
    const obstacle = unmet.find(({ feature }) => feature === "share-mode")
    if (obstacle !== undefined) return `Share mode is not used, because ${obstacle.finding.message}.`
    if (barred !== null) return `Share mode needs topics that the target rejects: ${dropFinalPeriod(barred)}.`
    return (yield* whyNoShareGroup(source, flow, needsGrants)) ??
      describeBrokerLoad(partitions, (yield* source.retrying(source.brokers)).length) ??
      (yield* measureLockLimit(clusters))
  }
)

export const chooseMode = Effect.fnUntraced(
  function*(clusters: FlowClusters, flow: ResolvedFlow, view: SourceView) {
    const obstacle = yield* whyNotShareMode(clusters, flow, view)
    const mode: GroupProtocol = obstacle === null ? "share" : "consumer"
    return { mode, reason: obstacle ?? "The source has share groups, so workers can outnumber partitions." }
  }
)

/** Only the operator can choose between a restart of the brokers and a weaker guarantee. */
export const warnOfTransactions = (unmet: ReadonlyArray<UnmetRequirement>): FilePart => ({
  lines: [],
  warnings: unmet.filter(({ feature }) => feature === "transactions")
    .map(({ finding }) => `the flow cannot run yet, because ${describeFinding(finding)}`)
})

/** Once a flow has run, its markers stay in the copies. */
export const warnOfClients = Effect.fnUntraced(
  function*(source: Cluster, flow: ResolvedFlow, topics: ReadonlyArray<string>): Effect.fn.Return<FilePart> {
    if (!offsetModeOf(flow).isTransactional || !flow.isFailoverEnabled) return NO_PART
    const { findings, hasUnknown } = yield* checkMarkerClients(source, flow, topics, new Map())
    const risk = `the client ids do not show every group's library, and ${MARKER_RISK}. ` +
      "If an application uses one of them, consider --offsets equal"
    return { lines: [], warnings: [...findings.map(describeFinding), ...hasUnknown ? [risk] : []] }
  }
)

/** Before its grants, the mirror cannot try the ledger out. Those grants will allow it to create the ledger. */
export const warnOfFallback = (choice: BindingChoice, needsGrants: boolean): FilePart => {
  if (choice.effective !== "at-least-once" || needsGrants) return NO_PART
  const reasons = choice.reasons.map(({ binding, reason }) => `${binding}: ${reason}`)
  return { lines: [], warnings: [`the flow would run at-least-once: ${reasons.join("; ")}`] }
}

const HEADER = "provenance.header.enabled"

/** `reverse` prevents loops with cuts. Only the header can stop a loop through another flow, such as one that replaces `reverse`. */
export const chooseHeader = Effect.fnUntraced(function*(
  clusters: FlowClusters,
  flow: ResolvedFlow,
  topics: ReadonlyArray<string>
): Effect.fn.Return<FilePart, WireError> {
  if (whyIrreversible(flow) !== null) return NO_PART
  const withoutIds = yield* listWithoutTopicIds(clusters)
  if (withoutIds.length > 0) {
    const comment =
      "A cluster has no topic ids, so onceover reverse will not work. A second flow can mirror back only with this header."
    return {
      lines: [[HEADER, true, comment]],
      warnings: [describeFinding(reportMissingTopicIds(flow, withoutIds, true))]
    }
  }
  const others = yield* readOtherFlows(clusters.source, { except: [oppositeOf(flow).name] })
  const [inbound] = topics.flatMap((topic) => others.routes.get(topic) ?? [])
  if (inbound === undefined) {
    const comment = "Records arrive unchanged, and onceover reverse needs no header. " +
      "Turn it on before the first run if another flow will mirror these topics back, as in an active/active pair or a ring."
    const warnings = others.unread.slice(0, 1).map(({ reason }) =>
      `if another flow mirrors into the source's topics, set ${HEADER}: true. That could not be checked, because ${reason}`
    )
    return { lines: [[HEADER, false, comment]], warnings }
  }
  return {
    lines: [[HEADER, true, `Flow ${inbound.flow} mirrors into the source's topics, so records could loop.`]],
    warnings: [
      `flow ${inbound.flow} mirrors into the source's topics. To fail back, run onceover reverse with that flow's file instead. ` +
      `To mirror both ways at once, both flows need ${HEADER}: true`
    ]
  }
})

export const warnOfFailback = Effect.fnUntraced(function*(source: Cluster, flow: ResolvedFlow) {
  const findings = whyIrreversible(flow) === null ? yield* findSourceWithoutTransactions(flow, source) : []
  return { lines: [], warnings: findings.map(describeFinding) } satisfies FilePart
})

/** A denied request proves it too, and on the first day the mirror has no ACLs. */
const checkAuthorizer = (cluster: Cluster): Effect.Effect<Observed<boolean>, WireError> =>
  orIfDenied(Effect.map(fetchAcls(cluster), (acls) => acls !== null), true).pipe(
    Effect.map(toKnown),
    // Hosted services without ACLs reject the request in their own ways.
    Effect.catchTag(
      "BrokerError",
      ({ message }) =>
        Effect.succeed(toUnknown(`whether "${cluster.name}" has ACLs could not be determined: ${message}`))
    )
  )

const ALL_ACLS: Line = [
  "sync.acls",
  "all",
  "Copies the applications' ACLs on topics, groups and transactional ids, including WRITE, so that they work after promote. " +
  "onceover check lists each ACL before run creates it."
]

const READ_ONLY: Line = [
  "standby.read.only",
  true,
  "Denies applications WRITE on the standby's topics; a planned promote moves these ACLs to the old primary. " +
  "A blocked producer gets an authorization error, which is not retried: one that ignores errors drops its records."
]

const IAM_ADVICE = "Give the applications their access in its policies, which onceover neither copies nor checks"

const NO_ACL_SYNC: Line = [
  "sync.topic.acls.enabled",
  false,
  "Kafka's ACLs do not apply to IAM logins. If applications log in to the target without IAM, replace this with sync.acls: all."
]

const FIXED_ACLS: Line = ["sync.topic.acls.enabled", false, "The target does not let Kafka clients change ACLs."]

const leaveStandbyWritable = (reason: string): FilePart => ({
  lines: [ALL_ACLS, ["standby.read.only", false, `Applications can write to the standby: ${reason}.`]],
  warnings: [`applications will be able to write to the standby (standby.read.only): ${reason}`]
})

export const chooseAccess = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  { source, target }: FlowClusters
): Effect.fn.Return<FilePart, WireError> {
  if (!flow.control.syncAcls) return NO_PART
  if (target.usesIam) {
    return { lines: [NO_ACL_SYNC], warnings: [`IAM decides who may use the copies on "${flow.target}". ${IAM_ADVICE}`] }
  }
  const authorizers = yield* Effect.forEach([source, target], checkAuthorizer)
  if (!authorizers.every((one) => knownOr(one, true))) return NO_PART
  const unknown = authorizers.find((one) => !one.isKnown)
  if (unknown !== undefined) {
    const advice = "If both clusters have ACLs, add sync.acls: all and standby.read.only: true to the flow"
    return { lines: [], warnings: [`${unknown.reason}. ${advice}`] }
  }
  const whyNotCopied = yield* whyAclsAreFixed(target)
  if (whyNotCopied !== null) {
    const warning = `"${flow.target}" does not let Kafka clients change ACLs (${whyNotCopied}). ` +
      "Give the applications their access with the service's own tools. onceover check lists the ACLs that they lack"
    return { lines: [FIXED_ACLS], warnings: [warning] }
  }
  if (source.usesIam) {
    return leaveStandbyWritable(`promote would move the write blocks to "${flow.source}", where IAM decides`)
  }
  return (yield* whyAclsAreFixed(source)) === null
    ? { lines: [ALL_ACLS, READ_ONLY], warnings: [] }
    : leaveStandbyWritable(
      `promote would move the write blocks to "${flow.source}", which does not let Kafka clients change ACLs`
    )
})
