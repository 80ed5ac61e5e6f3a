/** Tests the rows of requiredAcls.ts that have a consequence, and reports the ACLs that the principals lack. Read-only. */
import { Effect } from "effect"
import { adminSettings, sourceSettings, targetSettings } from "../../../config/clients.ts"
import { transactionalIdOf } from "../../../txn/ledger/knownTransactions.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { describePrincipal, UNNAMED_PRINCIPAL } from "../../../kafka/wire/security/principal.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { groupFilter, listSourceGroups } from "../../../sync/groups/selectGroups.ts"
import {
  type AclSubject,
  type MissingAcl,
  missingOnCluster,
  missingOnGroups,
  missingOnTopics,
  missingOnTransactions,
  missingToCreate,
  missingToProduce,
  type RequiredAcl
} from "../../../sync/acls/missingAcls.ts"
import {
  type Acl,
  CLUSTER_RESOURCE,
  DESCRIBE,
  GROUP_RESOURCE,
  toLiteral,
  toOperation,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE
} from "../../../sync/acls/acl.ts"
import { makeAclCommands } from "../../../sync/acls/aclCommands.ts"
import { fetchAcls } from "../../../sync/acls/aclRequests.ts"
import { indexMirrorAcls, listDeniesOf } from "../../../sync/acls/mirrorDenials.ts"
import { listGrantedMirrors } from "../../../sync/acls/resources.ts"
import type { ResolvedConfig } from "../../../config/types.ts"
import { toClusterAddress } from "../../../flow/findings/adminCommand.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import { ownGroups } from "../../../sync/groups/internalGroups.ts"
import {
  type FlowClient,
  listRequirements,
  NO_PRODUCER,
  NO_TRANSACTIONS,
  type SelectedNames,
  UNREADABLE_GROUPS
} from "./requiredAcls.ts"

interface AclCheck extends ConnectedFlow {
  readonly topics: ReadonlyArray<MirroredTopic>
  /** The effective guarantee, or null if the flow would not run. */
  readonly guarantee: "exactly-once" | "at-least-once" | null
  /** Whether a target topic exists. */
  readonly exists: (target: string) => boolean
  readonly binding: string | null
}

type MissingAcls = Effect.Effect<ReadonlyArray<MissingAcl>, WireError>

/** What one client needs on some resources. One request tests most of it. */
interface AclTest {
  readonly subject: AclSubject
  readonly resource: MissingAcl["resource"]
  readonly names: ReadonlyArray<string>
  readonly needs: ReadonlyArray<RequiredAcl>
}

/** Matches a pattern that could be a literal name. */
const NAME = /^[A-Za-z0-9._-]+$/

/** Limits the groups checked, because each needs its own request. */
const MAX_GROUPS = 50

const UNLISTED_GROUPS =
  `${UNREADABLE_GROUPS}: the source lists no matching group without this ACL, and the groups setting has no literal group name`

export const stopsFlow = ({ feature }: MissingAcl): boolean => feature === NO_PRODUCER || feature === NO_TRANSACTIONS

const collect = (checks: ReadonlyArray<MissingAcls>): MissingAcls =>
  Effect.map(Effect.all(checks), (found) => found.flat())

/** Brokers omit what the principal may not describe, so the file's literal names are tested too. */
const listSelectedNames = Effect.fnUntraced(function*(
  { clusters, config, controlLog, exists, flow, topics }: AclCheck,
  readsGroups: boolean
): Effect.fn.Return<Record<SelectedNames, ReadonlyArray<string>>, WireError> {
  const { groups, groupsExclude } = flow.offsets
  const internal = ownGroups(config, flow, controlLog.cached())
  const matches = groupFilter(groups, groupsExclude, () => internal)
  const seen = readsGroups ? yield* listSourceGroups({ source: clusters.source, matches }) : []
  const named = groups.filter((pattern) => NAME.test(pattern) && matches(pattern))
  const ids = [...new Set([...named, ...seen.map(({ id }) => id)])].slice(0, MAX_GROUPS)
  return {
    "source topics": [...topics.map(({ source }) => source), ...flow.topics.filter((one) => NAME.test(one))],
    "target topics": topics.map(({ target }) => target).filter(exists),
    "synced groups": ids,
    "synced share groups": ids.filter((id) => seen.some((group) => group.id === id && group.kind === "share"))
  }
})

