/** The remedies of findings about ACLs. Pure. */
import { type Acl, isOneName, isOnTopics, type ResourcePattern } from "../../sync/acls/acl.ts"
import { makeAclCommands } from "../../sync/acls/aclCommands.ts"
import { UNKNOWN_PRINCIPAL } from "../../kafka/wire/security/principal.ts"
import { listOtherGrants } from "../../sync/acls/mirrorGrants.ts"
import { makeMirrorAcls } from "../../sync/acls/openTarget.ts"
import { type FlowSide, listOwnPrincipals } from "../../sync/acls/identity.ts"
import { getPrincipalMapping, makePrincipalMapper } from "../../sync/acls/principals.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import type { AccessSnapshot } from "./access.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { toSteps } from "../../flow/findings/remedy.ts"

export type RemedyContext = Pick<AccessSnapshot, "config" | "flow">

export type ClosingContext = Pick<AccessSnapshot, "config" | "flow" | "records">

export const REMOVE_DENY = "No ALLOW overrides a DENY. To remove it"

export const byPrincipal = <A extends { readonly acl: Acl }>(
  items: ReadonlyArray<A>
) => [...Map.groupBy(items, ({ acl }) => acl.principal)]

export const toCommands = (
  { config, flow, records = new Map() }: RemedyContext & Partial<ClosingContext>,
  side: FlowSide,
  action: "add" | "remove",
  acls: ReadonlyArray<Acl>
) => {
  const map = makePrincipalMapper({ flow, records })
  const toSource = new Map(side === "source" ? getPrincipalMapping(flow).keys().map((name) => [map(name), name]) : [])
  const named = acls.map((acl) => ({ ...acl, principal: toSource.get(acl.principal) ?? acl.principal }))
  return makeAclCommands(toClusterAddress(config, flow[side]), action, named)
}

/** The commands that give open resources of the target their first ACL, which must be the mirror's own, and then `rest`. */
export const toClosingSteps = (
  context: ClosingContext,
  text: string,
  open: ReadonlyArray<ResourcePattern>,
  rest: ReturnType<typeof toCommands> = []
): ReadonlyArray<Remedy> => {
  if (open.length === 0) return toSteps(text, rest)
  const mirror = listOwnPrincipals(context)
  const others = open.filter((pattern) => isOnTopics(pattern) && isOneName(pattern))
    .flatMap(({ resourceName }) => listOtherGrants(context, resourceName) ?? [])
  const first = [makeMirrorAcls(mirror ?? [UNKNOWN_PRINCIPAL], open), others]
    .flatMap((acls) => toCommands(context, "target", "add", acls))
  const naming = mirror === null ? `, with the mirror's principal for ${UNKNOWN_PRINCIPAL}` : ""
  return toSteps(`${text}, and lock out every principal that has no ACL there${naming}`, [...first, ...rest])
}
