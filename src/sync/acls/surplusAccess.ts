/** Finds the target's ALLOWs, copied or not, that give access to a copy which the source does not give to the original. Pure. */
import { type Acl, ANY_PRINCIPAL, isAllow, isDeny, toLiteral, TOPIC_RESOURCE } from "./acl.ts"
import { AclIndex, coversOperation } from "./authorizer.ts"
import { type ClusterAccess, toTargetPattern } from "./openTarget.ts"
import type { AclRoute } from "./topicCopies.ts"

/** All ACLs have the target's principals. Hosts are not compared, because clients may reach each cluster from another network. */
export const listSurplusAllows = (
  source: ClusterAccess,
  target: ReadonlyArray<Acl>,
  topics: ReadonlyArray<AclRoute>,
  operations: ReadonlyArray<number>
): ReadonlyArray<Acl> => {
  const [onSource, onTarget] = [new AclIndex(source.acls), new AclIndex(target)]
  const surplus = new Set<Acl>()
  for (const route of topics) {
    const [original, copy] = [toLiteral(TOPIC_RESOURCE, route.source), toTargetPattern(route)]
    const originals = onSource.listCovering(original)
    const hosts = [...new Set(originals.map(({ host }) => host))]
    const denied = originals.filter(isDeny).map(({ principal }) => principal)
    const isSurplus = (acl: Acl, principal: string, operation: number): boolean =>
      coversOperation(acl, operation) &&
      ![acl.host, ...hosts].some((host) =>
        onSource.allows({ ...original, principal, host, operation }, source.mayBeOpen)
      ) &&
      onTarget.allows({ ...copy, principal, host: acl.host, operation })
    for (const acl of onTarget.listCovering(copy)) {
      if (!isAllow(acl) || surplus.has(acl)) continue
      const principals = acl.principal === ANY_PRINCIPAL ? [ANY_PRINCIPAL, ...denied] : [acl.principal]
      if (principals.some((one) => operations.some((operation) => isSurplus(acl, one, operation)))) surplus.add(acl)
    }
  }
  return [...surplus]
}
