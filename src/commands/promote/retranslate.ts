/**
 * A translation is too early, or impossible, while a transaction of the flow is open in the group's partition or its marker is on
 * the way. No comparison waits for a transaction with records that the source has deleted, or with those of producers that keep
 * running. So before such an offset stops the command, the command lets the transaction end, and translates again.
 */
import { Effect } from "effect"
import { CATALOG } from "../../catalog/catalog.ts"
import { assessGroups } from "../../checks/failover/groupFindings.ts"
import type { GroupInventory } from "../../checks/failover/groupInventory.ts"
import type { TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { mustStop } from "../../flow/findings/policy.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { IN_FLIGHT } from "../../offsets/bounds.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import { policyOf } from "../runner.ts"
import { awaitStableEnds } from "../verify/bounds.ts"
import type { Promotion } from "./promotion.ts"

/** The flow's next transaction may have late records too. */
const MAX_REPETITIONS = 2

const mayAwaitTransaction = ({ exact, readAgain, reason, targetPosition }: AssessedOffset): boolean =>
  targetPosition === null ? reason === IN_FLIGHT : !exact || readAgain > 0

/** Returns `first`, or a later result of `translate`. */
export const retranslate = Effect.fnUntraced(function*<E>(
  promotion: Promotion,
  snapshot: TopicSnapshot,
  first: GroupInventory,
  translate: Effect.Effect<GroupInventory, E>
) {
  const { onWait, session: { target } } = promotion
  let groups = first
  for (let repetition = 0; repetition < MAX_REPETITIONS; repetition++) {
    const names = new Set(groups.offsets.filter(mayAwaitTransaction).map(({ targetTopic }) => targetTopic))
    if (names.size === 0) break
    const findings = assessGroups(snapshot, groups).filter(({ code }) => CATALOG[code].clearedBy === "translating")
    if (!mustStop(policyOf(promotion), findings)) break
    const copies = [...(yield* findTopics(target, [...names])).values()]
      .map(({ id, name, partitions }) => ({ source: name, sourceId: id, target: name, partitions: partitions.length }))
    const { open } = yield* awaitStableEnds(target, copies, (what) => what === null ? undefined : onWait(what))
    if (open.size > 0) break
    groups = yield* translate
  }
  return groups
})
