/** Decides what `reverse` does with each topic of one direction, and with the selection. Pure. */
import { oppositeOf } from "../../config/reverseFlow.ts"
import {
  getTurn,
  hasSelection,
  hasSelectionMoved,
  isAdopted,
  isSelectionUnopened,
  listUnopened
} from "../../flow/state/directions.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { indexWriters, makeAdoptionRule, toBothSides } from "../../topics/adoption.ts"
import { describeWithheld, makeReverseCommand } from "../../topics/withheldTopics.ts"
import type { CutTopic, ReversalInventory } from "../session/read/reversalInventory.ts"
import { adviseOnDiverged, reportOtherWriter, reportIrreversible, type SortedTopics, sortTopics } from "./sortTopics.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { listTopics } from "../../util/plural.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { listAwaitingReplay } from "../../flow/state/flowCommands.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

// The findings about what a reversal leaves out.

/** For a promoted topic that a cluster has deleted. */
const reportKeptTopic = (
  { file, flow, onSource, onTarget }: ReversalInventory,
  topic: string
): ReadonlyArray<Finding> => {
  if (onTarget.has(topic)) {
    return [describeWithheld(file, oppositeOf(flow), { topic, reason: { kind: "partner deleted" } })]
  }
  const message = `${topic} was deleted on "${flow.target}". It stays on "${flow.source}", and is no longer mirrored`
  return onSource.has(topic) ? [makeFinding("deleted-topic-kept", aboutTopic(topic), message)] : []
}

/** For a topic that the old source got too late to be promoted. */
const reportLateTopic = (
  { file, flow, onSource, onTarget, otherFlows, records }: ReversalInventory,
  topic: string
): ReadonlyArray<Finding> => {
  if (onSource.get(topic)?.hasHadRecords === "never") return []
  const there = onTarget.get(topic)
  const isCreated = there !== undefined && indexOwnership(records)({ ...there, name: topic })?.isCreated === true
  if (there !== undefined && (there.hasHadRecords !== "never" || !isCreated)) {
    return [describeWithheld(file, oppositeOf(flow), { topic, reason: toBothSides(otherFlows) })]
  }
  const message = `${topic} was never mirrored or promoted, so its records stay on "${flow.source}" until a failback`
  const command = makeCommand("resume", file, { flow: flow.name, topic })
  const remedies = [{ text: `To copy them to "${flow.target}" now, so that you can promote the topic too`, command }]
  return [makeFinding("topic-stranded", aboutTopic(topic), message, { remedies })]
}

/** `live`: the topics whose clients still use the source. `unreversed`: the promoted topics that the command leaves out. */
const reportSelectionStays = (
  { file, flow, records }: ReversalInventory,
  live: ReadonlyArray<string>,
  unreversed: ReadonlyArray<string> = []
): ReadonlyArray<Finding> => {
  if (!hasSelection(flow, records)) return []
  const text = live.length === 0 ? "To reverse the whole flow" : `Once you have promoted ${listTopics(live)} too`
  const others = unreversed.length === 0 ? "" : `${listTopics(unreversed)} and `
  return [
    makeFinding(
      "flow-partly-reversed",
      aboutFlow(flow.name),
      `${others}new topics on "${flow.target}" are not mirrored to "${flow.source}" yet`,
      {
        remedies: [{ text, command: makeReverseCommand(file, flow) }]
      }
    )
  ]
}

export interface ReversalPlan {
  readonly inventory: ReversalInventory
  /** The promoted topics that the command covers, whatever becomes of them. */
  readonly promoted: ReadonlyArray<string>
  /** The opposite direction continues these at their cuts. */
  readonly continued: ReadonlyArray<CutTopic>
  /** By continued topic: the hop of a chain that writes it on the new primary, whose applications are on a third cluster. */
  readonly feeders: ReadonlyMap<string, string>
  /** The opposite direction copies these from their beginning, because `--topic` names them. */
  readonly fresh: ReadonlyArray<string>
  /** An interrupted command has closed these, and has not finished opening them. */
  readonly unopened: ReadonlyArray<string>
  /** These leave this direction, and count as new topics from then on. */
  readonly dropped: ReadonlyArray<string>
  /** New topics will belong to the opposite direction. */
  readonly movesSelection: boolean
  /** The target's new topics, which the opposite direction will adopt. */
  readonly adopted: ReadonlyArray<string>
  /** The opposite direction has these since an earlier command. */
  readonly reversedBefore: ReadonlyArray<string>
  /** These have never been promoted. */
  readonly unpromoted: ReadonlyArray<string>
  readonly findings: ReadonlyArray<Finding>
}

