/**
 * Hands topics over to the target's clients. It needs only the target, and every step can be repeated.
 *
 * 1. Store the state "promoted", and wait until the running processes follow it.
 * 2. Fence the flow's producers. A frozen process cannot commit then, and sees the state before it writes again.
 * 3. Wait until the flow's last transactions are decided.
 * 4. Store the cuts.
 * 5. Let Debezium recover its schema histories.
 */
import { Effect } from "effect"
import { type Cut, listCuts, planCut } from "../../../flow/state/cuts.ts"
import { planStates } from "../../../flow/state/flowCommands.ts"
import { CommandError, type CommandSender } from "../../../flow/commands/sender.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { aboutFlow, makeFinding } from "../../../flow/findings/finding.ts"
import { makeFileFilter } from "../../../topics/naming.ts"
import { ledgerViewOf } from "../../../txn/ledger/positions.ts"
import { listTopics } from "../../../util/plural.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionIndexes, partitionNames } from "../../../kafka/wire/partitionName.ts"
import { listNamedTopics } from "../../../topics/storedTopics.ts"
import { type MirroredTopics, readMirroredTopics } from "../read/mirroredTopics.ts"
import type { CommandRun, SendContext } from "../context.ts"
import { toFailures } from "../errors.ts"
import { prepareHistories } from "./prepareHistories.ts"
import { fenceProducers } from "./fence.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { poll } from "../../../kafka/wire/poll.ts"
import { listStoredTopics, type StoredTopic } from "../../../flow/state/identities.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"
import { hasSelection } from "../../../flow/state/directions.ts"
import { planPreexistingTopics } from "../../../flow/state/ownership.ts"

const DECISION_TIMEOUT_MS = 90_000
const POLL_MS = 200

const isDecided = (
  { countPartitions, isComplete, ledger }: MirroredTopics,
  topics: ReadonlyArray<StoredTopic>
): boolean =>
  isComplete &&
  topics.every((topic) =>
    ledger === null ||
    partitionIndexes(countPartitions(topic)).every((partition) =>
      ledgerViewOf(ledger, topic.clusterId ?? "").of({ topic: topic.source, topicId: topic.sourceId, partition })
        .undecided.length === 0
    )
  )

const awaitDecisions = Effect.fnUntraced(
  function*(
    { flow, onWait }: CommandRun,
    target: Cluster,
    topics: ReadonlyArray<StoredTopic>,
    records: ControlRecords
  ) {
    const mirrored = yield* poll(readMirroredTopics(target, flow, topics, records), {
      intervalMs: POLL_MS,
      timeoutMs: DECISION_TIMEOUT_MS,
      until: (found) => isDecided(found, topics),
      onWait: () => onWait("waiting for the flow's last transaction to end")
    })
    if (isDecided(mirrored, topics)) return mirrored
    return yield* new CommandError({
      what: `a transaction of the flow is still open on "${flow.target}" after ${
        DECISION_TIMEOUT_MS / 1000
      } s. Start the flow, which ends its hanging transactions`
    })
  }
)

export interface HandOverOptions {
  /** The source topics to promote. */
  readonly topics: ReadonlyArray<string>
  /** The topics that the file selects later are paused. */
  readonly isWholeFlow: boolean
  /** Runs before each attempt to store the state. It fails if another command has invalidated the checks. */
  readonly beforeStoring?: (
    records: ControlRecords,
    version: number
  ) => Effect.Effect<void, WireError | CommandError>
  /** By partition name: the source offsets below which everything was found on the target. */
  readonly sourceEnds?: ReadonlyMap<string, number>
  /** By partition name: the source's log start offsets. */
  readonly sourceStarts?: ReadonlyMap<string, number>
}

/** By topic: the version of the command that has promoted it. */
type PromotionVersions = ReadonlyMap<string, number | undefined>

/**
 * The reverse flow must not adopt the topics that the target had before the failover. Only the first promotion of a failover stores
 * them, because after it the clients create topics.
 */
const storePreexistingTopics = Effect.fnUntraced(function*({ flow, reader: { target }, sender }: SendContext) {
  if (flow.reverses !== undefined || flow.replicationPolicy !== "identity") return
  if (!hasSelection(flow, sender.records) || readHistory(sender.records).promotions.size > 0) return
  yield* sender.write([planPreexistingTopics(sender.records, yield* target.retrying(target.allTopics))])
})

