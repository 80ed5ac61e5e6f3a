/** The stages that mirror the remaining records, and compare source and target. */
import { type Deferred, Effect } from "effect"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { isRefilled } from "../../topics/refillGate.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { reportDeletedKeys } from "../../checks/failover/keyFindings.ts"
import { adviseReplay, assessLeftOut, makeVerifyCommand } from "../../checks/failover/recordFindings.ts"
import { assessStarts, type JudgedStarts } from "../../checks/failover/startFindings.ts"
import { listStayingTopics, listUsedTopics, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { type FlowTopic, toNames } from "../../checks/failover/topicInventory.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { pluralize } from "../../util/plural.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { describeConversion } from "../verify/converters.ts"
import type { VerifiedFlow, VerifiedPartition } from "../verify/report.ts"
import { verifyTopics } from "../verifyTopics.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { readStalls, type Stalls } from "./stalls.ts"
import type { CommandRun } from "../session/context.ts"
import { comparesContents } from "../verify/repeatable.ts"
import { drain } from "../session/send/drain.ts"
import { sumBy } from "../../util/sum.ts"

const isComparedTopic = ({ records, subject }: Finding): boolean => subject.kind === "topic" && records !== null

const listOfTopic = (verified: VerifiedFlow | null, topic: string): ReadonlyArray<VerifiedPartition> =>
  verified?.partitions.filter(({ sourceTopics }) => sourceTopics.includes(topic)) ?? []

const countOthers = (partitions: ReadonlyArray<VerifiedPartition>): number =>
  sumBy(partitions, ({ explained }) => explained.otherWriters)

/**
 * After a transform has changed, its earlier results differ from today's, and an operator may accept that without accepting lost
 * records. So this compares the topics of these `differences` again, by key and timestamp. The first comparison cannot prove that
 * nothing is lost, because it stops counting when many records differ.
 */
const separateChangedContents = Effect.fnUntraced(
  function*(
    run: CommandRun,
    first: VerifiedFlow | null,
    differences: ReadonlyArray<Finding>,
    growingTopics: ReadonlySet<string>
  ) {
    const topics = new Set(differences.filter(isComparedTopic).map(({ subject }) => subject.name))
    if (topics.size === 0 || run.flow.transforms.length === 0 || !comparesContents(run.flow)) return differences
    const verified = yield* verifyTopics(run, topics, { growingTopics, ignoresContents: true })
    if (verified === null || verified.problem !== null) return differences
    return differences.map((finding): Finding => {
      const { message, records, subject } = finding
      const partitions = listOfTopic(verified, subject.name)
      if (!isComparedTopic(finding) || partitions.length === 0) return finding
      // With fewer topics, a comparison may take a foreign record for one that a transform has routed there.
      const hasMoreWriters = countOthers(partitions) > countOthers(listOfTopic(first, subject.name))
      if (partitions.some(({ equal }) => !equal) || hasMoreWriters) {
        return {
          ...finding,
          message: `${message}, and not only in values or headers that a changed transform would explain`
        }
      }
      const what =
        `${message}, but only in values or headers: none is lost or duplicated. A change of the transforms may be the cause`
      const remedies = [{ text: "If the transforms have not changed, verify lists the records" }]
      return makeFinding("contents-differ", subject, what, { records, remedies })
    })
  }
)

/** Every process of the flow reads what is stored, so a long `--wait` stores its comparisons rarely. */
const STORE_EVERY_MS = 600_000

const groupByTopic = (partitions: ReadonlyArray<VerifiedPartition>) => {
  const byTopic = new Map<string, ReadonlyArray<VerifiedPartition>>()
  for (const partition of partitions) {
    for (const topic of partition.sourceTopics) byTopic.set(topic, [...byTopic.get(topic) ?? [], partition])
  }
  return byTopic
}

/** Deleted copies and purged keys have their own findings, so that allowing them hides no other loss. */
const countDifferences = (one: VerifiedPartition): number => {
  const { altered, deleted = 0, deletedKeys = 0, doubled, foreign, lost, stale } = one
  return lost - deleted + doubled + altered + foreign + stale - deletedKeys
}

const isUncompared = ({ isDamaged, problem }: VerifiedPartition): boolean => problem !== null && isDamaged !== true

/** The counts of a comparison that has had a problem are no evidence. */
const hasDifferences = (one: VerifiedPartition): boolean => {
  if (one.problem !== null) return !isUncompared(one)
  return (one.deleted ?? one.deletedKeys) === undefined ? !one.equal : countDifferences(one) + (one.ambiguous ?? 0) > 0
}

const toJudgedStarts = (one: VerifiedPartition): ReadonlyArray<JudgedStarts> =>
  one.sourceTopics.map((topic) => ({ ...one, topic, onlyOnSource: { ...one.onlyOnSource, lost: one.deleted ?? 0 } }))

/** The findings about the records that the comparison has not matched with one on the other cluster. */
const findUnmatched = (snapshot: TopicSnapshot, verified: VerifiedFlow | null): ReadonlyArray<Finding> => {
  const partitions = verified?.partitions ?? []
  const leftOut = partitions.flatMap(({ explained, sourceTopics }) =>
    sourceTopics.map((topic) => ({ ...explained, topic }))
  )
  const purged = groupByTopic(partitions.filter(({ deletedKeys }) => deletedKeys !== undefined))
  return [
    ...assessStarts(snapshot, partitions.flatMap(toJudgedStarts)),
    ...assessLeftOut(snapshot, leftOut),
    ...[...purged].map(([topic, ofTopic]) =>
      reportDeletedKeys(snapshot.file, snapshot.flow, topic, sumBy(ofTopic, ({ deletedKeys = 0 }) => deletedKeys))
    )
  ]
}

const isOnlyConverted = (partitions: ReadonlyArray<VerifiedPartition>): boolean =>
  partitions.every(({ converted }) => converted !== undefined)

/** The steps that replace the copy are added later, where that is safe (replaceCopy.ts). */
const adviseOnDifferences = (
  snapshot: TopicSnapshot,
  topic: string,
  partitions: ReadonlyArray<VerifiedPartition>
): ReadonlyArray<Remedy> => {
  const lacksRecords = partitions.some(({ converted, deleted = 0, lost }) => lost > deleted && converted === undefined)
  return [
    ...lacksRecords ? adviseReplay(snapshot, topic, "To mirror the lost records again") : [],
    { text: "To list the details", command: makeVerifyCommand(snapshot, topic) }
  ]
}

export const findDifferences = (snapshot: TopicSnapshot, verified: VerifiedFlow | null): ReadonlyArray<Finding> => {
  if (verified?.equal === true) return []
  const { flow } = snapshot
  const unequal = verified?.partitions.filter(hasDifferences) ?? []
  const findings = [...groupByTopic(unequal)].map(([topic, partitions]) => {
    const records = sumBy(partitions, countDifferences)
    const problem = partitions.find((one) => one.problem !== null)?.problem ?? null
    const differs = `the copy of ${topic} on "${flow.target}" differs from the source in ${
      pluralize(records, "record")
    }`
    const message = problem === null
      ? differs +
        (isOnlyConverted(partitions) ? `, only because ${describeConversion(partitions[0]?.converted ?? [])}` : "")
      : `the copy of ${topic} on "${flow.target}" lacks records: ${problem}`
    return makeFinding("differences", aboutTopic(topic), message, {
      records: problem === null ? records : null,
      remedies: adviseOnDifferences(snapshot, topic, partitions)
    })
  })
  const uncompared = [...groupByTopic(verified?.partitions.filter(isUncompared) ?? [])].map(([topic, [first]]) => {
    const remedies = [{ text: "Fix that cause. Then, to compare it", command: makeVerifyCommand(snapshot, topic) }]
    const message = `${topic} could not be compared: ${first?.problem}`
    return makeFinding("not-compared", aboutTopic(topic), message, { remedies })
  })
  const isExplained = verified?.partitions.some(({ equal }) => !equal) === true
  const problem = verified?.problem ?? (isExplained ? null : "the clusters could not be compared")
  const code = verified?.isDamaged === true ? "differences" : "not-compared"
  const ofFlow = problem === null ? [] : [makeFinding(code, aboutFlow(flow.name), problem)]
  return [...findings, ...uncompared, ...ofFlow]
}

/** `dryRun`: the command has not tried to mirror the backlog. */
const reportBacklog = (
  { file, flow, inventory }: TopicSnapshot,
  verified: VerifiedFlow | null,
  dryRun: boolean,
  stalls: Stalls
): ReadonlyArray<Finding> => {
  const paused = new Set(toNames(inventory.topics.filter(({ state }) => state !== "mirroring")))
  const lagging = verified?.partitions.filter(({ backlog }) => backlog > 0) ?? []
  return [...groupByTopic(lagging)].map(([topic, partitions]) => {
    const records = sumBy(partitions, ({ backlog }) => backlog)
    const what = `${pluralize(records, "record is", "records are")} not mirrored`
    const report = (message: string, ...remedies: ReadonlyArray<Remedy>): Finding =>
      makeFinding("backlog", aboutTopic(topic), message, { records, remedies })
    if (!flow.enabled) return report(`${what}, and ${topic} is in a disabled flow`, { text: "Enable the flow" })
    if (paused.has(topic)) {
      const command = makeCommand("resume", file, { flow: flow.name, topic })
      return report(`${what}, and ${topic} is paused`, { text: "To mirror the rest", command })
    }
    const stall = stalls.get(topic)
    if (stall !== undefined) return report(`${what} in ${topic}: ${stall.message}`, ...stall.remedies)
    if (!dryRun) return report(`${what} in ${topic}`, { text: "Run the flow, and fix what its status reports" })
    const message = `${what} yet in ${topic}; promote mirrors the rest first`
    return makeFinding("backlog-to-drain", aboutTopic(topic), message, { records })
  })
}

interface Purpose {
  /** The clients should have stopped, so the verified prefixes are stored at once. */
  readonly isFinal: boolean
  /** Ends the comparison early, but not a drain, which would be slow to start again. */
  readonly superseded?: Deferred.Deferred<void>
}

const compare = Effect.fnUntraced(
  function*(
    promotion: Promotion,
    topics: ReadonlyArray<FlowTopic>,
    growingTopics: ReadonlySet<string>,
    purpose: Purpose
  ) {
    const { isFinal, superseded } = purpose
    const { memory, request } = promotion
    const now = yield* nowMs
    const stores = !request.dryRun && (isFinal || now - memory.storedAtMs > STORE_EVERY_MS)
    if (stores) memory.storedAtMs = now
    return yield* verifyTopics(promotion, new Set(toNames(topics)), {
      growingTopics,
      incremental: { stores, unsaved: memory.unsaved, results: memory.results, superseded }
    })
  }
)

/** A running flow creates the topic only at its next refresh, and an empty one has no backlog to show that. */
const isUncreated = ({ isStored, onSource, state }: FlowTopic): boolean =>
  !isStored && onSource === "present" && state === "mirroring"

/** A comparison cannot judge a copy that the flow has yet to refill, or a replay that has yet to start. */
const awaitsReplay = Effect.fnUntraced(
  function*({ flow, sender, session }: Promotion, topics: ReadonlyArray<FlowTopic>) {
    const mirroring = topics.filter(({ state }) => state === "mirroring")
    const refilled = mirroring.filter((topic) => isRefilled(flow, sender.records, topic))
    const copies = yield* findTopics(session.target, refilled.map(({ target }) => target))
    const records = yield* sender.read
    const isDeleted = ({ sourceId, target }: FlowTopic): boolean => {
      const [storedId, id] = [findTargetId(records, target, sourceId), copies.get(target)?.id]
      return storedId !== undefined && (id === undefined || wasRecreated(storedId, id))
    }
    return refilled.some(isDeleted) ||
      mirroring.flatMap(listSourcePartitions).some((at) => findReplay(records, at)?.start === null)
  }
)

/** The staying topics in which a backlog is only the usual lag. In the others, a moved group would wait for records. */
const selectGrowing = (snapshot: TopicSnapshot, stalls: Stalls): ReadonlySet<string> => {
  const mirrored = listStayingTopics(snapshot).filter(({ state }) => state === "mirroring" && snapshot.flow.enabled)
  return new Set(toNames(mirrored)).difference(stalls)
}

const drainAndCompare = Effect.fnUntraced(function*(promotion: Promotion, snapshot: TopicSnapshot, purpose: Purpose) {
  const { deadlineMs, flow, session, request: { dryRun } } = promotion
  const topics = listUsedTopics(snapshot).filter(({ onSource }) => onSource !== "deleted" && onSource !== "hidden")
  if (topics.length === 0) return { comparison: null }
  const { source } = yield* session.clusters
  const canDrain = flow.enabled && !dryRun && topics.some(({ state }) => state === "mirroring")
  const stalls = yield* readStalls(promotion)
  const growing = selectGrowing(snapshot, stalls)
  const verify = compare(promotion, topics, growing, purpose)
  const mustCatchUp = topics.some((topic) => topic.state === "mirroring" && !growing.has(topic.source))
  // `verify` waits for a running flow. Its members may belong to a killed process, though, and then a backlog remains.
  const isLeftToFlow = !canDrain ||
    (!topics.some(isUncreated) && (!mustCatchUp || (yield* hasActiveMembers(source, flow.groupId))) &&
      !(yield* awaitsReplay(promotion, topics)))
  let compared = promotion.sender.records
  const first = isLeftToFlow ? yield* verify : null
  // A drain would only wait at a partition where the running flow is stalled.
  const isDrainable = ({ backlog, sourceTopics }: VerifiedPartition): boolean =>
    backlog > 0 && !sourceTopics.some((topic) => stalls.has(topic))
  const drained = first === null || (canDrain && mustCatchUp && first.partitions.some(isDrainable))
  const errors = drained ? yield* drain(promotion, deadlineMs) : []
  if (drained) compared = yield* promotion.sender.read
  const verified = drained ? yield* verify : first
  const findings = [
    ...yield* separateChangedContents(promotion, verified, findDifferences(snapshot, verified), growing),
    ...findUnmatched(snapshot, verified),
    ...reportBacklog(snapshot, verified, dryRun, stalls),
    ...errors
  ]
  return {
    ...drained && { drained },
    comparison: { records: compared, verified },
    findings,
    topics: { ...snapshot, scope: { ...snapshot.scope, areRecordsCompared: true } }
  }
})

export const drainAndVerify: Stage<"firstReading", "comparison"> = (promotion, { firstReading, topics }) =>
  drainAndCompare(promotion, topics, { isFinal: firstReading !== null })

/** The clients still run, so no promotion may rely on this comparison. It only shortens the final one. */
export const drainEarly: Stage = (promotion, { topics }) => drainAndCompare(promotion, topics, { isFinal: false })

/** Like `drainEarly`, but once `superseded` completes, it leaves the remaining partitions to the final comparison. */
export const drainUntil = (superseded: Deferred.Deferred<void>): Stage => (promotion, { topics }) =>
  drainAndCompare(promotion, topics, { isFinal: false, superseded })
