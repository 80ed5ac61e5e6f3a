/** The stages that move groups back to the flow's source, after `promote --group` has moved them to its target. */
import { Effect } from "effect"
import { formatCommand } from "../../mirror/commands/commandText.ts"
import { readMovedGroups } from "../../mirror/commands/movedGroups.ts"
import { CommandError } from "../../mirror/commands/sender.ts"
import { MovedGroupRecord } from "../../mirror/control/records.ts"
import { findActiveGroups } from "../../mirror/failover/activity.ts"
import { listApplicationGroups } from "../../mirror/failover/groupInventory.ts"
import { listLateCommits } from "../../mirror/failover/groupMoves.ts"
import { QUIET_PERIOD } from "../../mirror/failover/sourceEnds.ts"
import { isPromoted, toNames } from "../../mirror/failover/topicInventory.ts"
import { aboutGroup, type Finding, makeFinding } from "../../mirror/findings/finding.ts"
import { requireKnown } from "../../mirror/findings/observed.ts"
import { openFlow } from "../../mirror/flow/openFlow.ts"
import { listTopics } from "../../util/plural.ts"
import { nowMs } from "../../wire/retry.ts"
import type { OffsetRow } from "../offsets.ts"
import { translateGroupBack } from "../offsets/groupsBack.ts"
import type { Promotion, Stage } from "./promotion.ts"

const listReturning = ({ groupMove }: Promotion): ReadonlyArray<string> =>
  groupMove?.isBack === true ? groupMove.groups : []

/** The source lacks the records that were produced to a promoted topic since. */
const assertMirroring = ({ atStart: { inventory, records }, config, flow }: Promotion, group: string) => {
  const read = readMovedGroups(records).get(group)
  const promoted = toNames(inventory.topics.filter((topic) => isPromoted(topic) && read?.has(topic.source)))
  if (promoted.length === 0) return Effect.void
  const reverse = formatCommand("reverse", config.path, { flow: flow.name, topic: promoted })
  const what = `group ${group} reads ${
    listTopics(promoted)
  }, whose producers have moved to "${flow.target}". To mirror their records back first, run ${reverse}`
  return Effect.fail(new CommandError({ what }))
}

/** With `--wait`, this waits for the groups to stop. */
const findActive = Effect.fnUntraced(function*(promotion: Promotion, ids: ReadonlyArray<string>) {
  const { deadlineMs, flow, onStep, reader, request } = promotion
  onStep(`checking that the groups have stopped on "${flow.target}"`)
  const read = Effect.map(
    listApplicationGroups(reader, reader.target),
    (all) => all.filter(({ id }) => ids.includes(id))
  )
  while (true) {
    const before = yield* read
    const active = findActiveGroups(flow.target, before, yield* Effect.delay(read, QUIET_PERIOD))
    if (active.length === 0 || request.waitMs === undefined || (yield* nowMs) >= deadlineMs) return active
  }
})

const assessReturn = (to: string, group: string, rows: ReadonlyArray<OffsetRow>): ReadonlyArray<Finding> => {
  const stuck = rows.find(({ state }) => !["synced", "behind", "ahead"].includes(state))
  if (stuck !== undefined) {
    const message = `group ${group} cannot be moved to "${to}": ${stuck.reason ?? stuck.state}`
    return [makeFinding("group-not-movable", aboutGroup(group), message)]
  }
  const early = rows.find(({ exact, readAgain }) => !exact || readAgain > 0)
  if (early === undefined) return []
  const message = `group ${group} may read some records of ${early.sourceTopic} again on "${to}"`
  return [makeFinding("group-rereads", aboutGroup(group), message)]
}

/** A reset on the target is carried back, unless the group has also gone on consuming on the source. */
const translateBack = Effect.fnUntraced(function*(promotion: Promotion, commit: boolean) {
  const { atStart, config, flow, reader } = promotion
  const opened = yield* openFlow(config, flow)
  const onSource = yield* listApplicationGroups(reader, (yield* requireKnown(reader.clusters)).source)
  const moved = readMovedGroups(atStart.records)
  const findings = yield* Effect.forEach(listReturning(promotion), (id) => {
    const atMove = moved.get(id) ?? new Map()
    const rewind = !onSource.some((group) =>
      group.id === id && listLateCommits(group, atMove, new Set(atMove.keys())).length > 0
    )
    return Effect.map(translateGroupBack(opened, id, commit, { rewind }), (rows) => assessReturn(flow.source, id, rows))
  })
  return findings.flat()
})

export const checkReturning: Stage = Effect.fnUntraced(function*(promotion) {
  const groups = listReturning(promotion)
  if (groups.length === 0) return {}
  for (const group of groups) yield* assertMirroring(promotion, group)
  return { findings: [...yield* findActive(promotion, groups), ...yield* translateBack(promotion, false)] }
})

export const returnGroups: Stage = Effect.fnUntraced(function*(promotion) {
  if (listReturning(promotion).length === 0) return {}
  promotion.onStep(`moving the groups back to "${promotion.flow.source}"`)
  return { findings: yield* translateBack(promotion, true), groupsMoved: true }
})

/** Group sync then follows the groups again. */
export const forgetMoves: Stage = Effect.fnUntraced(function*(promotion) {
  const { sender } = promotion
  const groups = new Set(listReturning(promotion))
  const moves = MovedGroupRecord.list(sender.records).filter(([[group]]) => groups.has(group))
  if (moves.length > 0) yield* sender.send(moves.map(([key]) => MovedGroupRecord.tombstone(key)))
  return {}
})
