/**
 * Watches for target partitions whose last stable offset is stalled for longer than a live lane needs to end its own hanging
 * transaction. The lane may never return to that partition, so the flow's leader process writes the marker (ledger rule R14).
 */
import { Effect } from "effect"
import { LogOnChange } from "../util/logOnChange.ts"
import { endOrphanedTransactions } from "../txn/ledger/orphanedTransactions.ts"
import type { SharedLedger } from "../txn/ledger/sharedLedger.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { partitionIndexes, partitionName } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { type EndOffsets, pollEndOffsets } from "../kafka/admin/endOffsets.ts"
import { toTopicLogs } from "../kafka/admin/listOffsets.ts"
import { offsetsTopicName } from "../offsets/offsetsTopic.ts"
import { OpenTransactions } from "../progress/lag/openTransactions.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import type { Log } from "../util/log.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"

export interface HangingWatchOptions {
  readonly target: Cluster
  readonly flow: string
  readonly ledger: SharedLedger
  /** The flow's target topics and their partition counts. The ledger and offset-map topics are always watched. */
  readonly written: () => ReadonlyMap<string, number>
  readonly log: Log
  readonly state: FlowState
}

const POLL_MS = 5_000
/**
 * How long a last stable offset must be stalled. It exceeds the ten seconds after which a lane retries an unresponsive
 * partition leader.
 */
const STALL_TIMEOUT_MS = 15_000

export const watchHangingTransactions = (options: HangingWatchOptions): Effect.Effect<never> => {
  const { flow, ledger, log, state, target, written } = options
  const watch = new OpenTransactions(STALL_TIMEOUT_MS)
  const purpose = `left-behind-${flow}`
  /** A transaction that cannot be ended is found by every poll, but logged only once. */
  const changes = new LogOnChange(log)
  const logOnce: Log = (level, message) => changes.report(message, level, message)
  let before: EndOffsets | null = null
  const check = Effect.gen(function*() {
    const logs = new Map([...written(), [ledger.topic.name, 1], [offsetsTopicName(flow), 1]])
    const { ends } = yield* pollEndOffsets(target, toTopicLogs(logs), { before, committed: true })
    before = ends
    const stuck = new Map(
      watch.check(ends, yield* nowMs).map(({ end, partition }) => [partition, end])
    )
    if (stuck.size === 0) return []
    const stalledPartitions = [...logs].flatMap(([topic, count]) =>
      partitionIndexes(count).map((partition) => ({ topic, partition }))
    ).filter((at) => stuck.has(partitionName(at.topic, at.partition)))
    yield* endOrphanedTransactions({
      cluster: target,
      flow,
      purpose,
      ledger,
      // A transaction that began during the stall is not orphaned: another producer's transaction may have caused the stall.
      isOrphaned: ({ partition, start, topic }) => start < (stuck.get(partitionName(topic, partition)) ?? 0),
      log: logOnce
    }, stalledPartitions)
    return [...stuck.keys()].map((name) =>
      makeFinding(
        "task-failed",
        aboutFlow(flow),
        `an open transaction keeps read_committed consumers of ${name} on "${target.name}" from reading on. Find it with kafka-transactions.sh describe-producers`
      )
    )
  })
  return runCheck(state, {
    owner: "target-transactions",
    purpose: "check the target for hanging transactions",
    uses: ["target"],
    check,
    wait: POLL_MS,
    waitsFirst: true
  }).pipe(Effect.ensuring(target.release(purpose)))
}
