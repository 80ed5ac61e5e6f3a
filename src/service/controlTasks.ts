/** The flow's periodic tasks that sync topic configs, ACLs and deletions. Only the leader process runs them. */
import { ACLS_TASK, CONFIGS_TASK } from "../flow/status/taskAges.ts"
import { Effect } from "effect"
import { isDenied } from "../kafka/wire/denied.ts"
import { copiesAll } from "../sync/acls/aclState.ts"
import { needsAclSync, syncAcls } from "../sync/acls/aclSync.ts"
import { protectOwnTopics } from "../sync/acls/protectTopics.ts"
import type { CommandFollower } from "../flow/commands/follower.ts"
import { listOtherRoutes, listUnpredictable } from "../mirror/transforms/routed.ts"
import { syncDeadLetterRetention } from "../sync/configs/deadLetterRetention.ts"
import { makeDeleteSync } from "../sync/configs/deletions.ts"
import { readConfigHistories } from "../sync/configs/configHistory.ts"
import { syncTopicConfigs } from "../sync/configs/configSync.ts"
import { type ControlTask, mergeReports } from "../flow/control/tasks.ts"
import type { PeriodicCheck } from "../flow/status/periodicCheck.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import { omitHeartbeats } from "../topics/deadLetterTopic.ts"
import type { FlowTopics } from "../topics/flowTopics.ts"
import { type ManagedTargets, findManagedTargets } from "../topics/managedTargets.ts"
import { findMergedTargets } from "../topics/mergedTargets.ts"
import { listNamedRoutes } from "../topics/namedRoutes.ts"
import type { Log } from "../util/log.ts"
import type { SelectIntact } from "../integrity/differences/onlyCopies.ts"
import { LAST_REFRESH, makePermission } from "../topics/permission.ts"
import { ACL_APIS, CONFIG_APIS, forgetAfterSync } from "../flow/control/unansweredRequests.ts"
import { makeTaskFailure, makeTaskNote } from "../flow/findings/finding.ts"

export interface ControlParts extends ConnectedFlow {
  readonly follower: Pick<CommandFollower, "commands" | "withCommands">
  readonly topics: FlowTopics
  readonly selectIntact: SelectIntact
  readonly log: Log
}

export const makeControlTasks = (parts: ControlParts): ReadonlyArray<ControlTask> => {
  const { controlLog, flow } = parts
  return [
    ...flow.control.syncSettings ? [makeConfigTask(parts)] : [],
    ...needsAclSync(flow, controlLog.cached()) ? [makeAclTask(parts)] : [],
    ...flow.control.syncTopicDeletes ? [makeDeletionTask(parts)] : []
  ]
}

/** Syncs the target topics that the flow manages, and reports that `what` is not synced for the others. */
const syncManaged = Effect.fnUntraced(
  function*(parts: ControlParts, what: string, sync: (own: ManagedTargets) => ControlTask["pass"]) {
    const own = yield* findManagedTargets(parts, parts.topics.list)
    const report = yield* sync(own)
    const unmanaged = own.describeUnmanaged(what).map((message) => makeTaskNote(parts.flow.name, message))
    return { ...report, findings: [...report.findings, ...unmanaged] }
  }
)

const makeConfigTask = (parts: ControlParts): ControlTask => {
  const { clusters, controlLog, flow, follower, log, selectIntact, topics } = parts
  const onChange = (message: string): void => log("info", message)
  const sync = Effect.fnUntraced(function*(own: ManagedTargets) {
    const may = makePermission(controlLog.cached(), follower.commands)
    const owned = [...own.topics, ...own.routed]
    const ownedNames = new Set(owned.map(({ target }) => target))
    const managed = owned.filter((topic) => may("configs", topic, LAST_REFRESH))
    const others = [
      ...[...topics.list, ...listOtherRoutes(topics.list)].filter(({ target }) => !ownedNames.has(target)),
      ...listNamedRoutes(controlLog.cached(), topics.list)
    ].filter((topic) => may("limits", topic, LAST_REFRESH))
    const merged = yield* findMergedTargets(flow.name, clusters.target, controlLog.cached(), { managed, others })
    yield* controlLog.write(merged.records)
    const synced = [...managed, ...others.filter(({ target }) => merged.roles.has(target))]
    const common = { ...clusters, flow: flow.name, rules: topics.rules, onChange }
    const report = yield* syncTopicConfigs({
      ...common,
      topics: () => synced,
      histories: yield* readConfigHistories(flow, clusters, controlLog.cached(), synced),
      merged: merged.roles,
      may,
      selectIntact,
      store: controlLog.write,
      records: controlLog.cached(),
      withCommands: follower.withCommands
    })
    const deadLetters = yield* syncDeadLetterRetention(
      { ...common, topics: () => omitHeartbeats(flow, topics.list) },
      controlLog.cached(),
      flow.deadLetter?.topic
    )
    return mergeReports(report, deadLetters, { changed: 0, findings: merged.notes })
  })
  return {
    name: CONFIGS_TASK,
    intervalMs: flow.control.syncSettingsIntervalMs,
    pass: forgetAfterSync(controlLog, CONFIG_APIS, syncManaged(parts, "topic configs", sync))
  }
}

const makeAclTask = (parts: ControlParts): ControlTask => {
  const { clusters, config, controlLog, flow, follower: { withCommands }, log } = parts
  const onChange = (message: string): void => log("info", message)
  const sync = (own: ManagedTargets) =>
    // The default mode also runs where the mirror may not list ACLs. That is no stall, and the finding not-checked names it.
    Effect.catchIf(
      syncAcls({ config, flow, clusters, controlLog, ...own, withCommands, onChange }),
      (error) => error._tag === "BrokerError" && isDenied(error) && !copiesAll(flow),
      ({ message }) => Effect.succeed({ changed: 0, findings: [makeTaskFailure(flow.name, message)] })
    )
  const pass = forgetAfterSync(controlLog, ACL_APIS, syncManaged(parts, "ACLs", sync))
  return { name: ACLS_TASK, intervalMs: flow.control.syncAclsIntervalMs, pass }
}

/** Also runs without the ACL sync. */
export const makeProtectionCheck = (
  parts: Pick<ControlParts, "clusters" | "config" | "controlLog" | "flow" | "log" | "topics">
): PeriodicCheck => ({
  owner: "protection",
  check: Effect.suspend(() => protectOwnTopics(parts, parts.topics.list, parts.log)).pipe(
    Effect.map(({ problems }) => problems)
  ),
  wait: Effect.sleep(parts.flow.control.syncAclsIntervalMs),
  nextChange: () => parts.topics.changed.next
})

const makeDeletionTask = (parts: ControlParts): ControlTask => {
  const { clusters, controlLog, flow, follower, log, naming, selectIntact, topics } = parts
  return {
    name: "deletes",
    intervalMs: flow.refreshTopicsIntervalMs,
    pass: makeDeleteSync({
      ...clusters,
      flow: flow.name,
      naming,
      unpredictable: listUnpredictable(flow),
      controlLog,
      withCommands: follower.withCommands,
      selectIntact,
      topics: () => topics.list,
      onDeleted: (target, message) => {
        topics.targets.forget(target)
        log("info", message, { kind: "a target topic was deleted with its source topic", subject: target })
      }
    })
  }
}
