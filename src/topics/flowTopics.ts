/**
 * Tracks the topics of a running flow, and resolves the target topic of each delivery.
 *
 * A target topic is resolved only by the source topic's id. Records of a topic that is paused, or that no refresh has
 * seen yet, have no target topic and wait.
 */
import { Effect } from "effect"
import { listPartitionCounts, planPartitionCount } from "../flow/state/placement.ts"
import { type Change, describeChange } from "../kafka/admin/changes.ts"
import type { CreationHooks } from "../kafka/admin/topicPlan.ts"
import type { KeyPartitioner } from "../kafka/wire/partitioners.ts"
import { countNeededPartitions } from "./placement.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { pluralize } from "../util/plural.ts"
import { listFirst } from "../util/text.ts"
import { Signal } from "../util/signal.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import {
  applyRouting,
  isRerouted,
  listTargetNames,
  nameBeforeRouting,
  type RoutedTopic
} from "../mirror/transforms/routed.ts"
import { sourcesByTarget } from "./destinations.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"
import type { RefreshTopicsOptions, TopicSelection } from "./refreshTopics.ts"
import { claimTopics, resolveTopics, refreshTopics, type RefreshResult } from "./refreshTopics.ts"
import { makeConfigRules, type ConfigRules } from "./configs.ts"
import { compareTargetIds, hasStoredId, migrateZeroIdRecords, planChosenRoute } from "../flow/state/routes.ts"
import { makeTargetTopics, type TargetTopics } from "./targetTopics.ts"
import type { Log } from "../util/log.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import { isAdopted } from "../flow/state/directions.ts"
import { aboutFlow, aboutTopic, describeForLog, makeFinding } from "../flow/findings/finding.ts"
import { isApplicationTopic } from "./adoption.ts"
import { describeWithheld } from "./withheldTopics.ts"
import { NOT_LOGGED, type ProblemOwner } from "../flow/status/problems.ts"
import { describeExamined, describeLeftOut } from "./foreignTopics.ts"
import type { ForeignTopic } from "./claimTargets.ts"
import { isRefilled } from "./refillGate.ts"
import { suitsUse } from "./permission.ts"
import { readIdentities } from "../flow/state/identities.ts"
import { planCreatedTarget } from "../flow/state/ownership.ts"
import { makeDeadLetterPlanner } from "./deadLetterTopic.ts"
import { makeCopyPlanner } from "./targetPlan.ts"
import { toTopicRoute } from "./storedTopics.ts"

/** Indexes mirrored topics by source and target name. It is queried for each delivery, and per partition for the lag. */
class TopicIndex {
  readonly list: ReadonlyArray<MirroredTopic>
  /** If several topics share a name, the first one wins. */
  readonly bySource: ReadonlyMap<string, MirroredTopic>
  readonly byTarget: ReadonlyMap<string, MirroredTopic>

  constructor(list: ReadonlyArray<MirroredTopic> = []) {
    const backwards = list.toReversed()
    this.list = list
    this.bySource = new Map(backwards.map((topic) => [topic.source, topic]))
    this.byTarget = new Map(backwards.map((topic) => [topic.target, topic]))
  }
}

export interface FlowTopicsOptions
  extends ConnectedFlow, Pick<RefreshTopicsOptions, "findUnsafe" | "planRecords" | "protect">
{
  /** Runs in each refresh, after the target topics are created and before the flow subscribes to new ones. */
  readonly onSelected: (selection: TopicSelection) => Effect.Effect<void, WireError>
  /**
   * Runs before these topics are created on the target. `routes` also has the topics that transforms route to. Returns the target
   * topics that must not be created, each with the reason.
   */
  readonly beforeCreating: (
    topics: ReadonlyArray<MirroredTopic>,
    routes: ReadonlyArray<Pick<MirroredTopic, "source" | "target">>
  ) => Effect.Effect<ReadonlyMap<string, string>, WireError>
  readonly isLeader: () => boolean
  readonly state: FlowState
  readonly log: Log
  /** Called when a topic was deleted, recreated or deselected, so that its metrics and state can be dropped. */
  readonly onForget: (topic: MirroredTopic) => void
}

/** A record's target topic, or the reason why it has none yet. */
export type TargetTopicLookup =
  | ({ readonly ok: true } & RoutedTopic)
  | { readonly ok: false; readonly reason: string }

const isSameMapping = (topic: MirroredTopic, before: MirroredTopic | undefined): boolean =>
  before !== undefined && before.sourceId === topic.sourceId && before.target === topic.target

