/** Copies the source's ACLs to the target, and blocks writes to a read-only standby (sync/acls/aclSync.ts). */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { ACL_APIS, forgetAfterSync } from "../../flow/control/unansweredRequests.ts"
import {
  aboutFlow,
  type Finding,
  makeFinding,
  makeFindings,
  makeTaskFailure,
  makeTaskNote
} from "../../flow/findings/finding.ts"
import { ACLS_TASK } from "../../flow/status/taskAges.ts"
import { onDemand, toNotes } from "../../kafka/admin/changes.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import { copiesAll } from "../../sync/acls/aclState.ts"
import { needsAclSync, previewAclSync, syncAcls } from "../../sync/acls/aclSync.ts"
import { blocksWrites } from "../../sync/acls/writeBlocks.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import type { FlowStep, LeadingFlow, PreviewedFlow, StepPlan } from "./step.ts"

const syncOnce = Effect.fnUntraced(function*(leading: LeadingFlow) {
  const { clusters, config, controlLog, flow, follower: { withCommands }, log, topics } = leading
  const own = yield* findManagedTargets(leading, topics.list)
  const onChange = (message: string): void => log("info", message)
  // The default mode also runs where the mirror may not list ACLs. That is no stall, and the finding not-checked names it.
  const report = yield* Effect.catchIf(
    syncAcls({ config, flow, clusters, controlLog, ...own, withCommands, onChange }),
    (error) => error._tag === "BrokerError" && isDenied(error) && !copiesAll(flow),
    ({ message }) => Effect.succeed({ changed: 0, findings: [makeTaskFailure(flow.name, message)] })
  )
  const unmanaged = own.describeUnmanaged("ACLs").map((message) => makeTaskNote(flow.name, message))
  return { ...report, findings: [...report.findings, ...unmanaged] }
})

const reportUnrecordedBlocks = ({ name }: ResolvedFlow): Finding => {
  const message = `without ${controlTopicName(name)}, the flow creates no write block, and then copies no ACL either`
  const remedies = [{ text: "To copy the ACLs without blocking writes to the standby, set standby.read.only: false" }]
  return makeFinding("internal-topic-missing", aboutFlow(name), message, { remedies })
}

const planOnce = Effect.fnUntraced(function*(previewed: PreviewedFlow) {
  const { flow, mapping, ownState, upcoming } = previewed
  const own = yield* findManagedTargets(previewed, [...mapping.topics, ...upcoming.topics])
  const planned = yield* previewAclSync({ ...previewed, ...own })
  if (planned === null) return {}
  const changes = [...planned, ...toNotes(flow.target, own.describeUnmanaged("ACLs"))]
  // A write block is stored in the control topic before it is created, and the ACLs that it limits wait for it.
  const lacksControlTopic = ownState.rejected.some(({ name }) => name === controlTopicName(flow.name))
  const mayWait = lacksControlTopic && blocksWrites(flow) && changes.some(({ kind }) => kind === "create-acl")
  return mayWait ? { changes: changes.map(onDemand), findings: [reportUnrecordedBlocks(flow)] } : { changes }
})

export const aclSync: FlowStep = {
  plan: (previewed) => {
    const { controlLog, flow } = previewed
    if (!needsAclSync(flow, controlLog.cached())) return Effect.succeed({})
    return Effect.catchTag(planOnce(previewed), ["BrokerError", "AclError", "CommandError"], (error) => {
      // `check` reports a denial as a missing ACL.
      const reasons = error._tag === "BrokerError" && isDenied(error) ? [] : [error.message]
      return Effect.succeed<StepPlan>({ findings: makeFindings("not-checked", aboutFlow(flow.name), reasons) })
    })
  },
  makeTask: (leading) => {
    const { controlLog, flow } = leading
    if (!needsAclSync(flow, controlLog.cached())) return null
    const pass = forgetAfterSync(controlLog, ACL_APIS, syncOnce(leading))
    return { name: ACLS_TASK, intervalMs: flow.control.syncAclsIntervalMs, pass }
  }
}
