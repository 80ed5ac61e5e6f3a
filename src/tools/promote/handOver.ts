/**
 * Hands topics over to the target's clients. It needs only the target, and every step can be repeated.
 *
 * 1. Store the state "promoted", and wait until the running processes follow it.
 * 2. Fence the flow's producers. A frozen process cannot commit then, and sees the state before it writes again.
 * 3. Wait until the flow's last transactions are decided.
 * 4. Store the cuts.
 */
import { Effect } from "effect"
import { listCuts, makeCutRecord } from "../../mirror/commands/cuts.ts"
import { planStates, readCommands } from "../../mirror/commands/flowCommands.ts"
import { CommandError, type CommandSender, nameProcesses } from "../../mirror/commands/sender.ts"
import { type ControlRecords, PromotedRecord } from "../../mirror/control/records.ts"
import { readFlowLedger } from "../../mirror/ledger/otherFlows.ts"
import { makeFileFilter } from "../../mirror/topics/naming.ts"
import { listFlowTransactions } from "../../txn/ledger/knownTransactions.ts"
import { LedgerState } from "../../txn/ledger/ledgerState.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import { acquireProducerId } from "../../txn/producer/initProducerId.ts"
import { defaultProducerSettings } from "../../txn/producer/producerSettings.ts"
import { listTopics } from "../../util/plural.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { partitionIndexes } from "../../wire/partitionName.ts"
import { nowMs } from "../../wire/retry.ts"
import {
  listStoredTopics,
  type MirroredTopics,
  readMirroredTopics,
  type StoredTopic
} from "../operate/mirroredTopics.ts"
import type { Promotion } from "./promotion.ts"

const FENCE_TIMEOUT = "30 seconds"
const DECISION_TIMEOUT_MS = 90_000
const POLL_MS = 200
const CONCURRENCY = 8

const CANNOT_FENCE =
  "the flow's producers cannot be fenced, because it runs without transactions or the target does not list them: stop any process that is frozen or cut off, or it may write its last records when it returns"

/** InitProducerId also aborts an open transaction, which would block consumers, or completes it if its commit has begun. */
export const fenceProducers = Effect.fnUntraced(function*({ draft, flow, request }: Promotion, cluster: Cluster) {
  const known = yield* listFlowTransactions(cluster, flow.name)
  const ledger = yield* readFlowLedger(cluster, flow.name)
  const state = ledger instanceof LedgerState ? ledger : null
  // Brokers before 3.0 do not list transactions, but the ledger names the open ones.
  const undecided = state?.open.map(({ done }) => done.transactionalId) ?? []
  const open = new Set([...known.flatMap((one) => one.open ? [one.transactionalId] : []), ...undecided])
  const isBypassed = state !== null && ledgerViewOf(state, "").isBypassed()
  if (known.length === 0 || isBypassed || flow.deliveryGuarantee === "at-least-once") draft.warnings.push(CANNOT_FENCE)
  const ids = request.dryRun ? [] : open.union(new Set(known.map(({ transactionalId }) => transactionalId)))
  yield* Effect.forEach(
    ids,
    (transactionalId) =>
      acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId, purpose: "promote" }).pipe(
        Effect.timeout(FENCE_TIMEOUT),
        Effect.mapError((error) =>
          new CommandError({
            what: `could not fence ${transactionalId}: ${
              error._tag === "TimeoutError" ? "its coordinator did not respond" : error.message
            }`
          })
        )
      ),
    { concurrency: CONCURRENCY, discard: true }
  )
  draft.endedTransactions = [...open]
})

const isDecided = (
  { countPartitions, isComplete, ledger }: MirroredTopics,
  topics: ReadonlyArray<StoredTopic>
): boolean =>
  isComplete &&
  topics.every((topic) =>
    ledger === null || partitionIndexes(countPartitions(topic)).every((partition) =>
      ledgerViewOf(ledger, topic.clusterId ?? "").of({ topic: topic.source, topicId: topic.sourceId, partition })
        .undecided.length === 0
    )
  )