/** The most topics that /status lists with their reason. */
const MAX_STATUS_TOPICS = 3
/** If a refresh finds more new topics than this, they are logged as one summary line. */
const MAX_LOGGED_TOPICS = 5
/** What start-up is waiting for. */
export const START: ProblemOwner = { name: "start", chooseLevel: NOT_LOGGED }
/** The topics which a reversed flow has adopted, and those which it has not. */
const ADOPTION: ProblemOwner = { name: "new topics", isTask: true }
/** Selected topics that cannot be mirrored, as one reason of the flow. The next two owners log each topic. */
export const BLOCKED_TOPICS: ProblemOwner = { name: "topics", chooseLevel: NOT_LOGGED }
/** The unmirrored topics whose reason has its own code. The summary lists them under the finding of `BLOCKED_TOPICS`. */
const UNMIRRORED: ProblemOwner = {
  name: "unmirrored topics",
  describeEnd: (subjects) => `${subjects}: the reason not to mirror has ended`
}
/** The other unmirrored topics. They are only logged. */
const LEFT_OUT: ProblemOwner = { ...UNMIRRORED, name: "left-out topics", isHidden: true }

/** A refresh that has failed. */
export const TOPIC_REFRESH: ProblemOwner = { name: "refresh" }

export class FlowTopics {
  readonly #options: FlowTopicsOptions
  readonly targets: TargetTopics
  readonly rules: ConfigRules
  readonly deadLetterHooks: CreationHooks
  readonly #creation: CreationHooks
  /** The topics that `preview` has found. The dead-letter topic is created before the first refresh. */
  #previewed: ReadonlyArray<MirroredTopic> = []
  /** The topics that are being mirrored. */
  #mirrored = new TopicIndex()
  /** Notified when a topic is added, removed, recreated or gets another target topic. */
  readonly changed = new Signal()
  /** Also includes topics whose target topic could not be created. */
  #all = new TopicIndex()
  /** The source topics of each target topic, computed when a topic is first created after a refresh. */
  #sources: ReadonlyMap<string, ReadonlyArray<string>> | null = null
  /** Topics that a transform named from a record's content, with that record's source topic. */
  readonly #routedFrom = new Map<string, string>()
  #found: RefreshResult | null = null

