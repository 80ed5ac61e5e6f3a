/** The stage that commits the groups' translated offsets on the target. */
import { Effect } from "effect"
import { readGroupInventory } from "../../mirror/failover/groupInventory.ts"
import { listMovingOffsets, movesAnything } from "../../mirror/failover/snapshot.ts"
import { requireKnown, toKnown } from "../../mirror/findings/observed.ts"
import type { Stage } from "./promotion.ts"

/** The result replaces the snapshot's groups, so the findings describe what was committed. */
export const moveGroups: Stage = Effect.fnUntraced(function*({ onStep, reader }, { snapshot }) {
  if (snapshot === undefined || !movesAnything(snapshot)) return {}
  onStep("moving the groups")
  const { source } = yield* requireKnown(reader.clusters)
  const groups = yield* readGroupInventory(reader, source, listMovingOffsets(snapshot), true)
  return { groupsMoved: true, snapshot: { ...snapshot, groups: toKnown(groups) } }
})