const awaitDecisions = Effect.fnUntraced(
  function*({ flow, onWait }: Promotion, target: Cluster, topics: ReadonlyArray<StoredTopic>, records: ControlRecords) {
    const deadline = (yield* nowMs) + DECISION_TIMEOUT_MS
    while (true) {
      const mirrored = yield* readMirroredTopics(target, flow, topics, records)
      if (isDecided(mirrored, topics)) return mirrored
      if ((yield* nowMs) > deadline) {
        return yield* new CommandError({
          what: `a transaction of the flow is still open on "${flow.target}" after ${
            DECISION_TIMEOUT_MS / 1000
          } s. Start the flow, which ends its hanging transactions`
        })
      }
      onWait("waiting for the flow's last transaction to end")
      yield* Effect.sleep(POLL_MS)
    }
  }
)

export interface HandOverOptions {
  readonly target: Cluster
  readonly sender: CommandSender
  /** Fails if another command has invalidated the checks. */
  readonly assertUnchanged?: (records: ControlRecords) => Effect.Effect<void, CommandError>
  /** By partition name: the source offsets below which everything was found on the target. */
  readonly sourceEnds?: ReadonlyMap<string, number>
}

const describeResumed = (topics: ReadonlyArray<string>): CommandError =>
  new CommandError({ what: `another command has resumed ${listTopics(topics)} meanwhile` })

/** Returns the processes that are running. */
export const handOver = Effect.fnUntraced(
  function*(promotion: Promotion, { assertUnchanged, sender, sourceEnds, target }: HandOverOptions) {
    const { draft, flow, onStep, request } = promotion
    const isWholeFlow = request.topics === null
    // Topics that the source has deleted count too: their clients may move as well.
    const listSelected = (records: ControlRecords) =>
      listStoredTopics(flow, records).filter(({ source }) =>
        draft.topics.includes(source) || promotion.isSelected(source)
      )
    const topics = [...new Set([...draft.topics, ...listSelected(sender.records).map(({ source }) => source)])]

    const isInFile = makeFileFilter(promotion.config, flow)
    const unselected = listStoredTopics(flow, sender.records).map(({ source }) => source).filter((one) =>
      !isInFile(one)
    )

    onStep("storing the state")
    const changes = yield* sender.order((records, version) =>
      Effect.as(
        assertUnchanged?.(records) ?? Effect.void,
        planStates(records, { command: "promote", topics, isWholeFlow, unselected }, version)
      )
    )
    draft.paused = draft.promoted = true
    const versionOf = (records: ControlRecords, topic: string) => PromotedRecord.get(records, [topic])
    const promoted = new Map(sender.records)
    for (const [key, value] of changes) if (value !== null) promoted.set(key, value)
    const assertPromoted = Effect.flatMap(sender.read, (records) => {
      const { stateOf } = readCommands(records)
      draft.promoted = topics.every((topic) => stateOf(topic) === "promoted")
      const resumed = topics.filter((topic) => versionOf(records, topic) !== versionOf(promoted, topic))
      return resumed.length === 0 ? Effect.void : Effect.fail(describeResumed(resumed))
    })
    // A process that does not confirm is fenced all the same.
    const { processes, warnings } = yield* Effect.catch(sender.send(changes), ({ message }) => {
      draft.problems.push(message)
      return Effect.succeed({ processes: [], warnings: [] })
    })
    draft.warnings.push(...warnings)

    const cut = new Set(
      listCuts(sender.records).flatMap(({ topic, version }) => version === versionOf(promoted, topic) ? [topic] : [])
    )
    const uncut = listSelected(sender.records).filter(({ source }) => topics.includes(source) && !cut.has(source))
    if (uncut.length > 0) {
      onStep("fencing the flow's producers")
      yield* assertPromoted
      yield* fenceProducers(promotion, target)
      onStep("storing the cut")
      const { cutsOf } = yield* awaitDecisions(promotion, target, uncut, sender.records)
      // After a resume, the flow may have written past the cut.
      yield* assertPromoted
      const cuts = uncut.flatMap((topic) => cutsOf(topic, versionOf(promoted, topic.source) ?? 0, sourceEnds))
      yield* sender.write(cuts.map(makeCutRecord))
    }
    yield* assertPromoted
    const older = (yield* sender.processes)?.filter(({ hasStates }) => !hasStates) ?? []
    if (older.length > 0) {
      draft.warnings.push(
        `an older release runs this flow (${
          nameProcesses(older)
        }). It still moves groups on the target, past the new records: stop or upgrade it before you start the clients`
      )
    }
    return processes
  }
)
