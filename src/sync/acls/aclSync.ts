/**
 * One pass of the ACL sync (aclPlan.ts has the rules). It changes only what differs, so it is safe to repeat. If the
 * source's ACLs cannot be read, no copy is deleted.
 */
import { Clock, Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { onDemand, toNotes } from "../../kafka/admin/changes.ts"
import { describeAcl } from "./acl.ts"
import { makeAclCommands } from "./aclCommands.ts"
import { type AclPlan, type AclStep, planAcls } from "./aclPlan.ts"
import { type AclContext, copiesAll, readSourceAcls, readTargetAcls } from "./aclState.ts"
import { applySteps } from "./applySteps.ts"
import { listSubjects, planWithProof, toTargetSite } from "./proveIdentity.ts"
import { countRestoration, listRecreated } from "./deletedCopies.ts"
import { proveSourceOpen } from "./openSource.ts"
import { describeUnprotected } from "./openTarget.ts"
import { mayBeOpenByDefault } from "./resources.ts"
import { describeSteps, PROBE_NOTE, toChanges } from "./stepMessages.ts"
import { readTargetActivity } from "./targetActivity.ts"
import { listBlocks, planBlocks } from "./writeBlocks.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import {
  aboutFlow,
  describeFinding,
  type Finding,
  makeFinding,
  makeFindings,
  makeTaskFailure,
  makeTaskNote
} from "../../flow/findings/finding.ts"
import { listUnanswered, mayArrive } from "../../flow/control/unansweredRequests.ts"

export interface AclSyncOptions extends AclContext {
  /** Keeps commands from changing a topic's state while its ACLs are changed. Null in a command. */
  readonly withCommands: WithCommands | null
  readonly onChange: (message: string) => void
}

const adviseOnKept = ({ config, flow }: AclContext, { copies }: AclPlan): ReadonlyArray<Finding> =>
  copies.kept.map(({ acl, topic }) => {
    const reason = `the clients of ${topic} on "${flow.target}" may need it`
    const commands = makeAclCommands(toClusterAddress(config, flow.target), "remove", [acl])
    const message = `${describeAcl(acl)} is kept although the source no longer has it, because ${reason}`
    const remedies = commands.map((command) => ({ text: "To revoke it there too", command }))
    return makeFinding("task-note", aboutFlow(flow.name), message, { remedies })
  })

const listNotes = (context: AclContext, plan: AclPlan): ReadonlyArray<Finding> => {
  const { copies, unblockable, unprotected } = plan
  const unblocked = Map.groupBy(unblockable, ({ reason }) => reason).entries().map(([reason, same]) =>
    `writes to ${listTopics(same.map(({ topic }) => topic))} are not blocked on the target: ${reason}`
  )
  const messages = [
    ...unprotected.length === 0 ? [] : [describeUnprotected(unprotected)],
    ...copies.notes,
    ...unblocked
  ]
  return [...messages.map((message) => makeTaskNote(context.flow.name, message)), ...adviseOnKept(context, plan)]
}

/** Keeps the first five problems, because if the principal lacks one permission, every ACL fails with the same error. */
const limitProblems = (problems: ReadonlyArray<string>): ReadonlyArray<string> =>
  problems.length <= 5 ? problems : [...problems.slice(0, 5), `and ${pluralize(problems.length - 5, "more ACL")}`]

/** The sync also removes the blocks of a flow that no longer has `standby.read.only`. */
export const needsAclSync = ({ control }: ResolvedFlow, records: ControlRecords): boolean =>
  control.syncAcls || control.isStandbyReadOnly || listBlocks(records, "target").length > 0

/** Null if the target has no authorizer. */
const readClusterAcls = Effect.fnUntraced(function*(context: AclContext) {
  const { clusters, controlLog, flow } = context
  const source = flow.control.syncAcls ? yield* readSourceAcls(clusters.source, flow, controlLog.read) : null
  const target = yield* readTargetAcls(context)
  if (target === null) return null
  // To the plan, the source's default matters only if the target is open.
  const maySourceBeOpen = source === null || !target.mayBeOpen ||
    (yield* mayBeOpenByDefault(clusters.source, source.acls))
  const access = source && { acls: source.acls, mayBeOpen: maySourceBeOpen }
  const isSourceProvenOpen = access?.mayBeOpen === true && target.mayBeOpen &&
    (yield* proveSourceOpen(clusters.source, access, yield* controlLog.read, context.topics))
  const activity = yield* readTargetActivity(context, source, target)
  return { source, maySourceBeOpen, isSourceProvenOpen, target, activity }
})

const describeSpared = (principal: string): string =>
  `${principal} would get no write block, because it is a mirror: an ACL lets it write to onceover's own topics`

