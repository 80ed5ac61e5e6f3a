/**
 * Finds out by their effect which principals apply to a client, and what the cluster calls them. Confluent Cloud, for example, maps an
 * API key to its service account, and lists that account under a number.
 *
 * The probe denies each candidate one topic name of onceover's, which no topic has, and asks the brokers which names they deny to the
 * client. It deletes those ACLs at once.
 */
import { Effect, Random } from "effect"
import { findHiddenTopics } from "../../kafka/admin/authorizedOperations.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { type Acl, ANY_PRINCIPAL, DENY, DESCRIBE, makeTopicAllow, PREFIXED } from "./acl.ts"
import { AclError, awaitAcls, changeAcls, fetchAcls, isRejected } from "./aclRequests.ts"

export const PROBE_PREFIX = "__onceover_probe_"

/** `admin` changes the ACLs. `applying` has, for each client, the candidates that apply to it, or "exempt" if no ACL does. */
export const probePrincipals = Effect.fnUntraced(
  function*(admin: Cluster, clients: ReadonlyArray<Cluster>, candidates: ReadonlyArray<string>) {
    // Other processes may probe at the same time.
    const prefix = `${PROBE_PREFIX}${yield* Random.nextIntBetween(0, 2 ** 31)}_`
    const deny = (principal: string, suffix: string | number): Acl => (
      { ...makeTopicAllow(`${prefix}${suffix}`, principal, DESCRIBE), permissionType: DENY }
    )
    const [denies, deniedToAll, deniedToNone] = [candidates.map(deny), deny(ANY_PRINCIPAL, "all"), `${prefix}none`]
    const acls = [{ ...makeTopicAllow(prefix, ANY_PRINCIPAL, DESCRIBE), patternType: PREFIXED }, deniedToAll, ...denies]
    yield* Effect.addFinalizer(() => Effect.ignore(changeAcls(admin, "DeleteAcls", acls)))
    const errors = yield* changeAcls(admin, "CreateAcls", acls)
    // A service may take only the names of its own accounts, and no other can be the mirror's.
    for (const [acl, error] of errors) if (acl.principal === ANY_PRINCIPAL || !isRejected(error)) return yield* error
    const created = acls.filter((acl) => !errors.has(acl))
    yield* awaitAcls(admin, { created, deleted: [] }, ({ resourceName }) => resourceName)
    const names = [deniedToNone, ...[deniedToAll, ...denies].map(({ resourceName }) => resourceName)]
    const hidden = yield* Effect.forEach(clients, (client) => findHiddenTopics(client, names))
    const listed = new Map((yield* fetchAcls(admin))?.map(({ principal, resourceName }) => [resourceName, principal]))
    if (hidden.some((some) => some.has(deniedToNone)) || created.some((acl) => !listed.has(acl.resourceName))) {
      const what = `"${admin.name}" denies the mirror DESCRIBE on the topic prefix ${PROBE_PREFIX}, or drops its ACLs`
      return yield* new AclError({ what })
    }
    const toListed = ({ principal, resourceName }: Acl): string => listed.get(resourceName) ?? principal
    const listApplying = (some: ReadonlySet<string>) =>
      some.has(deniedToAll.resourceName) ? denies.filter((acl) => some.has(acl.resourceName)).map(toListed) : "exempt"
    return {
      applying: hidden.map(listApplying),
      listedNames: new Map(denies.map((acl) => [acl.principal, toListed(acl)]))
    }
  },
  Effect.scoped
)
