/**
 * `on.target.recreated: refill`: orders a replay from the flow's start into each recreated copy. The lanes write nothing there
 * until its new id is stored (topics/refillGate.ts), so after a crash the next topic refresh finds the copy as it was.
 */
import { Effect } from "effect"
import { findClaimedGeneration } from "../../flow/state/replays.ts"
import { findLowestStart } from "../../flow/state/starts.ts"
import type { ReplayOrder } from "../../integrity/replay/orderReplays.ts"
import { findUnavailable, listWriters, type OtherFlows, readOtherFlows } from "../../topics/otherFlows.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { readEndOffsets } from "../../kafka/admin/endOffsets.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { isRefilled } from "../../topics/refillGate.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import type { Facts } from "./facts.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

const CONCURRENCY = 4
/** The leaders of a topic that was just created take a moment to respond. A later topic refresh tries again. */
const ATTEMPTS = 4
const RETRY_MS = 250

type Contents = "no records" | "records" | { readonly unknown: string }

/** Markers and aborted records do not count: a transaction that began before the deletion may have left them. */
const readContents = Effect.fnUntraced(function*(target: Cluster, { id, name, partitions }: TopicMetadata) {
  const logs = [{ source: name, partitions: partitions.length }]
  const { high, stable } = yield* readEndOffsets(target, logs, { readCommitted: true })
  const starts = (yield* listReachableStartOffsets(target, logs)).found
  for (const { partition } of partitions) {
    const at = partitionName(name, partition)
    const start = starts.get(at)
    const end = high.get(at)
    if (start === undefined || end === undefined || !stable.has(at)) return { unknown: `${at} has no leader` }
    if (stable.get(at) !== end) return { unknown: `${at} has an open transaction` }
    if (start < end && !(yield* hasNoRecords(target, { topic: name, topicId: id, partition }, start, end, true))) {
      return "records"
    }
  }
  return "no records"
}, Effect.catch(({ message }) => Effect.succeed<Contents>({ unknown: message })))

interface InspectedCopy {
  readonly topic: MirroredTopic
  readonly copy: TopicMetadata
  readonly contents: Contents
}

const inspectCopies = Effect.fnUntraced(function*(
  target: Cluster,
  topics: ReadonlyArray<MirroredTopic>,
  copies: ReadonlyMap<string, TopicMetadata>
) {
  const inspected = new Map<MirroredTopic, InspectedCopy>()
  const inspect = (topic: MirroredTopic) => {
    const copy = copies.get(topic.target) as TopicMetadata
    return Effect.map(readContents(target, copy), (contents) => inspected.set(topic, { topic, copy, contents }))
  }
  const listUnknown = () => topics.filter((topic) => typeof inspected.get(topic)?.contents !== "string")
  for (let attempt = 0; attempt < ATTEMPTS && listUnknown().length > 0; attempt++) {
    if (attempt > 0) yield* Effect.sleep(RETRY_MS)
    yield* Effect.forEach(listUnknown(), inspect, { concurrency: CONCURRENCY, discard: true })
  }
  return [...inspected.values()]
})

/** Whether other flows mirror other source topics into this very topic, which explains its records. */
const isMerged = (others: OtherFlows, { sourceId }: MirroredTopic, copy: TopicMetadata): boolean => {
  const writers = listWriters(others, copy)
  return writers.length > 0 && writers.every((writer) => writer.sourceId !== sourceId && !writer.isPromoted)
}

type RefillDecision = "refill" | "leave" | { readonly unknown: string }

/** For a copy that is not both empty and the flow's own. It is refilled only if other flows merge their topics into it. */
const decideByWriters = (others: OtherFlows, { contents, copy, topic }: InspectedCopy): RefillDecision => {
  if (isMerged(others, topic, copy)) return "refill"
  const unavailable = findUnavailable(others)
  if (unavailable !== undefined) return { unknown: unavailable.reason }
  const isOwned = topic.use === undefined
  if (isOwned && typeof contents !== "string") return { unknown: contents.unknown }
  return "leave"
}

