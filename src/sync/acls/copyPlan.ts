/**
 * Plans the copies of the source's ACLs. Pure.
 *
 * In every mode, an ACL that it creates never allows what the source denies, and never opens a resource that belongs to
 * the target. It deletes only ACLs that this flow created, and changes no principal's access to a topic that is not its
 * standby.
 */
import {
  type Acl,
  aclKey,
  aclOfKey,
  dedupeAcls,
  describeAcl,
  isAllow,
  isDeny,
  isOneName,
  isOnTopics,
  PREFIXED
} from "./acl.ts"
import { AclIndex } from "./authorizer.ts"
import type { CopyInputs } from "./copyInputs.ts"
import { type AclCopy, DenyPlan, isLimitedBy, type MissingDeny } from "./denies.ts"
import { isEnforceable, NO_RANGES } from "./dialect.ts"
import { copyUnchanged, listFullCopies, makeExpander } from "./fullCopies.ts"
import { resemblesProtection } from "./openTarget.ts"
import { listWritingMirrors } from "./resources.ts"
import { TargetRules } from "./targetRules.ts"
import { type AclRoute, copyToTopic, listPrefixCopies, listTopicCopies } from "./topicCopies.ts"

/** An ALLOW that is not copied as it is. A prefix or `*` is copied to the names that exist instead. */
export interface WithheldAllow {
  readonly acl: Acl
  readonly reason: string
}

/** A copy on the target that lacks a DENY, which the flow cannot add. */
export interface ExcessiveAllow extends MissingDeny {
  readonly acl: Acl
}

/** A copy that outlives its original, because the clients of this target topic may need it. */
export interface KeptAllow {
  readonly acl: Acl
  readonly topic: string
}

export interface CopyPlan {
  /** ACLs to create, every DENY before every ALLOW. */
  readonly missing: ReadonlyArray<Acl>
  /** Copies to delete, every ALLOW before every DENY. */
  readonly revoked: ReadonlyArray<Acl>
  /** Keys of copies that neither cluster has any more. */
  readonly forgotten: ReadonlyArray<string>
  readonly withheld: ReadonlyArray<WithheldAllow>
  readonly excessive: ReadonlyArray<ExcessiveAllow>
  readonly kept: ReadonlyArray<KeptAllow>
  /** One message for each ACL that the target does not get as the source has it. */
  readonly notes: ReadonlyArray<string>
}

export const NO_COPIES: CopyPlan = {
  missing: [],
  revoked: [],
  forgotten: [],
  withheld: [],
  excessive: [],
  kept: [],
  notes: []
}

interface Planner {
  readonly inputs: CopyInputs
  readonly rules: TargetRules
  readonly denies: DenyPlan
  readonly expand: (acl: Acl) => ReadonlyArray<AclCopy>
}

export const describeWithheldAllow = ({ acl, reason }: WithheldAllow): string =>
  `${describeAcl(acl)} is ${isOneName(acl) ? "not copied" : "copied only to the names that exist"}: ${reason}`

export const describeExcessive = ({ acl, original }: ExcessiveAllow): string =>
  `${describeAcl(acl)} allows what the source denies with ${describeAcl(original)}`

/** A recreated topic may have another name on the target, which the source's prefixes and DENYs do not mean. */
const findRenamed = ({ inputs }: Planner, acl: Acl): string | null => {
  if (!isOnTopics(acl) || acl.patternType !== PREFIXED) return null
  const renamed = inputs.topics.find(({ source, target }) => source !== target && target.startsWith(acl.resourceName))
  return renamed === undefined ? null : `topic ${renamed.source} is named ${renamed.target} on the target`
}

/** An earlier copy of such an ALLOW is deleted too, because no DENY can ever limit it. */
const findRangeObstacle = ({ denies, inputs: { dialect } }: Planner, copy: AclCopy): string | null => {
  if (!isEnforceable(copy.acl, dialect)) return NO_RANGES
  const ignored = denies.listMissing(copy).find(({ deny }) => !isEnforceable(deny, dialect))
  return ignored === undefined ? null : `${describeAcl(ignored.original)} limits it, and ${NO_RANGES}`
}