  constructor(options: FlowTopicsOptions) {
    const { clusters, controlLog, flow, log } = options
    this.#options = options
    this.rules = makeConfigRules(flow.control)
    const reporting = {
      // If this write fails, the topic is examined like one that existed before.
      onCreated: (topics) => Effect.ignore(controlLog.write(topics.map(planCreatedTarget))),
      onChange: (topic, change) => this.#reportChange(topic, change)
    } satisfies Partial<CreationHooks>
    this.deadLetterHooks = {
      ...makeDeadLetterPlanner(options, () => this.#found === null ? this.#previewed : this.list),
      ...reporting,
      onRejected: (topic, config, reason) =>
        log("info", `the dead-letter topic ${topic} was created without its own ${config}: ${reason}`)
    }
    const planner = makeCopyPlanner(
      options,
      (target) => this.#sourcesOf(target),
      (target, reason) => this.#reportRejectedConfig(target, "", reason)
    )
    const beforeCreating = (names: ReadonlyArray<string>) =>
      options.beforeCreating(
        names.flatMap((name) => this.#all.byTarget.get(name) ?? []).filter((topic) => !isRerouted(topic)),
        names.flatMap((target) => this.#sourcesOf(target).map((source) => ({ source, target })))
      )
    this.#creation = {
      ...planner,
      ...reporting,
      beforeCreating,
      onRejected: (...rejection) => this.#reportRejectedConfig(...rejection)
    }
    this.targets = makeTargetTopics(clusters.targetAdmin, flow.replicationFactor, {
      ...this.#creation,
      onCreated: (created) => Effect.andThen(this.#creation.onCreated(created), this.#storeTargetIds(created))
    })
  }

  /** Added partitions cannot be removed, so the log has a line for each such topic, however many there are. */
  #reportChange(topic: string, change: Change): void {
    const { log, state } = this.#options
    const message = describeChange(change, "made")
    if (change.kind === "create-topic") state.problems.announce("a topic was created", "info", topic, message)
    else log("info", message)
  }

  /** A lane writes at once to a topic that it has created. Without the id, a deletion before the next refresh would go unnoticed. */
  #storeTargetIds(created: ReadonlyArray<{ readonly id: string; readonly name: string }>): Effect.Effect<void> {
    const { controlLog } = this.#options
    const known = controlLog.cached()
    const routes = this.#all.list.map(toTopicRoute)
    const found = new Map(created.map((topic) => [topic.name, topic]))
    const { entries } = compareTargetIds(routes.filter((route) => !hasStoredId(route, known)), found, known)
    return Effect.ignore(controlLog.write(entries))
  }

  /** The topics that the first refresh would select, with their target topics. Changes nothing. */
  get preview(): Effect.Effect<TopicSelection, WireError> {
    return Effect.map(resolveTopics(this.#options), ({ claims, matching, onSource, topics }) => {
      this.#options.state.updateTopicIds(topics)
      this.#previewed = topics
      return { topics, matching, onSource, claims }
    })
  }

  /** An empty `config` means that none of the source topic's configs could be read. */
  #reportRejectedConfig(topic: string, config: string, reason: string): void {
    this.#options.state.problems.announce(
      `a topic was created without ${config === "" ? "its source topic's configs" : config}`,
      "warn",
      topic,
      config === ""
        ? `topic ${topic} is created with the target's default configs, because its source topic's configs could not be read: ${reason}`
        : `topic ${topic} is created without ${config}, because the target rejects that config: ${reason}`
    )
  }

  get list(): ReadonlyArray<MirroredTopic> {
    return this.#mirrored.list
  }

  get names(): ReadonlyArray<string> {
    return this.list.map((topic) => topic.source)
  }

  /** Selected topics that cannot be mirrored now, with the reason. Excludes topics that are skipped to prevent a loop. */
  get blocked(): ReadonlyArray<TopicProblem> {
    return this.#found === null ? [] : [...this.#found.problems, ...this.#found.paused]
  }

  /** Why a previously mirrored topic is no longer mirrored. Null if it still is. */
  whyNotMirrored(source: string): string | null {
    if (this.find(source) !== undefined) return null
    const foreign = this.#found?.claims.leftOut.find(({ topic }) => topic.source === source)
    if (foreign !== undefined) return this.#describeForeign(foreign)
    return this.blocked.find(({ topic }) => topic === source)?.reason ??
      `the source has no topic ${source} any more, or the mirror may not DESCRIBE it`
  }

  find(source: string): MirroredTopic | undefined {
    return this.#mirrored.bySource.get(source)
  }

  /** Whether the flow would refill this target topic if it were recreated. */
  isRefilled(target: string): boolean {
    const { controlLog, flow } = this.#options
    return this.list.some((topic) => topic.target === target && isRefilled(flow, controlLog.cached(), topic))
  }

  #describeForeign(foreign: ForeignTopic): string {
    return describeLeftOut(this.#options.config, this.#options.flow, [foreign]).message
  }

  /** Checks whose the topic is that a record of `source` goes to, and creates or grows it. Returns why it is unusable, or null. */
  ensureRouted(
    target: string,
    source: string,
    sourcePartitions: number
  ): Effect.Effect<{ readonly message: string } | null, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { clusters, controlLog, flow } = this.#options
      const topic = this.#all.bySource.get(source)
      this.#routedFrom.set(target, source)
      const existing = (yield* findTopics(clusters.target, [target])).get(target)
      const partitions = countNeededPartitions(
        flow,
        controlLog.cached(),
        { target, partitions: sourcePartitions },
        existing?.partitions.length ?? 0
      )
      if (existing === undefined) return yield* this.targets.ensure(target, partitions)
      const route = { source, sourceId: topic?.sourceId ?? "", target, partitions: sourcePartitions }
      const claims = yield* claimTopics({ ...this.#options, isFirst: false }, [route], new Map([[target, existing]]))
      yield* controlLog.write(claims.records)
      const [claimed] = claims.writable
      const [foreign] = claims.leftOut
      if (foreign !== undefined) return { message: this.#describeForeign(foreign) }
      if (claimed === undefined) return { message: claims.undecided.map(({ reason }) => reason).join() }
      if (suitsUse("partitions", claimed)) return yield* this.targets.ensure(target, partitions)
      this.targets.learn(existing)
      const message =
        `others use ${target} on "${flow.target}", so the flow does not add partitions to it. Add them yourself, if its producers can accept that`
      return existing.partitions.length < partitions ? { message } : null
    })
  }

  /** Stores that a user's transform sends records of `source` to `target`, unless that is known. */
  storeRoute(target: string, source: string): Effect.Effect<void, WireError> {
    const { controlLog } = this.#options
    const topic = this.#all.bySource.get(source)
    if (topic === undefined || listTargetNames(topic).includes(target)) return Effect.void
    const changes = planChosenRoute(controlLog.cached(), source, target)
    if (changes.length === 0) return Effect.void
    // Without the id, a deletion before the next refresh would go unnoticed.
    const found = new Map([[target, { name: target, id: this.targets.idOf(target) }]])
    const route = { target, sourceId: topic.sourceId, kind: "routed" } as const
    const { entries } = compareTargetIds([route], found, controlLog.cached())
    return controlLog.write([...changes, ...entries])
  }

  /** Stores the partition count by which keys are about to be placed in `target`, unless that is known. */
  storePartitionCount(target: string, partitioner: KeyPartitioner): Effect.Effect<void, WireError> {
    const { controlLog, log } = this.#options
    const [copy, count] = [{ name: target, id: this.targets.idOf(target) }, this.targets.partitionsOf(target)]
    const changes = planPartitionCount(controlLog.cached(), copy, partitioner, count)
    if (changes.length === 0) return Effect.void
    const before = listPartitionCounts(controlLog.cached(), copy).at(-1)
    if (before !== undefined) {
      const message = `topic ${target} has grown from ${before} to ${count} partitions, ` +
        "so a key's new records may go to another partition than its older ones. To have each key in one partition, delete the topic, which the flow then refills"
      log("warn", message, { kind: "keys have moved to other partitions", subject: target })
    }
    return controlLog.write(changes)
  }

  #sourcesOf(target: string): ReadonlyArray<string> {
    this.#sources ??= sourcesByTarget(this.#all.list)
    const source = this.#all.byTarget.get(target)?.source ?? this.#routedFrom.get(target)
    return this.#sources.get(target) ?? (source === undefined ? [] : [source])
  }

  /** The target topic's name in metrics. It is the one before routing, which no two source topics share. */
  targetOf(source: string): string {
    const topic = this.find(source) ?? this.#all.bySource.get(source)
    return topic === undefined ? source : nameBeforeRouting(topic)
  }

  /** Resolves the target topic by the source topic's name and id. */
  resolveTarget(source: string, id: string): TargetTopicLookup {
    const now = this.#all.bySource.get(source)
    if (now !== undefined && !wasRecreated(id, now.sourceId)) return { ok: true, ...now }
    // Records that were fetched before their topic was deleted still go to its target topic.
    const { controlLog, flow, naming } = this.#options
    const known = readIdentities(controlLog.cached()).get(source)?.get(id)
    if (known !== undefined) {
      return { ok: true, ...applyRouting(flow, { target: naming.targetName(source) + known.suffix }) }
    }
    const paused = this.#found?.paused.find(({ topic }) => topic === source)
    return {
      ok: false,
      reason: paused?.reason ?? `topic ${source} was created on the source after the last topic refresh`
    }
  }

  /** The refresh at start-up. It is shown in /status, because new topics can take seconds to get leaders. */
  get firstRefresh(): Effect.Effect<boolean, WireError> {
    const { flow, state } = this.#options
    return Effect.suspend(() => {
      const message = `discovering source topics and creating them on "${flow.target}"`
      state.problems.report(START, [makeFinding("flow-blocked", aboutFlow(flow.name), message)])
      return Effect.ensuring(this.refresh, Effect.sync(() => state.problems.report(START, [])))
    })
  }

  /** Refreshes the topics. Returns true if the subscription must change. */
  get refresh(): Effect.Effect<boolean, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { controlLog, onSelected, state } = this.#options
      const found = yield* refreshTopics({
        ...this.#options,
        isFirst: this.#found === null,
        creation: this.#creation,
        onMapping: (all) => {
          this.#all = new TopicIndex(all)
          this.#sources = null
        }
      })
      const { claims, onSource, onTarget, paused, problems, topics } = found
      // A lane checks again whose a topic is before it writes to one that is not known.
      for (const topic of onTarget.values()) this.targets.learn(topic)
      for (const target of claims.unwritable) this.targets.forget(target)
      yield* controlLog.write(migrateZeroIdRecords(controlLog.cached(), topics))
      const matching = topics.length + problems.length + paused.length + claims.leftOut.length
      yield* onSelected({ topics, onSource, onTarget, matching, claims })

      const before = this.#mirrored.bySource
      this.#reportChanges(found, before)
      this.#reportAdoption(found)
      this.#found = found
      this.#mirrored = new TopicIndex(topics)
      state.updateTopicIds(topics)
      const hasOtherNames = topics.length !== before.size || topics.some(({ source }) => !before.has(source))
      if (hasOtherNames || topics.some((topic) => !isSameMapping(topic, before.get(topic.source)))) {
        this.changed.notify()
      }
      return hasOtherNames
    })
  }

  #reportAdoption({ topics, withheld }: RefreshResult): void {
    const { config, controlLog, flow, state } = this.#options
    const adopted = topics.map(({ source }) => source)
      .filter((topic) => isAdopted(controlLog.cached(), topic) && isApplicationTopic(flow, topic))
    const message = `new on "${flow.source}", and mirrored to "${flow.target}": ${adopted.join(", ")}`
    state.problems.report(ADOPTION, [
      ...adopted.length === 0 ? [] : [makeFinding("task-note", aboutFlow(flow.name), message)],
      ...withheld.map((one) => describeWithheld(config.path, flow, one))
    ])
  }

  #reportAdded(added: ReadonlyArray<MirroredTopic>): void {
    const { flow, log } = this.#options
    const summarize = added.length > MAX_LOGGED_TOPICS
    for (const { partitions, source, target } of added) {
      log(
        summarize ? "debug" : "info",
        `topic ${source} is mirrored to ${target} (${pluralize(partitions, "partition")})`
      )
    }
    if (!summarize) return
    const partitions = pluralize(added.reduce((sum, topic) => sum + topic.partitions, 0), "partition")
    const names = listFirst(added.map((topic) => topic.source), MAX_LOGGED_TOPICS)
    log("info", `${added.length} topics (${partitions}) are mirrored to "${flow.target}": ${names}`)
  }

  #reportChanges(found: RefreshResult, before: ReadonlyMap<string, MirroredTopic>): void {
    const { flow, log, onForget, state } = this.#options
    const { problems } = state
    for (const finding of describeExamined(flow, found.claims)) log("warn", describeForLog(finding))
    for (const { reason, topic } of found.recreated) problems.announce("a topic was recreated", "warn", topic, reason)
    const toFinding = ({ code = "topic-left-out", reason, topic }: TopicProblem) =>
      makeFinding(code, aboutTopic(topic), `topic ${topic} is not mirrored: ${reason}`)
    const uncoded = found.problems.filter(({ code }) => code === undefined)
    problems.report(LEFT_OUT, [...uncoded, ...found.leftOut].map(toFinding))
    const coded = [
      ...found.paused.map(({ reason, topic }) => makeFinding("source-recreated", aboutTopic(topic), reason)),
      ...found.problems.filter(({ code }) => code !== undefined).map(toFinding)
    ]
    problems.report(UNMIRRORED, coded.map((one) => ({ ...one, id: one.message, cause: { task: BLOCKED_TOPICS.name } })))
    this.#reportAdded(found.topics.filter((topic) => !before.has(topic.source)))
    for (const topic of found.topics) {
      const previous = before.get(topic.source)
      if (previous === undefined) continue
      if (wasRecreated(previous.sourceId, topic.sourceId)) onForget(previous)
      else if (previous.partitions < topic.partitions) {
        log("info", `topic ${topic.source} has grown from ${previous.partitions} to ${topic.partitions} partitions`)
      }
    }
    const now = new Set(found.topics.map((topic) => topic.source))
    for (const [name, topic] of before) {
      if (now.has(name)) continue
      onForget(topic)
      this.targets.forget(topic.target)
      if (!found.onSource.has(name)) {
        problems.announce(
          "the source stopped listing a topic",
          "info",
          name,
          `topic ${name} no longer exists on the source, or the mirror may not DESCRIBE it; ${topic.target} is kept unless sync.topic.deletes is on`
        )
      }
    }
    const unmirrored = [...found.problems, ...found.paused]
    const blocked = unmirrored.map(({ reason, topic }) => `${topic}: ${reason}`)
    const message = `${pluralize(blocked.length, "topic")} cannot be mirrored: ${
      listFirst(blocked, MAX_STATUS_TOPICS, "; ")
    }`
    const topics = unmirrored.map(({ topic }) => topic)
    const finding = makeFinding("flow-blocked", aboutFlow(flow.name), message, { topics })
    problems.report(BLOCKED_TOPICS, blocked.length === 0 ? [] : [finding])
  }
}
