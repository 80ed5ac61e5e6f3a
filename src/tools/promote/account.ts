/** The stages that read the clusters for findings. They change nothing. */
import { Effect } from "effect"
import { findNewTopics } from "../../mirror/failover/activity.ts"
import { readSnapshot, readUnequal } from "../../mirror/failover/snapshot.ts"
import { findStrandedRecords, readStrandedTails } from "../../mirror/failover/stranded.ts"
import { findUnequalOffsets } from "../../mirror/failover/topicFindings.ts"
import { isComparable } from "../../mirror/failover/topicInventory.ts"
import { requireKnown } from "../../mirror/findings/observed.ts"
import type { Stage } from "./promotion.ts"

/** Every running process must follow commands, and no target partition may have padding. */
export const checkTarget: Stage = Effect.fnUntraced(function*({ flow, reader, sender }, { topics }) {
  yield* sender.assertSupported
  const { padded } = yield* readUnequal(reader, topics)
  return { findings: findUnequalOffsets({ flow, unequal: { padded, warnings: [] } }) }
})

export const takeSnapshot: Stage = Effect.fnUntraced(function*({ onStep, reader, request }, { topics }) {
  onStep("accounting for topics and groups")
  const snapshot = yield* readSnapshot(reader, topics.scope)
  if (request.force) return { snapshot }
  yield* requireKnown(snapshot.groups)
  return { snapshot, topics: snapshot, findings: findNewTopics(topics, snapshot) }
})

/** After the cut, this finds the records of a producer that wrote just after the last check. */
export const findStranded: Stage = Effect.fnUntraced(function*({ config, flow, reader, sender }, { topics }) {
  const { source } = yield* requireKnown(reader.clusters)
  const inScope = [...topics.pending, ...topics.promoted].filter(isComparable)
  return { findings: findStrandedRecords(config.path, flow, yield* readStrandedTails(source, inScope, sender.records)) }
})
