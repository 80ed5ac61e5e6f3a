/** The ACLs that the file's flows get on a topic that one of them closes (openTarget.ts). Each gets only what it needs. Pure. */
import { findLogin, type MirrorLogin } from "../../config/clients.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { type Naming, namingOf } from "../../topics/naming.ts"
import { type Acl, ANY_PRINCIPAL, dedupeAcls, DESCRIBE, DESCRIBE_CONFIGS, makeTopicAllow, READ } from "./acl.ts"
import { identifyMirror, type IdentityFacts, listLogins, listRoles } from "./identity.ts"

const namings = new WeakMap<ResolvedFlow, Naming>()

/** What the file alone says about the topics that a flow selects. */
export const getFileNaming = (config: ResolvedConfig, flow: ResolvedFlow): Pick<Naming, "verdict"> =>
  namings.getOrInsertComputed(flow, () => namingOf(config, flow, { sourceId: "source", targetId: "target" }))

/** A flow that reads from the cluster needs a topic that it mirrors on, and must see one that would loop. */
const listOperationsOf = (config: ResolvedConfig, reader: ResolvedFlow, topic: string): ReadonlyArray<number> => {
  const verdict = getFileNaming(config, reader).verdict(topic)
  return verdict.mirrored ? [READ, DESCRIBE_CONFIGS] : verdict.loop ? [DESCRIBE] : []
}

/**
 * The ACLs of the principals other than the flow's own. Null if a flow needs the topic whose principal is unknown.
 * Another flow that writes to the topic adds its own ACL (protectionPlan.ts).
 */
export const listOtherGrants = (facts: IdentityFacts, topic: string): ReadonlyArray<Acl> | null => {
  const { config, flow, records } = facts
  const own = listRoles(flow, "target").map((role) => findLogin(config, flow, role))
  // Brokers that have another name for this flow's login have one for the other logins too.
  const areLoginsNames = own.every((login) => identifyMirror(records, "target", login).names.includes(login.name))
  const grant = ({ name, presumed, stated }: MirrorLogin, operations: ReadonlyArray<number>) => {
    if (operations.length === 0 || own.some((login) => login.name === name)) return []
    const principal = areLoginsNames ? presumed : stated
    return principal === null ? null : operations.map((one) => makeTopicAllow(topic, principal, one))
  }
  if (topic === controlTopicName(flow.name)) {
    // The other flows read it to learn whose a topic is. Any mirror must see it, or would take the flow for none.
    const readers = listLogins(facts, "target").flatMap((login) => grant(login, [READ]) ?? [])
    return dedupeAcls([makeTopicAllow(topic, ANY_PRINCIPAL, DESCRIBE), ...readers])
  }
  const grants = config.flows.filter(({ source }) => isSameCluster(config, source, flow.target))
    .map((reader) => grant(findLogin(config, reader, "reader"), listOperationsOf(config, reader, topic)))
  return grants.every((acls) => acls !== null) ? dedupeAcls(grants.flat()) : null
}
