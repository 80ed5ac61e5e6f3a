/** The stages that change the topics' state. */
import { Effect } from "effect"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { CommandError } from "../../flow/commands/sender.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findOutage } from "../../checks/failover/assess.ts"
import { listScopeTopics, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { isComparable, toNames } from "../../checks/failover/topicInventory.ts"
import { topicIdOf } from "../../offsets/laneRecords.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTopics } from "../../util/plural.ts"
import { makeFindingsRecords } from "./earlierFindings.ts"
import type { Promotion, PromotionOutcome, Stage } from "./promotion.ts"
import { collectFindings } from "./summary.ts"
import { handOver } from "../session/send/handOver.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { summarizeRequests } from "../../flow/state/replays.ts"

const describeReplays = (records: ControlRecords, topics: ReadonlyArray<MirroredTopic>): string =>
  summarizeRequests(records, new Set(topics.map(({ source, sourceId }) => topicIdOf(source, sourceId))))

/** What another command or the flow has done that invalidates the checks, or null. */
const findInterference = ({ pending, promoted, records }: TopicSnapshot, now: ControlRecords): string | null => {
  const { stateOf } = readCommands(now)
  const resumed = promoted.filter(({ source, state }) => stateOf(source) !== "promoted" && stateOf(source) !== state)
  if (resumed.length > 0) return `another command has resumed ${listTopics(toNames(resumed))}`
  return describeReplays(now, pending) === describeReplays(records, pending)
    ? null
    : "another command or the flow has changed a replay"
}

/** What the checks have found, which must still hold when the state is stored. */
interface CheckedState {
  /** By partition name: the source offsets below which everything was found on the target. */
  readonly sourceEnds: ReadonlyMap<string, number>
  readonly sourceStarts: ReadonlyMap<string, number>
  readonly findInterference: (now: ControlRecords) => string | null
}

const storePromotion = (
  promotion: Promotion,
  before: PromotionOutcome,
  checked: CheckedState
): ReturnType<Stage<never, "processes">> => {
  const { flow, sender, session: { sourceOutage } } = promotion
  const { topics } = before
  const selection = { topics: listScopeTopics(topics), isWholeFlow: topics.scope.topics === null }
  if (selection.topics.length === 0 && !selection.isWholeFlow) return Effect.succeed({ processes: [] })
  // A forced promotion has no snapshot yet.
  const outage = findOutage({ flow, sourceOutage })
  const findings = [
    ...outage,
    ...collectFindings(promotion, before).filter(({ cause }) => cause?.followsOutage !== true)
  ]
  return handOver(promotion.session, {
    ...selection,
    sourceEnds: checked.sourceEnds,
    sourceStarts: checked.sourceStarts,
    beforeStoring: (records, version) => {
      const what = checked.findInterference(records)
      return what === null
        ? sender.write(makeFindingsRecords(records, version, topics.pending.length === 0 ? [] : findings))
        : Effect.fail(new CommandError({ what: `${what} meanwhile` }))
    }
  })
}

/** The groups have moved by now, so a source that fails must not hold up the promotion. */
const readSourceStarts = ({ session }: Promotion, { pending }: TopicSnapshot) =>
  session.clusters.pipe(
    Effect.flatMap(({ source }) => listReachableStartOffsets(source, pending.filter(isComparable))),
    Effect.map(({ found }) => found),
    Effect.timeout("5 seconds"),
    Effect.orElseSucceed(() => new Map<string, number>())
  )

/** A planned promotion stores the snapshot's findings with those of the stages. */
export const promoteTopics: Stage<"comparison" | "firstReading" | "snapshot"> = Effect.fnUntraced(
  function*(promotion, before) {
    const { atStart } = promotion
    const { comparison, firstReading } = before
    // A comparison that failed may hide a backlog.
    const isEqual = comparison?.verified?.equal === true
    return yield* storePromotion(promotion, before, {
      sourceStarts: yield* readSourceStarts(promotion, before.topics),
      sourceEnds: isEqual && firstReading !== null ? firstReading.activity.ends.high : new Map(),
      findInterference: (now) => findInterference({ ...atStart, records: comparison?.records ?? atStart.records }, now)
    })
  }
)

/** A forced promotion has no checks that another command could invalidate. It stores the service's last findings too. */
export const promoteUnchecked: Stage<"recalled", "processes"> = (promotion, before) =>
  storePromotion(promotion, before, { sourceEnds: new Map(), sourceStarts: new Map(), findInterference: () => null })
