/** Determines what `--group` and `--groups` mean in one flow. Changes nothing. */
import { Effect } from "effect"
import { type ListedGroup, listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { listMovingOffsets, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { selectMatching } from "../../config/pattern.ts"
import { refuse } from "../../flow/commands/sender.ts"
import { hasMoveEnded, readMovedGroups } from "../../flow/state/flowCommands.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import { findHome, isContested } from "../../sync/groups/homes.ts"
import { hasHomes, type TwoWayPairs } from "../../topics/twoWayPairs.ts"
import type { FlowSession } from "../session/flowSession.ts"
import { readGroups, readSessionPairs } from "../session/read/flowParts.ts"
import type { GroupMove, PromoteRequest } from "./report.ts"

export const namesGroups = ({ groupPattern, groups }: PromoteRequest): boolean => (groups ?? groupPattern) !== undefined

export const filterByPattern = (pattern: string | undefined, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  pattern === undefined ? [] : selectMatching([pattern], names)

/** A group's topics, by how it moves in them: in a two-way topic its home changes, and in any other it moves ahead of the topic. */
const divideTopics = (group: ListedGroup | undefined, mirrored: ReadonlySet<string>, pairs: TwoWayPairs) => {
  const topics = group === undefined ? [] : [...listTopicsOf(group).intersection(mirrored)]
  const twoWay = topics.flatMap((topic) => {
    const pair = pairs.get(topic)
    return pair?.hasHomes === true ? [{ topic, pair }] : []
  })
  return { twoWay, oneWay: topics.filter((topic) => !hasHomes(pairs, topic)) }
}

/** Null if the command names no group of the flow. */
export const resolveGroups = Effect.fnUntraced(
  function*(session: FlowSession, request: PromoteRequest, snapshot: TopicSnapshot) {
    if (!namesGroups(request) || snapshot.inventory.topics.length === 0) return null
    const { flow, records } = snapshot
    const { groupPattern, groups: names = [], to = flow.target } = request
    const { groupTopics } = listMovingOffsets(snapshot)
    const reading = (yield* readGroups(session, "source"))
      .filter((group) => group.exclusion === null && !listTopicsOf(group).isDisjointFrom(groupTopics))
    const moved = readMovedGroups(records)
    const known = [...new Set([...reading.map(({ id }) => id), ...moved.keys()])]
    const all = [...new Set([...known.filter((id) => names.includes(id)), ...filterByPattern(groupPattern, known)])]
      .sort()
    if (all.length === 0) return null

    const isBack = to !== flow.target
    const pairs = yield* readSessionPairs(session, snapshot)
    const byId = new Map(reading.map((group) => [group.id, group]))
    const topicsOf = (id: string) => divideTopics(byId.get(id), groupTopics, pairs)
    const homeOf = (id: string, topic: string) => findHome({ pairs, records }, id, topic)?.at
    const isSelected = (name: string): boolean =>
      request.flow === null && session.config.flows.some((one) => one.name === name)
    for (const id of all) {
      for (const { pair: { partner }, topic } of topicsOf(id).twoWay) {
        // Each flow would move the groups of its own source, so a repeated command would undo the move.
        if (request.to === undefined && isSelected(partner)) {
          return yield* refuse(`${topic} is mirrored both ways, so name the cluster that takes group ${id} with --to`)
        }
        if (isBack && !isSelected(partner) && homeOf(id, topic) !== "source") {
          return yield* refuse(
            `flow ${partner} moves group ${id} to "${to}". Run the command with the file that has that flow, and without --flow`
          )
        }
      }
    }

    // The partner moves a group back in the two-way topics.
    const isLeftToPartner = (id: string): boolean =>
      !moved.has(id) && topicsOf(id).twoWay.some(({ pair }) => isSelected(pair.partner))
    const named = all.filter((id) => !isBack || !isLeftToPartner(id))
    if (named.length === 0) return null
    const onTarget = pairs.size === 0 ? new Map() : yield* listAllGroups(session.target)
    const isOnTarget = (id: string): boolean => {
      const { oneWay, twoWay } = topicsOf(id)
      const hasMoved = moved.has(id) && !oneWay.some((topic) => hasMoveEnded(records, id, topic))
      return (hasMoved || (oneWay.length === 0 && twoWay.length > 0)) &&
        twoWay.every(({ pair, topic }) => homeOf(id, topic) === "target" && onTarget.has(id) && !isContested(pair, id))
    }
    const isThere = (id: string): boolean => isBack ? !moved.has(id) : isOnTarget(id)
    const move: GroupMove = { isBack, groups: named.filter((id) => !isThere(id)), earlier: named.filter(isThere) }
    const moving = reading.filter(({ id }) => !isBack && move.groups.includes(id))
    return { move, readTopics: new Set(moving.flatMap((group) => [...listTopicsOf(group)])) }
  }
)
