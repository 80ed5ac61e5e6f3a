/** The stages that do the flow's periodic tasks once more. The snapshot reports what is left. */
import { Effect } from "effect"
import { listScopeTopics, listUsedTopics, movesAnything } from "../../checks/failover/snapshot.ts"
import { asFindings } from "../runner.ts"
import type { Stage } from "./promotion.ts"
import { compareDoubtfulKeys } from "../session/keys/compareKeys.ts"
import { copyAcls, removeFloors, syncConfigs } from "../session/send/syncNow.ts"
import { applyAppendTime, planAppendTime, setsTimestampType } from "../session/send/timestampType.ts"
import { checkSourceGaps } from "../session/gaps.ts"
import { copySchemas } from "../session/send/schemas.ts"
import type { ChangingRequest } from "../../flow/control/unansweredRequests.ts"
import { isPromoted } from "../../checks/failover/topicInventory.ts"
import { awaitLateRequests } from "../session/send/lateRequests.ts"

const isDeletion = ({ api }: ChangingRequest): boolean => api === "DeleteAcls"

/**
 * Precedes the last sync of ACLs and configs, because nothing repairs a promoted topic that a late request has changed. A forced
 * promotion has no such sync, so it waits only for what it does repair: deleted ACLs, and the timestamp type.
 */
export const awaitRequests: Stage = Effect.fnUntraced(function*({ request, session }, { topics: { pending, scope } }) {
  if (request.dryRun || (pending.every(isPromoted) && scope.groups.size === 0)) return {}
  yield* awaitLateRequests(session, "target", (late) => !request.force || isDeletion(late) || setsTimestampType(late))
  // An earlier command's late DeleteAcls would lift the write blocks that this one puts on the source.
  if (!request.force) yield* awaitLateRequests(session, "source", isDeletion)
  return {}
})

export const checkGaps: Stage = ({ flow, request, session }, { topics }) =>
  flow.enabled && listUsedTopics(topics).length > 0
    ? asFindings(checkSourceGaps(session, topics, request))
    : Effect.succeed({})

/** Precedes the drain, because the last records may need a raised limit or a new schema. */
export const syncTopics = (part: "configs" | "schemas"): Stage => ({ flow, request, session }, { topics }) =>
  request.dryRun || !flow.enabled || topics.pending.length === 0
    ? Effect.succeed({})
    : asFindings((part === "configs" ? syncConfigs : copySchemas)(session, topics))

export const planTimestampType: Stage = ({ request, session }, { topics }) =>
  asFindings(planAppendTime(session, topics, request))

export const checkTimestampType: Stage = ({ session }, { topics }) =>
  asFindings(planAppendTime(session, topics, { dryRun: true }))

export const setTimestampType: Stage = ({ session }, { topics }) =>
  asFindings(applyAppendTime(session, new Set(listScopeTopics(topics))))

export const setShortRetentions: Stage<"snapshot"> = ({ session }, { snapshot }) =>
  asFindings(removeFloors(session, snapshot))

export const syncAccess: Stage = ({ request, session }, { topics }) =>
  request.dryRun || !movesAnything(topics) ? Effect.succeed({}) : asFindings(copyAcls(session))

export const findDeletedKeys: Stage = Effect.fnUntraced(function*({ request, sender, session }, { topics }) {
  if (listUsedTopics(topics).length === 0) return {}
  const { checks, findings } = yield* compareDoubtfulKeys(session, topics, yield* sender.read)
  if (!request.dryRun && checks.length > 0) yield* sender.write(checks)
  return { findings, topics: { ...topics, scope: { ...topics.scope, areKeysCompared: true } } }
})
