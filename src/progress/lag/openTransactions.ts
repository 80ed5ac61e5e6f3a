/**
 * An open transaction on the source stops every read_committed consumer at its first record. After a minute this reports
 * it, with the offset that `kafka-transactions.sh abort --start-offset` needs.
 */
import { Effect } from "effect"
import { pluralize } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import { readOpenTransactions } from "../../kafka/admin/topicWrites.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { FlowState, HeldTransaction } from "../../flow/status/flowState.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { ProblemOwner } from "../../flow/status/problems.ts"
import { topicIn } from "../../kafka/wire/partitionName.ts"

/** Longer than most applications keep a transaction open. */
const STALL_TIMEOUT_MS = 60_000
/** A transaction of this age is named if the source is lost, or its topic is promoted. */
const HELD_TIMEOUT_MS = 5_000
/** A stall that appears after a longer pause between two checks has an unknown age. */
const MAX_PAUSE_MS = 20_000

export interface StalledPartition {
  /** "orders-0" */
  readonly partition: string
  /** The first record of the oldest open transaction: the last stable offset. */
  readonly offset: number
  /** The number of offsets between the last stable offset and the high watermark. */
  readonly behind: number
  /** The high watermark when the stall began. Any open transaction that starts below it is at least as old as the stall. */
  readonly end: number
}

interface Stall extends Pick<StalledPartition, "end" | "offset"> {
  readonly atMs: number
  /** False if the stall may have begun well before `atMs`: the previous check lacked the partition, or was over `MAX_PAUSE_MS` earlier. */
  readonly isTimed: boolean
}

/** Detects last stable offsets that do not advance. */
export class OpenTransactions {
  readonly #since = new Map<string, Stall>()
  #previous: EndOffsets["stable"] = new Map()
  #previousAtMs = -Infinity
  readonly #stallTimeoutMs: number

  constructor(stallTimeoutMs = STALL_TIMEOUT_MS) {
    this.#stallTimeoutMs = stallTimeoutMs
  }

  /** Returns the partitions whose last stable offset has stayed below the high watermark for the whole timeout. */
  check({ failure, high, stable }: EndOffsets, now: number): ReadonlyArray<StalledPartition> {
    const held: Array<StalledPartition> = []
    for (const [partition, offset] of stable) {
      const end = high.get(partition) ?? offset
      const behind = end - offset
      const before = this.#since.get(partition)
      if (behind <= 0) this.#since.delete(partition)
      else if (before?.offset !== offset) {
        const isTimed = this.#previous.has(partition) && now - this.#previousAtMs <= MAX_PAUSE_MS
        this.#since.set(partition, { offset, end, atMs: now, isTimed })
      } else if (now - before.atMs >= this.#stallTimeoutMs) held.push({ partition, offset, behind, end: before.end })
    }
    // Forget deleted topics, but not a partition whose leader has not responded.
    const gone = failure === undefined ? this.#since.keys().filter((partition) => !stable.has(partition)) : []
    for (const partition of gone) this.#since.delete(partition)
    this.#previous = stable
    this.#previousAtMs = now
    return held
  }

  /** Whether an open transaction of the partition may be older than the checks show. A check omits a partition without a leader. */
  isUntimed(partition: string): boolean {
    return !this.#previous.has(partition) || this.#since.get(partition)?.isTimed === false
  }
}

const describeHeldTransaction = ({ offset, owner, partition }: HeldTransaction): string =>
  `${partition}: a source transaction${owner === null ? "" : ` of ${owner}`} that starts at offset ${offset}`

const describeStall = (one: HeldTransaction): string =>
  `${describeHeldTransaction(one)} has been open for over a minute and holds back ${
    pluralize(one.behind, "offset")
  }, for this flow and every read_committed consumer`

export const END_TRANSACTION = "Check its producer, or abort it with kafka-transactions.sh"

export const OPEN_TRANSACTIONS: ProblemOwner = { name: "transactions", isTask: true }
const OWNERS_TIMEOUT_MS = 2_000

/** The finding about a topic's transactions that were open when the source last reported it. */
export const reportLastOpen = (topic: string, open: ReadonlyArray<HeldTransaction>): Finding => {
  const messages = open.map((one) =>
    `${describeHeldTransaction(one)} was open at the last poll, and held back ${
      pluralize(one.behind, "offset")
    }. The target lacks the records there, also those of other producers`
  )
  return makeFinding("partition-stalled", aboutTopic(topic), listFirst(messages, 2, "; "), {
    cause: { task: OPEN_TRANSACTIONS.name }
  })
}

/** Keeps the open transactions in the flow's state, and reports the old ones. Each one's producer is looked up once. */
export const reportOpenTransactions = (
  state: FlowState,
  source?: Cluster
): (ends: EndOffsets) => Effect.Effect<void> => {
  // The state gets a transaction long before it is reported as a problem, because the source may be lost at any time.
  const heldWatch = new OpenTransactions(HELD_TIMEOUT_MS)
  const stallWatch = new OpenTransactions()
  state.isTransactionUntimed = (partition) => stallWatch.isUntimed(partition)
  const addOwners = Effect.fnUntraced(function*(held: ReadonlyArray<StalledPartition>) {
    const recall = ({ offset, partition }: StalledPartition): string | null | undefined => {
      const known = state.heldTransactions.get(partition)
      return known?.offset === offset ? known.owner : undefined
    }
    const names = held.filter((one) => recall(one) === undefined).map(({ partition }) => partition)
    const found = source === undefined || names.length === 0
      ? null
      : yield* Effect.orElseSucceed(Effect.timeout(readOpenTransactions(source, names), OWNERS_TIMEOUT_MS), () => null)
    return held.map((one): HeldTransaction => {
      const { behind, offset, partition } = one
      return { partition, offset, behind, owner: recall(one) ?? found?.get(partition) ?? null }
    })
  })
  return Effect.fnUntraced(function*(ends) {
    const now = yield* nowMs
    // A partition whose leader has not responded keeps its last known transaction.
    const unreported = state.heldTransactions.values().filter(({ partition }) =>
      ends.failure !== undefined && !ends.stable.has(partition)
    )
    const held = [...unreported, ...yield* addOwners(heldWatch.check(ends, now))]
    state.heldTransactions = new Map(held.map((one) => [one.partition, one]))
    const stalled = new Set(stallWatch.check(ends, now).map(({ partition }) => partition))
    state.problems.report(
      OPEN_TRANSACTIONS,
      held.filter(({ partition }) => stalled.has(partition)).map((one) =>
        makeFinding("source-transaction-open", aboutTopic(topicIn(one.partition)), describeStall(one), {
          id: `${one.partition} ${one.offset}`,
          partition: Number(one.partition.slice(topicIn(one.partition).length + 1)),
          remedies: [{ text: END_TRANSACTION }]
        })
      )
    )
  })
}
