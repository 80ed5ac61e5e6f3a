/** The stages that move groups back to the flow's source, after `promote --group` has moved them to its target. */
import { Effect } from "effect"
import { hasHomes } from "../../topics/twoWayPairs.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { CommandError } from "../../flow/commands/sender.ts"
import { findActiveGroups, keepOffsetsIn } from "../../checks/failover/activity.ts"
import { type ListedGroup, listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { listLateCommits } from "../../checks/failover/groupMoves.ts"
import { countReadAgain } from "../../checks/failover/offsetFindings.ts"
import { QUIET_PERIOD } from "../../checks/failover/sourceEnds.ts"
import { isPromoted, toNames } from "../../checks/failover/topicInventory.ts"
import { aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { CommitMode } from "../../sync/groups/groupCommit.ts"
import type { OffsetRow } from "../offsets.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { makeAdvisedError } from "../../flow/findings/remedy.ts"
import { openOffsets } from "../session/offsets/openOffsets.ts"
import { readGroups, readSessionPairs } from "../session/read/flowParts.ts"
import { warnOfRefusals } from "./wait.ts"
import { planForgottenMoves } from "./earlierFindings.ts"
import { planAcceptance } from "../../flow/state/groups.ts"
import { planGroupReturn, readMovedGroups } from "../../flow/state/flowCommands.ts"

const listReturning = ({ groupMove }: Promotion): ReadonlyArray<string> =>
  groupMove?.isBack === true ? groupMove.groups : []

const listOnTarget = ({ session }: Promotion, ids: ReadonlyArray<string>) =>
  Effect.map(readGroups(session, "target"), (all) => all.filter(({ id }) => ids.includes(id)))

/** The source lacks the records that were produced to a promoted topic since. */
const assertMirroring = ({ atStart: { inventory }, config, flow }: Promotion, group: ListedGroup) => {
  const read = listTopicsOf(group)
  const promoted = toNames(inventory.topics.filter((topic) => isPromoted(topic) && read.has(topic.source)))
  if (promoted.length === 0) return Effect.void
  const command = makeCommand("reverse", config.path, { flow: flow.name, topic: promoted })
  const message = `group ${group.id} reads ${listTopics(promoted)}, whose producers have moved to "${flow.target}"`
  const remedies = [{ text: "To mirror their records back first", command }]
  return Effect.fail(makeAdvisedError(CommandError, { message, remedies }))
}

/** With `--wait`, this waits for the groups to stop. */
const findActive = Effect.fnUntraced(function*(promotion: Promotion, ids: ReadonlyArray<string>) {
  const { deadlineMs, flow, memory, onStep, request, session } = promotion
  onStep(`checking that the groups have stopped on "${flow.target}"`)
  const pairs = yield* readSessionPairs(session, promotion.atStart)
  // In a two-way topic the group may be back already, and group sync then changes its offsets on the target.
  const omitTwoWay = (group: ListedGroup) =>
    keepOffsetsIn(group, new Set(listTopicsOf(group).values().filter((topic) => !hasHomes(pairs, topic))))
  const read = Effect.map(listOnTarget(promotion, ids), (groups) => groups.map(omitTwoWay))
  const copies = new Set(promotion.atStart.inventory.topics.map(({ target }) => target))
  while (true) {
    const before = yield* read
    const now = yield* Effect.delay(read, QUIET_PERIOD)
    const seen = findActiveGroups(flow.target, before, now)
    if (request.waitMs === undefined) return seen
    const unjoined = yield* memory.unjoined.findActive(session.target, now.map((group) => keepOffsetsIn(group, copies)))
    const active = seen.length > 0 ? seen : unjoined
    if (active.length === 0 || (yield* nowMs) >= deadlineMs) return active
  }
})

const assessReturn = (to: string, group: string, rows: ReadonlyArray<OffsetRow>): ReadonlyArray<Finding> => {
  const stuck = rows.find(({ state }) => !["synced", "behind", "ahead"].includes(state))
  if (stuck !== undefined) {
    const message = `group ${group} cannot be moved to "${to}": ${stuck.reason ?? stuck.state}`
    return [makeFinding("group-not-movable", aboutGroup(group), message)]
  }
  const early = rows.filter(({ exact, readAgain }) => !exact || readAgain > 0)
  if (early.length === 0) return []
  const records = countReadAgain(early)
  const what = records === null ? "some records" : pluralize(records, "record")
  const topics = listTopics([...new Set(early.map(({ sourceTopic }) => sourceTopic))])
  const message = `group ${group} may read ${what} of ${topics} again on "${to}"`
  return [makeFinding("group-rereads", aboutGroup(group), message, { records })]
}

/** The group has expired or was deleted there. Its move must still be able to end, or it would never be synced again. */
const reportAbsent = ({ flow }: Promotion, group: string): Finding =>
  makeFinding(
    "not-checked",
    aboutGroup(group),
    `could not check what group ${group} has read on "${flow.target}", which no longer lists it. Its offsets on "${flow.source}" stay as they are`
  )

/** A reset on the target is carried back, unless the group has also gone on consuming on the source. */
const translateBack = Effect.fnUntraced(function*(promotion: Promotion, commit: CommitMode) {
  const { atStart, flow, session } = promotion
  const offsets = yield* openOffsets(session, false)
  const onSource = yield* readGroups(session, "source")
  const moved = readMovedGroups(atStart.records)
  const pairs = yield* readSessionPairs(session, atStart)
  const onTarget = yield* listOnTarget(promotion, listReturning(promotion))
  const findings = yield* Effect.forEach(onTarget, ({ id }) => {
    const atMove = moved.get(id) ?? new Map()
    const rewind = !onSource.some((group) =>
      group.id === id && listLateCommits(group, atMove, new Set(atMove.keys())).length > 0
    )
    // In a two-way topic, the other flow moves the group.
    const isOneWay = ({ sourceTopic }: OffsetRow): boolean => !hasHomes(pairs, sourceTopic)
    const translate = offsets.translateBack(id, { commit, rewind })
    return Effect.map(translate, (rows) => assessReturn(flow.source, id, rows.filter(isOneWay)))
  })
  const absent = new Set(listReturning(promotion)).difference(new Set(onTarget.map(({ id }) => id)))
  return [...findings.flat(), ...[...absent].map((id) => reportAbsent(promotion, id))]
})

export const checkReturning: Stage = Effect.fnUntraced(function*(promotion) {
  if (promotion.groupMove?.isBack !== true) return {}
  const { earlier, groups } = promotion.groupMove
  // A group that has moved together with a topic has no record of its own, and so is among the earlier ones.
  for (const group of yield* listOnTarget(promotion, [...groups, ...earlier])) yield* assertMirroring(promotion, group)
  if (groups.length === 0) return {}
  if (promotion.request.waitMs !== undefined) {
    warnOfRefusals(promotion, new Set(), yield* translateBack(promotion, "validate"))
  }
  return { findings: [...yield* findActive(promotion, groups), ...yield* translateBack(promotion, "validate")] }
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
  const changes = planGroupReturn(sender.records, groups)
  if (changes.length > 0) {
    const returned = yield* listOnTarget(promotion, [...groups])
    yield* sender.write(returned.flatMap(({ id, positions }) => planAcceptance(id, positions ?? [])))
    yield* sender.send(changes)
  }
  yield* sender.write(planForgottenMoves(sender.records, groups))
  return {}
})
