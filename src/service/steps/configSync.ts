/** Keeps the configs of the copies equal to those of their source topics, and raises the limits of the dead-letter topic. */
import { Effect } from "effect"
import { mergeReports } from "../../flow/control/tasks.ts"
import { CONFIG_APIS, forgetAfterSync } from "../../flow/control/unansweredRequests.ts"
import { aboutFlow, makeFindings, makeTaskNote } from "../../flow/findings/finding.ts"
import { CONFIGS_TASK } from "../../flow/status/taskAges.ts"
import { alterTopicConfigs } from "../../kafka/admin/alterConfigs.ts"
import { type Change, onDemand, toNotes } from "../../kafka/admin/changes.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { listOtherRoutes } from "../../mirror/transforms/routed.ts"
import { readConfigHistories } from "../../sync/configs/configHistory.ts"
import { type ConfigPlan, planConfigs } from "../../sync/configs/configPlan.ts"
import { sendConfigChanges, syncTopicConfigs } from "../../sync/configs/configSync.ts"
import { planDeadLetterRetention, syncDeadLetterRetention } from "../../sync/configs/deadLetterRetention.ts"
import { type ConfigChange, makeConfigRules } from "../../topics/configs.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { omitHeartbeats } from "../../topics/deadLetterTopic.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import { findMergedTargets } from "../../topics/mergedTargets.ts"
import { listNamedRoutes } from "../../topics/namedRoutes.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import { deletesMore } from "../../topics/topicLimits.ts"
import type { FlowStep, LeadingFlow, PreviewedFlow } from "./step.ts"

/**
 * Selects the topics of one pass among `all`. The flow syncs every config of a copy that it manages. Of a topic that it shares with
 * other flows, it only raises the limits.
 */
const selectSynced = Effect.fnUntraced(
  function*(connected: ConnectedFlow, all: ReadonlyArray<MirroredTopic>, commands?: () => FlowCommands) {
    const { clusters, controlLog, flow } = connected
    const own = yield* findManagedTargets(connected, all)
    const may = makePermission(controlLog.cached(), commands?.())
    const owned = [...own.topics, ...own.routed]
    const ownedNames = new Set(owned.map(({ target }) => target))
    const managed = owned.filter((topic) => may("configs", topic, LAST_REFRESH))
    const others = [
      ...[...all, ...listOtherRoutes(all)].filter(({ target }) => !ownedNames.has(target)),
      ...listNamedRoutes(controlLog.cached(), all)
    ].filter((topic) => may("limits", topic, LAST_REFRESH))
    const merged = yield* findMergedTargets(flow.name, clusters.target, controlLog.cached(), { managed, others })
    const synced = [...managed, ...others.filter(({ target }) => merged.roles.has(target))]
    const histories = yield* readConfigHistories(flow, clusters, controlLog.cached(), synced)
    return {
      options: { ...clusters, topics: () => synced, histories, merged: merged.roles, may },
      merged,
      unmanaged: own.describeUnmanaged("topic configs")
    }
  }
)

const syncConfigs = Effect.fnUntraced(function*(leading: LeadingFlow) {
  const { clusters, controlLog, flow, follower, log, selectIntact, topics } = leading
  const { merged, options, unmanaged } = yield* selectSynced(leading, topics.list, () => follower.commands)
  yield* controlLog.write(merged.records)
  const common = { flow: flow.name, rules: topics.rules, onChange: (message: string) => log("info", message) }
  const report = yield* syncTopicConfigs({
    ...options,
    ...common,
    selectIntact,
    store: controlLog.write,
    records: controlLog.cached(),
    withCommands: follower.withCommands
  })
  const deadLetters = yield* syncDeadLetterRetention(
    { ...clusters, ...common, topics: () => omitHeartbeats(flow, topics.list) },
    controlLog.cached(),
    flow.deadLetter?.topic
  )
  const notes = [...merged.notes, ...unmanaged.map((message) => makeTaskNote(flow.name, message))]
  return mergeReports(report, deadLetters, { changed: 0, findings: notes })
})

/** `value`: the one that the topic gets, also if the change only removes an override. */
const toChange = (cluster: string, topic: string, { from, name, to }: ConfigChange, value = to): Change => ({
  kind: "set-config",
  cluster,
  resource: "topic",
  name: topic,
  config: name,
  from,
  to,
  ...deletesMore(name, value, from) && { deletesRecords: true }
})

/** Leaves out the changes that the target would reject. The failover check reports those. */
const validateCopies = Effect.fnUntraced(
  function*({ clusters, flow, upcoming }: PreviewedFlow, plans: ReadonlyArray<ConfigPlan>) {
    const { rejections } = yield* sendConfigChanges(clusters.targetAdmin, plans, { validateOnly: true })
    return plans.flatMap(({ changes, pairs, topic }) => {
      const accepted = changes.filter((change) => !rejections.has(change))
        .map((change) => toChange(flow.target, topic, change, change.to ?? pairs.get(change.name)?.source.value))
      return upcoming.onTarget.has(topic) ? accepted.map(onDemand) : accepted
    })
  },
  Effect.catchTag("UnsupportedError", () => Effect.succeed([]))
)

const planDeadLetters = Effect.fnUntraced(function*({ clusters, controlLog, flow, mapping }: PreviewedFlow) {
  if (flow.deadLetter === null) return []
  const { topic } = flow.deadLetter
  const topics = () => omitHeartbeats(flow, mapping.topics)
  const options = { ...clusters, rules: makeConfigRules(flow.control), topics }
  const changes = yield* orIfDenied(planDeadLetterRetention(options, controlLog.cached(), topic), [])
  if (changes.length === 0) return []
  const errors = yield* alterTopicConfigs(clusters.targetAdmin, [{ topic, changes }], true)
  return errors.size > 0 ? [] : changes.map((change) => toChange(flow.target, topic, change))
}, Effect.catchTag("UnsupportedError", () => Effect.succeed([])))

export const configSync: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { flow, mapping, upcoming } = previewed
    if (!flow.control.syncSettings) return {}
    const all = [...mapping.topics, ...upcoming.topics]
    const { options, unmanaged } = yield* selectSynced(previewed, all)
    // A copy that is still to be created gets its configs then.
    const missing = new Set(all.map(({ target }) => target)).difference(mapping.onTarget).difference(upcoming.onTarget)
    const { plans, unreadable } = yield* planConfigs({
      ...options,
      topics: () => options.topics().filter(({ target }) => !missing.has(target)),
      rules: makeConfigRules(flow.control),
      upcoming: upcoming.configs
    })
    const ofCopies = [...yield* validateCopies(previewed, plans), ...toNotes(flow.target, unmanaged)]
    // `check` reports a missing DESCRIBE_CONFIGS ACL in place of the errors that it causes.
    const lacksAcl = (yield* previewed.missingAcls).some(({ operation }) => operation === "DESCRIBE_CONFIGS")
    return {
      changes: [...ofCopies, ...yield* planDeadLetters(previewed)],
      findings: makeFindings(
        "not-checked",
        aboutFlow(flow.name),
        lacksAcl ? [] : unreadable.map(({ reason }) => reason)
      )
    }
  }),
  makeTask: (leading) => {
    const { controlLog, flow: { control } } = leading
    if (!control.syncSettings) return null
    const pass = forgetAfterSync(controlLog, CONFIG_APIS, syncConfigs(leading))
    return { name: CONFIGS_TASK, intervalMs: control.syncSettingsIntervalMs, pass }
  }
}
