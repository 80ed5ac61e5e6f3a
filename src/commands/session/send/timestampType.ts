/**
 * Moves LogAppendTime with a topic's clients (topics/appendTime.ts). `promote` stores its intention before it promotes a topic, and
 * sets the config once the flow has stopped writing. So the next `promote` or `reverse` finishes an interrupted one, and none
 * sets the config a second time. `resume` and `reverse` set CreateTime before a flow mirrors to a topic again.
 */
import { Effect, Schema } from "effect"
import type { TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { type FlowTopic, isPromoted, toNames, type TopicInventory } from "../../../checks/failover/topicInventory.ts"
import { makeAdminCommand, toClusterAddress } from "../../../flow/findings/adminCommand.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import { aboutTopic, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { alterTopicConfigs } from "../../../kafka/admin/alterConfigs.ts"
import { describeTopicConfigs, valuesOf } from "../../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { poll } from "../../../kafka/wire/poll.ts"
import { makeAppendTimeRule } from "../../../topics/appendTime.ts"
import { APPEND_TIME, CREATE_TIME, TIMESTAMP_TYPE } from "../../../topics/configs.ts"
import type { DryRunOption, SendContext } from "../context.ts"
import { makePermission } from "../../../topics/permission.ts"
import { type ChangingRequest, trackRequest } from "../../../flow/control/unansweredRequests.ts"
import { awaitLateRequests } from "./lateRequests.ts"
import { defineKind, untilDeleted } from "../../../flow/control/recordKind.ts"
import { json, OnePart, Text } from "../../../flow/control/fields.ts"
import { findConfigBaseline } from "../../../topics/configBaseline.ts"

/** Brokers learn of a config change a moment after the controller has accepted it. */
const PROPAGATION = { intervalMs: 100, timeoutMs: 5_000 }

/**
 * [source topic]: its promotion gives LogAppendTime to the target topic with this name and id. `override` is what that
 * topic had before, or null for the default. `isDue`: the command has yet to set the config.
 */
export const AppendTimeRecord = defineKind(
  "append-time",
  OnePart,
  json(Schema.Struct({ target: Text, id: Text, override: Schema.NullOr(Text), isDue: Schema.Boolean })),
  untilDeleted("topic")
)

type AppendTime = NonNullable<ReturnType<typeof AppendTimeRecord.get>> & { readonly source: string }

export const setsTimestampType = ({ configs }: ChangingRequest): boolean =>
  configs.some(({ name }) => name === TIMESTAMP_TYPE)

/** `overrides`: by topic, the value to set, or null for the default. Returns the error of each topic that keeps another type. */
const setTimestampType = Effect.fnUntraced(
  function*(
    { reader: { targetAdmin: cluster }, sender }: SendContext,
    type: string,
    overrides: ReadonlyMap<string, string | null>,
    validateOnly = false
  ) {
    const listOthers = (topics: ReadonlyArray<string>) =>
      Effect.map(describeTopicConfigs(cluster, topics, [TIMESTAMP_TYPE]), (configs) =>
        topics.filter((topic) => {
          const found = configs.get(topic)
          return found?.ok === true ? valuesOf(found.settings).get(TIMESTAMP_TYPE) !== type : found?.gone !== true
        }))
    const topics = overrides.size === 0 ? [] : yield* listOthers([...overrides.keys()])
    if (topics.length === 0) return new Map<string, Error>()
    const updates = topics.map((topic) => ({
      topic,
      changes: [{ name: TIMESTAMP_TYPE, to: overrides.get(topic) ?? null }]
    }))
    const errors = validateOnly ? yield* alterTopicConfigs(cluster, updates, true) : yield* trackRequest(
      sender.write,
      { side: "target", api: "IncrementalAlterConfigs", configs: updates.flatMap(({ changes }) => changes) },
      (onUnanswered) => alterTopicConfigs(cluster, updates, false, onUnanswered)
    )
    const changed = validateOnly ? [] : topics.filter((topic) => !errors.has(topic))
    if (changed.length > 0) yield* poll(listOthers(changed), { ...PROPAGATION, until: ({ length }) => length === 0 })
    return errors
  }
)

/** Returns a finding for each topic whose config the target rejects. */
const setAppendTime = Effect.fnUntraced(
  function*(context: SendContext, topics: ReadonlyArray<AppendTime>, validateOnly: boolean) {
    const { config, flow } = context
    const overrides = new Map(topics.map(({ target }) => [target, APPEND_TIME]))
    // A failure is a finding too, because it must not end a forced promotion.
    const errors = yield* Effect.catch(
      setTimestampType(context, APPEND_TIME, overrides, validateOnly),
      (error) => Effect.succeed(new Map(topics.map(({ target }) => [target, error])))
    )
    return topics.flatMap(({ source, target }): ReadonlyArray<Finding> => {
      const error = errors.get(target)
      if (error === undefined) return []
      const message = `${source}: ${TIMESTAMP_TYPE} is ${APPEND_TIME} on "${flow.source}" and ${CREATE_TIME} on ` +
        `"${flow.target}", which may therefore reject producers whose clocks are wrong (${error.message})`
      const command = makeAdminCommand("kafka-configs.sh", toClusterAddress(config, flow.target), {
        alter: true,
        "entity-type": "topics",
        "entity-name": target,
        "add-config": `${TIMESTAMP_TYPE}=${APPEND_TIME}`
      })
      const remedies = [{ text: "To set it once the topic is promoted", command }]
      return [makeFinding("config-not-synced", aboutTopic(source), message, { remedies })]
    })
  }
)

/** The last config sync has stored both clusters' values, so this needs only the target. */
const listNeedingAppendTime = Effect.fnUntraced(
  function*(
    { flow, reader, sender: { records } }: SendContext,
    { topics }: TopicInventory,
    pending: ReadonlyArray<FlowTopic>
  ) {
    const needsAppendTime = makeAppendTimeRule(flow.control)
    const moving = new Set(toNames(pending))
    const { stateOf } = readCommands(records)
    const stillWritten = new Set(
      topics.filter(({ source }) => !moving.has(source) && stateOf(source) !== "promoted")
        .map(({ target }) => target)
    )
    const needing = pending.flatMap(({ source, target }) => {
      const pair = findConfigBaseline(records, target)?.configs[TIMESTAMP_TYPE]
      const override = pair?.target.isOverride === true ? CREATE_TIME : null
      return needsAppendTime(target, pair) && !stillWritten.has(target) ? [{ source, target, override }] : []
    })
    if (needing.length === 0) return []
    const copies = yield* findTopics(reader.target, needing.map(({ target }) => target))
    const may = makePermission(records)
    return needing.flatMap((topic): ReadonlyArray<AppendTime> => {
      const copy = copies.get(topic.target)
      return copy === undefined || !may("management", topic, copy.id) ? [] : [{ ...topic, id: copy.id, isDue: true }]
    })
  }
)

const toRecord = ({ source, ...value }: AppendTime) => AppendTimeRecord.make([source], value)

/** Precedes the promotion of the snapshot's pending topics. Returns a finding for each whose config the target would reject. */
export const planAppendTime = Effect.fnUntraced(
  function*(context: SendContext, topics: TopicSnapshot, { dryRun }: DryRunOption) {
    const { sender } = context
    // A forced promotion counts every topic as pending.
    const pending = topics.pending.filter((topic) => !isPromoted(topic))
    const needing = yield* listNeedingAppendTime(context, topics.inventory, pending)
    const outdated = [...new Set(toNames(pending)).difference(new Set(needing.map(({ source }) => source)))]
      .filter((source) => AppendTimeRecord.get(sender.records, [source]) !== undefined)
    const changes = [...needing.map(toRecord), ...outdated.map((source) => AppendTimeRecord.tombstone([source]))]
    if (!dryRun && changes.length > 0) yield* sender.write(changes)
    return yield* setAppendTime(context, needing, true)
  }
)

/** The selected topics that are promoted with LogAppendTime, unless their target topic has been replaced since. */
const listPromoted = Effect.fnUntraced(
  function*({ reader, sender: { records } }: SendContext, isSelected: (topic: string) => boolean) {
    const { stateOf } = readCommands(records)
    const stored = AppendTimeRecord.list(records).map(([[source], value]): AppendTime => ({ source, ...value }))
      .filter(({ source }) => isSelected(source) && stateOf(source) === "promoted")
    if (stored.length === 0) return []
    const copies = yield* findTopics(reader.target, stored.map(({ target }) => target))
    return stored.filter(({ id, target }) => copies.get(target)?.id === id)
  }
)

const listDue = (context: SendContext, topics: ReadonlySet<string>) =>
  Effect.map(listPromoted(context, (topic) => topics.has(topic)), (all) => all.filter(({ isDue }) => isDue))

/** Returns the findings of `applyAppendTime`, and changes nothing. */
export const validateAppendTime = (context: SendContext, topics: ReadonlySet<string>) =>
  Effect.flatMap(listDue(context, topics), (due) => setAppendTime(context, due, true))

/** Follows the promotion. Returns a finding for each topic whose config the target has rejected. */
export const applyAppendTime = Effect.fnUntraced(function*(context: SendContext, topics: ReadonlySet<string>) {
  const due = yield* listDue(context, topics)
  if (due.length === 0) return []
  context.onStep(`setting ${TIMESTAMP_TYPE}=${APPEND_TIME} on "${context.flow.target}"`)
  const findings = yield* setAppendTime(context, due, false)
  const rejected = new Set(findings.map(({ subject }) => subject.name))
  const done = due.filter(({ source }) => !rejected.has(source))
  yield* context.sender.write(done.map((topic) => toRecord({ ...topic, isDue: false })))
  return findings
})

const setCreateTime = Effect.fnUntraced(
  function*(context: SendContext, overrides: ReadonlyMap<string, string | null>) {
    const { flow } = context
    // A late request of `promote` would make the broker overwrite the timestamps of the next copies.
    if (overrides.size > 0) yield* awaitLateRequests(context, "target", setsTimestampType)
    const [rejected] = yield* setTimestampType(context, CREATE_TIME, overrides)
    if (rejected === undefined) return
    const [topic, { message }] = rejected
    return yield* new CommandError({
      what: `${topic} on "${flow.target}" would overwrite the timestamps of the copies: ${message}. ` +
        `Set its ${TIMESTAMP_TYPE} to ${CREATE_TIME}, and run this command again`
    })
  }
)

/** Precedes a `resume`. If that then fails, a repeated `promote` sets the config again. */
export const undoAppendTime = Effect.fnUntraced(
  function*(context: SendContext, isSelected: (topic: string) => boolean) {
    const promoted = yield* listPromoted(context, isSelected)
    if (promoted.length === 0) return
    yield* context.sender.write(promoted.map((topic) => toRecord({ ...topic, isDue: true })))
    yield* setCreateTime(context, new Map(promoted.map(({ override, target }) => [target, override])))
  }
)

/** Precedes the opening of the opposite direction, whose target is the old primary. */
export const keepTimestampsOnWayBack = (closing: SendContext, opening: SendContext, topics: ReadonlyArray<string>) => {
  const moved = topics.filter((topic) => AppendTimeRecord.get(closing.sender.records, [topic]) !== undefined)
  return setCreateTime(opening, new Map(moved.map((topic) => [topic, CREATE_TIME])))
}
