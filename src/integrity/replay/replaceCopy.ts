/**
 * The exact remedy for a damaged copy: delete it, and let the flow fill it again. A replay into the damaged copy would duplicate the
 * records that it still has. This file advises that deletion (as does integrity/equal/messages.ts for a blocked partition), and only for a copy that this flow owns, that no other flow
 * writes, and that is not the only copy of records which the source has lost. The exception is a source topic that was recreated:
 * its owner may have meant to lose them, so that finding offers the deletion, though never as its first remedy.
 */
import { isFailoverRuledOut } from "../../config/purpose.ts"
import { Effect } from "effect"
import { isSameCluster } from "../../config/sameCluster.ts"
import { adviseReload } from "../../config/noFile.ts"
import { CATALOG, findDefinition } from "../../catalog/catalog.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { oppositeOf } from "../../config/reverseFlow.ts"
import { makeCommand, makeFullReplay } from "../../flow/findings/commandText.ts"
import { findPassedOver, listCutsWithRecords } from "../../flow/state/cuts.ts"
import { findOpenings } from "../../flow/state/directions.ts"
import { readCommands, readMovedGroups } from "../../flow/state/flowCommands.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type Finding, IF_INTENDED, type Remedy, thenRun } from "../../flow/findings/finding.ts"
import { inOrder } from "../../flow/findings/remedy.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { sourcesByTarget } from "../../topics/destinations.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { canRefill } from "../../topics/refillGate.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { loopsBack } from "../../topics/topology.ts"
import { findOnlyCopies, listTruncations } from "../differences/onlyCopies.ts"
import { isSplit, listNamedRoutes } from "../../topics/namedRoutes.ts"
import { findReader, findWriter, type OtherFlows, readOtherFlows } from "../../topics/otherFlows.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { namingOf } from "../../topics/naming.ts"
import { hasMembers, isMirrorGroup, readGroupsByTopic } from "../../topics/targetEvidence.ts"
import { adviseReading } from "../../topics/withheldTopics.ts"
import { listFirst } from "../../util/text.ts"
import { flowOfTopic } from "../../txn/ledger/ledgerTopic.ts"
import { findLostLedger } from "../../progress/start/lostLedger.ts"
import { offsetsTopicName } from "../../offsets/offsetsTopic.ts"

const TIMEOUT_MS = 10_000

/** Whether the finding says that a topic's copy is damaged, or may be. */
export const isDamage = (
  { cause, code, subject }: Pick<Finding, "cause"> & {
    readonly code: string
    readonly subject: Pick<Finding["subject"], "kind">
  }
): boolean =>
  subject.kind === "topic" && (findDefinition(code)?.kind === "damage" || cause?.hasExtraPartitions === true)

const isRecreation = ({ code }: Finding): boolean => code === "deleted-records-kept"

interface ReplacingFlow extends Pick<ConnectedFlow, "clusters" | "config" | "flow"> {
  readonly records: ControlRecords
}

type Replacement =
  | {
    readonly steps: ReadonlyArray<Remedy>
    /** The groups and flows that read the copy. They would get every record again. */
    readonly readers: ReadonlyArray<string>
    /** Only the copy has the records of a deleted source topic. */
    readonly isOnlyCopy: boolean
  }
  /** Only an internal topic that is unreadable or lost stands in the way. */
  | { readonly instead: Remedy }

/** By source topic: how to replace its copy. */
export type Replacements = ReadonlyMap<string, Replacement>

const NO_REPLACEMENTS: Replacements = new Map()

