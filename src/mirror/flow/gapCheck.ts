/** Looks for unseen source gaps in the topics that a running flow takes on: new, resumed and reversed ones. */
import { Deferred, Effect, Semaphore } from "effect"
import { doneOffsets } from "../../txn/ledger/positions.ts"
import type { SourcePartition } from "../../wire/partitionName.ts"
import { type FlowCommands, readCommands } from "../commands/flowCommands.ts"
import { LogStartsRecord } from "../control/records.ts"
import { findUnseenGaps } from "../progress/unseenGaps.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { Clusters, Control, Flow, Ledger, Monitor, Routing, Topics } from "./services.ts"

/** A source that does not respond must not keep the flow from following commands. */
const TIMEOUT_MS = 5_000

const toKey = ({ may }: FlowCommands, { source, sourceId }: MirroredTopic): string =>
  `${source} ${sourceId} ${may("records", source)}`

export const makeGapCheck = Effect.gen(function*() {
  const { flow, gap: stop } = yield* Flow
  const { controlLog } = yield* Control
  const { topics } = yield* Topics
  const { ledger } = yield* Ledger
  const { onGap } = yield* Monitor
  const doneIn = (at: SourcePartition) => Effect.sync(() => ledger === null ? [] : doneOffsets(ledger, at))
  const context = { flow, clusters: yield* Clusters, chain: (yield* Routing).chain, doneIn }
  let checked = new Set<string>()
  const check = Effect.gen(function*() {
    const commands = readCommands(controlLog.cached())
    const isDue = (topic: MirroredTopic): boolean =>
      !checked.has(toKey(commands, topic)) &&
      (commands.may("records", topic.source) ||
        LogStartsRecord.get(controlLog.cached(), [topic.source, topic.sourceId]) === undefined)
    const due = topics.list.filter(isDue)
    checked = new Set(topics.list.map((topic) => toKey(commands, topic)))
    if (due.length === 0) return
    const { gaps, records } = yield* findUnseenGaps(context, controlLog.cached(), due)
    for (const gap of gaps) onGap(gap, gap.isAccepted)
    if (!Deferred.isDoneUnsafe(stop)) yield* controlLog.write(records)
  })
  const lock = yield* Semaphore.make(1)
  return { checkGaps: lock.withPermit(Effect.ignore(Effect.timeout(check, TIMEOUT_MS))) }
})
