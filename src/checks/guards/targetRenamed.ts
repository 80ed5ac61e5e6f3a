/**
 * Detects target topics whose names changed since the flow last ran (replication.policy, its separator, topic.mapping, an
 * alias or a router). The flow continues from its offsets, so the new topics lack the records that went to the old ones.
 *
 * Usually the topic id records in the control topic (flow/state/routes.ts) show the former target name. Where they do not,
 * this guard stores a name history there. The finding ends when the source has deleted the missing records, the old names are
 * restored, or the group reads everything again, as it does in a replay.
 *
 * A slow broker delays a pass by seconds at most; a later pass repeats the request.
 * Ignores heartbeats, and topics whose records a filter drops by the topic's name.
 */
import { Effect } from "effect"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { pluralize } from "../../util/plural.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { ZERO_UUID } from "../../kafka/wire/protocol/schema.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { findLastGeneration, findReplay } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { dropsAll, isRerouted } from "../../mirror/transforms/routed.ts"
import type { Facts, FlowEnds } from "./facts.ts"
import type { Guard, GuardResult } from "./guard.ts"
import { checkHasHadRecords, type HasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import { type MirroredOffsets, readMirroredOffsets } from "./mirroredOffsets.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { makeFullReplay } from "../../flow/findings/commandText.ts"
import { planTargetPeriods } from "../../flow/state/routes.ts"
import { indexTargetPeriods } from "../../flow/state/upgrade.ts"

// The target topics that one source topic was mirrored to over time.

/** A target topic and, for each partition, the first source offset that was mirrored to it. */
interface Period {
  readonly target: string
  readonly from: ReadonlyArray<number>
}

/** Oldest first. */
export type NameHistory = readonly [Period, ...ReadonlyArray<Period>]

const lastPeriod = (history: NameHistory): Period => history.at(-1) ?? history[0]

/** Whether the period covers an offset at or after `logStart`. */
const coversRecords = ({ from }: Period, next: Period, logStart: (partition: number) => number): boolean =>
  next.from.some((end, partition) => end > Math.max(from[partition] ?? 0, logStart(partition)))

/**
 * Cuts the history at the mirrored offsets and drops periods that become empty. A group that is new or was reset
 * mirrors the later offsets again, to the current target topic.
 */
const truncateHistory = (history: NameHistory, mirrored: ReadonlyArray<number>): NameHistory => {
  const capped = history.map(({ from, target }) => ({
    target,
    from: from.map((offset, partition) => Math.min(offset, mirrored[partition] ?? 0))
  }))
  const nonEmpty = capped.filter((period, n) => {
    const next = capped[n + 1]
    return next === undefined || coversRecords(period, next, () => 0)
  })
  const [first = lastPeriod(history), ...rest] = nonEmpty.filter(({ target }, n) => nonEmpty[n - 1]?.target !== target)
  return [first, ...rest]
}

/** Records that `target` gets the offsets from `mirrored` on. */
const appendPeriod = (history: NameHistory, target: string, mirrored: ReadonlyArray<number>): NameHistory =>
  truncateHistory([...history, { target, from: mirrored }], mirrored)

/** The former target topics that got records which the source still retains. */
const findFormerTargets = (
  history: NameHistory,
  logStart: (partition: number) => number
): ReadonlyArray<string> => {
  const current = lastPeriod(history).target
  const former = history.filter((period, n) => {
    const next = history[n + 1]
    return next !== undefined && period.target !== current && coversRecords(period, next, logStart)
  })
  return [...new Set(former.map(({ target }) => target))]
}

type RenameFacts = FlowEnds & Pick<Facts, "topics" | "isLastPass"> & {
  readonly config: Pick<Facts["config"], "path">
}

interface TopicNames {
  readonly topic: MirroredTopic
  /** The current target topic, after transforms. */
  readonly target: string
  readonly history: NameHistory
}

const LISTED_TOPICS = 20
const FIRST_TIMEOUT_MS = 5_000
const MAX_TIMEOUT_MS = 30_000
/**
 * After a failed attempt, the guard waits this many times the attempt's duration, because each attempt delays the topic
 * refresh.
 */
const BACKOFF_FACTOR = 4

const keyOf = ({ source, sourceId }: MirroredTopic): string => `${sourceId} ${source}`
const isRenamed = ({ history, target }: TopicNames): boolean => lastPeriod(history).target !== target

export type NameCheck =
  | { readonly kind: "nothing" }
  /** No id record will show this topic's target name, so a later rename can be found only through a history. */
  | { readonly kind: "store"; readonly history: NameHistory }
  /** The name has changed, now or earlier, so the history must be compared with the flow's offsets. */
  | { readonly kind: "compare"; readonly history: NameHistory }

export const decideNameCheck = (target: string, history: NameHistory | null, hasIdRecord: boolean): NameCheck => {
  if (history === null) return hasIdRecord ? { kind: "nothing" } : { kind: "store", history: [{ target, from: [] }] }
  const hasChanged = history.length > 1 || lastPeriod(history).target !== target
  return hasChanged ? { kind: "compare", history } : { kind: "nothing" }
}

/** `check` is one pass. It updates the histories that need it, and reports the target topics that lack records. */
export class RenameDetector {
  /** Source topics whose name history is up to date. Names cannot change while a flow runs, so each is checked once. */
  readonly #resolved = new Set<string>()
  /** The resolved topics that have had more than one target topic. */
  readonly #renamed = new Map<string, TopicNames>()
  /**
   * Per source topic, how far each partition was mirrored when this guard first read it. Later records go to the current
   * target topics.
   */
  readonly #offsets = new Map<string, ReadonlyArray<number>>()
  /** The source topics whose target topic lacks records. */
  #incomplete: ReadonlyArray<{ readonly topic: MirroredTopic; readonly description: string }> = []
  /** Why the last attempt failed. */
  #failure: string | null = null
  #timeoutMs = FIRST_TIMEOUT_MS
  #retryAtMs = 0
  #records: ControlRecords = new Map()

  /** Returns null after an error or a timeout. */
  #attempt<A>(request: Effect.Effect<A, WireError>): Effect.Effect<A | null> {
    const fail = (reason: string) => {
      this.#failure ??= reason
      return Effect.succeed(null)
    }
    return Effect.timeoutOrElse(Effect.catch(request, ({ message }) => fail(message)), {
      duration: this.#timeoutMs,
      orElse: () => fail(`no response within ${this.#timeoutMs / 1_000} s`)
    })
  }

  #readOffsets(facts: RenameFacts, pending: ReadonlyArray<TopicNames>): Effect.Effect<void, WireError> {
    const unread = pending.filter(({ topic }) => !this.#offsets.has(keyOf(topic)))
    if (unread.length === 0) return Effect.void
    const topics = unread.map(({ topic }) => topic)
    // For an unchanged name, the ledger matters only if the group is below the offsets of an earlier rename.
    const needsLedger = (groupOffsets: MirroredOffsets): boolean =>
      unread.some((entry) => {
        const offsets = groupOffsets(entry.topic)
        return isRenamed(entry) || entry.history.some(({ from }) => from.some((at, n) => at > (offsets[n] ?? 0)))
      })
    return Effect.map(readMirroredOffsets(facts, topics, needsLedger), (offsets) => {
      for (const topic of topics) {
        const rewound = offsets(topic).map((offset, partition) => {
          const replay = findReplay(this.#records, { topic: topic.source, topicId: topic.sourceId, partition })
          return replay?.start === null ? Math.min(offset, replay.from) : offset
        })
        this.#offsets.set(keyOf(topic), rewound)
      }
    })
  }

  /** Returns the topic's name history, updated with its current target name. Null if a request that this needs has failed. */
  #updateHistory(entry: TopicNames, hasHadRecords: ((name: string) => HasHadRecords) | null): NameHistory | null {
    const { history, target, topic } = entry
    const offsets = this.#offsets.get(keyOf(topic))
    if (offsets === undefined) return null
    if (!isRenamed(entry)) return truncateHistory(history, offsets)
    if (offsets.every((offset) => offset === 0)) return appendPeriod(history, target, offsets)
    if (hasHadRecords === null) return null
    const former = hasHadRecords(lastPeriod(history).target)
    if (typeof former === "object") {
      this.#failure ??= former.unknown
      return null
    }
    // The former target topic may be empty, if a since removed transform rerouted or dropped all records. It then covers no
    // offsets.
    return appendPeriod(history, target, former === "never" ? lastPeriod(history).from : offsets)
  }

  /**
   * Updates the pending name histories and finds the target topics that lack records. Returns the histories that could be
   * updated.
   */
  #resolve(facts: RenameFacts, pending: ReadonlyArray<TopicNames>): Effect.Effect<ReadonlyArray<TopicNames>> {
    return Effect.gen({ self: this }, function*() {
      const formerTargets = pending.filter(isRenamed).map(({ history }) => lastPeriod(history).target)
      const [, hasHadRecords] = yield* Effect.all([
        this.#attempt(this.#readOffsets(facts, pending)),
        this.#attempt(checkHasHadRecords(facts.clusters.target, formerTargets))
      ], { concurrency: 2 })
      const resolved = pending.flatMap((entry) => {
        const history = this.#updateHistory(entry, hasHadRecords)
        return history === null ? [] : [{ ...entry, history }]
      })
      for (const entry of resolved) {
        this.#resolved.add(keyOf(entry.topic))
        if (entry.history.length > 1) this.#renamed.set(keyOf(entry.topic), entry)
      }
      // Log start offsets are read at every refresh, because the finding ends once retention has deleted the missing records.
      const renamed = facts.topics.flatMap((topic) => this.#renamed.get(keyOf(topic)) ?? [])
      const topics = renamed.map(({ topic }) => topic)
      const logStarts = (yield* this.#attempt(listReachableStartOffsets(facts.clusters.source, topics)))?.found
      if (logStarts !== undefined) {
        this.#incomplete = renamed.flatMap(({ history, target, topic }) => {
          const { source } = topic
          const former = findFormerTargets(history, (partition) => logStarts.get(partitionName(source, partition)) ?? 0)
          return former.length === 0 ? [] : [{ topic, description: `${source} (${former.join(", ")}; now ${target})` }]
        })
      }
      return resolved
    })
  }

  #resolveWithBackoff(facts: RenameFacts, pending: ReadonlyArray<TopicNames>) {
    return Effect.gen({ self: this }, function*() {
      const startMs = yield* nowMs
      if (facts.isLastPass) this.#timeoutMs = MAX_TIMEOUT_MS
      else if (startMs < this.#retryAtMs) return []
      this.#failure = null
      const resolved = yield* this.#resolve(facts, pending)
      if (this.#failure !== null) {
        const endMs = yield* nowMs
        this.#retryAtMs = endMs + BACKOFF_FACTOR * (endMs - startMs)
        this.#timeoutMs = Math.min(2 * this.#timeoutMs, MAX_TIMEOUT_MS)
      }
      return resolved
    })
  }

  #describeIncomplete({ config, flow }: RenameFacts): ReadonlyArray<Finding> {
    const listed = this.#incomplete.slice(0, LISTED_TOPICS)
    if (listed.length === 0) return []
    const more = this.#incomplete.length - listed.length
    const names = listed.map(({ description }) => description).join(", ") +
      (more > 0 ? ` and ${pluralize(more, "more topic")}` : "")
    const message =
      `target topic names have changed, and the new topics lack the records that were mirrored to the old ones: ${names}`
    const replays = listed.map(({ topic }) =>
      makeFullReplay(
        config.path,
        flow.name,
        topic.source,
        findLastGeneration(this.#records, listSourcePartitions(topic))
      )
    )
    const goal = "To mirror everything to the new topics, and duplicate the records that they have"
    const remedies = flow.onTargetRenamed === "continue"
      ? [{ text: "on.target.renamed accepts it" }]
      : [{ text: "Restore the old names, or set on.target.renamed: continue" }, ...toSteps(goal, replays)]
    return [makeFinding("copy-incomplete", aboutFlow(flow.name), message, { remedies })]
  }

  #describe(facts: RenameFacts): GuardResult {
    const findings = this.#describeIncomplete(facts)
    if (facts.flow.onTargetRenamed === "continue") return { findings: [], accepted: findings }
    if (this.#failure === null) return { findings }
    const message =
      `target topic names have changed; could not check whether the new topics lack records: ${this.#failure}. The flow retries the check`
    const remedies = [{ text: "To accept any result, set on.target.renamed: continue" }]
    return {
      findings: [...findings, makeFinding("copy-incomplete", aboutFlow(facts.flow.name), message, { remedies })]
    }
  }

  check(
    facts: RenameFacts,
    targetTopics: ReadonlyMap<string, TopicMetadata>,
    known: ControlRecords
  ): Effect.Effect<GuardResult> {
    return Effect.gen({ self: this }, function*() {
      const { flow, topics } = facts
      this.#records = known
      const unresolved = topics.filter((topic) => !this.#resolved.has(keyOf(topic)))
      const historyOf = unresolved.length === 0 ? () => null : indexTargetPeriods(known)
      const toStore = new Map<MirroredTopic, NameHistory>()
      const pending: Array<TopicNames> = []
      for (const topic of unresolved) {
        const { source, sourceId, target } = topic
        const isIgnored = isHeartbeatTopic(flow, source) || dropsAll(flow, topic)
        const hasIdRecord = !isRerouted(topic) && sourceId !== ZERO_UUID &&
          (targetTopics.get(target)?.id ?? ZERO_UUID) !== ZERO_UUID
        const needed: NameCheck = isIgnored
          ? { kind: "nothing" }
          : decideNameCheck(target, historyOf(topic), hasIdRecord)
        // A history is stored even if it cannot be updated now. Otherwise the new target topic's id record would hide the old name.
        if (needed.kind !== "nothing") toStore.set(topic, needed.history)
        if (needed.kind === "compare") pending.push({ topic, target, history: needed.history })
        else this.#resolved.add(keyOf(topic))
      }
      for (const { history, topic } of yield* this.#resolveWithBackoff(facts, pending)) toStore.set(topic, history)
      return {
        ...this.#describe(facts),
        records: [...toStore].map(([topic, history]) => planTargetPeriods(topic, history))
          .filter(([key, value]) => known.get(key) !== value)
      }
    })
  }
}

export const makeTargetRenamed = (): Guard => {
  const detector = new RenameDetector()
  return {
    task: "names",
    subject: "for renamed target topics",
    when: "refresh",
    required: true,
    run: (facts) =>
      Effect.flatMap(facts.targetTopics, (existing) => detector.check(facts, existing, facts.controlLog.cached()))
  }
}