/** The changes that a pass would make, and a note for each ACL that it would leave out. Null without an authorizer. */
export const previewAclSync = Effect.fnUntraced(function*(context: AclContext) {
  const acls = yield* readClusterAcls(context)
  if (acls === null) return null
  const facts = { ...context, ...acls, records: yield* context.controlLog.read }
  const [plan, { control, source, target }] = [planAcls(facts), context.flow]
  const onSource = control.isStandbyReadOnly ? acls.source?.acls ?? [] : []
  const subjects = listSubjects(toTargetSite(context), { ...facts, listed: acls.target.acls, steps: plan.steps })
  // If no ACL has the mirror's presumed name, the probe may find it among the principals of the DENYs.
  const isNamed = acls.target.acls.some(({ principal }) => plan.inputs.mirror.includes(principal))
  const isCertain = ({ role }: AclStep) => isNamed || role !== "block"
  return [
    ...plan.steps.flatMap((step) =>
      toChanges(target, [step]).map((change) => isCertain(step) ? change : onDemand(change))
    ),
    ...toNotes(target, subjects.size > 0 && !control.aclsDryRun ? [PROBE_NOTE] : []),
    ...toNotes(target, [...listNotes(context, plan).map(describeFinding), ...plan.spared.values().map(describeSpared)]),
    ...toNotes(source, [...planBlocks({ ...facts, side: "source", acls: onSource }).spared].map(describeSpared))
  ]
})

const NO_CHANGES = { changed: 0, done: [], findings: [], isPartial: false } as const

const applyPlan = Effect.fnUntraced(
  function*(options: AclSyncOptions, plan: AclPlan, keepsRecords: boolean, unproven: string | null) {
    const { controlLog, flow, onChange } = options
    const notes = listNotes(options, plan)
    if (flow.control.aclsDryRun) {
      const steps = makeFindings("acl-dry-run", aboutFlow(flow.name), describeSteps("dry run", plan.steps))
      return { ...NO_CHANGES, findings: [...notes, ...steps] }
    }
    const site = { ...toTargetSite(options), keepsRecords, isUnproven: unproven !== null }
    const { done, problems } = yield* applySteps(site, plan.steps)
    if (unproven !== null) problems.unshift(`no DENY is created and no topic is closed, because ${unproven}`)
    const changes = describeSteps("made", done)
    for (const change of changes) onChange(change)
    if (problems.length === 0 && !keepsRecords) yield* controlLog.write(plan.obsolete)
    // The default mode also runs where the mirror was never meant to change ACLs. Findings name the access that is lost there.
    const isPartial = problems.length > 0 && copiesAll(flow)
    const failures = limitProblems(problems).map((message) => makeTaskFailure(flow.name, message))
    return { changed: changes.length, done, findings: [...failures, ...notes], isPartial }
  }
)

/** A broker may not list an ACL yet that this or another process has just created. */
const CONFIRM_DELETION_MS = 1_000

/** Returns null, and changes nothing, if ACLs seem to have been deleted and that has to be confirmed. */
const attemptSync = Effect.fnUntraced(function*(options: AclSyncOptions, isConfirming: boolean) {
  const { controlLog, flow } = options
  const listedAtMs = yield* Clock.currentTimeMillis
  const acls = yield* readClusterAcls(options)
  if (acls === null) return NO_CHANGES
  const makePlan = Effect.map(controlLog.read, (records) => {
    const plan = planAcls({ ...options, ...acls, records })
    const clues = plan.unprotected.length > 0 ? [...acls.source?.acls ?? [], ...acls.target.acls] : []
    return { plan, records, listed: acls.target.acls, steps: plan.steps, clues }
  })
  const change = Effect.gen(function*() {
    const { plan, records, unproven } = yield* planWithProof(toTargetSite(options), makePlan)
    if (!isConfirming && !flow.control.aclsDryRun && listRecreated(records, plan.steps).length > 0) return null
    const keepsRecords = listUnanswered(records, "target", ["CreateAcls"]).some((one) => mayArrive(one, listedAtMs))
    const report = yield* applyPlan(options, plan, keepsRecords, unproven)
    const atMs = yield* Clock.currentTimeMillis
    yield* controlLog.write(countRestoration(records, listRecreated(records, report.done), atMs))
    return report
  })
  return yield* options.withCommands?.(() => change) ?? change
})

export const syncAcls = Effect.fn("syncAcls")(function*(options: AclSyncOptions) {
  const report = yield* attemptSync(options, false)
  return report ?? (yield* Effect.delay(attemptSync(options, true), CONFIRM_DELETION_MS)) ?? NO_CHANGES
})