const findAllowObstacle = (planner: Planner, copy: AclCopy): string | null => {
  if (planner.rules.isPresent(copy.acl)) return null
  const obstacle = planner.rules.findObstacle(copy.acl) ?? findRenamed(planner, copy.acl)
  const impossible = obstacle === null ? planner.denies.findImpossible(copy) : undefined
  return impossible === undefined
    ? obstacle
    : `the target cannot get ${describeAcl(impossible.original)}, which limits it`
}

const planDenies = ({ denies, expand, rules }: Planner, copies: ReadonlyArray<AclCopy>): void => {
  for (const { acl } of copies) {
    if (isOneName(acl) || rules.findObstacle(acl) === null) denies.copy(acl)
    else for (const literal of expand(acl)) denies.copy(literal.acl)
  }
}

const planAllows = (planner: Planner, copies: ReadonlyArray<AclCopy>) => {
  const { denies, expand, rules } = planner
  const allows = new Map<string, Acl>()
  const withheld: Array<WithheldAllow> = []
  const add = (copy: AclCopy): void => {
    const { acl } = copy
    const reason = findRangeObstacle(planner, copy) ?? findAllowObstacle(planner, copy)
    if (reason === null) {
      denies.limit(copy)
      allows.set(aclKey(acl), acl)
      return
    }
    withheld.push({ acl, reason })
    if (!isOneName(acl)) expand(acl).filter((one) => !rules.isWithdrawn(one.acl)).forEach(add)
  }
  copies.forEach(add)
  return { allows, withheld }
}

/** Limits the copied ALLOWs that stay on the target, including those of earlier releases. Returns what they still lack. */
const limitRemaining = (
  { denies, inputs, rules }: Planner,
  remaining: ReadonlyArray<Acl>
): ReadonlyArray<ExcessiveAllow> => {
  const routes = new Map(
    [...inputs.earlierTopics, ...inputs.outlivingTopics, ...inputs.topics].map((route) => [route.target, route])
  )
  return remaining.flatMap((acl) => {
    const route = isOnTopics(acl) && isOneName(acl) ? routes.get(acl.resourceName) : undefined
    if (route === undefined && inputs.full === null) return []
    const copy = route === undefined ? copyUnchanged(acl) : copyToTopic(acl, route)
    if (rules.isManaged(acl) || !isOneName(acl)) denies.limit(copy)
    // Where the flow has stopped syncing, the source's DENYs may be newer. Only those on prefixes were ever overlooked.
    const isOverlooked = ({ deny, original }: MissingDeny): boolean =>
      (rules.isManaged(deny) && rules.findOwn(deny) === undefined) || original.patternType === PREFIXED
    return denies.listMissing(copy).filter((one) => isOverlooked(one) && !rules.isWithdrawn(one.deny))
      .map((one) => ({ ...one, acl }))
  })
}

const makePlanner = (inputs: CopyInputs): Planner => {
  const rules = new TargetRules(inputs)
  const permanent = inputs.target.filter((acl) =>
    isDeny(acl) && !(inputs.copied.has(aclKey(acl)) && rules.isManaged(acl))
  )
  const denies = new DenyPlan({
    source: inputs.source,
    mirror: [...inputs.mirror, ...listWritingMirrors(inputs.target)],
    permanent,
    mayCreate: (deny) => rules.findObstacle(deny) === null
  })
  return { inputs, rules, denies, expand: makeExpander(inputs) }
}

