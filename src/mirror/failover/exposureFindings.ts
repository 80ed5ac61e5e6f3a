/** The findings about copies that more principals can use than their originals. Pure. */
import { listTopics } from "../../util/plural.ts"
import type { Acl } from "../access/acl.ts"
import { findUnprotectedCopies } from "../access/aclPlan.ts"
import { describeUnprotected, listUnprotected, toTargetPattern } from "../access/openTarget.ts"
import { aboutFlow, type Finding, makeFinding } from "../findings/finding.ts"
import type { AccessSnapshot, ComparedAcls } from "./access.ts"
import { toClosingSteps } from "./aclRemedies.ts"

const findWithoutAuthorizer = (
  { flow, topics }: AccessSnapshot,
  { maySourceBeOpen, source }: ComparedAcls
): ReadonlyArray<Finding> => {
  if (source === null) return []
  const open = listUnprotected({ ...source, mayBeOpen: maySourceBeOpen }, { acls: [], mayBeOpen: true }, topics)
  const names = listTopics(open.map((route) => route.source))
  const message = `ACLs protect ${names} on "${flow.source}", but "${flow.target}" has no authorizer`
  return open.length === 0 ? [] : [makeFinding("target-without-acls", aboutFlow(flow.name), message)]
}

/** `planned`: the target's ACLs after the next sync. They count only for the copies that do not exist yet. */
export const findExposedCopies = (
  snapshot: AccessSnapshot,
  acls: ComparedAcls,
  planned: ReadonlyArray<Acl>
): ReadonlyArray<Finding> => {
  const { flow, topics } = snapshot
  const { facts } = acls
  if (facts === null) return findWithoutAuthorizer(snapshot, acls)
  const existing = new Set(facts.target.topics)
  const open = [
    ...findUnprotectedCopies(facts, facts.target.acls, topics.filter(({ target }) => existing.has(target))),
    ...findUnprotectedCopies(facts, planned, topics.filter(({ target }) => !existing.has(target)))
  ]
  if (open.length === 0) return []
  const remedies = toClosingSteps(snapshot, "To protect the records", open.map(toTargetPattern))
  return [makeFinding("copy-unprotected", aboutFlow(flow.name), describeUnprotected(open), { remedies })]
}
