/**
 * `onceover verify`: checks by content that the target holds the source's records. It reads both clusters as a consumer
 * would, and writes only to the control topic. Whatever could not be compared is in the report.
 *
 * Start at `verifyFlow`. It selects the topics, plans their offset ranges (plan.ts), compares each partition (compare.ts), and stores
 * what spares a later comparison, such as the verified prefixes: how far each partition is known to be equal (incremental.ts).
 */
import { Deferred, Effect, type Scope } from "effect"
import { readCallSettings } from "../../config/transforms.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { PartitionRange, RangeReadOptions } from "../../kafka/group/fetch/rangeReader.ts"
import { between, subtract } from "../../util/offsetRanges.ts"
import { isOutOfRange, type WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { describeGaps } from "../../checks/failover/gapFindings.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findDeadLetterStart } from "../../progress/lag/deadLetteredOffsets.ts"
import { type CopyChange, listUncomparedChanges, makeComparedRecord } from "../../sync/configs/changedCopies.ts"
import { mayDeleteInCopy, mayDeriveKeys } from "../../sync/configs/keyRelation.ts"
import { listFirst } from "../../util/text.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { loopsBack } from "../../topics/topology.ts"
import { reportUnknownTopics } from "../../checks/guards/unknownTopics.ts"
import { openPrefixes, type Prefixes } from "./incremental.ts"
import { planFetches } from "./smallFetches.ts"
import { MAX_KEYS } from "../../util/keyTable.ts"
import { AbsenceCheck } from "./absent.ts"
import { compareGroup } from "./compare.ts"
import type { VerifyOptions } from "./options.ts"
import { type VerifyProgress, VerifyTracker } from "./progress.ts"
import { comparePlaced } from "./placed.ts"
import { type Plan, planComparison } from "./plan.ts"
import { comparesContents, listRepeatable } from "./repeatable.ts"
import type { Comparison, MergedSources } from "./ranges.ts"
import { emptyReport, hideStaleKeys, type VerifiedFlow, type VerifiedPartition, type VerifyReport } from "./report.ts"
import { resolveSelection } from "./selection.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import { findUnequal } from "../../integrity/equal/equalFlow.ts"
import { listPartitions } from "../../integrity/equal/targetLogs.ts"
import type { CommandFailure } from "../session/errors.ts"
import { type FlowSession, openSession } from "../session/flowSession.ts"
import { describeFinding, type Finding } from "../../flow/findings/finding.ts"
import { findHiddenTopics } from "../../progress/lag/hiddenTopics.ts"
import { reportUnlisted } from "../../checks/failover/unlistedTopics.ts"
import { readActual } from "./expected.ts"
import { DeadLetterIndex } from "./deadLetterIndex.ts"
import { makeRunsFinder, type OpenedMap, openMap, openOppositeRuns } from "../session/read/openRuns.ts"
import { makeStartJudge } from "../session/read/startJudge.ts"
import { makeForeignSearch } from "../session/read/foreignRecords.ts"
import { findUnmatchedRecords } from "./unmatchedRecords.ts"
import { addPurgedKeys } from "./purgedKeys.ts"
import { addStarts, makeStartMeasure } from "./starts.ts"
import { openFieldSchemas, openFlowChain } from "../session/openChain.ts"
import { openSchemaCheck, readHeartbeatTopics, readMapping } from "../session/read/flowParts.ts"

const MAX_ENTRIES = 500_000

/** Reads the flow's dead-letter topic. Never fails: a read error becomes the index's caveat. */
const loadDeadLetters = (
  { deadLetter, name }: Pick<ResolvedFlow, "deadLetter" | "name">,
  { findTarget, target }: Pick<Comparison, "findTarget" | "target">,
  sourceIds: ReadonlyMap<string, string>,
  records: ControlRecords
): Effect.Effect<DeadLetterIndex> =>
  Effect.suspend(() => {
    const index = new DeadLetterIndex()
    if (deadLetter === null) return Effect.succeed(index)
    const { topic } = deadLetter
    return Effect.gen(function*() {
      for (let partition = 0;; partition++) {
        const whole = yield* findTarget(topic, partition)
        if (whole === null) return index
        const { flowStart } = findDeadLetterStart(records, whole.topicId, partition)
        const range = { ...whole, from: Math.min(Math.max(whole.from, flowStart), whole.to) }
        if (whole.from > flowStart) {
          index.caveat ??= `the oldest records of the dead-letter topic ${topic} have been deleted`
        }
        yield* readActual(target, range, (record) => {
          if (index.size < MAX_ENTRIES) index.add(record, name, range.hashing.timestamps, sourceIds)
          else index.caveat = `only ${MAX_ENTRIES} records of the dead-letter topic ${topic} were checked`
        })
      }
    }).pipe(Effect.catch(({ message }) => {
      index.caveat = `the dead-letter topic ${topic} could not be read (${message})`
      return Effect.succeed(index)
    }))
  })

/** Partitions that are compared at the same time. Only a few of them may read much (smallFetches.ts). */
const CONCURRENCY = 32
const MAX_CANDIDATES = 200_000
const FETCH_BYTES = 4 * 1024 * 1024

/** How often a partition is compared again because retention has overtaken the comparison. */
const MAX_RESTARTS = 3

/** Moves a range's start up to the current log start offset. */
const trimToLogStart = <Range extends PartitionRange>({ cluster }: RangeReadOptions, range: Range) =>
  Effect.map(listStartOffsets(cluster, [{ source: range.topic, partitions: range.partition + 1 }]), (starts) => {
    const logStart = starts.get(partitionNameOf(range)) ?? 0
    return {
      ...range,
      logStart,
      startOffset: logStart,
      from: Math.max(range.from, logStart),
      to: Math.max(range.to, logStart)
    }
  })

/** Retention or DeleteRecords may remove the start of a range before it is read. */
const restartIfOvertaken = <A>(
  compare: (comparison: Comparison, group: MergedSources) => Effect.Effect<A, WireError>,
  comparison: Comparison,
  group: MergedSources
): Effect.Effect<A, WireError> => {
  const findTarget: Comparison["findTarget"] = (topic, partition) =>
    Effect.flatMap(
      comparison.findTarget(topic, partition),
      (range) =>
        range === null ? Effect.succeed(null) : Effect.map(trimToLogStart(comparison.target, range), (trimmed) => ({
          ...trimmed,
          deletedOffsets: (range.deletedOffsets ?? 0) + trimmed.from - range.from
        }))
    )
  const again = Effect.forEach(
    group.sources,
    (source) =>
      Effect.map(trimToLogStart(comparison.source, source), (trimmed) => ({
        ...trimmed,
        logStart: Math.max(source.logStart, trimmed.logStart),
        optionalTo: Math.max(source.optionalTo, trimmed.to),
        backlog: subtract(source.backlog, between(0, trimmed.from))
      }))
  ).pipe(Effect.flatMap((sources) => compare({ ...comparison, findTarget }, { ...group, sources })))
  const restart = Effect.retry(again, { while: isOutOfRange, times: MAX_RESTARTS - 1 })
  return Effect.catchIf(compare(comparison, group), isOutOfRange, () => restart)
}

const failGroup = ({ sources }: MergedSources, problem: string): ReadonlyArray<VerifiedPartition> =>
  sources.map((source) => ({ ...emptyReport([source], source.targetTopic, source.partition), problem }))

export const failFlow = ({ name, source, target }: ResolvedFlow, problem: string): VerifiedFlow => ({
  name,
  source,
  target,
  equal: false,
  partitions: [],
  leftOut: 0,
  warnings: [],
  notes: [],
  problem
})

const describeLimits = (flow: ResolvedFlow, options: VerifyOptions, plan: Plan): ReadonlyArray<string> => {
  const notes: Array<string> = []
  if (plan.isLedgerUnread) {
    notes.push(
      `the flow's ledger, if it has one, cannot be read: the offsets of group ${flow.groupId} are used instead`
    )
  }
  if (plan.isProgressUnknown) {
    notes.push(
      `group ${flow.groupId} has no offsets and no ledger shows progress: what is not mirrored yet counts as lost`
    )
  }
  if (plan.leftOut > 0) {
    notes.push(
      `the flow is stopped or stalled ${pluralize(plan.leftOut, "offset")} before the end of the source ` +
        `(${listTopics(plan.leftOutTopics)}): those offsets are not compared`
    )
  }
  if (plan.unreadableConfigs.size > 0) {
    notes.push(
      `the topic configs of ${listTopics([...plan.unreadableConfigs])} could not be read, so compaction and ` +
        "LogAppendTime are not taken into account; grant DESCRIBE_CONFIGS"
    )
  }
  if (!comparesContents(flow)) {
    notes.push(
      "a transform with deterministic: false was not called, so records are matched by key and timestamp; " +
        "a record that it drops, or whose key, timestamp or topic it changes, counts as a difference"
    )
  }
  const applied = listRepeatable(flow)
  if (applied.length > 0) {
    const names = applied.map(({ name }) => name).join(", ")
    notes.push(`transforms (${names}) were applied to the source's records before the comparison`)
  }
  if (options.sample !== null) notes.push(`a sample: ${pluralize(options.sample, "random partition")} of each topic`)
  if (flow.isolationLevel === "read_uncommitted") {
    notes.push("the source is read with read_uncommitted, as the flow reads it: aborted records are included")
  }
  return notes
}

const suspectTransforms = (flow: ResolvedFlow, partitions: ReadonlyArray<VerifiedPartition>): ReadonlyArray<string> =>
  flow.transforms.length > 0 && comparesContents(flow) &&
    partitions.some(({ equal, problem }) => !equal && problem === null)
    ? [
      "if a transform was changed, the copies from before that differ; promote --dry-run then checks that none is lost"
    ]
    : []

const isWhole = ({ from, ignoresContents, sample, to }: VerifyOptions): boolean =>
  from === null && to === null && sample === null && ignoresContents !== true

/** Stores that the changed copies were found equal. A change voids their verified prefixes, so all was compared. Returns warnings. */
const clearCopyChanges = (
  log: ControlLog,
  changes: ReadonlyArray<CopyChange>,
  partitions: ReadonlyArray<VerifiedPartition>
): Effect.Effect<ReadonlyArray<string>> => {
  const listTopicsOf = (some: ReadonlyArray<VerifiedPartition>) => new Set(some.flatMap((one) => one.sourceTopics))
  const equalTopics = listTopicsOf(partitions).difference(listTopicsOf(partitions.filter(({ equal }) => !equal)))
  const records = changes.filter(({ topic }) => equalTopics.has(topic)).map(makeComparedRecord)
  if (records.length === 0) return Effect.succeed([])
  return log.write(records).pipe(
    Effect.match({ onSuccess: log.problem, onFailure: ({ message }) => message }),
    Effect.map((why) => why === null ? [] : [`the result was not stored, so the finding copy-changed stays: ${why}`])
  )
}

/** One flow's comparison. */
interface Run extends Pick<ConnectedFlow, "clusters" | "config" | "flow"> {
  readonly session: FlowSession
  readonly options: VerifyOptions
  readonly progress: VerifyTracker
  readonly absence: AbsenceCheck | null
  /** Completes when the caller no longer needs the result. */
  readonly superseded: Deferred.Deferred<void>
}

const isProblem = ({ severity }: Finding): boolean => severity === "problem"

/** Lists the topics to compare, and explains the selected ones that cannot be compared. */
const selectTopics = Effect.fnUntraced(function*(run: Run) {
  const { clusters, flow, options, session } = run
  const list = Effect.map(readMapping(session), (mapping) => ({ ...mapping, records: mapping.controlLog.cached() }))
  // The source denies DESCRIBE on the `hidden` topics. The target topics of the `unclaimed` ones are not the flow's own.
  const { controlLog, found, hidden, naming, onSource, topics: own, unclaimed } = yield* findHiddenTopics(run, list)
  // A comparison changes nothing, so it also covers the unclaimed topics.
  const matched = [...found, ...unclaimed]
  const allTopics = [...own, ...unclaimed.map(({ topic }) => topic)]
  const isSelected = (topic: string): boolean => options.topics === null || options.topics.test(topic)
  const selected = allTopics.filter(({ source }) => isSelected(source))
  // Heartbeat topics never stop growing, and several mirrors may write their copies. So only --topic has one compared.
  const isOptional = ({ source }: MirroredTopic): boolean => options.topicNames?.includes(source) !== true
  const heartbeats = yield* readHeartbeatTopics(session, selected.filter(isOptional))
  const topics = selected.filter(({ source }) => !heartbeats.has(source))
  const aboutDenied = yield* reportUnlisted(run, hidden.filter(isSelected), options.topics === null ? onSource : null)
  const aboutPatterns = yield* reportUnknownTopics(clusters.target, { flow, onSource, matching: matched.length })
  const paused = matched.flatMap(({ resolution, topic }) =>
    resolution.kind === "paused" && isSelected(topic.source) ? [resolution.reason] : []
  )
  // With --topics, a missing topic is a problem only if that leaves nothing to compare.
  const relevant = [...aboutDenied, ...options.topics === null || topics.length === 0 ? aboutPatterns : []]
  const omissions = {
    problems: [...paused, ...relevant.filter(isProblem).map(describeFinding)],
    warnings: [...aboutPatterns, ...aboutDenied].filter((finding) => !isProblem(finding)).map(describeFinding),
    notes: heartbeats.size === 0 ? [] : [`heartbeat topics are not compared: ${listFirst([...heartbeats])}`],
    deniedPatterns: aboutDenied.filter(({ code }) => code === "source-topics-unseen").map(({ subject }) => subject.name)
  }
  return { ...run, allTopics, controlLog, naming, omissions, onSource, topics }
})

type Selection = Effect.Success<ReturnType<typeof selectTopics>>

/** A flow that has only heartbeat topics is equal. */
const reportEmptySelection = ({ flow, omissions: { notes, problems, warnings } }: Selection): VerifiedFlow => {
  const problem = problems.join("; ") || "the flow matches no source topic that the mirror may describe"
  const failed = { ...failFlow(flow, problem), warnings }
  return notes.length > 0 && problems.length === 0 ? { ...failed, equal: true, problem: null, notes } : failed
}

/** Gathers what the comparison of each partition needs. */
const openComparison = Effect.fnUntraced(
  function*(selection: Selection, plan: Plan, map: OpenedMap, records: ControlRecords) {
    const { allTopics, clusters, config, flow, options, topics } = selection
    const makeReading = (side: "source" | "target", committed: boolean) => {
      const connection = { cluster: clusters[side], purpose: `verify-${side}-${flow.name}` }
      return { ...connection, committed, maxBytes: FETCH_BYTES, onProgress: () => {} }
    }
    const target = makeReading("target", true)
    const sourceIds = new Map(allTopics.map((topic) => [topic.source, topic.sourceId]))
    const [findRuns, findOpposite] = [makeRunsFinder(map), yield* openOppositeRuns(clusters, topics, records)]
    const derived = topics.filter((topic) => mayDeleteInCopy(flow) && mayDeriveKeys(flow, topic))
    const deletedInCopy = new Set(derived.map(({ source }) => source))
    return {
      source: makeReading("source", flow.isolationLevel === "read_committed"),
      target,
      placement: plan.placement,
      findTarget: plan.findTarget,
      sourceEnd: plan.sourceEnd,
      otherWriters: plan.otherWriters,
      findRuns,
      findForeign: yield* makeForeignSearch({ flow, target: clusters.target, records, topics }, map),
      hasOwnTombstones: (topic) => deletedInCopy.has(topic),
      starts: {
        measure: makeStartMeasure({ records, findRuns, findOpposite }),
        judge: yield* makeStartJudge(clusters, flow, records, topics)
      },
      deadLetters: yield* Effect.cached(loadDeadLetters(flow, { ...plan, target }, sourceIds, records)),
      toleratesFailures: flow.deadLetter !== null || flow.errorsTolerance === "all",
      limitsRetries: flow.transforms.some((spec) => readCallSettings(spec).maxRetries !== null),
      // A share group may have run with `ordering: none`, and a two-way topic's records interleave differently on each cluster.
      ordered: flow.groupProtocol.value === "consumer" && !topics.some(({ source }) => loopsBack(config, flow, source)),
      endsEarly: options.to !== null,
      maxCandidates: MAX_CANDIDATES,
      maxKeys: MAX_KEYS,
      onMore: () => {}
    } satisfies Comparison
  }
)

/** An error fails only its own partitions. Once the comparison is superseded, no further partition begins. */
const comparePartitions = (run: Run, plan: Plan, comparison: Comparison, prefixes: Prefixes | null) => {
  const { options, progress, superseded } = run
  const openFetches = planFetches(comparison.source, comparison.target)
  const compare = Effect.fnUntraced(function*(comparison: Comparison, group: MergedSources) {
    if (comparison.placement !== undefined) return yield* comparePlaced(comparison, comparison.placement, group)
    const reports = prefixes === null
      ? (yield* compareGroup(comparison, group)).map(({ report }) => report)
      : yield* prefixes.compare(comparison, group)
    if (options.from !== null || options.to !== null) return reports
    return yield* Effect.forEach(reports, (report) => addStarts(comparison, group.sources, report))
  })
  progress.expect(plan.groups)
  return Effect.forEach(plan.groups, (group) => {
    if (Deferred.isDoneUnsafe(superseded)) return Effect.succeed([])
    const { finish, tracked } = progress.track(comparison, group)
    return openFetches.pipe(
      Effect.flatMap((fetches) => {
        const source = { ...tracked.source, fetch: fetches.source }
        const target = { ...tracked.target, fetch: fetches.target }
        return restartIfOvertaken(compare, { ...tracked, source, target, fetchSlot: fetches.slot }, group)
      }),
      Effect.scoped,
      Effect.catch((error) => Effect.succeed(failGroup(group, error.message))),
      Effect.tap(() => Effect.sync(finish))
    )
  }, { concurrency: CONCURRENCY })
}

const verifyFlow = Effect.fnUntraced(function*(run: Run): Effect.fn.Return<VerifiedFlow, CommandFailure, Scope.Scope> {
  const { absence, clusters, config, flow, options, progress, session, superseded } = run
  const transforms = yield* openFlowChain(config, { ...flow, transforms: listRepeatable(flow) })
  const selection = yield* selectTopics(run)
  const { allTopics, controlLog, omissions, onSource, topics } = selection
  if (topics.length === 0) return reportEmptySelection(selection)
  const chain = absence === null
    ? transforms
    : absence.watch(flow, transforms, yield* openFieldSchemas(config, flow, transforms))

  // The verified prefixes and the changes of the copies must be read before the plan reads the end offsets.
  const schemas = flow.schemas === null ? null : yield* openSchemaCheck(session, { topics: () => allTopics, clusters })
  const prefixes = options.incremental ? yield* openPrefixes(flow, controlLog, options.incremental) : null
  const copyChanges = listUncomparedChanges(controlLog.cached())
  const map = yield* openMap(clusters, flow.name)
  const plan = yield* planComparison({
    ...selection,
    chain,
    findRuns: makeRunsFinder(map),
    controlRecords: controlLog.cached(),
    mapIds: schemas?.mapIds,
    onWait: (what) => progress.setWaiting(what)
  }).pipe(Effect.raceFirst(Effect.andThen(Deferred.await(superseded), Effect.interrupt)))
  if (options.from !== null && "offset" in options.from && options.from.offset > plan.highestEnd) {
    return failFlow(flow, `--from ${options.from.offset} is past the end offset of every source partition`)
  }

  const records = controlLog.cached()
  const comparison = yield* openComparison(selection, plan, map, records)
  const comparing = comparePartitions(run, plan, comparison, prefixes)
  const compared = (yield* Effect.raceFirst(comparing, schemas?.awaitFailure ?? Effect.never)).flat()
  const schemaReport = schemas === null ? { problems: [], warnings: [], notes: [] } : yield* schemas.report
  // A later comparison would not see the records whose schemas are missing.
  if (schemaReport.problems.length === 0) prefixes?.remember()
  // Partitions may have been left out, so there is no result.
  if (Deferred.isDoneUnsafe(superseded)) return yield* Effect.interrupt
  const { checks: keyChecks, partitions } = yield* addPurgedKeys(run, records, topics, compared)
  if (absence !== null && isWhole(options)) {
    for (const topic of yield* findUnmatchedRecords(comparison, partitions)) absence.addUnmatched(topic)
  }

  // The comparison cannot show a gap, because it covers only the records that the source still has.
  const gaps = describeGaps({ flow, records }, topics).filter((gap) => gap.records !== 0)
  const warnings = [...omissions.warnings, ...gaps.map(describeFinding)]
  // A dry run, and most of the comparisons of `promote --wait`, write nothing.
  if (options.incremental?.stores ?? true) {
    // An empty control topic stays empty. If the write fails, the next comparison only reads the keys again.
    if (keyChecks.length > 0 && records.size > 0) yield* Effect.ignore(controlLog.write(keyChecks))
    if (prefixes !== null) warnings.push(...yield* prefixes.store(onSource))
    if (isWhole(options)) warnings.push(...yield* clearCopyChanges(controlLog, copyChanges, partitions))
  }

  const equalOffsets = yield* findUnequal(flow, clusters.target, controlLog.read, listPartitions(topics))
  const problems = [...equalOffsets.problems, ...omissions.problems, ...schemaReport.problems]
  const limits = [...describeLimits(flow, options, plan), ...suspectTransforms(flow, partitions)]
  return {
    name: flow.name,
    source: flow.source,
    target: flow.target,
    equal: problems.length === 0 && partitions.every(({ equal }) => equal),
    partitions: absence === null ? partitions : partitions.map(hideStaleKeys),
    leftOut: plan.leftOut,
    ...omissions.deniedPatterns.length > 0 && { unseen: omissions.deniedPatterns },
    ...!comparesContents(flow) && { contentsCompared: false },
    warnings: [...warnings, ...schemaReport.warnings],
    notes: [...omissions.notes, ...limits, ...schemaReport.notes],
    problem: problems.length > 0 ? problems.join("; ") : null,
    ...equalOffsets.problems.length > 0 && { isDamaged: true }
  }
})

/**
 * Compares the selected flows. Fails only if `topicNames` cannot be resolved. `onProgress` is called very often, and
 * begins again with each flow.
 */
export const verifyService = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  options: VerifyOptions,
  onProgress: (progress: VerifyProgress, flow: string) => void
): Effect.fn.Return<VerifyReport, CommandError> {
  const { directions, topics } = yield* resolveSelection(config, options)
  const superseded = options.incremental?.superseded ?? Deferred.makeUnsafe<void>()
  const absence = options.absent === undefined ? null : new AbsenceCheck(options.absent)
  const flows = yield* Effect.forEach(directions, (flow) =>
    Effect.gen(function*() {
      const progress = new VerifyTracker((now) => onProgress(now, flow.name))
      const session = yield* openSession({ config, flow })
      const clusters = yield* session.clusters
      return yield* verifyFlow({
        config,
        flow,
        clusters,
        session,
        options: { ...options, topics },
        progress,
        absence,
        superseded
      })
    }).pipe(Effect.scoped, Effect.catch(({ message }) => Effect.succeed(failFlow(flow, message)))))
  const isComplete = ({ equal, partitions }: VerifiedFlow): boolean =>
    equal && partitions.every(({ backlog }) => backlog === 0)
  const limits = (["topics", "from", "to", "sample"] as const).filter((name) => options[name] !== null)
  const isEqual = flows.length > 0 && flows.every(isComplete)
  const absent = absence?.report(isEqual)
  return {
    equal: absent?.isProven ?? isEqual,
    ...absent && { absent },
    limitedBy: [...options.topicNames === undefined ? [] : ["topic"], ...limits].map((name) => `--${name}`),
    flows
  }
})
