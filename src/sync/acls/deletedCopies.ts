/**
 * Remembers that the sync had to create its ACLs again. A tool that manages the target's ACLs may delete them every few
 * minutes, and between two of its runs nothing is missing. Pure.
 */
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { type Acl, aclKey, describeAcl } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { listCopiedAcls } from "./aclState.ts"
import { listChangedAcls } from "./applySteps.ts"
import { listBlocks } from "./writeBlocks.ts"
import { ACL_APIS, listUnanswered } from "../../flow/control/unansweredRequests.ts"
import { planRestorations, readStoredAcls } from "../../flow/state/acls.ts"

const FORGET_AFTER_MS = 3_600_000

/** Whether a recorded ACL may be missing because the flow's own CreateAcls has not arrived, or its DeleteAcls has arrived late. */
export const mayBeOwnDeletion = (records: ControlRecords): boolean =>
  listUnanswered(records, "target", ACL_APIS).length > 0

/** The ACLs that these steps create, although the records show that the flow has created them, and has not deleted them. */
export const listRecreated = (records: ControlRecords, steps: ReadonlyArray<AclStep>): ReadonlyArray<Acl> => {
  const { created } = listChangedAcls(steps)
  if (created.length === 0 || mayBeOwnDeletion(records)) return []
  const recorded = new Set([...listCopiedAcls(records), ...listBlocks(records, "target")].map(aclKey))
  return created.filter((acl) => recorded.has(aclKey(acl)))
}

/** The records to write after a pass that has created `restored` again. */
export const countRestoration = (
  records: ControlRecords,
  [restored]: ReadonlyArray<Acl>,
  atMs: number
): ReadonlyArray<ControlRecord> => {
  const last = readStoredAcls(records).findRestorations()
  // An earlier leader's clock may have been ahead.
  const isExpired = last !== undefined && Math.abs(atMs - last.atMs) >= FORGET_AFTER_MS
  if (restored === undefined) return isExpired ? [planRestorations(null)] : []
  const passes = 1 + (isExpired ? 0 : last?.passes ?? 0)
  return [planRestorations({ passes, atMs, example: describeAcl(restored) })]
}
