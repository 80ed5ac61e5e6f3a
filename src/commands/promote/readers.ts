/** The stages that find the moving groups which would not read the copies as they read the source. */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { type AbortedAhead, type GroupStart, readAbortedAhead } from "../../checks/failover/abortedAhead.ts"
import { listAffectedGroups } from "../../checks/failover/groupFindings.ts"
import { findMishandling, planClientRecords, readGroupClients } from "../../checks/failover/markerClients.ts"
import { type FailoverSnapshot, movesAnything } from "../../checks/failover/snapshot.ts"
import { isPromoted } from "../../checks/failover/topicInventory.ts"
import { knownOr, observe, type Observed } from "../../flow/findings/observed.ts"
import { listTargetNames } from "../../mirror/transforms/routed.ts"
import { inStep } from "../progress.ts"
import { readGroups } from "../session/read/flowParts.ts"
import type { Promotion, PromotionState, Stage } from "./promotion.ts"

/** How long the command reads what lagging groups have ahead. Their applications are stopped meanwhile, except in a dry run. */
const SCAN_MS = 5_000
const DRY_RUN_SCAN_MS = 30_000
/** For the few offsets that the end of the flow's last transactions has added. */
const RESCAN_MS = 1_000

/** The moving groups whose library mishandles markers. It stores what their members show, because those are about to stop. */
export const checkLibraries: Stage = Effect.fnUntraced(function*({ flow, request, sender, session }, { topics }) {
  if (!offsetModeOf(flow).isTransactional || !movesAnything(topics)) return {}
  const groups = listAffectedGroups(topics, yield* readGroups(session, "source"))
    .filter(({ exclusion }) => exclusion === null)
  const seen = yield* readGroupClients((yield* session.clusters).source, groups)
  const changes = planClientRecords(sender.records, seen, () => true)
  if (!request.dryRun && changes.length > 0) yield* sender.write(changes)
  return { findings: findMishandling(flow, groups, sender.records, seen) }
})

/** Finds the groups whose library mishandles markers without the source, from what was stored. */
export const recallLibraries: Stage<"syncedGroups"> = ({ flow, sender }, { syncedGroups }) => {
  const groups = offsetModeOf(flow).isTransactional ? syncedGroups ?? [] : []
  return Effect.succeed({ findings: findMishandling(flow, groups, sender.records) })
}

/** A flow that is at-least-once now may have written in transactions before. */
const scan = (
  { atStart, flow, request, session }: Promotion,
  { aborted }: Pick<PromotionState, "aborted">,
  listStarts: Effect.Effect<ReadonlyArray<GroupStart>, Error>
): Effect.Effect<{ readonly aborted?: Observed<AbortedAhead> }> => {
  if (offsetModeOf(flow).keepsOffsets || !movesAnything(atStart)) return Effect.succeed({})
  const earlier = aborted === undefined ? undefined : knownOr(aborted, undefined)
  const timeoutMs = earlier !== undefined ? RESCAN_MS : request.dryRun ? DRY_RUN_SCAN_MS : SCAN_MS
  const read = Effect.flatMap(listStarts, (starts) => readAbortedAhead(session.target, starts, { earlier, timeoutMs }))
  return Effect.map(observe(inStep("reading what lies ahead of the groups")(read)), (found) => ({ aborted: found }))
}

/** The offsets that the groups are about to get. A group that is further on the target stays there. */
const predictStarts = ({ groups }: FailoverSnapshot): ReadonlyArray<GroupStart> =>
  (groups.isKnown ? groups.value.offsets : []).flatMap(
    ({ ahead, group, kind, targetCommitted, targetPartition, targetPosition, targetTopic }) => {
      const offset = Math.max(targetPosition ?? -1, ahead?.writer === "onceover" ? -1 : targetCommitted ?? -1)
      return offset < 0 ? [] : [{ group, kind, topic: targetTopic, partition: targetPartition, offset }]
    }
  )

export const predictAborted: Stage<"snapshot"> = (promotion, before) =>
  scan(promotion, before, Effect.succeed(predictStarts(before.snapshot)))

/** Aborted records stop a promotion only if they would stall a share group. */
export const scanForShareGroups = (promotion: Promotion, snapshot: FailoverSnapshot): ReturnType<typeof scan> => {
  const starts = predictStarts(snapshot).filter(({ kind }) => kind === "share")
  return starts.length === 0 ? Effect.succeed({}) : scan(promotion, {}, Effect.succeed(starts))
}

/** From the offsets that the groups have on the target. A promotion may itself have aborted a transaction. */
export const findAborted: Stage = (promotion, before) => {
  const { atStart: { inventory, pending, scope }, session } = promotion
  const moved = new Set(pending.filter((topic) => !isPromoted(topic)).flatMap(listTargetNames))
  const mirrored = new Set(inventory.topics.filter((topic) => !isPromoted(topic)).flatMap(listTargetNames))
  const listStarts = Effect.map(
    readGroups(session, "target"),
    (groups) =>
      groups.flatMap(({ exclusion, id: group, kind, positions }) => {
        const topics = scope.groups.has(group) ? mirrored : exclusion === null ? moved : new Set()
        return (positions ?? []).filter(({ offset, topic }) => offset >= 0 && topics.has(topic))
          .map(({ offset, partition, topic }) => ({ group, kind, topic, partition, offset }))
      })
  )
  return scan(promotion, before, listStarts)
}
