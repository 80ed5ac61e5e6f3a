/** The stages that check that the source's clients have stopped. */
import { Effect } from "effect"
import { type ClientActivity, findActiveClients } from "../../mirror/failover/activity.ts"
import { listApplicationGroups } from "../../mirror/failover/groupInventory.ts"
import { movesAnything, readTopicSnapshot } from "../../mirror/failover/snapshot.ts"
import { QUIET_PERIOD, readSourceEnds } from "../../mirror/failover/sourceEnds.ts"
import { isComparable } from "../../mirror/failover/topicInventory.ts"
import { requireKnown } from "../../mirror/findings/observed.ts"
import type { Promotion, Stage } from "./promotion.ts"

/** Lists the topics each time, because a producer may create a topic or a partition. */
export const readActivity = Effect.fnUntraced(function*({ atStart, reader }: Promotion) {
  const { source } = yield* requireKnown(reader.clusters)
  const topics = yield* readTopicSnapshot(reader, atStart.scope)
  const activity: ClientActivity = {
    groups: yield* listApplicationGroups(reader, source),
    ends: yield* readSourceEnds(source, topics.pending.filter(isComparable))
  }
  return { topics, activity }
})

export const recheckClients: Stage = Effect.fnUntraced(function*(promotion, { baseline }) {
  if (baseline === undefined) return {}
  const { activity, topics } = yield* readActivity(promotion)
  return { findings: findActiveClients(topics, baseline, activity) }
})

export const checkClients: Stage = Effect.fnUntraced(function*(promotion, before) {
  if (!movesAnything(before.topics)) return {}
  promotion.onStep(`checking that the clients of "${promotion.flow.source}" have stopped`)
  const { activity: baseline, topics } = yield* readActivity(promotion)
  yield* Effect.sleep(QUIET_PERIOD)
  return { topics, baseline, ...yield* recheckClients(promotion, { ...before, baseline }) }
})
