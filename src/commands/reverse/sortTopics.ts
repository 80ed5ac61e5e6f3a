/** Sorts a direction's topics by what `reverse` can do with them. Pure. */
import { oppositeOf } from "../../config/reverseFlow.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import type { Cut } from "../../flow/state/cuts.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { isPromotedState } from "../../flow/state/topicStates.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { indexWriters } from "../../topics/adoption.ts"
import { listWriters, type OtherFlows, type OtherRoute } from "../../topics/otherFlows.ts"
import { adviseFreshCopy, SECOND_FLOW } from "../../topics/withheldTopics.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import type { CutTopic, ReversalInventory } from "../session/read/reversalInventory.ts"
import { listTruncations } from "../../integrity/differences/onlyCopies.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import type { StoredTopic } from "../../flow/state/identities.ts"
import { listClosedTopics } from "../../flow/state/directions.ts"
import { findDirectTargetId } from "../../flow/state/routes.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

type Prospect =
  /** The opposite direction can continue at the cut. */
  | {
    readonly kind: "reversible"
    readonly topic: CutTopic
    /** The hop of a chain that was reversed first, and now writes the topic in place of applications. */
    readonly feeder?: string
    readonly finding?: Finding
  }
  /** A cluster no longer has the topic, or the old source has an empty one in its place. */
  | { readonly kind: "deleted" }
  /** "diverged": only a new copy can protect it. "irreversible": it stays promoted. */
  | { readonly kind: "diverged" | "irreversible"; readonly finding: Finding }

export type PromotedTopic = Prospect & { readonly name: string }

export interface SortedTopics {
  readonly promoted: ReadonlyArray<PromotedTopic>
  /** Their clients still use the source. */
  readonly live: ReadonlyArray<string>
  /** The flow found them on the source only after all of it was promoted, and has mirrored nothing of them. */
  readonly late: ReadonlyArray<string>
  /** Not promoted, and deleted on the source. */
  readonly gone: ReadonlyArray<string>
}

export const reportIrreversible = (
  topic: string,
  why: string,
  remedies: ReadonlyArray<Remedy> = [SECOND_FLOW],
  code: Finding["code"] = "topic-irreversible"
): Finding => makeFinding(code, aboutTopic(topic), `${topic} cannot be reversed, because ${why}`, { remedies })

/** The other flow may have lost its source, and then never runs again. */
export const reportOtherWriter = (topic: string, writer: string): Finding => {
  const retire = {
    text:
      `If flow ${writer} will not run again, run onceover retire with its file, with --force if its source is gone, and repeat this command`
  }
  const promote = {
    text:
      `If flow ${writer} is the previous hop of a chain, run onceover promote with its file, and repeat this command`
  }
  return reportIrreversible(topic, `flow ${writer} also writes to it`, [retire, promote, SECOND_FLOW])
}

/**
 * Whether `reverse` has opened the route at or after the cut, from a third topic. That is the next hop of a chain, and its copies
 * are to this flow what an application's records are.
 */
const isOpenedAfterCut = ({ flows }: OtherFlows, route: OtherRoute, cut: Cut | undefined): boolean => {
  const records = flows.find(({ name }) => name === route.flow)?.records
  const direction = records && readHistory(records).topic(route.target).opened
  return direction !== undefined && direction.targetId === cut?.targetId && route.sourceId !== cut.topicId &&
    cut.targetOffsets.every((offset, partition) => (direction.partitions[partition]?.targetOffset ?? -1) >= offset)
}

/** A fresh copy deletes the old primary's topic. A flow that could not be read may write it, and it may be the only copy. */
export const adviseOnDiverged = (inventory: ReversalInventory, topic: string): ReadonlyArray<Remedy> => {
  const { cuts, file, flow, onSource, onTarget, otherFlows: { unread: [unread] } } = inventory
  if (unread !== undefined) {
    return [{
      text: `Another flow may write the topic, and ${unread.reason}. Grant READ on it, and repeat this command`
    }]
  }
  const cut = cuts.get(topic)
  const isOnlyCopy = cut !== undefined && cut.topicId === onSource.get(topic)?.id &&
    cut.targetId !== onTarget.get(topic)?.id
  const keep = {
    text:
      `Only "${flow.source}" still has the records from before the failover. To keep them, reverse only the other topics, which leaves this one without a standby`
  }
  return [...isOnlyCopy ? [keep] : [], adviseFreshCopy(file, oppositeOf(flow), topic)]
}

const describeTruncation = ({ ends, flow }: ReversalInventory, { sourceOffsets, topic }: Cut): string | undefined =>
  sourceOffsets.flatMap((offset, partition) => {
    const name = partitionName(topic, partition)
    const end = ends.high.get(name) ?? offset
    return end < offset
      ? [`${name} on "${flow.source}" ends at offset ${end}, but was mirrored up to ${offset}: it has lost records`]
      : []
  })[0]

