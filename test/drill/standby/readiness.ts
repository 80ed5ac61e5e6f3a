/**
 * Invariant 12: "ready" is true. `promote --force` leaves the groups where they are on the target, so what they would reread
 * can be judged whenever a process says ready, and not only in the histories that fail over at that moment.
 */
import type { Invocation } from "../invocation.ts"
import { isTangled } from "../oracle/promotion.ts"
import { hasSucceeded } from "../oracle/topicState.ts"
import { listValues } from "../oracle/violation.ts"
import type { World } from "../world.ts"
import { listRereads, listSyncedGroups, precedesFirstCopy } from "./rereads.ts"
import type { Onsets } from "./standby.ts"
import { describeVerdict, type Statement } from "./status.ts"
import type { Oracle } from "../oracle/oracle.ts"
import { isReportedHeld } from "./healing.ts"

/** How long the service may take to notice that it cannot reach a cluster. */
const OUTAGE_MS = 60_000
/** How long it may take to notice that records or offsets no longer arrive, and to pass that on to every process. */
const DECAY_MS = 120_000

const fail = (world: World, statement: Statement, rule: string, detail: string): void =>
  world.fail({ invariant: 12, rule, detail: `${describeVerdict(statement)}: ${detail}` })

const judgeGroup = (world: World, statement: Statement, group: string, nowMs: number): void => {
  const row = statement.flow.groups?.find((one) => one.group === group)
  const listed = row?.behindBelow === undefined && row?.isUnknown !== true ? row : undefined
  const records = listed?.behindRecords ?? 0
  const syncedAtMs = Date.parse(listed?.syncedAt ?? statement.flow.failover?.groupsSyncedAt ?? "")
  // Only the leader has small counts. For those, the other processes show one time, which must suffice wherever an exact offset exists.
  const oracles = statement.oracles.filter((oracle) =>
    listed !== undefined || !(isTangled(oracle) || oracle.had("unmapped-copies"))
  )
    .filter((oracle) => listSyncedGroups(world, oracle).includes(group))
  const listCounted = (oracle: Oracle) =>
    listRereads(oracle, group).filter((record) => !oracle.mayBeLate(record) && precedesFirstCopy(oracle, group, record))
  const judgeBefore = (topics: ReadonlyArray<Oracle>, onsets: Onsets<string>, ms: number, rule: string): void => {
    const old = topics.flatMap(listCounted).filter(({ value }) => onsets.sinceMs(`${group} ${value}`) < ms)
    if (old.length > records) fail(world, statement, rule, `${group} rereads ${listValues(old)}, reported: ${records}`)
  }
  const { standby } = world
  // A count covers the records that the group had read ahead of the mirror. A time alone cannot.
  judgeBefore(
    oracles,
    listed === undefined ? standby.rereads : standby.reads,
    syncedAtMs,
    "a group rereads more than was reported"
  )
  // Without `failover.strict`, a held group is a risk that is reported. healing.ts judges whether the hold has a cause.
  const unheld = oracles.filter((oracle) => !isReportedHeld(oracle, group, [statement]))
  judgeBefore(unheld, standby.rereads, nowMs - DECAY_MS, "ready although a group is no longer synced")
}

/** `statement` says ready. */
export const judgeReady = (world: World, statement: Statement, nowMs: number): void => {
  const { backlog, outages } = world.standby
  for (const { missing, route } of statement.oracles) {
    const lost = [route.source, route.target].find((side) => nowMs - outages.sinceMs(side) > OUTAGE_MS)
    if (lost !== undefined) fail(world, statement, "ready although a cluster does not respond", lost)
    const overdue = missing.filter(({ value }) => nowMs - backlog.sinceMs(value) > DECAY_MS)
    if (overdue.length > 0) fail(world, statement, "ready although records do not arrive", listValues(overdue))
  }
  for (const { name } of world.groups) judgeGroup(world, statement, name, nowMs)
}

/** `statement` said ready just before this `promote --force`, which could reach the target. */
export const judgeReadyPromotion = (world: World, statement: Statement, command: Invocation): void => {
  if (statement.oracles.some(({ route }) => command.routes.includes(route) && !hasSucceeded(command, route))) {
    fail(world, statement, "ready although promote --force fails", `${command}`)
  }
}
