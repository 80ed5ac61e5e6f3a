/**
 * The stage that translates the moved groups' offsets once more.
 *
 * Until the processes have confirmed a move or a promotion, one of them may still commit an offset that it read before the group
 * stopped. It may also write records that the group has read and the source has since deleted, which no comparison waits for.
 * Either would make the group read records again.
 */
import { Effect } from "effect"
import { reportStaleOffsets } from "../../checks/failover/groupMoves.ts"
import { isStuck } from "../../checks/failover/offsetFindings.ts"
import type { FailoverSnapshot, TopicSnapshot } from "../../checks/failover/snapshot.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { knownOr, toKnown } from "../../flow/findings/observed.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import { advanceMovedGroups } from "../session/send/groups.ts"
import { makeMoveFindingsRecords, replaceStoredFindings } from "./earlierFindings.ts"
import type { Promotion, PromotionOutcome, Stage } from "./promotion.ts"
import { collectFindings } from "./summary.ts"

type Offsets = ReadonlyArray<AssessedOffset>

const identifyOffset = ({ group, partition, targetPartition, targetTopic, topic }: AssessedOffset): string =>
  JSON.stringify([group, topic, partition, targetTopic, targetPartition])

const indexOffsets = (offsets: Offsets): ReadonlyMap<string, AssessedOffset> =>
  new Map(offsets.map((one) => [identifyOffset(one), one]))

/**
 * Takes only the committed offsets from the later pass. The rest of that pass describes groups that have already moved, and whose
 * applications may run on the target.
 */
const updateOffsets = (moved: Offsets, advanced: Offsets): Offsets => {
  const committed = indexOffsets(
    advanced.filter(({ state, targetCommitted, targetPosition }) =>
      state === "synced" && targetCommitted === targetPosition
    )
  )
  return moved.map((one) => {
    const later = committed.get(identifyOffset(one))
    if (later === undefined || one.state !== "synced") return one
    const { exact, position, readAgain, reason, targetCommitted, targetPosition } = later
    return { ...one, exact, position, readAgain, reason, targetCommitted, targetPosition }
  })
}

/** Reports the moved groups that the later pass could not translate, or whose later offsets it could not commit. */
const findUnadvanced = (snapshot: TopicSnapshot, moved: Offsets, advanced: Offsets): ReadonlyArray<Finding> => {
  const synced = moved.filter(({ state }) => state === "synced")
  const [groups, earlier] = [new Set(synced.map(({ group }) => group)), indexOffsets(synced)]
  const mayNeedCommit = (one: AssessedOffset): boolean => {
    if (one.topic === "") return groups.has(one.group)
    const before = earlier.get(identifyOffset(one))
    return before !== undefined && (one.targetCurrent ?? before.targetCommitted ?? 0) < (one.targetPosition ?? Infinity)
  }
  const stale = advanced.filter((one) => isStuck(one) && one.hasHome !== true && mayNeedCommit(one))
  return [...Map.groupBy(stale, ({ group }) => group)].map(([group, offsets]) => {
    const why = `its offsets could not be advanced after the move (${offsets[0]?.reason})`
    // This finding replaces the snapshot's, so it names that one's partitions too.
    const early = synced.filter((one) => one.group === group && (!one.exact || one.readAgain > 0))
    return reportStaleOffsets(snapshot, group, [...indexOffsets([...offsets, ...early]).values()], why)
  })
}

/** A repeated command does not translate again, so it prints what is stored here. */
const storeFindings = (promotion: Promotion, outcome: PromotionOutcome & { readonly snapshot: FailoverSnapshot }) => {
  const { sender } = promotion
  const snapshot = { ...outcome.snapshot, records: sender.records }
  const findings = collectFindings(promotion, outcome)
  return sender.write([
    ...replaceStoredFindings(snapshot, findings),
    ...makeMoveFindingsRecords(snapshot, findings)
  ])
}

/** The result replaces the snapshot's offsets, and the stored findings that follow from them. */
export const advanceGroups: Stage<"snapshot"> = Effect.fnUntraced(function*(promotion, before) {
  const moved = knownOr(before.snapshot.groups, null)
  if (!promotion.flow.offsets.map || moved === null) return {}
  const storeFailure = ({ message }: Error) => {
    const failed = moved.offsets.map((one): AssessedOffset => ({ ...one, topic: "", state: "failed", reason: message }))
    const findings = [...before.findings, ...findUnadvanced(before.snapshot, moved.offsets, failed)]
    return Effect.ignore(storeFindings(promotion, { ...before, findings }))
  }
  const advanced = yield* Effect.tapError(advanceMovedGroups(promotion.session, before.snapshot), storeFailure)
  const offsets = updateOffsets(moved.offsets, advanced)
  const snapshot = { ...before.snapshot, groups: toKnown({ ...moved, offsets }) }
  const findings = findUnadvanced(snapshot, offsets, advanced)
  yield* storeFindings(promotion, { ...before, snapshot, findings: [...before.findings, ...findings] })
  return { snapshot, findings }
})