/** The copies that would be open to everyone without the mirror's ACL. */
const listClosed = ({ closed, mayBeOpen, mirror, target }: CopyInputs, routes: ReadonlyArray<AclRoute>) => {
  const closing = target.filter((acl) => isAllow(acl) && resemblesProtection(acl) && mirror.includes(acl.principal))
  const names = new Set([...closed, ...closing.map(({ resourceName }) => resourceName)])
  return mayBeOpen ? routes.filter((route) => names.has(route.target)) : []
}

const listCopies = ({ inputs, rules }: Planner): ReadonlyArray<AclCopy> => {
  const { full, naming, outlivingTopics, source, topics } = inputs
  const routes = [...topics, ...outlivingTopics]
  const all = full === null
    ? [...listTopicCopies(source, routes, naming), ...listPrefixCopies(source, listClosed(inputs, routes))]
    : listFullCopies(inputs, full)
  const isOnPromotedTopic = (acl: Acl): boolean => isOnTopics(acl) && isOneName(acl) && rules.isHandedOver(acl)
  return all.filter(({ acl }) => !isOnPromotedTopic(acl) && !rules.isWithdrawn(acl))
}

export const planCopies = (inputs: CopyInputs): CopyPlan => {
  // Without a topic, this direction has no applications, and the target may be the primary.
  if (inputs.full !== null && inputs.topics.length === 0) return NO_COPIES
  const planner = makePlanner(inputs)
  const { denies, rules } = planner
  const copies = listCopies(planner)
  planDenies(planner, copies.filter(({ acl }) => isDeny(acl)))
  const { allows, withheld } = planAllows(planner, copies.filter(({ acl }) => isAllow(acl)))

  const isUnwanted = (acl: Acl): boolean => !(isAllow(acl) ? allows : denies.wanted).has(aclKey(acl))
  const isRevoked = (acl: Acl): boolean =>
    inputs.isRevoking && isUnwanted(acl) && rules.isManaged(acl) && rules.findDependentTopic(acl) === undefined
  const existing = inputs.target.filter((acl) => inputs.copied.has(aclKey(acl)))
  const remaining = existing.filter((acl) => isAllow(acl) && !isRevoked(acl))
  const excessive = limitRemaining(planner, remaining)
  // An ALLOW that outlives its original keeps its DENYs.
  const outliving = new AclIndex(remaining.filter(isUnwanted))
  const isStillNeeded = (deny: Acl): boolean => {
    const replaced = new Set(rules.listOnPrimaryTopics(deny).map(({ resourceName }) => resourceName))
    return outliving.listOverlapping(deny).some((allow) =>
      isLimitedBy(allow, deny) && !(isOneName(allow) && replaced.has(allow.resourceName))
    )
  }
  const revoked = [
    ...existing.filter((acl) => isAllow(acl) && isRevoked(acl)),
    ...existing.filter((acl) => isDeny(acl) && isRevoked(acl) && !isStillNeeded(acl))
  ]
  // A revoked prefix ends on the standby, and goes on by name on the target's own topics.
  const replacements = revoked.flatMap((acl) => rules.listOnPrimaryTopics(acl))
  const wanted = dedupeAcls([...denies.wanted.values(), ...allows.values(), ...replacements])
  const kept = remaining.filter(isUnwanted).flatMap((acl) => {
    const topic = rules.findDependentTopic(acl)
    return topic === undefined ? [] : [{ acl, topic }]
  })
  const absent = inputs.copied.difference(new Set(existing.map(aclKey)))
  return {
    missing: [isDeny, isAllow].flatMap((test) => wanted.filter((acl) => test(acl) && !rules.isPresent(acl))),
    revoked,
    forgotten: [...absent].filter((key) => {
      const acl = aclOfKey(key)
      return inputs.isRevoking && (acl === null || (isUnwanted(acl) && !rules.isHandedOver(acl)))
    }),
    withheld,
    excessive,
    kept,
    notes: [
      ...new Set([
        ...denies.notes,
        ...withheld.map(describeWithheldAllow),
        ...excessive.map(describeExcessive)
      ])
    ]
  }
}
