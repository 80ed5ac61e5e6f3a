/** Reports the source gaps that the group's offsets do not show. It runs before the lanes read a topic. */
import { Effect } from "effect"
import { reachableStarts } from "../../../kafka/admin/listOffsets.ts"
import { partitionNames } from "../../../kafka/wire/partitionName.ts"
import { readCommands, selectPermitted } from "../commandRecords/flowCommands.ts"
import type { ControlRecords } from "../controlTopic/recordKind.ts"
import { LogStartsRecord } from "../topics/controlRecords.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { GapPolicy } from "./gapPolicy.ts"
import { findLedgerGaps, planBaselines } from "./ledgerGaps.ts"
import { findUnseenGaps, type GapContext } from "./unseenGaps.ts"

export type LogStartCheck = ReturnType<typeof makeLogStartCheck>

/** The check returns the records to write, as in `UnseenGaps`. It skips a topic that has lost no offset since its last check. */
export const makeLogStartCheck = (policy: GapPolicy, current: () => ControlRecords) => {
  const checked = new Map<string, string>()
  return Effect.fnUntraced(function*(context: GapContext, topics: ReadonlyArray<MirroredTopic>) {
    yield* policy.enforce(topics)
    const { found: starts } = yield* reachableStarts(context.clusters.source, topics)
    const summarize = ({ partitions, source, sourceId }: MirroredTopic): string =>
      [sourceId, ...partitionNames(source, partitions).map((name) => starts.get(name))].join()
    const due = topics.filter((topic) =>
      checked.get(topic.source) !== summarize(topic) ||
      LogStartsRecord.get(current(), [topic.source, topic.sourceId]) === undefined
    )
    const unpaused = selectPermitted(readCommands(current()), "records", due)
    const { firstRecords, gaps, records } = yield* findUnseenGaps(context, current(), due, starts)
    yield* policy.report(gaps)
    yield* policy.report(yield* findLedgerGaps(context, current(), due, starts))
    for (const topic of unpaused) checked.set(topic.source, summarize(topic))
    return { records, firstRecords: [...firstRecords, ...planBaselines(context.flow, current(), topics, starts)] }
  })
}
