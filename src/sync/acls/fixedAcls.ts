/** Finds an authorizer that only lists ACLs, which are managed with a service's own tools. */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { ANY_PRINCIPAL, DESCRIBE, makeTopicAllow } from "./acl.ts"
import { changeAcls } from "./aclRequests.ts"
import { PROBE_PREFIX } from "./principalProbe.ts"

/**
 * Why the cluster lets no client change ACLs, or null. ACL requests have no validation, so this deletes an ACL that does
 * not exist. A denial shows nothing, because a grant may end it.
 */
export const whyAclsAreFixed = Effect.fnUntraced(function*(admin: Cluster) {
  const absent = makeTopicAllow(`${PROBE_PREFIX}absent`, ANY_PRINCIPAL, DESCRIBE)
  const [error] = (yield* changeAcls(admin, "DeleteAcls", [absent])).values()
  return error === undefined || isDenied(error) || isRetriable(error) ? null : error.message
}, Effect.catchTag("UnsupportedError", ({ message }) => Effect.succeed(message)))

export const describeFixedAcls = ({ name }: Cluster): string =>
  `"${name}" does not let Kafka clients change ACLs. Grant the applications their access with the service's own tools, ` +
  "set sync.topic.acls.enabled: false, and remove sync.acls and standby.read.only if the flow has them"
