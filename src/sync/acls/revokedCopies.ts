/** Copies that an operator deleted while their cluster was the primary. Under `sync.acls: all`, they are never made again. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { type Acl, aclKey, isAllow, omitAcls } from "./acl.ts"
import { fetchAcls } from "./aclRequests.ts"
import { type AclLog, copiesAll, listCopiedAcls } from "./aclState.ts"
import type { AclIndex } from "./authorizer.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { planRevocation } from "../../flow/state/acls.ts"

/** The ACLs of the other cluster that this one was copied from. */
export const findOriginals = (other: AclIndex, copy: Acl): ReadonlyArray<Acl> =>
  other.listApplying(copy).filter((acl) =>
    acl.permissionType === copy.permissionType && (!isAllow(acl) || acl.principal === copy.principal)
  )

/** Call it before the flow's target becomes the standby again. */
export const storeRevokedCopies = Effect.fnUntraced(function*(flow: ResolvedFlow, target: Cluster, controlLog: AclLog) {
  const copied = copiesAll(flow) ? listCopiedAcls(yield* controlLog.read) : []
  const listed = copied.length === 0 ? null : yield* orIfDenied(fetchAcls(target), null)
  if (listed === null) return
  yield* controlLog.write(omitAcls(copied, listed).map((acl) => planRevocation(aclKey(acl), "revoked")))
})
