/**
 * Decides whether a flow may do something to a target topic. Three things must agree: the topic's state (flow/state/topicStates.ts),
 * who uses the target topic (flow/state/ownership.ts), and that the proof is about the topic that has the name now. Pure.
 *
 * The lanes and the checks of the source need only the state, and use `FlowCommands.may`: they get no topic that the flow may not
 * append to.
 */
import { type FlowCommands, readCommands } from "../flow/state/flowCommands.ts"
import type { TargetUse, TopicAction } from "../flow/state/topicStates.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import { hasPartner } from "../flow/state/homes.ts"
import { indexOwnership } from "../flow/state/ownership.ts"
import { findTargetId, listStoredRoutes } from "../flow/state/routes.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

/**
 * - management: treat the topic as the flow's own in any state, as the commands do that hand it to its clients and take it back.
 * - limits: raise the configs that delete or reject records, in the states that permit "configs" (mergedTargets.ts).
 * - replacement: advise an operator to delete the topic, so that the flow fills it again.
 */
export type TargetAction = TopicAction | "management" | "limits" | "replacement"

export interface PermissionRoute {
  readonly source: string
  readonly target: string
  readonly sourceId?: string
  /** As the last topic refresh has found it. Default: "owned". */
  readonly use?: TargetUse
  /** The file expects other producers in the target topic, so only its creation proves that it is the flow's. */
  readonly needsCreation?: boolean
}

/** In place of a topic id, for a caller that deliberately reads none. The result is then as old as the last topic refresh. */
export const LAST_REFRESH = Symbol("last refresh")

/**
 * `targetId` is the target topic's id now, as the broker reports it, also if that has no topic ids. Kafka addresses configs, ACLs
 * and offsets by name, so read it just before the change. Undefined, as for a topic that the response lacks, permits nothing.
 */
export type Permission = (
  action: TargetAction,
  route: PermissionRoute,
  targetId: string | undefined | typeof LAST_REFRESH
) => boolean

const APPENDING: ReadonlyArray<TargetAction> = ["records", "schemas", "replays"]

/**
 * What the flow may do to a topic that it does not own. Other flows write a "two-way" or "shared" topic too. Applications write
 * ("records") or read ("group") the next two. The last four have the source's records already, or may have been promoted.
 */
const PERMITTED_TO_OTHERS: Readonly<Record<Exclude<TargetUse, "owned">, ReadonlyArray<TargetAction>>> = {
  // The offsets of such a topic are translated only with the other direction's map (offsets/resume.ts).
  "two-way": [...APPENDING, "partitions", "groups"],
  shared: [...APPENDING, "partitions", "limits"],
  // More partitions would send the applications' keys to other partitions.
  records: APPENDING,
  group: APPENDING,
  copies: [],
  originals: [],
  promoted: [],
  forgotten: []
}

/** The part of the permission that depends only on who uses the target topic, for a message that gives that as its reason. */
export const suitsUse = (action: TargetAction, { use = "owned" }: Pick<PermissionRoute, "use">): boolean =>
  use === "owned" || PERMITTED_TO_OTHERS[use].includes(action)

const suitsState = (commands: Pick<FlowCommands, "may">, action: TargetAction, source: string): boolean => {
  if (action === "management") return true
  if (action === "limits") return commands.may("configs", source)
  return commands.may(action === "replacement" ? "replays" : action, source)
}

/** `commands`: those of `records`, if the caller has them. */
export const makePermission = (
  records: ControlRecords,
  commands: Pick<FlowCommands, "may"> = readCommands(records)
): Permission => {
  const findOwnership = indexOwnership(records)
  let written: ReadonlySet<string> | undefined
  const wasWritten = (name: string): boolean =>
    (written ??= new Set(listStoredRoutes(records).map(({ target }) => target))).has(name)
  return (action, route, targetId) => {
    const { needsCreation = action === "deletion", source, sourceId = "", target: name } = route
    if (!suitsState(commands, action, source)) return false
    // A partner copies the records of the topic's other producers, whichever of the two flows has examined it first.
    const isPaired = action === "groups" && hasPartner(records, source)
    const suits = (of: Pick<PermissionRoute, "use">): boolean =>
      suitsUse(action, of) || (isPaired && suitsUse("records", of))
    if (targetId === undefined || !suits(route)) return false
    // A command's routes come from the control topic and have no `use`.
    const storedId = () => action === "management" ? readHistory(records).targetName(name).examined?.id : undefined
    const id = targetId === LAST_REFRESH ? storedId() : targetId
    // The caller relies on the last refresh, whose `use` has passed above.
    if (id === undefined) return true
    // The offset map describes the earlier topic until the topic refresh has stored the new id.
    if (action === "groups" && wasRecreated(findTargetId(records, name, sourceId) ?? id, id)) return false
    const ownership = findOwnership({ name, id })
    if (needsCreation) return ownership?.isCreated === true
    // A topic that has replaced the flow's copy may be anyone's until it is examined.
    return ownership === null ? action !== "replacement" && !wasWritten(name) : suits(ownership)
  }
}
