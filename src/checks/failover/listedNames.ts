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

/** The lookup costs a request for each principal, so a target without such a name is not asked. */
const NUMBERED_PRINCIPAL = /^User:\d+$/

interface ListedAcls {
  readonly source: ReadonlyArray<Acl>
  readonly target: ReadonlyArray<Acl>
}

/** Returns the records as they would be if the flow had learned every name. */
export const addListedNames = Effect.fnUntraced(
  function*(target: Cluster, flow: ResolvedFlow, records: ControlRecords, acls: ListedAcls) {
    if (!acls.target.some(({ principal }) => NUMBERED_PRINCIPAL.test(principal))) return records
    const mapped = mapPrincipals(makePrincipalMapper({ flow, records }), acls.source)
    const aliases = yield* findAliases(target, acls.target, new Set(mapped.map(({ principal }) => principal)))
    return withListedNames(records, aliases)
  }
)
