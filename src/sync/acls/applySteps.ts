/**
 * Changes a cluster's ACLs step by step. An ACL is recorded before it is created, and its record outlives it, so an
 * interrupted change can be finished or undone.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { withGracePeriod } from "../../util/timeout.ts"
import { type Acl, aclKey, isAllow, isDeny, moveAcl, omitAcls } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { AclError, awaitAcls, type ChangedAcls, changeAcls, isRejected } from "./aclRequests.ts"
import type { AclLog } from "./aclState.ts"
import { AclIndex } from "./authorizer.ts"
import { isLimitedBy } from "./denies.ts"
import { describeFixedAcls, whyAclsAreFixed } from "./fixedAcls.ts"
import type { FlowSide } from "./identity.ts"
import { forgetBlock, recordBlock } from "./writeBlocks.ts"
import { trackRequest } from "../../flow/control/unansweredRequests.ts"
import { planAclCopy, planProtectionAcl } from "../../flow/state/acls.ts"

/** One cluster of a flow, and the flow's control log. */
export interface AclSite {
  readonly cluster: Cluster
  readonly side: FlowSide
  readonly controlLog: AclLog
  /** An unanswered CreateAcls may bring a deleted ACL back, so its record stays until a later step deletes it again. */
  readonly keepsRecords?: boolean
  /** The probe has failed, so the ACLs that could lock the mirror out must wait. */
  readonly isUnproven?: boolean
}

/** After half a step, an ACL is recorded but missing, as if another tool had deleted it. */
const STEP_GRACE_MS = 2_000

/** The ACLs of a step that would lock the mirror out if it had another principal than the plan assumes. */
export const listAclsToProve = ({ acls, action, role }: AclStep): ReadonlyArray<Acl> =>
  action === "delete" ? [] : acls.filter((acl) => role === "mirror" || isDeny(acl))

/**
 * A mirror's ACL is recorded only afterwards, because the control topic must be closed before it has a record. If that record is lost,
 * the topic stays closed.
 */
const applyProtection = Effect.fnUntraced(
  function*(
    { cluster, controlLog }: AclSite,
    action: AclStep["action"],
    role: "mirror" | "reader",
    acls: ReadonlyArray<Acl>
  ) {
    const store = (some: ReadonlyArray<Acl>) =>
      controlLog.write(some.map((acl) => planProtectionAcl(aclKey(acl), action === "create" ? role : null)))
    const isRecordedFirst = role === "reader" && action === "create"
    if (isRecordedFirst) yield* store(acls)
    const errors = yield* changeAcls(cluster, action === "create" ? "CreateAcls" : "DeleteAcls", acls)
    if (!isRecordedFirst) yield* store(acls.filter((acl) => !errors.has(acl)))
    return errors
  }
)

const applyStep = Effect.fnUntraced(function*(site: AclSite, { acls, action, role }: AclStep) {
  const { cluster, controlLog, keepsRecords = false, side } = site
  if (role === "mirror" || role === "reader") return yield* applyProtection(site, action, role, acls)
  const send = (api: "CreateAcls" | "DeleteAcls") =>
    trackRequest(
      controlLog.write,
      { side, api, configs: [] },
      (onUnanswered) => changeAcls(cluster, api, acls, onUnanswered)
    )
  const forget = (gone: ReadonlyArray<Acl>) =>
    controlLog.write(
      gone.map((acl) => role === "block" ? forgetBlock(side, acl) : planAclCopy(aclKey(acl), "forgotten"))
    )
  if (action === "delete") {
    const errors = yield* send("DeleteAcls")
    const deleted = acls.filter((acl) => !errors.has(acl))
    if (keepsRecords) {
      if (role === "copy") yield* controlLog.write(deleted.map((acl) => planAclCopy(aclKey(acl), "deleted")))
      return errors
    }
    // A block that a broker still lists would pass for the user's DENY once its record is gone.
    if (role === "block") yield* awaitAcls(cluster, { created: [], deleted })
    yield* forget(deleted)
    return errors
  }
  yield* controlLog.write(
    acls.map((acl) => role === "block" ? recordBlock(side, acl) : planAclCopy(aclKey(acl), "created"))
  )
  const problem = controlLog.problem()
  if (role === "block" && problem !== null) {
    return yield* new AclError({ what: `write blocks are not created, because they cannot be recorded: ${problem}` })
  }
  const errors = yield* send("CreateAcls")
  const rejected = [...errors].flatMap(([acl, error]) => isRejected(error) ? [acl] : [])
  // An authorizer that only lists ACLs fails a creation with an error that leaves its outcome open.
  const areFixed = rejected.length < errors.size && (yield* whyAclsAreFixed(cluster)) !== null
  yield* forget(areFixed ? [...errors.keys()] : rejected)
  return areFixed ? new Map(errors.keys().map((acl) => [acl, { message: describeFixedAcls(cluster) }])) : errors
})

/** Whether the change would widen access that an earlier, failed change should have limited first, or end access that it should have kept. */
const mustWait = (failed: AclIndex, action: AclStep["action"], acl: Acl): boolean =>
  failed.listOverlapping(acl).some((other) => {
    if (action === "create") return isAllow(acl) && isDeny(other) && isLimitedBy(acl, other)
    return isDeny(acl) || aclKey(moveAcl(other, acl)) === aclKey(acl)
  })

/** Returns what was changed, and why the cluster rejected the other ACLs. */
export const applySteps = Effect.fnUntraced(function*(site: AclSite, steps: ReadonlyArray<AclStep>) {
  const failed = new AclIndex([])
  /** Any other ACL on these resources would lock the mirror out. */
  const withoutMirror = new AclIndex([])
  const done: Array<AclStep> = []
  const problems = new Set<string>()
  for (const step of steps) {
    const unproven = site.isUnproven === true ? listAclsToProve(step) : []
    if (step.role === "mirror") { for (const acl of unproven) withoutMirror.add(acl) }
    const acls = omitAcls(step.acls, unproven).filter((acl) =>
      !mustWait(failed, step.action, acl) && withoutMirror.listOverlapping(acl).length === 0
    )
    for (const acl of omitAcls(step.acls, acls)) failed.add(acl)
    if (acls.length === 0) continue
    const errors = yield* applyStep(site, { ...step, acls }).pipe(withGracePeriod(STEP_GRACE_MS))
    for (const [acl, { message }] of errors) {
      failed.add(acl)
      if (step.role === "mirror") withoutMirror.add(acl)
      problems.add(message)
    }
    done.push({ ...step, acls: acls.filter((acl) => !errors.has(acl)) })
  }
  return { done, problems: [...problems] }
})

export const listChangedAcls = (steps: ReadonlyArray<AclStep>): ChangedAcls => ({
  created: steps.flatMap(({ acls, action }) => action === "create" ? acls : []),
  deleted: steps.flatMap(({ acls, action }) => action === "delete" ? acls : [])
})