/** The other flows are read after the contents, because each stores the topic's id before it writes there. */
const decideRefills = Effect.fnUntraced(function*({ clusters, flow }: Facts, inspected: ReadonlyArray<InspectedCopy>) {
  const isEmptyAndOwned = ({ contents, topic }: InspectedCopy): boolean =>
    contents === "no records" && topic.use === undefined
  const others = inspected.every(isEmptyAndOwned)
    ? null
    : yield* readOtherFlows(clusters.target, { except: [flow.name] })
  return inspected.map((one) => ({
    topic: one.topic,
    decision: others === null || isEmptyAndOwned(one) ? "refill" : decideByWriters(others, one)
  }))
})

export interface Refills {
  /** The topics whose refill is stored or, in `check`, would be. */
  readonly ordered: ReadonlyArray<MirroredTopic>
  /** The topics whose refill could not be ordered yet. Their new ids must not be stored. */
  readonly waiting: ReadonlyArray<{ readonly topic: MirroredTopic; readonly reason: string }>
}

const NO_REFILLS: Refills = { ordered: [], waiting: [] }

/**
 * The control records, `records`, show that these topics' copies were recreated. A copy is refilled only if the flow owns it and it
 * is empty, because its records would be duplicated. The exception is a topic that several flows merge into: each refills its own part.
 */
export const orderRefills = Effect.fnUntraced(function*(
  facts: Facts,
  recreated: ReadonlyArray<MirroredTopic>,
  copies: ReadonlyMap<string, TopicMetadata>,
  records: ControlRecords
) {
  const { clusters, flow, orderReplays } = facts
  if (recreated.length === 0) return NO_REFILLS
  const may = makePermission(records)
  // `reverse` orders the replay of a new copy itself.
  const wanted = recreated.filter((topic) =>
    isRefilled(flow, records, topic) && may("replays", topic, LAST_REFRESH) &&
    (topic.use === "shared" || may("management", topic, LAST_REFRESH)) &&
    !readHistory(records).topic(topic.source).awaitsReplay
  )
  const decided = yield* decideRefills(facts, yield* inspectCopies(clusters.target, wanted, copies))
  const ordered = decided.flatMap(({ decision, topic }) => decision === "refill" ? [topic] : [])
  const waiting = decided.flatMap(({ decision, topic }) =>
    typeof decision === "string" ? [] : [{ topic, reason: decision.unknown }]
  )
  const orders = ordered.flatMap((topic) =>
    listSourcePartitions(topic).map((at): ReplayOrder => {
      const start = findLowestStart(records, at)
      const from = start === 0 ? "earliest" : start
      return { topic, partition: at.partition, from, foundIn: findClaimedGeneration(records, at) }
    })
  )
  return yield* (orderReplays?.(orders) ?? Effect.void).pipe(
    Effect.as<Refills>({ ordered, waiting }),
    Effect.catchTag(
      "ReplayRefused",
      ({ message: reason }) =>
        Effect.succeed<Refills>({ ordered: [], waiting: [...waiting, ...ordered.map((topic) => ({ topic, reason }))] })
    )
  )
})

/** A topic refresh may end this finding. So the flow refreshes sooner, and a run that ends when it has caught up waits for that. */
export const isRefilling = ({ code }: Finding): boolean => code === "copy-refilling"

export const reportOrdered = ({ source, target }: MirroredTopic): Finding =>
  makeFinding(
    "copy-refilling",
    aboutTopic(source),
    `target topic ${target} was deleted and recreated. The flow refills it from where it began to mirror ${source}, before any new record`
  )

export const reportWaiting = ({ reason, topic: { source, target } }: Refills["waiting"][number]): Finding =>
  makeFinding(
    "copy-refilling",
    aboutTopic(source),
    `target topic ${target} was deleted and recreated, and gets no records until the flow can refill it: ${reason}`,
    {
      remedies: [
        { text: "Fix that cause. The flow keeps trying" },
        { text: "To mirror only the new records, set on.target.recreated: continue" }
      ]
    }
  )
