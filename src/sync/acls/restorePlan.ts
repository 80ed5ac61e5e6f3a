/** Decides from the control records alone which of its deleted copies a forced promotion creates again. Pure. */
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type Acl, aclKey, isAllow, isDeny, isOneName, isOnTopics, omitAcls } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { listCopiedAcls } from "./aclState.ts"
import { AclIndex } from "./authorizer.ts"
import { isLimitedBy } from "./denies.ts"
import { type ClusterAccess, makeMirrorAcls, makeOpenFilter, toTargetPattern } from "./openTarget.ts"
import type { AclRoute } from "./topicCopies.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"
import { listExamined } from "../../flow/state/ownership.ts"

const selectOnTopics = (
  acls: ReadonlyArray<Acl>,
  topics: ReadonlyArray<Pick<AclRoute, "target">>
): ReadonlySet<Acl> => {
  const index = new AclIndex(acls)
  return new Set(topics.flatMap((route) => index.listCovering(toTargetPattern(route))))
}

/** The copies that the target lacks: those on these topics, and those on other types of resources. */
export const listDeletedCopies = (
  records: ControlRecords,
  listed: ReadonlyArray<Acl>,
  topics: ReadonlyArray<AclRoute>
): ReadonlyArray<Acl> => {
  const revoked = readStoredAcls(records).listRevoked()
  const deleted = omitAcls(listCopiedAcls(records), listed).filter((acl) => !revoked.has(aclKey(acl)))
  const onTopics = selectOnTopics(deleted, topics)
  return deleted.filter((acl) => !isOnTopics(acl) || onTopics.has(acl))
}

export interface RestoreInputs {
  readonly records: ControlRecords
  readonly target: ClusterAccess
  /** The flow's principals on the target. Null if they are unknown. */
  readonly mirror: ReadonlyArray<string> | null
  readonly deleted: ReadonlyArray<Acl>
  /** The topics whose primary is the target already. An administrator may have revoked their applications' access there. */
  readonly promoted: ReadonlyArray<AclRoute>
}

export const planRestore = ({ deleted, mirror, promoted, records, target }: RestoreInputs): ReadonlyArray<AclStep> => {
  const copied = listCopiedAcls(records)
  const may = makePermission(records)
  const foreign = listExamined(records).map(({ name }) => ({ source: name, target: name }))
    .filter((route) => !may("management", route, LAST_REFRESH))
  const onLiveTopics = [...selectOnTopics([...copied, ...target.acls], [...promoted, ...foreign])]
  const moved = new Set(onLiveTopics.filter(isAllow).map(({ principal }) => principal))
  const isOpen = makeOpenFilter(target)
  const possible = omitAcls(deleted, onLiveTopics)
    .filter((acl) => isOnTopics(acl) || !moved.has(acl.principal))
    .filter((acl) => !isOpen(acl) || (mirror !== null && isOneName(acl) && isOnTopics(acl)))
  const lacking = new AclIndex(omitAcls(copied.filter(isDeny), [...target.acls, ...possible]))
  const allows = possible.filter((acl) =>
    isAllow(acl) && !lacking.listOverlapping(acl).some((deny) => isLimitedBy(acl, deny))
  )
  return [
    { action: "create", role: "mirror", acls: makeMirrorAcls(mirror ?? [], possible.filter(isOpen)) },
    { action: "create", role: "copy", acls: possible.filter(isDeny) },
    { action: "create", role: "copy", acls: allows }
  ]
}