/** The opposite direction continues at the cut, so it does not bring back what the log lost before that. */
const reportLostRecords = ({ source, target }: ReversalInventory["flow"], topic: string): Finding => {
  const message =
    `${topic} was truncated on "${source}" before the failover. The lost records stay on "${target}" only, so clients that move back will not find them`
  const text = `To copy them too, follow "East was restored from a backup" in docs/guides/recovery.md from step 3`
  return makeFinding("source-gap-passed", aboutTopic(topic), message, { remedies: [{ text }] })
}

const makeAssessor = (inventory: ReversalInventory) => {
  const { cuts, file, flow, incomplete, onSource, onTarget, otherFlows, records } = inventory
  const writers = indexWriters(otherFlows)
  const history = readHistory(records)
  const may = makePermission(records)
  const truncated = new Set(listTruncations(records).map(({ topicId }) => topicId))
  /** Whether the target topic has all that this source topic retains of what was mirrored, and nothing of a deleted one. */
  const isPair = ({ targetId, topic, topicId }: Cut): boolean =>
    (findDirectTargetId(records, topic, topicId) ?? targetId) === targetId &&
    !incomplete.has(topic) &&
    history.topic(topic).ids.every((id) => id === topicId || findDirectTargetId(records, topic, id) !== targetId)

  return ({ source: name, sourceId, target }: StoredTopic): Prospect => {
    const [cut, here, there] = [cuts.get(name), onSource.get(name), onTarget.get(target ?? name)]
    const refuse = (why: string, remedy?: Remedy): Prospect => ({
      kind: "irreversible",
      finding: reportIrreversible(name, why, remedy && [remedy])
    })
    const diverge = (code: Finding["code"], why: string): Prospect => ({
      kind: "diverged",
      finding: reportIrreversible(name, why, adviseOnDiverged(inventory, name), code)
    })
    if (here === undefined) return { kind: "deleted" }
    if (there === undefined) {
      const wasCreated = (cut ?? findDirectTargetId(records, name, sourceId)) !== undefined
      if (wasCreated || here.hasHadRecords === "never") return { kind: "deleted" }
      return refuse(`it was promoted before the flow had created it on "${flow.target}"`, {
        text: "To mirror it now, so that you can promote the topic again",
        command: makeCommand("resume", file, { flow: flow.name, topic: name })
      })
    }
    if ((target ?? name) !== name) return refuse("it has another name on the target")
    if (!isTopicId(here.id) || !isTopicId(there.id)) return refuse("a cluster has no topic ids")
    const feeders = listWriters(otherFlows, { name, id: there.id }).filter(({ isPromoted }) => !isPromoted)
    const writer = writers.get(here.id) ?? feeders.find((route) => !isOpenedAfterCut(otherFlows, route, cut))?.flow
    if (writer !== undefined) return { kind: "irreversible", finding: reportOtherWriter(name, writer) }
    if (cut?.topicId !== here.id || cut.targetId !== there.id || !isPair(cut)) {
      return here.hasHadRecords === "never" ? { kind: "deleted" } : diverge("topic-recreated", "it was recreated")
    }
    if (!may("management", { source: name, target: name }, LAST_REFRESH)) {
      return refuse(`others used it on "${flow.target}" before the flow did`)
    }
    const truncation = describeTruncation(inventory, cut)
    if (truncation !== undefined) return diverge("topic-truncated", truncation)
    return {
      kind: "reversible",
      topic: { source: name, sourceId: here.id, target: name, partitions: here.partitions, cut },
      ...feeders[0] !== undefined && { feeder: feeders[0].flow },
      ...truncated.has(here.id) && { finding: reportLostRecords(flow, name) }
    }
  }
}

export const sortTopics = (inventory: ReversalInventory): SortedTopics => {
  const { begun, current, onSource, records, stored } = inventory
  const { defaultState, stateOf } = readCommands(records)
  const assess = makeAssessor(inventory)
  const promoted = stored.filter(({ source }) => isPromotedState(stateOf(source)))
  const others = current.filter((topic) => !isPromotedState(stateOf(topic)))
  // An earlier `reverse --topic` may have taken all the promoted topics.
  const hasFailedOver = defaultState === "paused" &&
    (promoted.length > 0 || listClosedTopics(records).length > 0)
  const isLate = (topic: string): boolean => hasFailedOver && stateOf(topic) === "paused" && !begun.has(topic)
  // sync.topic.deletes removes a deleted topic from the stored ones, but leaves its direction open.
  const open = readHistory(records).openDirections.keys()
  const known = new Set([...stored.map(({ source }) => source), ...open])
  return {
    promoted: promoted.map((topic) => ({ name: topic.source, ...assess(topic) })),
    live: others.filter((topic) => !isLate(topic)),
    late: others.filter(isLate),
    gone: [...known].filter((topic) => !isPromotedState(stateOf(topic)) && !onSource.has(topic))
  }
}
