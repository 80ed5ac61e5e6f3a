/**
 * Keeps the topics that a flow creates from being open to everyone while the source protects their records (openTarget.ts). It gives
 * such a topic its first ACL, which is the mirror's. The ACL sync adds those of the applications.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { isRerouted, listOtherRoutes } from "../../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listNamedRoutes } from "../../topics/namedRoutes.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { makePermission } from "../../topics/permission.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { Log } from "../../util/log.ts"
import { listTopics } from "../../util/plural.ts"
import { type Acl, ALLOW, ANY_PRINCIPAL, DESCRIBE, toLiteral, TOPIC_RESOURCE, WILDCARD } from "./acl.ts"
import { AclError, awaitAcls, changeAcls, fetchAcls } from "./aclRequests.ts"
import { missingOnCluster } from "./missingAcls.ts"
import { makeMirrorAcls, makeOpenFilter } from "./openTarget.ts"
import { listMirrorPrincipals } from "./principals.ts"
import { mayBeOpenByDefault } from "./resources.ts"
import type { AclRoute } from "./topicCopies.ts"
import { listInternalTopics } from "../../offsets/internalTopics.ts"

type ProtectedFlow = Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">

/** An operator who turns the ACL sync off manages the target's ACLs. One who only turns failovers off has not said so. */
const protectsTopics = (flow: ResolvedFlow): boolean => {
  const { control } = flow.reverses ?? flow
  return control.syncAcls || control.writtenFailoverEnabled === false
}

const toPattern = (topic: string) => toLiteral(TOPIC_RESOURCE, topic)

/** Null if the cluster has no ACLs. Hosted services without them reject the request in their own ways. */
const listAcls = (cluster: Cluster): Effect.Effect<ReadonlyArray<Acl> | "denied" | null, WireError> =>
  Effect.catchIf(
    fetchAcls(cluster),
    (error) => error._tag === "BrokerError" && !isRetriable(error),
    (error) => Effect.succeed(isDenied(error) ? "denied" as const : null)
  )

interface Exposure {
  readonly isOpen: (targetTopic: string) => boolean
  readonly isProtected: (sourceTopic: string) => boolean
  /** The target's ACLs could not be listed, so each topic counts as open. */
  readonly isAssumed: boolean
}

/** Null if no topic can be exposed. If the mirror may not list the source's ACLs, it assumes that every topic is protected. */
const readExposure = Effect.fnUntraced(function*(
  { clusters: { source, targetAdmin }, flow }: ProtectedFlow
): Effect.fn.Return<Exposure | null, WireError> {
  const listed = protectsTopics(flow) ? yield* listAcls(targetAdmin) : null
  if (listed === null) return null
  const onTarget = listed === "denied" ? null : listed
  if (!(yield* mayBeOpenByDefault(targetAdmin, onTarget))) return null
  const acls = yield* listAcls(source)
  if (acls === null) return null
  const isOpenOnTarget = makeOpenFilter({ acls: onTarget ?? [], mayBeOpen: true })
  const isOpenOnSource = acls === "denied"
    ? () => false
    : makeOpenFilter({ acls, mayBeOpen: yield* mayBeOpenByDefault(source, acls) })
  return {
    isOpen: (topic) => isOpenOnTarget(toPattern(topic)),
    isProtected: (topic) => !isOpenOnSource(toPattern(topic)),
    isAssumed: listed === "denied"
  }
})

/** Other mirrors must still see that the flow exists. They would take a hidden control topic for none. */
const makeVisible = (topic: string): Acl => ({
  ...toPattern(topic),
  principal: ANY_PRINCIPAL,
  host: WILDCARD,
  operation: DESCRIBE,
  permissionType: ALLOW
})

const UNKNOWN_MIRROR = "only the brokers know the mirror's principal"
const DRY_RUN = "sync.topic.acls.dry.run is set"

/** Returns why the topics could not be protected, or null. */
const protect = Effect.fnUntraced(
  function*({ clusters: { targetAdmin }, config, flow }: ProtectedFlow, topics: ReadonlyArray<string>) {
    const mirror = listMirrorPrincipals(config, flow, "target")
    if (mirror === null) return yield* new AclError({ what: UNKNOWN_MIRROR })
    if (flow.control.aclsDryRun) return yield* new AclError({ what: DRY_RUN })
    const own = makeMirrorAcls(mirror, topics.map(toPattern))
    const visible = topics.filter((topic) => topic === controlTopicName(flow.name)).map(makeVisible)
    for (const acls of [own, visible]) {
      const [error] = (yield* changeAcls(targetAdmin, "CreateAcls", acls)).values()
      if (error !== undefined) return yield* error
    }
    yield* awaitAcls(targetAdmin, { created: [...own, ...visible], deleted: [] })
  },
  Effect.match({ onSuccess: () => null, onFailure: ({ message }) => message })
)

/** Completes "TOPIC ...". */
const explain = ({ flow }: ProtectedFlow, { isAssumed }: Exposure, topics: ReadonlyArray<string>, why: string) =>
  `may be open to every principal, because "${flow.target}" may set allow.everyone.if.no.acl.found, and onceover cannot protect it: ${why}. ` +
  `Allow the mirror's principal ALL on ${listTopics(topics)} there${
    isAssumed ? ", and DESCRIBE on the cluster" : ""
  }. ` +
  `If that config is not true, ${
    isAssumed ? "DESCRIBE on the cluster is enough" : "allow it ALL on the topic name *, which covers later topics too"
  }`

