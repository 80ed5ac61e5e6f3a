/** The names that the applications' principals have on the target. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"
import type { Acl } from "./acl.ts"
import type { IdentityFacts } from "./identity.ts"

/** `acls.principal.mapping` for this direction. */
export const getPrincipalMapping = ({ control, reverses }: ResolvedFlow): ReadonlyMap<string, string> =>
  reverses === undefined
    ? control.principalMapping
    : new Map([...control.principalMapping].map(([from, to]) => [to, from]))

/** Returns null for a principal whose name the mapping gives to another. */
export type PrincipalMapper = (principal: string) => string | null

/** Maps to the names under which the target lists the principals, so that plans and records match its listing. */
export const makePrincipalMapper = ({ flow, records }: Omit<IdentityFacts, "config">): PrincipalMapper => {
  const mapping = getPrincipalMapping(flow)
  const taken = new Set(mapping.values())
  const listedNames = readStoredAcls(records).mapListedNames()
  return (principal) => {
    const name = mapping.get(principal) ?? (taken.has(principal) ? null : principal)
    return name && (listedNames.get(name) ?? name)
  }
}

/** Omits the ACLs of principals that get no name. */
export const mapPrincipals = (map: PrincipalMapper, acls: ReadonlyArray<Acl>): ReadonlyArray<Acl> =>
  acls.flatMap((acl) => {
    const principal = map(acl.principal)
    return principal === null ? [] : [principal === acl.principal ? acl : { ...acl, principal }]
  })
