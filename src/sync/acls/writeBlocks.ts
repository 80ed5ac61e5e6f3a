/**
 * A write block is a literal DENY WRITE that keeps one principal from writing to one topic of the standby. Only its control
 * record distinguishes it from a DENY of the user's. Pure.
 */
import { sourceSettings, targetSettings } from "../../config/clients.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { usesIam } from "../../kafka/wire/security/principal.ts"
import { loopsBack } from "../../topics/topology.ts"
import { type Acl, aclKey, ANY_PRINCIPAL, DENY, isAllow, toLiteral, TOPIC_RESOURCE, WILDCARD, WRITE } from "./acl.ts"
import { AclIndex, coversOperation } from "./authorizer.ts"
import { type FlowSide, type IdentityFacts, listMirrorPrincipals } from "./identity.ts"
import { listWritingMirrors } from "./resources.ts"
import type { AclRoute } from "./topicCopies.ts"
import { planWriteBlock, readStoredAcls } from "../../flow/state/acls.ts"

export const makeBlock = (topic: string, principal: string): Acl => (
  { ...toLiteral(TOPIC_RESOURCE, topic), principal, host: WILDCARD, operation: WRITE, permissionType: DENY }
)

export const resemblesBlock = (acl: Acl): boolean =>
  acl.permissionType === DENY && aclKey(acl) === aclKey(makeBlock(acl.resourceName, acl.principal))

/** The blocks that the flow has recorded for one of its clusters. */
export const listBlocks = (records: ControlRecords, side: FlowSide): ReadonlyArray<Acl> =>
  readStoredAcls(records).listBlocks(side).map(({ principal, topic }) => makeBlock(topic, principal))

export const recordBlock = (side: FlowSide, { principal, resourceName }: Acl): ControlRecord =>
  planWriteBlock(side, { topic: resourceName, principal }, "created")

export const forgetBlock = (side: FlowSide, { principal, resourceName }: Acl): ControlRecord =>
  planWriteBlock(side, { topic: resourceName, principal }, "forgotten")

/** Whether the flow creates blocks. */
export const blocksWrites = ({ control }: ResolvedFlow): boolean => control.isStandbyReadOnly && !control.aclsDryRun

export interface UnblockableTopic {
  /** Its name on the source. */
  readonly topic: string
  readonly reason: string
}

export interface BlockPlan {
  /** Every block that the topics need, whether it exists or not. */
  readonly blocks: ReadonlyArray<Acl>
  readonly unblockable: ReadonlyArray<UnblockableTopic>
  /** The writers that get no block, because the ACLs show that they are mirrors. */
  readonly spared: ReadonlySet<string>
}

export interface BlockInputs extends IdentityFacts {
  readonly side: FlowSide
  /** That cluster's ACLs, without its blocks. */
  readonly acls: ReadonlyArray<Acl>
  readonly topics: ReadonlyArray<AclRoute>
  /** The cluster may have allow.everyone.if.no.acl.found. */
  readonly mayBeOpen?: boolean
}

export const planBlocks = (inputs: BlockInputs): BlockPlan => {
  const { acls, config, flow, mayBeOpen = false, side, topics } = inputs
  const mirror = new Set(listMirrorPrincipals(inputs, side))
  const otherMirrors = new Set(listWritingMirrors(acls)).difference(mirror)
  const hasIam = usesIam((side === "source" ? sourceSettings : targetSettings)(config, flow))
  const index = new AclIndex(acls)
  const findObstacle = (route: AclRoute, writers: ReadonlySet<string>, hasAcls: boolean): string | null => {
    if (hasIam) return "ACLs do not apply to IAM logins"
    if (writers.has(ANY_PRINCIPAL)) return `WRITE is granted to ${ANY_PRINCIPAL}, so a DENY would stop the mirror`
    if (loopsBack(config, flow, route.source)) return "the file mirrors in both directions"
    return mayBeOpen && !hasAcls ? "no ACL matches, and the brokers set allow.everyone.if.no.acl.found" : null
  }
  const blocks: Array<Acl> = []
  const unblockable: Array<UnblockableTopic> = []
  const spared = new Set<string>()
  for (const route of topics) {
    const matching = index.listCovering(toLiteral(TOPIC_RESOURCE, route[side]))
    const writers = new Set(
      matching.filter((acl) => isAllow(acl) && coversOperation(acl, WRITE)).map((acl) => acl.principal)
    )
    // An identical DENY is the user's. It gets no record, so it is never removed.
    const denied = matching.filter((acl) => acl.resourceName === route[side] && resemblesBlock(acl))
    const exempt = new Set([...mirror, ...otherMirrors, ...denied.map((acl) => acl.principal)])
    const reason = findObstacle(route, writers, matching.length > 0)
    if (reason !== null) unblockable.push({ topic: route.source, reason })
    else for (const principal of writers.difference(exempt)) blocks.push(makeBlock(route[side], principal))
    for (const principal of writers.intersection(otherMirrors)) spared.add(principal)
  }
  return { blocks, unblockable, spared }
}