interface Situation {
  readonly inventory: ReversalInventory
  readonly own: SortedTopics
  readonly opposite: SortedTopics
  /** The target's topics that neither direction mirrors, or can continue. */
  readonly unpaired: ReadonlyArray<string>
}

type TopicChanges = Pick<ReversalPlan, "adopted" | "dropped" | "findings" | "fresh" | "movesSelection">

const NO_CHANGES: TopicChanges = { adopted: [], dropped: [], findings: [], fresh: [], movesSelection: false }

const toNames = (topics: SortedTopics["promoted"]): ReadonlyArray<string> => topics.map(({ name }) => name)

const listDeleted = ({ promoted }: SortedTopics) => toNames(promoted.filter(({ kind }) => kind === "deleted"))

const describeSituation = (inventory: ReversalInventory, oppositeInventory: ReversalInventory): Situation => {
  const own = sortTopics(inventory)
  const taken = new Set([
    ...toNames(own.promoted.filter(({ kind }) => kind !== "deleted")),
    ...own.live,
    ...own.late,
    ...inventory.stored.flatMap(({ source, target }) => target === source ? [] : target ?? []),
    ...oppositeInventory.stored.map(({ source }) => source),
    ...listUnopened(inventory).keys(),
    ...listUnopened(oppositeInventory).keys()
  ])
  const unpaired = [...inventory.onTarget.keys()].filter((topic) => !taken.has(topic)).sort()
  return { inventory, own, opposite: sortTopics(oppositeInventory), unpaired }
}

const hasOppositeSelection = ({ flow, records }: ReversalInventory): boolean =>
  hasSelectionMoved(records) && !hasSelection(flow, records)

/** Whether the clients of all topics use the target. */
const haveAllMoved = ({ opposite, own }: Situation): boolean =>
  own.live.length === 0 && !opposite.promoted.some(({ kind }) => kind === "reversible")

const previewAdoption = ({ inventory, unpaired }: Situation): Pick<TopicChanges, "adopted" | "findings"> => {
  const { file, onSource, onTarget, oppositeRecords, otherFlows, records } = inventory
  const flow = oppositeOf(inventory.flow)
  const rule = makeAdoptionRule({
    flow,
    otherFlows,
    records: oppositeRecords,
    oppositeRecords: records,
    onPrimary: onTarget,
    onStandby: onSource
  })
  const judged = unpaired.map((topic) => ({ topic, reason: rule({ source: topic, target: topic }) }))
  return {
    adopted: judged.flatMap(({ reason, topic }) => reason === null ? [topic] : []),
    findings: judged.flatMap(({ reason, topic }) =>
      reason === null ? [] : [describeWithheld(file, flow, { reason, topic })]
    )
  }
}

/** Without `--topic`. */
const planSelection = (situation: Situation): TopicChanges => {
  const { inventory, opposite, own } = situation
  const leaving = own.promoted.filter(({ kind }) => kind !== "irreversible")
  const followsTopics = hasSelection(inventory.flow, inventory.records) &&
    opposite.live.length + listUnopened(inventory).size > 0
  const movesSelection = haveAllMoved(situation) &&
    (leaving.length > 0 || followsTopics || isSelectionUnopened(inventory))
  const deleted = listDeleted(own)
  if (!movesSelection && !hasOppositeSelection(inventory)) {
    const kept = deleted.flatMap((topic) => reportKeptTopic(inventory, topic))
    return { ...NO_CHANGES, findings: [...kept, ...reportSelectionStays(inventory, own.live)] }
  }
  const { adopted, findings } = previewAdoption(situation)
  const kept = deleted.filter((topic) => !inventory.onTarget.has(topic)).flatMap((topic) =>
    reportKeptTopic(inventory, topic)
  )
  if (!movesSelection) return { ...NO_CHANGES, findings: [...findings, ...kept] }
  return {
    movesSelection,
    adopted,
    fresh: [],
    dropped: [...toNames(leaving.filter(({ kind }) => kind !== "reversible")), ...own.late, ...own.gone],
    findings: [...findings, ...kept, ...own.late.flatMap((topic) => reportLateTopic(inventory, topic))]
  }
}

