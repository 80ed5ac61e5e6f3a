/** The flow's periodic tasks that sync topic configs, ACLs and deletions. Only the leader process runs them. */
import { Effect } from "effect"
import { adminSettings, targetSettings } from "../../config/clients.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { WireError } from "../../wire/errors.ts"
import { principalOf } from "../../wire/security/principal.ts"
import { syncAcls } from "../sync/aclSync.ts"
import { selectPermitted } from "../commands/flowCommands.ts"
import type { CommandFollower } from "../commands/follower.ts"
import { makeDeleteSync } from "../sync/deletions.ts"
import { readConfigHistories } from "../sync/configHistory.ts"
import { syncTopicConfigs } from "../sync/configSync.ts"
import { type ControlTask, type TaskReport } from "../control/tasks.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import type { FlowTopics } from "../topics/flowTopics.ts"
import { type ManagedTargets, findManagedTargets } from "../topics/managedTargets.ts"
import type { Log } from "../../util/log.ts"

export interface ControlParts extends ConnectedFlow {
  readonly follower: Pick<CommandFollower, "commands" | "withCommands">
  readonly topics: FlowTopics
  readonly log: Log
}

/** The principal that produces to the target. ACL sync must never copy a DENY that locks it out. */
export const targetPrincipal = (config: ResolvedConfig, flow: ResolvedFlow): string | null =>
  principalOf(targetSettings(config, flow)) ?? principalOf(adminSettings(config, flow, "target"))

export const makeControlTasks = (parts: ControlParts): ReadonlyArray<ControlTask> => {
  const { clusters, config, flow, log, naming, controlLog, follower, topics } = parts
  const { withCommands } = follower
  const { control } = flow
  const onChange = (message: string): void => log("info", message)
  const onOwn = (what: string, pass: (own: ManagedTargets) => Effect.Effect<TaskReport, WireError>) =>
    Effect.gen(function*() {
      const own = yield* findManagedTargets(parts, topics.list)
      const report = yield* pass(own)
      return { ...report, notes: [...report.notes, ...own.describeUnmanaged(what)] }
    })
  const tasks: Array<ControlTask> = []
  if (control.syncSettings) {
    tasks.push({
      name: "settings",
      intervalMs: control.syncSettingsIntervalMs,
      pass: onOwn(
        "topic configs",
        Effect.fnUntraced(function*(own) {
          const synced = selectPermitted(follower.commands, "configs", [...own.topics, ...own.routed])
          return yield* syncTopicConfigs({
            ...clusters,
            topics: () => synced,
            rules: topics.rules,
            histories: yield* readConfigHistories(flow, clusters, controlLog.cached(), synced),
            store: controlLog.write,
            withCommands,
            onChange
          })
        })
      )
    })
  }
  if (control.syncAcls) {
    tasks.push({
      name: "acls",
      intervalMs: control.syncAclsIntervalMs,
      pass: onOwn("ACLs", (own) =>
        syncAcls({
          ...clusters,
          naming: own.naming,
          topics: () => own.topics,
          withCommands,
          controlLog,
          principal: targetPrincipal(config, flow),
          strict: control.aclsStrict,
          dryRun: control.aclsDryRun,
          onChange
        }))
    })
  }
  if (control.syncTopicDeletes) {
    tasks.push({
      name: "deletes",
      intervalMs: flow.refreshTopicsIntervalMs,
      pass: makeDeleteSync({
        ...clusters,
        flow: flow.name,
        naming,
        controlLog,
        withCommands,
        topics: () => topics.list,
        onDeleted: (target, message) => {
          topics.targets.forget(target)
          log("warn", message)
        }
      })
    })
  }
  return tasks
}