const storeStates = Effect.fnUntraced(
  function*(context: SendContext, { beforeStoring, isWholeFlow, topics }: HandOverOptions) {
    const { config, flow, onStep, sender } = context
    onStep("storing the state")
    yield* storePreexistingTopics(context)
    const isInFile = makeFileFilter(config, flow)
    const changes = yield* sender.order((records, version) => {
      const unselected = listStoredTopics(flow, records).map(({ source }) => source).filter((one) => !isInFile(one))
      const states = planStates(records, { command: "promote", topics, isWholeFlow, unselected }, version)
      return Effect.as(beforeStoring?.(records, version) ?? Effect.void, states)
    })
    const stored = new Map(sender.records)
    for (const [key, value] of changes) if (value !== null) stored.set(key, value)
    const versions: PromotionVersions = new Map(
      topics.map((topic) => [topic, readHistory(stored).topic(topic).promotedAt])
    )
    // A process that does not confirm is fenced all the same.
    const confirmed = yield* Effect.match(sender.send(changes), {
      onSuccess: ({ processes, warnings }) => ({
        processes,
        findings: warnings.map((message) => makeFinding("not-fenced", aboutFlow(flow.name), message))
      }),
      onFailure: (error) => ({ processes: [], findings: toFailures(flow, error) })
    })
    return { versions, ...confirmed }
  }
)

const assertPromoted = Effect.fnUntraced(function*(sender: CommandSender, versions: PromotionVersions) {
  const history = readHistory(yield* sender.read)
  const resumed = [...versions.keys()].filter((topic) => history.topic(topic).promotedAt !== versions.get(topic))
  if (resumed.length > 0) {
    yield* new CommandError({ what: `another command has resumed ${listTopics(resumed)} meanwhile` })
  }
})

const addSourceStarts = (cut: Cut, starts: HandOverOptions["sourceStarts"]): Cut => {
  const sourceStarts = partitionNames(cut.topic, cut.sourceOffsets.length).map((name) => starts?.get(name) ?? 0)
  return sourceStarts.some((start) => start > 0) ? { ...cut, sourceStarts } : cut
}

const storeCuts = Effect.fnUntraced(
  function*(run: SendContext, { sourceEnds, sourceStarts }: HandOverOptions, versions: PromotionVersions) {
    const { config, flow, onStep, reader: { target }, sender } = run
    const current = listCuts(sender.records).filter(({ topic, version }) => version === versions.get(topic))
    const cut = new Set(current.map(({ topic }) => topic))
    const uncut = listNamedTopics(config, flow, sender.records).filter(({ source }) =>
      versions.has(source) && !cut.has(source)
    )
    if (uncut.length === 0) return { findings: [], endedTransactions: [] }
    onStep("fencing the flow's producers")
    yield* assertPromoted(sender, versions)
    const fenced = yield* fenceProducers(flow, target)
    onStep("storing the cut")
    const { cutsOf } = yield* awaitDecisions(run, target, uncut, sender.records)
    // After a resume, the flow may have written past the cut.
    yield* assertPromoted(sender, versions)
    const cuts = uncut.flatMap((topic) => cutsOf(topic, versions.get(topic.source) ?? 0, sourceEnds))
    yield* sender.write(cuts.map((one) => planCut(addSourceStarts(one, sourceStarts))))
    return fenced
  }
)

/** `processes`: those that are running. */
export const handOver = Effect.fnUntraced(function*(run: SendContext, options: HandOverOptions) {
  const { findings: unconfirmed, processes, versions } = yield* storeStates(run, options)
  const { endedTransactions, findings: unfenced } = yield* storeCuts(run, options, versions)
  yield* assertPromoted(run.sender, versions)
  const targets = listStoredTopics(run.flow, run.sender.records)
    .flatMap(({ source, target }) => versions.has(source) ? target ?? [] : [])
  const ofHistories = yield* prepareHistories(run.reader.target, run.flow, targets)
  return { processes, endedTransactions, findings: [...unconfirmed, ...unfenced, ...ofHistories] }
})
