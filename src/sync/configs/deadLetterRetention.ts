/**
 * A dead-letter record takes the place of a copy, so its topic keeps it as long as any source topic would. That applies only to a
 * dead-letter topic that the flow has created. Its retention is never lowered.
 */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { TaskReport } from "../../flow/control/tasks.ts"
import { alterTopicConfigs } from "../../kafka/admin/alterConfigs.ts"
import { type ConfigValues, describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { type ConfigChange, describeConfigChange } from "../../topics/configs.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { CLEANUP_POLICY, deletesMore } from "../../topics/topicLimits.ts"
import type { ConfigSyncOptions } from "./configSync.ts"

const KEYS = [CLEANUP_POLICY, "retention.ms", "retention.bytes"]
const NO_CHANGES: TaskReport = { changed: 0, problems: [], notes: [] }

/** A topic that is only compacted keeps the last record of a key for ever. */
const findRetentionMs = (source: ConfigValues): string | null =>
  source.get(CLEANUP_POLICY) === "compact" ? "-1" : source.get("retention.ms") ?? null

const planChanges = (sources: ReadonlyArray<ConfigValues>, current: ConfigValues): ReadonlyArray<ConfigChange> => {
  const longest = sources.map(findRetentionMs)
    .reduce((one, other) => one === null || deletesMore("retention.ms", one, other) ? other : one, null)
  // Under a size limit, one source's dead letters could push out another's.
  return [{ name: "retention.ms", to: longest }, { name: "retention.bytes", to: "-1" }]
    .map((change) => ({ ...change, from: current.get(change.name) ?? null }))
    .filter(({ from, name, to }) => deletesMore(name, from, to))
}

export const syncDeadLetterRetention = Effect.fnUntraced(function*(
  { onChange, rules, source, targetAdmin, topics }: Pick<
    ConfigSyncOptions,
    "onChange" | "rules" | "source" | "targetAdmin" | "topics"
  >,
  records: ControlRecords,
  topic: string | undefined
): Effect.fn.Return<TaskReport, WireError> {
  const found = topic === undefined ? undefined : yield* findTopic(targetAdmin, topic)
  if (found === undefined || indexOwnership(records)(found)?.isCreated !== true) return NO_CHANGES
  const { name } = found
  const current = (yield* describeTopicConfigs(targetAdmin, [name], KEYS)).get(name)
  if (current?.ok !== true) return NO_CHANGES
  const described = yield* describeTopicConfigs(source, topics().map((route) => route.source), KEYS)
  const sources = [...described.values()].flatMap((result) => result.ok ? [valuesOf(result.settings)] : [])
  const changes = planChanges(sources, valuesOf(current.settings)).filter((change) => rules.copies(name, change.name))
  if (changes.length === 0) return NO_CHANGES
  const error = (yield* alterTopicConfigs(targetAdmin, [{ topic: name, changes }])).get(name)
  if (error !== undefined) {
    const problem =
      `the dead-letter topic ${name} keeps records for a shorter time than a source topic: ${error.message}. ` +
      "Raise its retention, or list retention.ms and retention.bytes in topic.settings.pinned"
    return { ...NO_CHANGES, problems: [problem] }
  }
  for (const change of changes) onChange(describeConfigChange(name, change))
  return { ...NO_CHANGES, changed: changes.length }
})
