/** The part of a snapshot that shows whether the applications could log in and work on the target. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { AclFacts } from "../../sync/acls/aclPlan.ts"
import { mayAlterAcls } from "../../sync/acls/aclRequests.ts"
import { type AclContext, readSourceAcls, readTargetAcls, type SourceAcls } from "../../sync/acls/aclState.ts"
import { type ClientQuota, fetchQuotas, fetchScramUsers, type ScramUsers } from "../../sync/acls/logins.ts"
import { proveSourceOpen } from "../../sync/acls/openSource.ts"
import type { FlowSide } from "../../sync/acls/identity.ts"
import { mayBeOpenByDefault } from "../../sync/acls/resources.ts"
import { readTargetActivity } from "../../sync/acls/targetActivity.ts"
import type { AclRoute } from "../../sync/acls/topicCopies.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { knownOr, observe, type Observed, toKnown } from "../../flow/findings/observed.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import { namingOf } from "../../topics/naming.ts"
import { resolveTopics } from "../../topics/refreshTopics.ts"
import type { RoutedTopic } from "../../mirror/transforms/routed.ts"
import type { SnapshotContext } from "./context.ts"
import { addListedNames } from "./listedNames.ts"
import type { ReadingGroup } from "./openResources.ts"
import type { FlowReader } from "./reader.ts"

export type OnBothSides<A> = Readonly<Record<FlowSide, A>>

export interface ComparedAcls {
  /** Null if the source has no authorizer. */
  readonly source: SourceAcls | null
  /** Null if the target has no authorizer. */
  readonly facts: AclFacts | null
  /** Whether the mirror has ALTER on the cluster. */
  readonly mayAlter: OnBothSides<boolean>
  /** The source may have allow.everyone.if.no.acl.found. */
  readonly maySourceBeOpen: boolean
}

export interface AccessSnapshot {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly records: ControlRecords
  /** The topics that are assessed. */
  readonly topics: ReadonlyArray<AclRoute & RoutedTopic>
  /** The groups that move. Empty if they could not be listed. */
  readonly groups: ReadonlyArray<ReadingGroup>
  readonly acls: Observed<ComparedAcls>
  readonly users: Observed<OnBothSides<ScramUsers>>
  readonly quotas: Observed<OnBothSides<ReadonlyArray<ClientQuota>>>
}

/** Lists all of the flow's topics, whatever a command's scope: one ACL may match topics inside and outside it. */
export const openAclContext = Effect.fnUntraced(
  function*({ config, controlLog, flow }: FlowReader, clusters: FlowClusters) {
    const connected = { config, flow, clusters, controlLog, naming: namingOf(config, flow, clusters) }
    const { naming, topics } = yield* findManagedTargets(connected, (yield* resolveTopics(connected)).topics)
    const context: AclContext = { config, flow, clusters, controlLog, naming, topics }
    return context
  }
)

const readAcls = Effect.fnUntraced(function*(reader: FlowReader, clusters: FlowClusters) {
  const { config, controlLog, flow } = reader
  const source = yield* readSourceAcls(clusters.source, flow, controlLog.read)
  const target = yield* readTargetAcls({ config, flow, clusters })
  const mayAlter = {
    source: source !== null && (yield* mayAlterAcls(clusters.source)),
    target: target !== null && (yield* mayAlterAcls(clusters.targetAdmin))
  }
  const maySourceBeOpen = source !== null && (yield* mayBeOpenByDefault(clusters.source, source.acls))
  const compared: ComparedAcls = { source, facts: null, mayAlter, maySourceBeOpen }
  if (target === null) return compared
  const { naming, topics } = yield* openAclContext(reader, clusters)
  const activity = yield* readTargetActivity({ config, flow, clusters, controlLog }, source, target)
  // They are read after the ACLs, so that they include every block and copy that was listed.
  const stored = yield* controlLog.read
  const records = yield* addListedNames(clusters.targetAdmin, flow, stored, {
    source: source?.acls ?? [],
    target: target.acls
  })
  const access = source && { acls: source.acls, mayBeOpen: target.mayBeOpen && maySourceBeOpen }
  const isSourceProvenOpen = yield* proveSourceOpen(clusters.source, access, records, topics)
  return {
    ...compared,
    facts: { config, flow, naming, topics, records, source, maySourceBeOpen, isSourceProvenOpen, target, activity }
  }
})

/** If the source has none, the target can lack none, and need not have the API. */
const readBoth = <A extends Iterable<unknown>>(
  clusters: FlowClusters,
  fetch: (cluster: Cluster) => Effect.Effect<A, WireError>
) =>
  observe(Effect.gen(function*() {
    const source = yield* fetch(clusters.source)
    const target = yield* Effect.catchIf(
      fetch(clusters.targetAdmin),
      (error) => error._tag === "UnsupportedError" && [...source].length === 0,
      () => Effect.succeed(source)
    )
    return { source, target }
  }))

/** Reads both clusters' ACLs, SCRAM users and quotas. Returns null if the source is down, or no topic would move. */
export const readAccess = Effect.fnUntraced(
  function*(reader: FlowReader, { records, topics }: SnapshotContext, groups: AccessSnapshot["groups"]) {
    const { config, flow } = reader
    const clusters = knownOr(reader.clusters, null)
    if (clusters === null || topics.length === 0) return null
    const [acls, users] = yield* Effect.all(
      [observe(readAcls(reader, clusters)), readBoth(clusters, fetchScramUsers)],
      { concurrency: "unbounded" }
    )
    const isSecured = !acls.isKnown || acls.value.source !== null || (users.isKnown && users.value.source.size > 0)
    const snapshot: AccessSnapshot = {
      config,
      flow,
      records,
      topics,
      groups,
      acls,
      users: isSecured ? users : toKnown({ source: new Map(), target: new Map() }),
      quotas: isSecured ? yield* readBoth(clusters, fetchQuotas) : toKnown({ source: [], target: [] })
    }
    return snapshot
  }
)
