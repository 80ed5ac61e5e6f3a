/** The stages that change the homes of groups in two-way topics (sync/groups/homes.ts). A move back is the other flow's move. */
import { Effect } from "effect"
import { listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { listScopeTopics } from "../../checks/failover/snapshot.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { findStoredHome, findTwoWay, planMovedHome } from "../../flow/state/homes.ts"
import { locateHome } from "../../sync/groups/homes.ts"
import { readSessionPairs } from "../session/read/flowParts.ts"
import { restoreMovedOffsets } from "../session/send/groups.ts"
import type { Stage } from "./promotion.ts"
import { reportStaleOffsets } from "../../checks/failover/groupMoves.ts"

/** The move that the source may have stored just before it failed has the next turn. A forced move must have a later one. */
const FORCED_TURNS = 2

/** A local group stays where it is, unless the operator has named it. */
export const moveHomes: Stage<"snapshot"> = Effect.fnUntraced(function*(promotion, { snapshot }) {
  const { flow, sender, session } = promotion
  const moving = (knownOr(snapshot.groups, null)?.offsets ?? []).filter(({ group, hasHome, obstacle }) =>
    hasHome === true && (snapshot.scope.groups.has(group) || (obstacle !== "local" && obstacle !== "away"))
  )
  if (moving.length === 0) return {}
  const records = yield* sender.read
  const pairs = yield* readSessionPairs(session, snapshot)
  const byGroup = Map.groupBy(moving, ({ group }) => group)
  const { warnings } = yield* sender.send(
    [...byGroup].flatMap(([group, offsets]) =>
      [...new Set(offsets.map(({ topic }) => topic))].flatMap((topic) => {
        const pair = pairs.get(topic)
        // Turn 0 is that of a first home, which a slow pass may still store.
        const turn = Math.max(0, pair === undefined ? 0 : locateHome(records, pair, group, topic).turn) + 1
        return pair === undefined ? [] : [planMovedHome(group, topic, turn)]
      })
    )
  )
  const findings = warnings.map((message) => makeFinding("not-fenced", aboutFlow(flow.name), message))
  for (const [group, offsets] of byGroup) {
    const failure = yield* restoreMovedOffsets(session, group, offsets)
    const why = `group sync has set its offsets back during the move, and they could not be restored (${failure})`
    if (failure !== null) findings.push({ ...reportStaleOffsets(snapshot, group, offsets, why), remedies: [] })
  }
  return { findings }
})

/** Without the source, every group with offsets on the target moves there, even one that has just moved to the source. */
export const forceHomes: Stage<"syncedGroups"> = Effect.fnUntraced(
  function*({ request, sender }, { syncedGroups, topics }) {
    if (request.dryRun) return {}
    const records = yield* sender.read
    const promoted = new Set(listScopeTopics(topics))
    yield* sender.write(
      (syncedGroups ?? []).flatMap((group) =>
        [...listTopicsOf(group).intersection(promoted)].flatMap((topic) => {
          const home = findStoredHome(records, group.id, topic)
          const hasHomes = home !== undefined || findTwoWay(records, topic)?.obstacle === null
          return hasHomes ? [planMovedHome(group.id, topic, (home?.turn ?? 0) + FORCED_TURNS)] : []
        })
      )
    )
    return {}
  }
)
