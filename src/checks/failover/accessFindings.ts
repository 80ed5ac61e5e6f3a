/** Names the applications that could not log in or work after a failover. Pure. */
import { listNumberedPrincipals } from "./listedNames.ts"
import { ACLS_TASK } from "../../flow/status/taskAges.ts"
import { type Acl, isAllow, omitAcls, toLiteral, TOPIC_RESOURCE } from "../../sync/acls/acl.ts"
import { type AclFacts, type AclPlan, planAcls } from "../../sync/acls/aclPlan.ts"
import { AccessComparison } from "../../sync/acls/compareAccess.ts"
import { listRecreated } from "../../sync/acls/deletedCopies.ts"
import { selectRelevant } from "../../sync/acls/dialect.ts"
import { makeOpenFilter } from "../../sync/acls/openTarget.ts"
import { listMirrorPrincipals } from "../../sync/acls/identity.ts"
import { makePrincipalMapper, mapPrincipals } from "../../sync/acls/principals.ts"
import { listGrantedMirrors } from "../../sync/acls/resources.ts"
import { sourceSettings } from "../../config/clients.ts"
import { usesIam } from "../../kafka/wire/security/principal.ts"
import { aboutFlow, aboutPrincipal, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { needsAclSync } from "../../sync/acls/aclSync.ts"
import type { AccessSnapshot, ComparedAcls } from "./access.ts"
import { assessAcls } from "./aclFindings.ts"
import { findLeftoverBlocks, findUnblockable } from "./blockFindings.ts"
import { findRepeatedDeletion, reportDeleted, reportPending } from "./copyFindings.ts"
import { findExposedCopies, findIamTarget, isIamTarget, listSurplus } from "./exposureFindings.ts"
import { findDifferingQuotas, findMissingUsers } from "./loginFindings.ts"
import { findOpenResources } from "./openResources.ts"

const reportUnchecked = ({ flow }: AccessSnapshot, what: string, reason: string): Finding =>
  makeFinding("not-checked", aboutFlow(flow.name), `could not check ${what}: ${reason}`, { cause: { task: ACLS_TASK } })

/** One finding, because one missing grant usually hides all three. */
const findUnreadable = (snapshot: AccessSnapshot): ReadonlyArray<Finding> => {
  const { acls, flow, quotas, users } = snapshot
  if (!flow.isFailoverEnabled) return []
  const parts = [["ACLs", acls], ["SCRAM users", users], ["quotas", quotas]] as const
  const unknown = parts.flatMap(([name, part]) => part.isKnown ? [] : [{ name, reason: part.reason }])
  const [first] = unknown
  if (first === undefined) return []
  return [reportUnchecked(snapshot, `the applications' ${unknown.map(({ name }) => name).join(", ")}`, first.reason)]
}

/** `planned`: the target's ACLs after a failover. */
const findUnknownClients = (
  snapshot: AccessSnapshot,
  { facts, maySourceBeOpen, source }: ComparedAcls,
  planned: ReadonlyArray<Acl>
): ReadonlyArray<Finding> => {
  const { config, flow } = snapshot
  const hasOtherGrants = source === null || usesIam(sourceSettings(config, flow))
  if (facts === null || isIamTarget(snapshot) || !(hasOtherGrants ? flow.isFailoverEnabled : maySourceBeOpen)) return []
  return findOpenResources({
    ...snapshot,
    source: { acls: source?.acls ?? [], mayBeOpen: true },
    target: { acls: planned, mayBeOpen: facts.target.mayBeOpen },
    mirrors: listMirrors(snapshot).union(new Set(listMirrorPrincipals(snapshot, "target")))
  })
}

const findUnnamed = ({ flow, records }: AccessSnapshot, principals: ReadonlySet<string>): ReadonlyArray<Finding> => {
  const map = makePrincipalMapper({ flow, records })
  return [...principals].filter((principal) => map(principal) === null).map((principal) => {
    const message =
      `${principal} would lose access on "${flow.target}": acls.principal.mapping gives its name to another principal`
    return makeFinding("access-lost", aboutPrincipal(principal), message, {
      remedies: [{ text: "Map it to a name of its own" }]
    })
  })
}

/** A snapshot's plan serves two kinds of findings. */
const plans = new WeakMap<AclFacts, AclPlan>()

const getPlan = (facts: AclFacts): AclPlan => {
  return plans.getOrInsertComputed(facts, () => planAcls(facts))
}

/** Whether the next sync, at the latest that of a planned `promote`, carries out the plan. */
const isPlanApplied = ({ acls, flow }: AccessSnapshot): boolean =>
  acls.isKnown && acls.value.mayAlter.target && !flow.control.aclsDryRun

/** The snapshot's own records were read before the ACLs, so they have no copy that was made since the listing. */
const findDeletions = ({ flow, records }: AccessSnapshot, plan: AclPlan): ReadonlyArray<Finding> => {
  const repeated = needsAclSync(flow, records) ? findRepeatedDeletion(flow, records) : []
  return repeated.length > 0 ? repeated : reportDeleted(flow, listRecreated(records, plan.steps))
}

/** Under their names on both clusters. A mirror does not move with the applications, and has its own grants on the target. */
const listMirrors = ({ acls, config, flow, records }: AccessSnapshot): ReadonlySet<string> => {
  const { facts = null, source = null } = knownOr(acls, null) ?? {}
  const onSource = listGrantedMirrors(config, source?.acls ?? [])
  const map = makePrincipalMapper({ flow, records })
  const mapped = [...onSource].map((principal) => map(principal) ?? principal)
  return new Set([...onSource, ...mapped, ...listGrantedMirrors(config, facts?.target.acls ?? [])])
}

/** The copies that only a forced failover would lack. Before the flow's first run, there is no standby that could lack them. */
export const findPendingCopies = (snapshot: AccessSnapshot | null): ReadonlyArray<Finding> => {
  const facts = snapshot && knownOr(snapshot.acls, null)?.facts
  if (!facts || snapshot.records.size === 0 || !isPlanApplied(snapshot)) return []
  const mirrors = listMirrors(snapshot)
  const { copies, steps } = getPlan(facts)
  const missing = copies.missing.filter(({ principal }) => !mirrors.has(principal))
  return reportPending(
    snapshot,
    omitAcls(missing, listRecreated(snapshot.records, steps)),
    makeOpenFilter(facts.target)
  )
}

const listAccessFindings = (snapshot: AccessSnapshot): ReadonlyArray<Finding> => {
  const { config, flow, quotas, topics, users } = snapshot
  const acls = knownOr(snapshot.acls, null)
  const mirror = new Set(listMirrorPrincipals({ ...snapshot, opposite: acls?.source?.opposite }, "source"))
  const applications = acls?.source?.acls.filter(({ principal }) => !mirror.has(principal)) ?? []
  const relevant = acls?.facts ? selectRelevant(applications, acls.facts.target.dialect) : applications
  const source = mapPrincipals(makePrincipalMapper(acls?.facts ?? snapshot), relevant)
  const plan = acls?.facts ? getPlan(acls.facts) : null
  // The planned copies that do not exist have their own findings.
  const target = plan === null ? [] : isPlanApplied(snapshot) ? plan.planned : plan.inputs.target
  const comparison = new AccessComparison(source, target, topics)
  const isOpen = makeOpenFilter(acls?.facts?.target ?? { acls: [], mayBeOpen: false })
  // A principal without an ALLOW may be a super user.
  const granted = new Set([...source, ...target].filter(isAllow).map(({ principal }) => principal))
  // A principal that may only describe can still read and write a topic that is open to everyone.
  const isOpenOnSource = makeOpenFilter({ acls: acls?.source?.acls ?? [], mayBeOpen: acls?.maySourceBeOpen === true })
  const hasOpenTopic = topics.some((topic) => isOpenOnSource(toLiteral(TOPIC_RESOURCE, topic.source)))
  const moves = (principal: string): boolean =>
    !mirror.has(principal) && (hasOpenTopic || !comparison.isMonitor(principal)) &&
    (comparison.usesTopics(principal) || !granted.has(principal))
  const findings = [
    ...findUnreadable(snapshot),
    ...findLeftoverBlocks(snapshot),
    ...findIamTarget(snapshot),
    ...acls === null
      ? []
      : [
        ...findUnknownClients(snapshot, acls, target),
        ...findExposedCopies(snapshot, acls, target),
        ...findUnblockable(snapshot, acls, plan?.unblockable ?? [])
      ],
    ...plan === null
      ? []
      : [
        ...findDeletions(snapshot, plan),
        ...assessAcls({
          config,
          flow,
          records: snapshot.records,
          plan,
          comparison,
          isOpen,
          numbered: listNumberedPrincipals(applications),
          surplus: listSurplus(snapshot, plan, target)
        })
      ],
    ...findUnnamed(snapshot, new Set(applications.filter(isAllow).map(({ principal }) => principal))),
    ...users.isKnown ? findMissingUsers(snapshot, users.value, moves) : [],
    ...quotas.isKnown ? findDifferingQuotas(snapshot, quotas.value, moves) : []
  ]
  const mirrors = listMirrors(snapshot)
  return findings.filter(({ subject }) => subject.kind !== "principal" || !mirrors.has(subject.name))
}

/** `promote` lists a snapshot's findings after every phase, while the clients are down. */
const assessed = new WeakMap<AccessSnapshot, ReadonlyArray<Finding>>()

export const assessAccess = (snapshot: AccessSnapshot | null): ReadonlyArray<Finding> => {
  if (snapshot === null) return []
  return assessed.getOrInsertComputed(snapshot, () => listAccessFindings(snapshot))
}
