/** The findings about ACLs that the flow should have created on the target, and that are not there. Pure. */
import { ACLS_TASK } from "../../flow/status/taskAges.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { listFirst } from "../../util/text.ts"
import { type Acl, describeAcl } from "../../sync/acls/acl.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { type ClosingContext, toClosingSteps, toCommands } from "./aclRemedies.ts"
import { copiesAll } from "../../sync/acls/aclState.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"

const describeAcls = (acls: ReadonlyArray<Acl>): string => listFirst(acls.map(describeAcl), 3, "; ")

const reportDeletion = ({ name, target }: ResolvedFlow, message: string): Finding => {
  const text =
    `If a tool such as Strimzi's User Operator manages the ACLs of "${target}", declare these ACLs in it, or make it ignore their principals`
  return makeFinding("acl-copy-deleted", aboutFlow(name), message, { remedies: [{ text }] })
}

/** A single deletion may have been a mistake, which the sync has repaired. */
export const findRepeatedDeletion = (flow: ResolvedFlow, records: ControlRecords): ReadonlyArray<Finding> => {
  const restored = readStoredAcls(records).findRestorations()
  if (restored === undefined || restored.passes < 2) return []
  const { example, passes } = restored
  const message =
    `another client keeps deleting onceover's ACLs on "${flow.target}", such as ${example}. The flow has created them again ${passes} times`
  return [reportDeletion(flow, message)]
}

export const reportDeleted = (flow: ResolvedFlow, acls: ReadonlyArray<Acl>): ReadonlyArray<Finding> => {
  const message = `"${flow.target}" lacks ACLs that onceover had created: ${describeAcls(acls)}`
  return acls.length === 0 ? [] : [reportDeletion(flow, message)]
}

export const reportRestored = (flow: ResolvedFlow, acls: ReadonlyArray<Acl>): ReadonlyArray<Finding> => {
  const message = `promote has restored ACLs that were deleted on "${flow.target}": ${describeAcls(acls)}`
  return acls.length === 0 ? [] : [reportDeletion(flow, message)]
}

/** The commands are for a forced failover, which ends the sync. */
export const reportPending = (
  context: ClosingContext,
  acls: ReadonlyArray<Acl>,
  isOpen: (acl: Acl) => boolean
): ReadonlyArray<Finding> => {
  const { flow } = context
  const message = `"${flow.target}" does not have these ACLs yet: ${describeAcls(acls)}`
  const remedies = [
    { text: "The running flow copies them at its next ACL sync, and so does a planned promote" },
    ...toClosingSteps(
      context,
      "To create them after a forced failover",
      acls.filter(isOpen),
      toCommands(context, "target", "add", acls)
    )
  ]
  // Only a sync that copies all ACLs counts as stalled while the target rejects one.
  const code = copiesAll(flow) ? "acl-copy-pending" : "acl-copy-missing"
  const cause = { task: ACLS_TASK }
  return acls.length === 0 ? [] : [makeFinding(code, aboutFlow(flow.name), message, { remedies, cause })]
}

/** One finding, because a DENY must precede the ALLOWs of other principals too. */
export const reportUnrestored = (
  context: ClosingContext,
  acls: ReadonlyArray<Acl>,
  isOpen: (acl: Acl) => boolean
): ReadonlyArray<Finding> => {
  if (acls.length === 0) return []
  const { name, target } = context.flow
  const message = `"${target}" lacks ACLs that onceover had copied: ${describeAcls(acls)}`
  const commands = toCommands(context, "target", "add", acls)
  const remedies = toClosingSteps(
    context,
    "Unless you have revoked them, to restore them",
    acls.filter(isOpen),
    commands
  )
  return [makeFinding("acl-copy-missing", aboutFlow(name), message, { remedies })]
}
