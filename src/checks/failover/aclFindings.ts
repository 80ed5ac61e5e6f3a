/** The findings about the applications' ACLs. Pure. */
import { listFirst } from "../../util/text.ts"
import {
  type Acl,
  aclKey,
  aclOfKey,
  CLUSTER_RESOURCE,
  dedupeAcls,
  describeAcl,
  describePattern,
  IDEMPOTENT_WRITE,
  isAllow,
  isOneName,
  isOnTopics,
  isWildcard,
  nameOperation,
  omitAcls,
  toLiteral,
  TOPIC_RESOURCE
} from "../../sync/acls/acl.ts"
import type { AclPlan } from "../../sync/acls/aclPlan.ts"
import { AclIndex, coversPattern } from "../../sync/acls/authorizer.ts"
import type { AccessComparison, AccessGap } from "../../sync/acls/compareAccess.ts"
import { describeExcessive } from "../../sync/acls/copyPlan.ts"
import { isEnforceable } from "../../sync/acls/dialect.ts"
import { copyUnchanged } from "../../sync/acls/fullCopies.ts"
import type { FlowSide } from "../../sync/acls/identity.ts"
import { findOriginals } from "../../sync/acls/revokedCopies.ts"
import { aboutPrincipal, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { byPrincipal, type ClosingContext, toClosingSteps, toCommands } from "./aclRemedies.ts"
import { isIamTarget, reportSurplus } from "./exposureFindings.ts"
import { toSteps } from "../../flow/findings/remedy.ts"

export interface AclAssessment extends ClosingContext {
  readonly plan: AclPlan
  readonly comparison: AccessComparison
  /** Whether the ACL would be the first on a resource of the target that may be open to everyone. */
  readonly isOpen: (acl: Acl) => boolean
  /** The principals that the source lists under a number, and that the file does not name. */
  readonly numbered: ReadonlySet<string>
  /** The target's ALLOWs that the source has no equivalent of. */
  readonly surplus: ReadonlyArray<Acl>
}

const WITHOUT_RANGES =
  "Upgrade the target to Kafka 4.4, or allow each permitted address there and accept this finding. An ALLOW for every host would also admit the addresses that the source denies"

const MAP_ACCOUNT = {
  text:
    "If that number stands for an account, as on Confluent Cloud, add the account to acls.principal.mapping, even if it has one name on both clusters"
}

const closeGaps = (assessment: AclAssessment, text: string, gaps: ReadonlyArray<AccessGap>) => {
  const { dialect } = assessment.plan.inputs
  const closable = gaps.filter(({ toAdd }) => toAdd.every((acl) => isEnforceable(acl, dialect)))
  const added = closable.flatMap(({ toAdd }) => toAdd)
  const steps = toClosingSteps(assessment, text, added.filter(assessment.isOpen), [
    ...toCommands(assessment, "target", "add", added),
    ...toCommands(assessment, "target", "remove", closable.flatMap(({ toRemove }) => toRemove))
  ])
  return closable.length === gaps.length ? steps : [...steps, { text: WITHOUT_RANGES }]
}

const describeGaps = (gaps: ReadonlyArray<AccessGap>): string =>
  listFirst(
    [
      ...new Set(
        gaps.map(({ acl, operations }) => `${operations.map(nameOperation).join(", ")} on ${describePattern(acl)}`)
      )
    ],
    3,
    "; "
  )

const describeReasons = (reasons: ReadonlyMap<string, string>, gaps: ReadonlyArray<AccessGap>): string => {
  const known = new Set(gaps.flatMap(({ acl }) => reasons.get(aclKey(acl)) ?? []))
  return known.size === 0 ? "" : ` (${listFirst([...known], 2, "; ")})`
}

/** Reports the access that the source's ACLs give and the target's do not. `isExplained`: another finding has this ACL. */
const findGaps = (assessment: AclAssessment, isExplained: (acl: Acl) => boolean): ReadonlyArray<Finding> => {
  const { comparison, flow, plan: { copies: { withheld }, inputs } } = assessment
  const reasons = new Map(withheld.map(({ acl, reason }) => [aclKey(acl), reason]))
  const compare = (acls: ReadonlyArray<Acl>) =>
    acls.filter(({ principal }) => comparison.usesTopics(principal)).flatMap((acl) =>
      comparison.findGap(copyUnchanged(acl)) ?? []
    )
  const patterns = withheld.map(({ acl }) => acl).filter((acl) =>
    !isOneName(acl) && acl.resourceType !== CLUSTER_RESOURCE
  )
  const isOnEveryTopic = (acl: Acl): boolean => isOnTopics(acl) && isWildcard(acl)
  const onCluster = inputs.full === null ?
    [] :
    inputs.source.filter((acl) =>
      isAllow(acl) && acl.resourceType === CLUSTER_RESOURCE && acl.operation !== IDEMPOTENT_WRITE
    )
  const lost = comparison.listGaps().filter(({ acl }) =>
    (isOneName(acl) || !reasons.has(aclKey(acl))) && !isExplained(acl)
  )
  const report = (code: Finding["code"], gaps: ReadonlyArray<AccessGap>, what: string, remedy: string) =>
    byPrincipal(gaps).map(([principal, own]) => {
      const message = `${principal} ${what}: ${describeGaps(own)}${describeReasons(reasons, own)}`
      const mapping = assessment.numbered.has(principal) ? [MAP_ACCOUNT] : []
      const remedies = [...mapping, ...closeGaps(assessment, remedy, own)]
      return makeFinding(code, aboutPrincipal(principal), message, { remedies })
    })
  const narrowed = compare(patterns.filter((acl) => !isOnEveryTopic(acl)))
  const uncopied = compare([...patterns.filter(isOnEveryTopic), ...onCluster])
  const isMonitor = ({ acl }: AccessGap): boolean => comparison.isMonitor(acl.principal)
  const ofApplications = (gaps: ReadonlyArray<AccessGap>) => gaps.filter((gap) => !isMonitor(gap))
  const ofMonitors = [...uncopied, ...narrowed, ...lost].filter(isMonitor)
  return [
    ...report("access-lost", ofApplications(lost), `would lose access on "${flow.target}"`, "To grant it"),
    ...report(
      "access-narrowed",
      ofApplications(narrowed),
      `could use only the names that exist now on "${flow.target}"`,
      "To grant it all the same"
    ),
    ...report(
      "acl-not-copied",
      ofApplications(uncopied),
      `gets no cluster-wide access on "${flow.target}"`,
      "If it needs that there"
    ),
    ...report(
      "acl-not-copied",
      ofMonitors,
      `could not monitor all of "${flow.target}"`,
      "If it is to monitor that cluster"
    )
  ]
}

const findExcessive = (assessment: AclAssessment): ReadonlyArray<Finding> =>
  byPrincipal(assessment.plan.copies.excessive).map(([principal, own]) => {
    const message = `on "${assessment.flow.target}", ${listFirst(own.map(describeExcessive), 2, "; ")}`
    const remedies = toSteps(
      "To remove the ALLOW",
      toCommands(assessment, "target", "remove", own.map(({ acl }) => acl))
    )
    return makeFinding("access-too-wide", aboutPrincipal(principal), message, { remedies })
  })

/**
 * Whether the originals may serve an application that is not the flow's. A cluster that was rebuilt or restored has lost its copies
 * too, so their absence does not prove that the access should end.
 */
const servesOtherTopics = (
  { plan: { inputs } }: AclAssessment,
  side: FlowSide,
  principal: string,
  originals: ReadonlyArray<Acl>
): boolean => {
  const isOnFlowTopic = (acl: Acl): boolean =>
    inputs.earlierTopics.some((route) => coversPattern(acl, toLiteral(TOPIC_RESOURCE, route[side])))
  return !originals.every(isOnFlowTopic) &&
    inputs[side].some((acl) => acl.principal === principal && isAllow(acl) && isOnTopics(acl) && !isOnFlowTopic(acl))
}

/** Finds the ACL copies with these keys that were deleted on `side`, while the other cluster still has their originals. */
const findRevoked = (assessment: AclAssessment, side: FlowSide, keys: Iterable<string>) => {
  const { flow, plan: { inputs } } = assessment
  const otherSide = side === "source" ? "target" : "source"
  const deleted = omitAcls([...keys].flatMap((key) => aclOfKey(key) ?? []), inputs[side])
  if (deleted.length === 0) return { copies: [], originals: [], findings: [] }
  const [here, there] = [new AclIndex(inputs[side]), new AclIndex(inputs[otherSide])]
  const revoked = deleted.map((acl) => ({ acl, originals: findOriginals(there, acl) }))
    .filter(({ acl, originals }) => originals.length > 0 && findOriginals(here, acl).length === 0)
  const findings = byPrincipal(revoked).map(([principal, own]) => {
    const [copies, originals] = [own.map(({ acl }) => acl), dedupeAcls(own.flatMap((one) => one.originals))]
    const [gone, left] = [copies, originals].map((acls) => listFirst(acls.map(describeAcl), 2, "; "))
    const open = side === "target" ? copies.filter(assessment.isOpen) : []
    const remove = (text: string) => toSteps(text, toCommands(assessment, otherSide, "remove", originals))
    const restore = (text: string) =>
      toClosingSteps(assessment, text, open, toCommands(assessment, side, "add", copies))
    const remedies = servesOtherTopics(assessment, otherSide, principal, originals)
      ? [
        ...restore("To restore it"),
        ...remove(`If no application on "${flow[otherSide]}" needs it, to remove it there too`)
      ]
      : [...remove("To remove it there too"), ...restore("To restore it instead")]
    const message = `${gone} was deleted on "${flow[side]}", but "${flow[otherSide]}" still has ${left}`
    return makeFinding("acl-revoked", aboutPrincipal(principal), message, { remedies })
  })
  return { copies: revoked.map(({ acl }) => acl), originals: revoked.flatMap(({ originals }) => originals), findings }
}

export const assessAcls = (assessment: AclAssessment): ReadonlyArray<Finding> => {
  const { plan, surplus } = assessment
  const { full } = plan.inputs
  const onTarget = findRevoked(assessment, "target", full?.withdrawn ?? [])
  const onSource = findRevoked(assessment, "source", full?.inherited ?? [])
  const revoked = new AclIndex(onTarget.copies)
  const explained = [...onSource.originals, ...[...plan.copies.excessive, ...plan.copies.kept].map(({ acl }) => acl)]
  return [
    // No ACL gives an application access that logs in with IAM.
    ...isIamTarget(assessment) ? [] : findGaps(assessment, (acl) => findOriginals(revoked, acl).length > 0),
    ...findExcessive(assessment),
    ...onTarget.findings,
    ...onSource.findings,
    ...reportSurplus(assessment, plan, omitAcls(surplus, explained))
  ]
}
