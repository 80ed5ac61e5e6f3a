/**
 * One pass of the topic config sync, in either direction (topics/configs.ts and topics/configBaseline.ts have the rules). It
 * changes only what differs, so any process can repeat it. A config that the target rejects is reported by name and does not
 * block the others.
 */
import { Clock, Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { alterTopicConfigs } from "../../kafka/admin/alterConfigs.ts"
import { splitIntoChunks } from "../../kafka/admin/chunkRequests.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../../kafka/wire/protocol/errorCodes.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { advanceBaseline, type ConfigHistory, planSyncedConfigs } from "../../topics/configBaseline.ts"
import { type ConfigChange, describeConfigChange } from "../../topics/configs.ts"
import type { Permission } from "../../topics/permission.ts"
import { CLEANUP_POLICY, deletesMore, TOPIC_LIMITS } from "../../topics/topicLimits.ts"
import { makeChangeRecord } from "./changedCopies.ts"
import { type ConfigPlan, type ConfigPlanOptions, describeHeldChanges, planConfigs } from "./configPlan.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { SelectIntact } from "../../integrity/differences/onlyCopies.ts"
import { planRetentionRecords } from "./raisedRetention.ts"
import { trackRequest } from "../../flow/control/unansweredRequests.ts"
import { makeTaskFailure } from "../../flow/findings/finding.ts"

export interface ConfigSyncOptions<E = WireError> extends ConfigPlanOptions {
  /** The flow's name. */
  readonly flow: string
  /** Limits the changes to the topics whose state permits them. Null in a command, which has chosen the topics. */
  readonly withCommands: WithCommands | null
  /** Asked with each target topic's current id. Default: all may be changed. */
  readonly may?: Permission
  /** Checks the source's logs of these topics now, and returns those that were not truncated. */
  readonly selectIntact: SelectIntact
  /** Stores the baselines of `histories`, how far a raised retention had reached, and which copies a config may have damaged. */
  readonly store?: (records: ReadonlyArray<ControlRecord>) => Effect.Effect<void, E>
  /** The flow's control records. Without them, the sync stores nothing about retentions. */
  readonly records?: ControlRecords
  readonly onChange: (message: string) => void
}

const shortensRetention = ({ changes, pairs }: ConfigPlan): boolean =>
  changes.some(({ from, name, to }) => deletesMore(name, to ?? pairs.get(name)?.source.value ?? null, from))

/** A message for each change that the target did not accept. */
export type ConfigRejections = ReadonlyMap<ConfigChange, string>

const TOPICS_PER_REQUEST = 200

interface SendOptions {
  readonly validateOnly?: boolean
  readonly onUnanswered?: () => void
}

/**
 * One request per config, so that a rejected config does not block the others. The cleanup policy is the exception: it
 * would apply the target's old retention, so it comes last and only if the new one was accepted.
 */
const alterOneByOne = Effect.fnUntraced(
  function*(target: Cluster, { changes, topic }: ConfigPlan, { onUnanswered, validateOnly }: SendOptions) {
    const rejections = new Map<ConfigChange, string>()
    const ordered = changes.toSorted((a, b) => Number(a.name === CLEANUP_POLICY) - Number(b.name === CLEANUP_POLICY))
    for (const change of ordered) {
      const { from, name, to } = change
      const isRetentionRejected = rejections.keys().some((one) => TOPIC_LIMITS.get(one.name)?.kind === "retention")
      if (name === CLEANUP_POLICY && isRetentionRejected) {
        rejections.set(change, `topic ${topic}: ${name} stays ${from} until the target accepts the retention`)
        break
      }
      const error = (yield* alterTopicConfigs(target, [{ topic, changes: [change] }], validateOnly, onUnanswered)).get(
        topic
      )
      if (error === undefined) continue
      rejections.set(
        change,
        `topic ${topic}: ${name} cannot be set to ${to ?? "the target's default"}: ${error.message}`
      )
    }
    return rejections
  }
)

/** Sends the planned changes. `deleted`: the topics that the target no longer has. */
export const sendConfigChanges = Effect.fnUntraced(function*(
  target: Cluster,
  plans: ReadonlyArray<ConfigPlan>,
  options: SendOptions = {}
) {
  const rejections = new Map<ConfigChange, string>()
  const deleted = new Set<string>()
  for (const chunk of splitIntoChunks(plans.filter(({ changes }) => changes.length > 0), () => 1, TOPICS_PER_REQUEST)) {
    const errors = yield* alterTopicConfigs(target, chunk, options.validateOnly, options.onUnanswered)
    for (const plan of chunk) {
      const error = errors.get(plan.topic)
      if (error === undefined) continue
      if (error.code === UNKNOWN_TOPIC_OR_PARTITION) deleted.add(plan.topic)
      else if (error.class === "authorization") {
        for (const change of plan.changes) rejections.set(change, `topic configs are not synced: ${error.message}`)
      } else {
        for (const entry of yield* alterOneByOne(target, plan, options)) rejections.set(...entry)
      }
    }
  }
  return { rejections, deleted }
})

/** Empty if the stored baseline is still right. */
const makeBaselineRecords = (
  { changes, held, pairs, topic }: ConfigPlan,
  history: ConfigHistory | undefined,
  rejections: ConfigRejections
): ReadonlyArray<ControlRecord> => {
  if (history === undefined) return []
  const { applied = [], rejected = [] } = Object.groupBy(changes, (one) => rejections.has(one) ? "rejected" : "applied")
  const baseline = advanceBaseline(history, pairs, applied, [...held, ...rejected])
  return isDeepStrictEqual(baseline, history.baseline) ? [] : [planSyncedConfigs(topic, baseline)]
}

/** Precedes the changes, because nothing shows a config once it is reverted. */
const storeDestructive = Effect.fnUntraced(function*<E>(
  { store, topics }: ConfigSyncOptions<E>,
  plans: ReadonlyArray<ConfigPlan>
): Effect.fn.Return<void, E> {
  const found = new Map(plans.flatMap(({ destructive, topic }) => destructive.length > 0 ? [[topic, destructive]] : []))
  if (store === undefined || found.size === 0) return
  const atMs = yield* Clock.currentTimeMillis
  yield* store(
    topics().flatMap(({ source: topic, target }) => {
      const configs = found.get(target)
      return configs === undefined ? [] : [makeChangeRecord({ topic, cause: "config", atMs, configs })]
    })
  )
})

const sendTracked = <E>({ store, targetAdmin }: ConfigSyncOptions<E>, plans: ReadonlyArray<ConfigPlan>) => {
  const configs = plans.flatMap(({ changes }) => changes)
  if (store === undefined || configs.length === 0) return sendConfigChanges(targetAdmin, plans)
  return trackRequest(
    store,
    { side: "target", api: "IncrementalAlterConfigs", configs },
    (onUnanswered) => sendConfigChanges(targetAdmin, plans, { onUnanswered })
  )
}

const applyPlans = Effect.fnUntraced(function*<E>(
  options: ConfigSyncOptions<E>,
  all: ReadonlyArray<ConfigPlan>
) {
  const { flow, histories, onChange, store } = options
  yield* storeDestructive(options, all)
  const { deleted, rejections } = yield* sendTracked(options, all)
  // A topic that was deleted after it was described is left to the next topic refresh.
  const plans = all.filter(({ topic }) => !deleted.has(topic))
  const messages = plans.flatMap(({ changes, topic }) =>
    changes.filter((change) => !rejections.has(change)).map((change) => describeConfigChange(topic, change))
  )
  for (const message of messages) onChange(message)
  if (store !== undefined) {
    yield* store(plans.flatMap((plan) => makeBaselineRecords(plan, histories?.get(plan.topic), rejections)))
  }
  const sources = new Map(options.topics().map(({ source, target }) => [target, source]))
  const held = plans.flatMap((plan) => describeHeldChanges(plan, sources.get(plan.topic)))
  const rejected = [...new Set(rejections.values())].map((message) => makeTaskFailure(flow, message))
  return { changed: messages.length, findings: [...rejected, ...held] }
})

/** Kafka addresses configs by name, so the id is read after the configs, and only for the topics that differ. */
const omitReplaced = Effect.fnUntraced(function*<E>(
  { may, merged, targetAdmin, topics }: ConfigSyncOptions<E>,
  plans: ReadonlyArray<ConfigPlan>
): Effect.fn.Return<ReadonlyArray<ConfigPlan>, WireError> {
  const differing = plans.filter(({ changes, held }) => changes.length + held.length > 0).map(({ topic }) => topic)
  if (may === undefined || differing.length === 0) return plans
  const current = yield* targetAdmin.retrying(targetAdmin.topics(differing))
  const names = new Set(differing)
  const actionOf = (topic: string) => merged?.get(topic) === "joined" ? "limits" : "configs"
  const denied = topics().filter((route) =>
    names.has(route.target) && !may(actionOf(route.target), route, current.get(route.target)?.id)
  )
  const replaced = new Set(denied.map(({ target }) => target))
  return plans.filter(({ topic }) => !replaced.has(topic))
})

/**
 * The configs that were read may be those of a recreated or restored source topic, which the flow has yet to notice. Such a topic is
 * left to the next pass, whose history shows whether the target has the only copy.
 */
const omitUnnoticed = Effect.fnUntraced(function*<E>(
  { selectIntact, source, topics }: ConfigSyncOptions<E>,
  plans: ReadonlyArray<ConfigPlan>
): Effect.fn.Return<ReadonlyArray<ConfigPlan>, WireError> {
  const shortened = new Set(plans.filter(shortensRetention).map(({ topic }) => topic))
  const routes = topics().filter(({ target }) => shortened.has(target))
  if (routes.length === 0) return plans
  const current = yield* findTopics(source, routes.map((route) => route.source))
  const intact = new Set(
    yield* selectIntact(routes.filter((route) => {
      const id = current.get(route.source)?.id
      return id !== undefined && !wasRecreated(route.sourceId, id)
    }))
  )
  const doubtful = new Set(routes.filter((route) => !intact.has(route)).map(({ target }) => target))
  return plans.filter(({ topic }) => !doubtful.has(topic))
})

/** A failed request only postpones this to the next pass. */
const storeRetentions = Effect.fnUntraced(function*<E>(
  options: ConfigSyncOptions<E>,
  plans: ReadonlyArray<ConfigPlan>
): Effect.fn.Return<void, E> {
  const { records, store } = options
  if (records === undefined || store === undefined) return
  const changes = yield* Effect.orElseSucceed(planRetentionRecords(options, records, plans), () => [])
  if (changes.length > 0) yield* store(changes)
})

export const syncTopicConfigs = Effect.fn("syncSettings")(function*<E = never>(options: ConfigSyncOptions<E>) {
  const { plans: planned, unreadable } = yield* planConfigs(options)
  const plans = yield* omitReplaced(options, yield* omitUnnoticed(options, planned))
  const report = yield* options.withCommands?.(({ may }) => {
    const kept = new Set(options.topics().flatMap(({ source, target }) => may("configs", source) ? [] : [target]))
    return applyPlans(options, plans.filter(({ topic }) => !kept.has(topic)))
  }) ?? applyPlans(options, plans)
  yield* storeRetentions(options, planned)
  const unread = unreadable.map(({ reason }) => makeTaskFailure(options.flow, reason))
  return { ...report, findings: [...unread, ...report.findings] }
})