/** What the copy may have that the source does not. `logStarts`: the source's, by partition name. */
const listIrreplaceable = (
  { flow, records }: ReplacingFlow,
  topic: MirroredTopic,
  copy: TopicMetadata,
  logStarts: ReadonlyMap<string, number>,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<string> => {
  const partitions = listSourcePartitions(topic)
  const hasExpired = partitions.some((at) => logStarts.get(partitionNameOf(at)) !== 0)
  const hasForeign = ({ code, records: count, subject }: Finding): boolean =>
    subject.name === topic.source && count !== null && CATALOG[code].countsForeignRecords === true
  const wasWritten = indexOwnership(records)(copy)?.isCreated !== true || findPassedOver(records, copy).length > 0 ||
    findOpenings(records, topic, copy.id) !== null || findings.some(hasForeign) ||
    listCutsWithRecords(records).some(({ targetId }) => targetId === copy.id)
  return [
    ...hasExpired ? [`records that "${flow.source}" no longer has`] : [],
    ...wasWritten ? [`records that clients have written on "${flow.target}"`] : []
  ]
}

const listSteps = (
  { config: { path }, flow, records }: ReplacingFlow,
  topic: MirroredTopic,
  goal: string,
  irreplaceable: ReadonlyArray<string>
): ReadonlyArray<Remedy> => {
  const options = { flow: flow.name, topic: topic.source }
  const resume = thenRun(makeCommand("resume", path, options))
  const condition = `While "${flow.source}" is up${isFailoverRuledOut(flow) ? "" : " and the topic is not promoted"}`
  const loss = irreplaceable.length === 0
    ? `It gets back only what "${flow.source}" has`
    : `That loses any ${irreplaceable.join(", and any ")}, so first save those that you need`
  const deletion = `${condition}, delete ${topic.target} on "${flow.target}"`
  if (!canRefill(flow, records, topic)) {
    const replay = thenRun(makeFullReplay(path, flow.name, topic.source))
    return [
      { text: goal, command: makeCommand("pause", path, options) },
      { text: `${deletion}. ${loss}` },
      ...offsetModeOf(flow).resumesFromTarget ? [] : [replay],
      resume
    ]
  }
  const purpose = flow.onTargetRecreated === "refill"
    ? `${goal}, let the flow refill it`
    : `${goal}, set on.target.recreated: refill in ${path}, and ${adviseReload(path)}`
  return [
    { text: `${purpose}. ${deletion}. ${loss}` },
    ...readCommands(records).may("records", topic.source) ? [] : [resume]
  ]
}

/** Returns a function that names the readers of a target topic. A flow that mirrors it onward counts even while it is stopped. */
const readReaders = Effect.fnUntraced(function*({ clusters: { target }, config, flow }: ReplacingFlow) {
  // The opposite direction keeps its group's offsets, and its entry in the file, while it does not mirror the topic.
  const opposite = oppositeOf(flow)
  const groups = yield* readGroupsByTopic(
    target,
    (group) => group.id !== opposite.groupId && (hasMembers(group) || isMirrorGroup(config, group))
  )
  const onward = config.flows.filter((other) =>
    other.enabled && isSameCluster(config, other.source, flow.target) && other.name !== flow.name &&
    other.name !== opposite.name
  )
    .map((other) => ({ other, naming: namingOf(config, other, { sourceId: "source", targetId: "target" }) }))
  return (topic: string): ReadonlyArray<string> => {
    const flows = onward.filter(({ naming }) => naming.verdict(topic).mirrored).map(({ other }) => other)
    const others = [...groups.get(topic) ?? []].filter((id) => flows.every(({ groupId }) => groupId !== id))
    return [
      ...flows.map(({ name }) => `flow ${name} (once you have deleted its copy too)`),
      ...others.sort().map((id) => `group ${id}`)
    ]
  }
})

/** Another flow that has lost its control records, so that only its offset map shows that it has mirrored to the target. */
const findFlowWithLostRecords = Effect.fnUntraced(
  function*({ clusters: { target }, flow }: ReplacingFlow, others: OtherFlows) {
    // Records that could not be read are not lost. `findWriter` reports those as unknown.
    if (others.unread.length > 0) return undefined
    const known = new Set(others.flows.filter(({ records }) => records.size > 0).map(({ name }) => name))
    const topics = yield* target.retrying(target.allTopics)
    const mapped = topics.flatMap(({ name }) => flowOfTopic(offsetsTopicName(""), name) ?? [])
    return mapped.find((name) => name !== flow.name && !known.has(name))
  }
)

const adviseOnLostRecords = (other: string): Remedy => ({
  text: `A new copy is not advised yet, because flow ${other} has lost its control records, and may use the topic. ` +
    `Once that flow has run again, or its topic ${offsetsTopicName(other)} is gone, onceover check prints the steps`
})

/** A flow that has lost its ledger refuses to start, so it would not fill a deleted copy again. */
const isStoppedByLostLedger = Effect.fnUntraced(function*({ clusters: { target }, flow }: ReplacingFlow) {
  if (flow.deliveryGuarantee === "at-least-once" || !offsetModeOf(flow).bindings.includes("ledger")) return false
  return flow.onLedgerLost === "fail" && (yield* findLostLedger(target, flow)).length > 0
})

const adviseOnLostLedger = ({ config }: ReplacingFlow): Remedy => ({
  text: "A new copy is not advised yet, because the flow has lost its ledger, and could not fill it. " +
    `Once you have set on.ledger.lost: adopt in ${config.path} and started the flow, onceover check prints the steps`
})

/**
 * `topics` are all that the flow mirrors from the source now. Sends no request unless a finding is about a damaged copy, and advises
 * nothing if a request fails.
 */
export const readReplacements = Effect.fnUntraced(
  function*(context: ReplacingFlow, topics: ReadonlyArray<MirroredTopic>, findings: ReadonlyArray<Finding>) {
    const { clusters: { source, target }, config, flow, records } = context
    const damaged = new Set(findings.filter(isDamage).map(({ subject }) => subject.name))
    if (damaged.size === 0) return NO_REPLACEMENTS
    const may = makePermission(records)
    const sources = sourcesByTarget([...topics, ...listNamedRoutes(records, topics)])
    const moved = [...readMovedGroups(records).values()]
    const unshared = topics.filter((topic) =>
      damaged.has(topic.source) && may("replacement", topic, LAST_REFRESH) && !isSplit(flow, records, topic) &&
      sources.get(topic.target)?.length === 1 && !loopsBack(config, flow, topic.source) &&
      !moved.some((ofGroup) => ofGroup.has(topic.source))
    )
    if (unshared.length === 0) return NO_REPLACEMENTS
    const copies = yield* findTopics(target, unshared.map((topic) => topic.target))
    const others = yield* readOtherFlows(target, { except: [flow.name], countsHidden: true })
    // A flow of another file that mirrors the copy back shows that clients write to it.
    const back = yield* readOtherFlows(source, { except: [oppositeOf(flow).name], countsHidden: true })
    const withLostRecords = yield* findFlowWithLostRecords(context, others)
    // A flow that runs without the ledger needs no ACL for it.
    const hasLostLedger = yield* orIfDenied(isStoppedByLostLedger(context), false)
    const listReaders = yield* readReaders(context)
    const onlyCopies = yield* findOnlyCopies(target, records, unshared)
    const logStarts = (yield* listReachableStartOffsets(source, unshared)).found
    const recreated = new Set(findings.filter(isRecreation).map(({ subject }) => subject.name))
    const truncated = new Set(listTruncations(records).map(({ topicId }) => topicId))
    return new Map(unshared.flatMap((topic): ReadonlyArray<readonly [string, Replacement]> => {
      const copy = copies.get(topic.target)
      if (copy === undefined || !may("replacement", topic, copy.id)) return []
      const isOnlyCopy = recreated.has(topic.source) || onlyCopies.get(copy.name) === "lost"
      const mayBeIntended = recreated.has(topic.source) && !truncated.has(topic.sourceId)
      if (isOnlyCopy && !mayBeIntended) return []
      const users = [findWriter(others, copy), findReader(back, copy.id)]
      if (users.some((user) => user.isKnown && user.value !== null)) return []
      const unknown = users.find((user) => !user.isKnown)
      if (unknown !== undefined) return [[topic.source, { instead: adviseReading(unknown.reason) }]]
      if (withLostRecords !== undefined) return [[topic.source, { instead: adviseOnLostRecords(withLostRecords) }]]
      if (hasLostLedger) return [[topic.source, { instead: adviseOnLostLedger(context) }]]
      const goal = isOnlyCopy ? `${IF_INTENDED}, to get a copy without the old records` : "To get an exact copy"
      const steps = listSteps(context, topic, goal, listIrreplaceable(context, topic, copy, logStarts, findings))
      return [[topic.source, { steps, readers: listReaders(copy.name), isOnlyCopy }]]
    }))
  },
  Effect.timeout(TIMEOUT_MS),
  Effect.orElseSucceed((): Replacements => NO_REPLACEMENTS)
)

/** Adds the replacement to each finding about a damaged copy. It is the first remedy, unless the copy has readers or is the only one. */
export const addReplacements = (replacements: Replacements, findings: ReadonlyArray<Finding>): ReadonlyArray<Finding> =>
  findings.map((finding) => {
    const replacement = isDamage(finding) ? replacements.get(finding.subject.name) : undefined
    if (replacement === undefined) return finding
    if ("instead" in replacement) {
      return { ...finding, remedies: [...finding.remedies, replacement.instead] }
    }
    const { isOnlyCopy, readers, steps } = replacement
    if (isOnlyCopy && !isRecreation(finding)) return finding
    // Only a comparison ends this finding, and it is the last step of each remedy.
    const comparison = finding.code === "copy-changed" ? finding.remedies.at(-1)?.command : undefined
    const last = comparison === undefined ? [] : [{ text: "Once the flow has caught up", command: comparison }]
    if (readers.length === 0) {
      const replacing = inOrder(...steps, ...last)
      return {
        ...finding,
        remedies: isOnlyCopy ? [...finding.remedies, ...replacing] : [...replacing, ...finding.remedies]
      }
    }
    const warning = {
      text: `A new copy repeats every record for ${listFirst(readers)}. Go on only if that is acceptable`
    }
    return { ...finding, remedies: [...finding.remedies, ...inOrder(warning, ...steps, ...last)] }
  })
