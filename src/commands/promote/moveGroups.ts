/**
 * The stages of `promote` that move consumer groups to the target. In the order of promote.ts: `awaitMirror` waits for the records that
 * the groups have read, `moveGroups` commits their translated offsets on the target, and `storeMoves` records that in the control topic.
 */
import { Effect } from "effect"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { ListedGroup } from "../../checks/failover/groupInventory.ts"
import { movesAnything, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { toNames } from "../../checks/failover/topicInventory.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { requireKnown, toKnown } from "../../flow/findings/observed.ts"
import { IN_FLIGHT } from "../../offsets/bounds.ts"
import { listFirst } from "../../util/text.ts"
import { partitionIndexes, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { Stage } from "./promotion.ts"
import { pollForResult } from "../../kafka/wire/poll.ts"
import { isStalled } from "../session/stall.ts"
import { drain } from "../session/send/drain.ts"
import { commitMovingGroups } from "../session/send/groups.ts"
import { makeMoveFindingsRecords } from "./earlierFindings.ts"
import { retranslate } from "./retranslate.ts"
import { readStalls } from "./stalls.ts"
import { collectFindings } from "./summary.ts"
import { planGroupMove } from "../../flow/state/flowCommands.ts"

const POLL_MS = 250

/**
 * Waits until the mirror has passed the offsets of the groups that `--group` names, and can translate them. If the mirror stalls, this
 * stops waiting without an error, and a later stage reports those offsets.
 */
export const awaitMirror: Stage = Effect.fnUntraced(function*(promotion, { topics: { inventory, scope } }) {
  const { deadlineMs, flow, onStep, onWait, session, request } = promotion
  if (scope.groups.size === 0 || !flow.enabled) return {}
  onStep("waiting until the records that the groups have read are mirrored")
  const { source } = yield* session.clusters
  const topics = new Set(toNames(inventory.topics.filter(({ state }) => state === "mirroring")))
  let progress = { positions: "", sinceMs: yield* nowMs }
  // Returns the stage's result, or null to keep waiting.
  const check = Effect.gen(function*() {
    const { offsets } = yield* session.reader.passGroups({ topics, groups: scope.groups, commit: false })
    const waiting = offsets.filter(({ isMirrored, reason }) => !isMirrored || (reason === IN_FLIGHT && !request.dryRun))
    if (waiting.length === 0) return {}
    if (request.dryRun) {
      const message = "the groups have read records that are not mirrored yet; promote waits for those first"
      return { findings: [makeFinding("backlog-to-drain", aboutFlow(flow.name), message)] }
    }
    if (!(yield* hasActiveMembers(source, flow.groupId))) {
      return { drained: true, findings: yield* drain(promotion, deadlineMs) }
    }
    const [positions, now] = [waiting.map(({ targetPosition }) => targetPosition).join(), yield* nowMs]
    if (positions !== progress.positions) progress = { positions, sinceMs: now }
    const stalls = yield* readStalls(promotion)
    const isReported = waiting.some(({ topic }) => stalls.has(topic))
    if (isStalled(progress.sinceMs, now, isReported ? now : deadlineMs)) return {}
    onWait(listFirst([...new Set(waiting.map(partitionNameOf))]))
    return null
  })
  return yield* pollForResult(check, POLL_MS)
})

/** The result replaces the snapshot's groups, so the findings describe what was committed. */
export const moveGroups: Stage<"snapshot"> = Effect.fnUntraced(function*(promotion, { snapshot }) {
  const { onStep, session } = promotion
  if (!movesAnything(snapshot)) return {}
  onStep("moving the groups")
  const commit = commitMovingGroups(session, snapshot)
  // Commits once, and again if an open transaction has spoiled a translation.
  const groups = yield* retranslate(promotion, snapshot, yield* commit, commit)
  return { groupsMoved: true, snapshot: { ...snapshot, groups: toKnown(groups) } }
})

const makeMoveRecords = (
  { inventory, records }: TopicSnapshot,
  { id, positions }: ListedGroup,
  withHomes: ReadonlySet<string>
): ReadonlyArray<ControlRecord> => {
  const byTopic = Map.groupBy(positions?.filter(({ topic }) => !withHomes.has(topic)) ?? [], ({ topic }) => topic)
  return inventory.topics.filter(({ source }) => byTopic.has(source)).map(({ partitions, source }) => {
    const offsets = new Map(byTopic.get(source)?.map(({ offset, partition }) => [partition, offset]))
    return planGroupMove(
      records,
      id,
      source,
      partitionIndexes(partitions).map((partition) => offsets.get(partition) ?? null)
    )
  })
}

/** Makes group sync leave the named groups alone. In two-way topics, moveHomes.ts does that. */
export const storeMoves: Stage<"snapshot"> = Effect.fnUntraced(function*(promotion, before) {
  const { onStep, sender } = promotion
  const { snapshot } = before
  if (snapshot.scope.groups.size === 0) return {}
  onStep("storing the move")
  const { groups, offsets } = yield* requireKnown(snapshot.groups)
  const named = groups.filter(({ id }) => snapshot.scope.groups.has(id))
  const withHomes = new Set(offsets.flatMap(({ hasHome, topic }) => hasHome === true ? [topic] : []))
  yield* sender.write(
    makeMoveFindingsRecords({ ...snapshot, records: sender.records }, collectFindings(promotion, before))
  )
  const moves = named.flatMap((group) => makeMoveRecords(snapshot, group, withHomes))
  if (moves.length === 0 && withHomes.size > 0) return {}
  const { warnings } = yield* sender.send(moves)
  return { findings: warnings.map((message) => makeFinding("not-fenced", aboutFlow(snapshot.flow.name), message)) }
})
