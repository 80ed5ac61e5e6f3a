/**
 * One pass of the ACL sync (aclPlan.ts has the rules). It changes only what differs, so it is safe to repeat. If the
 * source's ACLs cannot be read, no copy is deleted.
 */
import { Clock, Effect, Result } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { toNotes } from "../../kafka/admin/changes.ts"
import { describeAcl, isDeny, omitAcls } from "./acl.ts"
import { makeAclCommands } from "./aclCommands.ts"
import { type AclFacts, type AclPlan, planAcls } from "./aclPlan.ts"
import { type AclContext, copiesAll, listCopiedAcls, readSourceAcls, readTargetAcls } from "./aclState.ts"
import { applySteps, listChangedAcls } from "./applySteps.ts"
import { confirmPrincipals, findSelfDenial } from "./confirmPrincipals.ts"
import { countRestoration, listRecreated } from "./deletedCopies.ts"
import { proveSourceOpen } from "./openSource.ts"
import { describeUnprotected } from "./openTarget.ts"
import { mayBeOpenByDefault } from "./resources.ts"
import { describeSteps, toChanges } from "./stepMessages.ts"
import { readTargetActivity } from "./targetActivity.ts"
import { listBlocks } from "./writeBlocks.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { aboutFlow, describeFinding, type Finding, makeFinding, makeFindings } from "../../flow/findings/finding.ts"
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
  return [...makeFindings("task-note", aboutFlow(context.flow.name), messages), ...adviseOnKept(context, plan)]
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

/** The changes that a pass would make, and a note for each ACL that it would leave out. Null without an authorizer. */
export const previewAclSync = Effect.fnUntraced(function*(context: AclContext) {
  const acls = yield* readClusterAcls(context)
  if (acls === null) return null
  const plan = planAcls({ ...context, ...acls, records: yield* context.controlLog.read })
  const cluster = context.flow.target
  const notes = listNotes(context, plan).map(describeFinding)
  return [...toChanges(cluster, plan.steps), ...toNotes(cluster, notes)]
})

const NO_CHANGES = { changed: 0, done: [], problems: [], notes: [], isPartial: false, present: [] } as const

const applyPlan = Effect.fnUntraced(function*(options: AclSyncOptions, plan: AclPlan, keepsRecords: boolean) {
  const { clusters, controlLog, flow, onChange } = options
  const notes = listNotes(options, plan)
  if (flow.control.aclsDryRun) {
    const steps = makeFindings("acl-dry-run", aboutFlow(flow.name), describeSteps("dry run", plan.steps))
    return { ...NO_CHANGES, notes: [...notes, ...steps] }
  }
  const { done, problems } = yield* applySteps(
    { cluster: clusters.targetAdmin, side: "target", controlLog, keepsRecords },
    plan.steps
  )
  const changes = describeSteps("made", done)
  for (const change of changes) onChange(change)
  if (problems.length === 0 && !keepsRecords) yield* controlLog.write(plan.obsolete)
  // The default mode also runs where the mirror was never meant to change ACLs. Findings name the access that is lost there.
  const isPartial = problems.length > 0 && copiesAll(flow)
  return { changed: changes.length, done, problems: limitProblems(problems), notes, isPartial }
})

/** A broker may not list an ACL yet that this or another process has just created. */
const CONFIRM_DELETION_MS = 1_000

/** Plans a pass. Before the pass closes a topic, the flow's principals are confirmed. */
const planConfirmed = Effect.fnUntraced(
  function*(options: AclSyncOptions, acls: Omit<AclFacts, keyof AclContext | "records">) {
    const makePlan = (isOwnUnknown: boolean) =>
      Effect.map(options.controlLog.read, (records) => ({
        records,
        plan: planAcls({ ...options, ...acls, records, isOwnUnknown })
      }))
    const first = yield* makePlan(false)
    const closes = !options.flow.control.aclsDryRun && first.plan.steps.some(({ role }) => role === "mirror")
    if (!closes) return { ...first, problems: [] }
    const confirmed = yield* Effect.result(
      confirmPrincipals(options, [...acls.source?.acls ?? [], ...acls.target.acls])
    )
    if (Result.isSuccess(confirmed)) return { ...confirmed.success ? yield* makePlan(false) : first, problems: [] }
    return { ...yield* makePlan(true), problems: [`no topic is closed: ${confirmed.failure.message}`] }
  }
)

/** Returns null, and changes nothing, if ACLs seem to have been deleted and that has to be confirmed. */
const attemptSync = Effect.fnUntraced(function*(options: AclSyncOptions, isConfirming: boolean) {
  const { controlLog, flow } = options
  const listedAtMs = yield* Clock.currentTimeMillis
  const acls = yield* readClusterAcls(options)
  if (acls === null) return NO_CHANGES
  const change = Effect.gen(function*() {
    const { plan, problems, records } = yield* planConfirmed(options, acls)
    if (!isConfirming && !flow.control.aclsDryRun && listRecreated(records, plan.steps).length > 0) return null
    const keepsRecords = listUnanswered(records, "target", ["CreateAcls"]).some((one) => mayArrive(one, listedAtMs))
    const report = yield* applyPlan(options, plan, keepsRecords)
    const atMs = yield* Clock.currentTimeMillis
    yield* controlLog.write(countRestoration(records, listRecreated(records, report.done), atMs))
    const { created, deleted } = listChangedAcls(report.done)
    const present = [...omitAcls(acls.target.acls, deleted), ...created]
    return { ...report, problems: [...problems, ...report.problems], present }
  })
  return yield* options.withCommands?.(() => change) ?? change
})

const runPass = Effect.fnUntraced(function*(options: AclSyncOptions) {
  const report = yield* attemptSync(options, false)
  return report ?? (yield* Effect.delay(attemptSync(options, true), CONFIRM_DELETION_MS)) ?? NO_CHANGES
})

/** If one of the flow's own DENYs has hit the mirror, a second pass deletes it. */
export const syncAcls = Effect.fn("syncAcls")(function*(options: AclSyncOptions) {
  const { present, ...report } = yield* runPass(options)
  const records = yield* options.controlLog.read
  const recorded = [...listBlocks(records, "target"), ...listCopiedAcls(records)].filter(isDeny)
  const own = options.flow.control.aclsDryRun ? [] : omitAcls(recorded, omitAcls(recorded, present))
  const isDenied = yield* Effect.result(findSelfDenial(options, own, options.topics))
  if (Result.isFailure(isDenied)) return { ...report, problems: [...report.problems, isDenied.failure.message] }
  if (!isDenied.success) return report
  const { present: _, ...second } = yield* runPass(options)
  return { ...second, changed: report.changed + second.changed }
})