/** Call before the topics are created. Returns those that must not be, each with the reason. */
export const protectNewTopics = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  routes: ReadonlyArray<AclRoute>
): Effect.fn.Return<ReadonlyMap<string, string>, WireError> {
  const exposure = routes.length === 0 ? null : yield* readExposure(connected)
  if (exposure === null) return new Map()
  const open = routes.filter(({ source, target }) => exposure.isProtected(source) && exposure.isOpen(target))
    .map(({ target }) => target)
  const why = open.length === 0 ? null : yield* protect(connected, open)
  if (why === null) return new Map()
  return new Map(open.map((topic) => [topic, `its copy ${explain(connected, exposure, [topic], why)}`]))
})

/** Returns why `protect` would fail, or null. */
const predictFailure = Effect.fnUntraced(function*({ clusters: { targetAdmin }, config, flow }: ProtectedFlow) {
  if (listMirrorPrincipals(config, flow, "target") === null) return UNKNOWN_MIRROR
  if (flow.control.aclsDryRun) return DRY_RUN
  const { principal } = targetAdmin
  const missing = yield* missingOnCluster({ cluster: targetAdmin, principal }, [{ operation: "ALTER", feature: "" }])
  return missing.length === 0 ? null : `${principal} lacks ALTER on the cluster`
})

/** Describes the missing copies and the missing dead-letter topic that the flow would not create. Changes nothing. */
export const previewProtection = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  routes: ReadonlyArray<AclRoute>
): Effect.fn.Return<Record<"copies" | "deadLetters", ReadonlyArray<string>>, WireError> {
  const { clusters, flow } = connected
  const exposure = routes.length === 0 ? null : yield* readExposure(connected)
  const secured = routes.filter(({ source }) => exposure?.isProtected(source) === true)
  const why = secured.length === 0 ? null : yield* predictFailure(connected)
  if (exposure === null || why === null) return { copies: [], deadLetters: [] }
  const describeMissing = Effect.fnUntraced(function*(names: ReadonlyArray<string>) {
    const open = [...new Set(names)].filter(exposure.isOpen)
    const existing = yield* findTopics(clusters.target, open)
    return open.filter((name) => !existing.has(name))
      .map((name) => `topic ${name} would not be created: it ${explain(connected, exposure, [name], why)}`)
  })
  return {
    copies: yield* describeMissing(secured.map(({ target }) => target)),
    deadLetters: yield* describeMissing(flow.deadLetter === null ? [] : [flow.deadLetter.topic])
  }
})

export interface ProtectionReport {
  /** What stays open, with the remedy. */
  readonly problems: ReadonlyArray<string>
  /** Why the dead-letter topic, which does not exist yet, must not be created. */
  readonly deadLetterVeto: string | null
}

const ALL_PROTECTED: ProtectionReport = { problems: [], deadLetterVeto: null }

/** The ACL sync protects the copies that it covers itself, so that their readers' ACLs follow at once (aclPlan.ts). */
const listUnsynced = ({ control }: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>) => [
  ...topics.filter((topic) => !control.syncAcls || isRerouted(topic)),
  ...listOtherRoutes(topics)
]

/**
 * Protects the flow's internal topics and its dead-letter topic, whether they exist or not, once the source protects one of `topics`.
 * It also protects the copies that the flow has created while their source topics were open, or under an earlier release.
 */
export const protectOwnTopics = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  log: Log
): Effect.fn.Return<ProtectionReport, WireError> {
  const { clusters, controlLog, flow } = connected
  const exposure = topics.length === 0 ? null : yield* readExposure(connected)
  const secured = topics.filter(({ source }) => exposure?.isProtected(source) === true)
  if (exposure === null || secured.length === 0) return ALL_PROTECTED
  const internal = listInternalTopics(flow.name)
  const copies = [...listUnsynced(flow, secured), ...listNamedRoutes(controlLog.cached(), secured)].filter((
    { target }
  ) => exposure.isOpen(target))
  const deadLetters = flow.deadLetter !== null && exposure.isOpen(flow.deadLetter.topic) ? [flow.deadLetter.topic] : []
  const existing = yield* findTopics(clusters.target, [...copies.map(({ target }) => target), ...deadLetters])
  const records = yield* controlLog.read
  const [may, findOwnership] = [makePermission(records), indexOwnership(records)]
  const { foreign = [], own = [] } = Object.groupBy(deadLetters, (name) => {
    const topic = existing.get(name)
    return topic === undefined || findOwnership(topic)?.isCreated === true ? "own" : "foreign"
  })
  const created = copies.filter((route) =>
    may("acls", { ...route, needsCreation: true }, existing.get(route.target)?.id)
  )
  const open = [...new Set([...own, ...created.map(({ target }) => target), ...internal.filter(exposure.isOpen)])]
  const why = open.length === 0 ? null : yield* protect(connected, open)
  if (open.length > 0 && why === null) {
    log(
      "info",
      `${listTopics(open)} on "${flow.target}": created an ACL for the mirror, which locks other principals out`
    )
  }
  const describe = (names: ReadonlyArray<string>, reason: string | null) =>
    reason === null ? [] : names.map((name) => `topic ${name} ${explain(connected, exposure, [name], reason)}`)
  return {
    problems: [...describe(foreign, "its readers are unknown"), ...describe(open.slice(0, 5), why)],
    deadLetterVeto: describe(own.filter((name) => !existing.has(name)), why)[0] ?? null
  }
})
