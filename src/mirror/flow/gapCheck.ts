/** Looks for unseen source gaps in each topic before the lanes read it: at the start, and once it is new, resumed or reversed. */
import { Deferred, Effect, Schedule, Semaphore } from "effect"
import { doneOffsets } from "../../txn/ledger/positions.ts"
import type { SourcePartition } from "../../wire/partitionName.ts"
import { isRetriable } from "../../wire/retry.ts"
import { selectPermitted } from "../commands/flowCommands.ts"
import { LogStartsRecord } from "../control/records.ts"
import { findUnseenGaps } from "../progress/unseenGaps.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { Clusters, Control, Flow, Ledger, Monitor, Routing, Topics } from "./services.ts"

/** An unavailable control topic must not keep the flow from its topics. */
const WRITE_TIMEOUT_MS = 2_000
const RETRY_MS = 1_000

export const makeGapCheck = Effect.gen(function*() {
  const { flow, gap: stop } = yield* Flow
  const { controlLog, follower } = yield* Control
  const { topics } = yield* Topics
  const { ledger } = yield* Ledger
  const { onGap } = yield* Monitor
  const doneIn = (at: SourcePartition) => Effect.sync(() => ledger === null ? [] : doneOffsets(ledger, at))
  const context = { flow, clusters: yield* Clusters, chain: (yield* Routing).chain, doneIn }
  const lock = yield* Semaphore.make(1)
  let checked: ReadonlySet<string> = new Set()

  const listMirroring = (): ReadonlySet<string> =>
    new Set(selectPermitted(follower.commands, "records", topics.list).map(({ source }) => source))

  const reportGaps = Effect.fnUntraced(
    function*(due: ReadonlyArray<MirroredTopic>) {
      if (due.length === 0) return
      const { firstRecords, gaps, records } = yield* findUnseenGaps(context, controlLog.cached(), due)
      for (const gap of gaps) onGap(gap, gap.isAccepted)
      if (Deferred.isDoneUnsafe(stop)) return
      yield* Effect.ignore(Effect.timeout(controlLog.write([...records, ...firstRecords]), WRITE_TIMEOUT_MS))
    },
    Effect.catch((error) =>
      isRetriable(error)
        ? Effect.fail(error)
        : Effect.logWarning(`could not check the source for deleted records: ${error.message}`)
    )
  )

  const check = Effect.gen(function*() {
    if (Deferred.isDoneUnsafe(stop)) return
    const unchecked = listMirroring().difference(checked)
    // A topic that is paused when it appears needs its log start offsets stored too.
    const isDue = ({ source, sourceId }: MirroredTopic): boolean =>
      unchecked.has(source) || LogStartsRecord.get(controlLog.cached(), [source, sourceId]) === undefined
    yield* reportGaps(topics.list.filter(isDue))
    if (!Deferred.isDoneUnsafe(stop)) checked = checked.union(unchecked).intersection(listMirroring())
  }).pipe(
    Effect.tapError(({ message }) =>
      Effect.logWarning(`could not check the source for deleted records; retrying: ${message}`)
    ),
    Effect.retry(Schedule.spaced(RETRY_MS)),
    Effect.ignore
  )

  return {
    isChecked: (topic: string): boolean => checked.has(topic),
    checkGaps: Effect.suspend(() => {
      checked = checked.intersection(listMirroring())
      return lock.withPermit(check)
    })
  }
})
