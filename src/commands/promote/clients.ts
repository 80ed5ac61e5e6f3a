/** The stages that check that the source's clients have stopped. */
import { Duration, Effect } from "effect"
import {
  type ClientActivity,
  findActiveClients,
  findNewTopics,
  keepOffsetsIn,
  listMovingGroups
} from "../../checks/failover/activity.ts"
import { movesAnything, readTopicSnapshot } from "../../checks/failover/snapshot.ts"
import { findActiveProducers, QUIET_PERIOD, readSourceEnds, type SourceEnds } from "../../checks/failover/sourceEnds.ts"
import { isComparable, toNames } from "../../checks/failover/topicInventory.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { readGroups } from "../session/read/flowParts.ts"

/** How long the topics must not grow under `--wait`. The promotion's own quiet period adds to it. */
export const QUIET_MS = 3_000

/** Lists the topics each time, because a producer may create a topic or a partition. */
export const readActivity = Effect.fnUntraced(function*({ atStart, session }: Promotion) {
  const { source } = yield* session.clusters
  const topics = yield* readTopicSnapshot(session.reader, atStart.scope)
  const activity: ClientActivity = {
    groups: yield* readGroups(session, "source"),
    ends: yield* readSourceEnds(source, topics.pending.filter(isComparable))
  }
  return { topics, activity }
})

type Reading = Effect.Success<ReturnType<typeof readActivity>>

/** The groups that move, with their offsets in the flow's topics. */
export const listWatchedGroups = ({ activity, topics }: Reading) => {
  const mirrored = new Set(toNames(topics.inventory.topics.filter(isComparable)))
  return listMovingGroups(topics, activity.groups).map((group) => keepOffsetsIn(group, mirrored))
}

/** Without `--wait`, the operator has stopped the clients, and only a sign of life contradicts that. */
export const findUnjoined = Effect.fnUntraced(function*({ memory, request, session }: Promotion, reading: Reading) {
  if (request.waitMs === undefined) return []
  return yield* memory.unjoined.findActive((yield* session.clusters).source, listWatchedGroups(reading))
})

export const recheckClients: Stage<"firstReading"> = Effect.fnUntraced(function*(promotion, before) {
  const { firstReading } = before
  if (firstReading === null) return {}
  const { activity, topics } = yield* readActivity(promotion)
  const active = findActiveClients(topics, firstReading.activity, activity)
  return { findings: [...findNewTopics(before.topics, topics), ...active] }
})

/** Checks the clients again, once the quiet period that began with the first reading is over. */
export const confirmQuiet: Stage<"firstReading"> = Effect.fnUntraced(function*(promotion, before) {
  const remainingMs = (before.firstReading?.quietAtMs ?? 0) - (yield* nowMs)
  if (remainingMs > 0) yield* Effect.sleep(remainingMs)
  return yield* recheckClients(promotion, before)
})

/** When the quiet time of `--wait` is over. A record that has arrived since its last poll starts that time again. */
const findEndOfWait = ({ flow, memory: { lastPoll } }: Promotion, ends: SourceEnds, now: number): number => {
  if (lastPoll === null) return now
  const hasGrown = findActiveProducers(flow.source, lastPoll.ends, ends).length > 0
  return Math.max(now, (hasGrown ? now : lastPoll.grownAtMs) + QUIET_MS)
}

/**
 * Takes the first reading. If `--wait` has just seen the clients stop, the following stages run during the quiet period.
 * Otherwise the clients probably still run, and the command finds that out before it compares the clusters.
 */
export const checkClients: Stage<never, "firstReading"> = Effect.fnUntraced(function*(promotion, before) {
  if (!movesAnything(before.topics)) return { firstReading: null }
  const { deadlineMs, flow, onStep, request } = promotion
  onStep(`checking that the clients of "${flow.source}" have stopped`)
  const { activity, topics } = yield* readActivity(promotion)
  const now = yield* nowMs
  const waitedAtMs = topics.pending.length === 0 ? now : findEndOfWait(promotion, activity.ends, now)
  const quietAtMs = waitedAtMs + Duration.toMillis(QUIET_PERIOD)
  const reading = { topics, firstReading: { activity, quietAtMs } }
  const { findings = [] } = request.waitMs !== undefined && now < deadlineMs
    ? { findings: findActiveClients(topics, activity, activity) }
    : yield* confirmQuiet(promotion, { ...before, ...reading })
  return { ...reading, findings: findings.length > 0 ? findings : yield* findUnjoined(promotion, { activity, topics }) }
})
