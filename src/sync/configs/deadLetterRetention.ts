/** Raises the limits of a dead-letter topic that the flow has created, when its source topics need that (topics/deadLetterTopic.ts). */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { alterTopicConfigs } from "../../kafka/admin/alterConfigs.ts"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { type ConfigChange, describeConfigChange } from "../../topics/configs.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { planDeadLetterLimits } from "../../topics/deadLetterTopic.ts"
import type { ConfigSyncOptions } from "./configSync.ts"
import { makeTaskFailure } from "../../flow/findings/finding.ts"
import { NOTHING_TO_REPORT } from "../../flow/control/tasks.ts"

type DeadLetterOptions = Pick<ConfigSyncOptions, "rules" | "source" | "targetAdmin" | "topics">

/** Changes nothing. */
export const planDeadLetterRetention = Effect.fnUntraced(function*(
  options: DeadLetterOptions,
  records: ControlRecords,
  name: string
): Effect.fn.Return<ReadonlyArray<ConfigChange>, WireError> {
  const found = yield* findTopic(options.targetAdmin, name)
  if (found === undefined || indexOwnership(records)(found)?.isCreated !== true) return []
  const current = (yield* describeTopicConfigs(options.targetAdmin, [name])).get(name)
  return current?.ok === true
    ? yield* planDeadLetterLimits(options, options.topics(), name, valuesOf(current.settings))
    : []
})

export const syncDeadLetterRetention = Effect.fnUntraced(function*(
  options: DeadLetterOptions & Pick<ConfigSyncOptions, "flow" | "onChange">,
  records: ControlRecords,
  name: string | undefined
) {
  const { flow, onChange, targetAdmin } = options
  const changes = name === undefined ? [] : yield* planDeadLetterRetention(options, records, name)
  if (name === undefined || changes.length === 0) return NOTHING_TO_REPORT
  const error = (yield* alterTopicConfigs(targetAdmin, [{ topic: name, changes }])).get(name)
  if (error !== undefined) {
    const message =
      `the dead-letter topic ${name} keeps records for a shorter time than a source topic: ${error.message}. ` +
      "Raise its retention, or list retention.ms and retention.bytes in topic.settings.pinned"
    return { changed: 0, findings: [makeTaskFailure(flow, message)] }
  }
  for (const change of changes) onChange(describeConfigChange(name, change))
  return { changed: changes.length, findings: [] }
})
