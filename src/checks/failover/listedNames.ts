/**
 * Confluent Cloud lists an account under a number. The flow learns the numbers of the principals whose ACLs it creates. A producer's
 * grant is often made by hand, so the failover check looks up the others. It stores nothing.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { withListedNames } from "../../flow/state/acls.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { Acl } from "../../sync/acls/acl.ts"
import { findAliases } from "../../sync/acls/aclRequests.ts"
import { makePrincipalMapper, mapPrincipals } from "../../sync/acls/principals.ts"

export const listNumberedPrincipals = (acls: ReadonlyArray<Acl>): ReadonlySet<string> =>
  new Set(acls.map(({ principal }) => principal).filter((principal) => /^User:\d+$/.test(principal)))

interface ListedAcls {
  readonly source: ReadonlyArray<Acl>
  readonly target: ReadonlyArray<Acl>
}

/** Returns the records as they would be if the flow had learned every name. */
export const addListedNames = Effect.fnUntraced(
  function*(target: Cluster, flow: ResolvedFlow, records: ControlRecords, acls: ListedAcls) {
    // The lookup costs a request for each principal.
    if (listNumberedPrincipals(acls.target).size === 0) return records
    const mapped = mapPrincipals(makePrincipalMapper({ flow, records }), acls.source)
    const aliases = yield* findAliases(target, acls.target, new Set(mapped.map(({ principal }) => principal)))
    return aliases.size === 0 ? records : withListedNames(records, aliases)
  }
)