/** Brokers report most operations. The others are probed with a request that changes nothing. */
const runTest = (flow: string, { names, needs, resource, subject }: AclTest): MissingAcls => {
  const select = (operation: string) => needs.filter((need) => need.operation === operation)
  const except = (operation: string) => needs.filter((need) => need.operation !== operation)
  switch (resource) {
    case "TOPIC":
      return collect([
        missingOnTopics(subject, names, except("CREATE")),
        ...select("CREATE").flatMap(({ feature }) => names.map((topic) => missingToCreate(subject, topic, feature)))
      ])
    case "GROUP":
      return missingOnGroups(subject, names, needs)
    case "CLUSTER":
      return collect([
        ...select("IDEMPOTENT_WRITE").slice(0, 1).map(({ feature }) => missingToProduce(subject, feature)),
        missingOnCluster(subject, except("IDEMPOTENT_WRITE"))
      ])
    case "TRANSACTIONAL_ID":
      // This id cannot collide with a lane's, which ends in a lane number and an instance id.
      return missingOnTransactions(subject, transactionalIdOf("check", flow), "onceover.*", NO_TRANSACTIONS)
  }
}

const RESOURCE_TYPES: Readonly<Record<MissingAcl["resource"], number>> = {
  TOPIC: TOPIC_RESOURCE,
  GROUP: GROUP_RESOURCE,
  CLUSTER: CLUSTER_RESOURCE,
  TRANSACTIONAL_ID: TRANSACTIONAL_ID_RESOURCE
}

/** A broker that denies DESCRIBE on a topic or group reports no other operation on it, so that DENY counts too. */
const findDenies = (config: ResolvedConfig, acls: ReadonlyArray<Acl>, missing: MissingAcl): ReadonlyArray<Acl> => {
  const principal = missing.principal === UNNAMED_PRINCIPAL ? null : missing.principal
  const own = indexMirrorAcls({ acls, principal, mirrors: listGrantedMirrors(config, acls) })
  const operations = [toOperation(missing.operation), ...missing.resource === "CLUSTER" ? [] : [DESCRIBE]]
  return missing.names.flatMap((name) =>
    listDeniesOf(own, { resource: toLiteral(RESOURCE_TYPES[missing.resource], name), operations })
  )
}

const addRemovals = Effect.fnUntraced(
  function*({ clusters, config, flow }: AclCheck, all: ReadonlyArray<MissingAcl>) {
    const listAcls = (alias: string, cluster: Cluster) =>
      all.some((one) => one.cluster === alias) ? orIfDenied(fetchAcls(cluster), null) : Effect.succeed(null)
    const onSource = yield* listAcls(flow.source, clusters.source)
    const onTarget = yield* listAcls(flow.target, clusters.targetAdmin)
    return all.map((missing): MissingAcl => {
      const denies = findDenies(config, (missing.cluster === flow.source ? onSource : onTarget) ?? [], missing)
      const removals = makeAclCommands(toClusterAddress(config, missing.cluster), "remove", denies)
      return removals.length === 0 ? missing : { ...missing, removals }
    })
  }
)

/** Returns the missing ACLs, by feature, principal and resource. */
export const findMissingAcls = Effect.fnUntraced(function*(context: AclCheck) {
  const { clusters, config, flow } = context
  const subjects: Record<FlowClient, AclSubject> = {
    reader: { cluster: clusters.source, principal: describePrincipal(sourceSettings(config, flow)) },
    writer: { cluster: clusters.target, principal: describePrincipal(targetSettings(config, flow)) },
    admin: { cluster: clusters.targetAdmin, principal: describePrincipal(adminSettings(config, flow, "target")) }
  }
  const rows = listRequirements(config, flow, context).flatMap(({ consequence, operations, ...row }) =>
    consequence === null ? [] : operations.map((operation) => ({ ...row, operation, feature: consequence }))
  )
  const readsGroups = rows.some(({ names }) => names === "synced groups")
  const selected = yield* listSelectedNames(context, readsGroups)
  const alike = Map.groupBy(rows, ({ client, names, resource }) => JSON.stringify([client, resource, names]))
  const tests = [...alike.values()].flatMap((needs): ReadonlyArray<AclTest> =>
    needs.slice(0, 1).map(({ client, names, resource }) => ({
      subject: subjects[client],
      resource,
      names: typeof names === "string" ? selected[names] : names.map(({ name }) => name),
      needs
    }))
  )
  const isUnlisted = readsGroups && selected["synced groups"].length === 0
  const missing = yield* collect([
    ...tests.map((test) => runTest(flow.name, test)),
    missingOnCluster(subjects.reader, isUnlisted ? [{ feature: UNLISTED_GROUPS, operation: "DESCRIBE" }] : [])
  ])
  return yield* addRemovals(context, missing)
})
