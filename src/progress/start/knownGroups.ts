/**
 * Tracks the source groups that a ledger may be used with: the one that it started with, and any whose progress the ledger
 * already covers. Any other group made its progress without the ledger, perhaps for another target. Mirroring the records that
 * it has passed could duplicate them, and counting them as mirrored could lose them, so the flow refuses to start.
 */
import { Effect } from "effect"
import { BindingStopped } from "../../txn/binding.ts"
import { type LedgerView, ledgerViewOf, readLedgerView } from "../../txn/ledger/positions.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { rangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { readPassedPartitions, type GroupOptions, type LedgerGroup } from "../repair/groupState.ts"
import { readLedger } from "../../txn/ledger/readLedger.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { listLedgerGroups, planFirstLedgerGroup, planLedgerGroup } from "../../flow/state/starts.ts"
import { type Advice, describeFinding } from "../../flow/findings/finding.ts"
import { acceptsGroup } from "../../flow/state/upgrade.ts"

export const storeFirstGroup = ({ groupId, controlLog }: LedgerGroup): Effect.Effect<void, WireError> =>
  Effect.flatMap(controlLog.read, (records) => controlLog.write(planFirstLedgerGroup(records, groupId)))

/** Counts the offsets that the group has passed and the source still retains, but that are not in the ledger. */
const countUnrecordedOffsets = Effect.fnUntraced(function*(
  options: GroupOptions,
  readLedger: Effect.Effect<LedgerView, BindingStopped>
): Effect.fn.Return<number, WireError | BindingStopped> {
  const passed = yield* readPassedPartitions(options)
  const begun = new Set(passed.map(({ topic }) => topic))
  const starts = yield* listStartOffsets(options.source, options.topics().filter(({ source }) => begun.has(source)))
  const ledger = yield* readLedger
  let count = 0
  for (const { ranges, ...at } of passed) {
    const { done, undecided } = ledger.of(at)
    const start = starts.get(partitionName(at.topic, at.partition)) ?? 0
    const known = union(union(done, rangeSet(undecided.flat())), rangeSet([{ first: 0, last: start - 1 }]))
    count += size(subtract(ranges, known))
  }
  return count
})

/** Why a non-empty ledger, which has been used with the `known` groups only, cannot be used with this one. Null if it can. */
const describeUnknownGroup = Effect.fnUntraced(function*(
  options: GroupOptions,
  name: string,
  known: ReadonlyArray<string>,
  readLedger: Effect.Effect<LedgerView, BindingStopped>
) {
  const count = yield* countUnrecordedOffsets(options, readLedger)
  if (count === 0) return null
  const groups = known.join(" and ")
  const offsets = pluralize(count, "offset")
  const message = `the ledger ${name} belongs to group ${groups}, but group.id is ${options.groupId} now. ` +
    `That group has processed ${offsets} that the ledger does not contain, so it is unknown whether those records are mirrored`
  const text = `Set group.id to ${
    known.at(-1)
  } or to a group that has not read these topics yet (neither causes duplicates)`
  return { message, remedies: [{ text }, { text: "Use another flow name" }] } satisfies Advice
})

/** Why the ledger cannot be used with the group, or null. Reads the ledger topic only if the group is not stored. Changes nothing. */
export const checkLedgerGroup = Effect.fnUntraced(function*(
  options: GroupOptions & {
    readonly target: Cluster
    readonly sourceId: string
    readonly controlRecords: ControlRecords
  },
  topic: TopicMetadata
) {
  const known = listLedgerGroups(options.controlRecords)
  if (acceptsGroup(known, options.groupId)) return null
  const state = yield* readLedger(options.target, topic)
  const view = state === null ? null : ledgerViewOf(state, options.sourceId)
  // During a bypass period, the group is expected to have progress that is not in the ledger.
  if (view === null || view.isBypassed()) return null
  return yield* describeUnknownGroup(options, topic.name, known, Effect.succeed(view))
})

/** Fails if the ledger cannot be used with the group, and otherwise stores the group. For an active, non-empty ledger. */
export const assertGroupKnown = Effect.fnUntraced(function*(options: LedgerGroup) {
  const { controlLog, groupId, ledger } = options
  const known = listLedgerGroups(yield* controlLog.read)
  if (!acceptsGroup(known, groupId)) {
    const refusal = yield* describeUnknownGroup(options, ledger.topic.name, known, readLedgerView(ledger))
    if (refusal !== null) {
      return yield* new BindingStopped({ binding: "ledger", isPermanent: true, what: describeFinding(refusal) })
    }
  }
  if (!known.includes(groupId)) yield* controlLog.write([planLedgerGroup(groupId)])
})
