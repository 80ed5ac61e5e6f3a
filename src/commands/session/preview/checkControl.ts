/** Dry-runs a flow's control tasks for `check`: the ACLs they lack, and the topic configs and ACLs they would change on the target. */
import { Effect } from "effect"
import { needsAclSync, previewAclSync } from "../../../sync/acls/aclSync.ts"
import { isDenied } from "../../../kafka/wire/denied.ts"
import { findMissingAcls } from "./checkAcls.ts"
import type { CheckContext } from "./checkContext.ts"
import { describeConfigChange, makeConfigRules } from "../../../topics/configs.ts"
import { readConfigHistories } from "../../../sync/configs/configHistory.ts"
import { planConfigs } from "../../../sync/configs/configPlan.ts"
import { findManagedTargets } from "../../../topics/managedTargets.ts"
import { findMergedTargets } from "../../../topics/mergedTargets.ts"

/** `changes`: one message for each change that `run` would make on the target. `problems`: the checks that could not be completed. */
export const checkControl = Effect.fnUntraced(function*(context: CheckContext) {
  const { clusters, controlLog, exists, flow } = context
  const missingAcls = yield* findMissingAcls(context)
  const own = yield* findManagedTargets(context, context.topics)
  const changes: Array<string> = []
  const problems: Array<string> = []
  if (flow.control.syncSettings) {
    const existing = [...own.topics.filter((topic) => exists(topic.target)), ...own.routed]
    const merged = yield* findMergedTargets(flow.name, clusters.target, controlLog.cached(), { managed: existing })
    const found = yield* planConfigs({
      ...clusters,
      merged: merged.roles,
      topics: () => existing,
      histories: yield* readConfigHistories(flow, clusters, controlLog.cached(), existing),
      rules: makeConfigRules(flow.control)
    })
    for (const one of found.plans) {
      changes.push(...one.changes.map((change) => describeConfigChange(one.topic, change)))
    }
    changes.push(...own.describeUnmanaged("topic configs"))
    // Errors caused by a missing DESCRIBE_CONFIGS ACL are already reported as that ACL.
    if (!missingAcls.some(({ operation }) => operation === "DESCRIBE_CONFIGS")) {
      problems.push(...found.unreadable.map(({ reason }) => reason))
    }
  }
  if (!needsAclSync(flow, controlLog.cached())) return { missingAcls, changes, problems }
  const planned = yield* previewAclSync({ ...context, ...own }).pipe(
    Effect.catchTag(["BrokerError", "AclError", "CommandError"], (error) => {
      // An authorization error is already reported as a missing ACL.
      if (error._tag !== "BrokerError" || !isDenied(error)) problems.push(error.message)
      return Effect.succeed(null)
    })
  )
  const aclChanges = planned === null ? [] : [...planned, ...own.describeUnmanaged("ACLs")]
  return { missingAcls, changes: [...changes, ...aclChanges], problems }
})