const isUnusedOnSource = ({ onSource }: ReversalInventory, topic: string): boolean =>
  (onSource.get(topic)?.hasHadRecords ?? "never") === "never"

const findFreshCopyObstacle = (inventory: ReversalInventory, topic: string): ReadonlyArray<Finding> => {
  const { flow, onSource, onTarget, otherFlows } = inventory
  const writers = indexWriters(otherFlows)
  const writer = writers.get(onTarget.get(topic)?.id ?? "") ?? writers.get(onSource.get(topic)?.id ?? "")
  if (writer !== undefined) return [reportOtherWriter(topic, writer)]
  if (isUnusedOnSource(inventory, topic)) return []
  const why = `"${flow.source}" has other records under that name`
  return [reportIrreversible(topic, why, adviseOnDiverged(inventory, topic))]
}

/** With `--topic`. */
const planNamedTopics = (situation: Situation, named: ReadonlyArray<string>): TopicChanges => {
  const { inventory, opposite, own, unpaired } = situation
  // Between `promote` and `reverse`, the opposite direction still has the selection, although its clients have moved.
  const hasLeftTarget = opposite.live.length === 0 && opposite.promoted.length > 0
  const deleted = listDeleted(own).filter((topic) => named.includes(topic))
  const isInUseOnTarget = (topic: string): boolean =>
    deleted.includes(topic) || (hasOppositeSelection(inventory) && !hasLeftTarget) ||
    (readHistory(inventory.records).promotions.size > 0 && isUnusedOnSource(inventory, topic))
  const unreversed = toNames(own.promoted.filter(({ kind, name }) => kind === "reversible" && !named.includes(name)))
  const asked = unpaired.filter((topic) => named.includes(topic) && isInUseOnTarget(topic))
  return {
    ...NO_CHANGES,
    fresh: asked.filter((topic) => findFreshCopyObstacle(inventory, topic).length === 0),
    findings: [
      ...asked.flatMap((topic) => findFreshCopyObstacle(inventory, topic)),
      ...deleted.filter((topic) => !asked.includes(topic)).flatMap((topic) => reportKeptTopic(inventory, topic)),
      ...reportSelectionStays(inventory, own.live, unreversed)
    ]
  }
}

/** `named`: the values of `--topic`, or null. */
export const planReversal = (
  inventory: ReversalInventory,
  oppositeInventory: ReversalInventory,
  named: ReadonlyArray<string> | null
): ReversalPlan => {
  const situation = describeSituation(inventory, oppositeInventory)
  const { opposite, own } = situation
  const isNamed = (topic: string): boolean => named?.includes(topic) ?? true
  const wasReversed = ({ records }: ReversalInventory, topic: string): boolean =>
    getTurn(records, topic) > 0 || isAdopted(records, topic)
  const promoted = own.promoted.filter(({ name }) => isNamed(name))
  const changes = named === null ? planSelection(situation) : planNamedTopics(situation, named)
  return {
    ...changes,
    inventory,
    promoted: toNames(promoted),
    continued: promoted.flatMap((one) => one.kind === "reversible" ? [one.topic] : []),
    feeders: new Map(
      promoted.flatMap((one) => one.kind === "reversible" && one.feeder !== undefined ? [[one.name, one.feeder]] : [])
    ),
    unopened: [...listUnopened(inventory).keys(), ...listAwaitingReplay(inventory)]
      .filter((topic) => isNamed(topic) && inventory.onTarget.has(topic)),
    reversedBefore: opposite.live.filter((topic) => isNamed(topic) && wasReversed(oppositeInventory, topic)),
    unpromoted: [...own.live, ...own.late].filter((topic) => isNamed(topic) && !wasReversed(inventory, topic)),
    findings: [...promoted.flatMap((one) => "finding" in one ? [one.finding] : []), ...changes.findings]
  }
}

/** The topics that the command opens in the opposite direction. */
export const listOpening = (
  { continued, fresh, unopened }: ReversalPlan
): ReadonlyArray<string> => [...continued.map(({ source }) => source), ...fresh, ...unopened]

export const hasChanges = (plan: ReversalPlan): boolean => plan.movesSelection || listOpening(plan).length > 0
