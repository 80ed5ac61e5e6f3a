/**
 * Creates the target topics that lanes write to: mirrored, routed and dead-letter topics. Recreates them if they are
 * deleted.
 */
import { Effect } from "effect"
import { keyPartitionerOf } from "../config/partitioning.ts"
import { isUserCode } from "../config/transforms.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { BrokerError, type WireError } from "../kafka/wire/errors.ts"
import { INVALID_TOPIC_EXCEPTION } from "../kafka/wire/protocol/errorCodes.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import type { Output } from "../mirror/copy/copyUnit.ts"
import { type DeadLetters, encodeDeadLetters } from "../mirror/copy/deadLetters.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { findReplay } from "../flow/state/replays.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { FlowTopics } from "./flowTopics.ts"
import { makeTargetTopics, type TargetTopics } from "./targetTopics.ts"
import type { Log } from "../util/log.ts"
import { offsetModeOf } from "../config/offsetMode.ts"

export interface OutputTopicsOptions {
  readonly flow: ResolvedFlow
  readonly targetAdmin: Cluster
  readonly topics: Pick<
    FlowTopics,
    "deadLetterHooks" | "ensureRouted" | "find" | "isRefilled" | "storePartitionCount" | "storeRoute" | "targets"
  >
  /** Stops a lane whose topic was promoted while the process was frozen. Fencing does not keep it from creating a topic. */
  readonly beforeCreation: Effect.Effect<void>
  readonly log: Log
}

export class OutputTopics {
  readonly #options: OutputTopicsOptions
  /** For the dead-letter topic, which has its own replication factor. */
  readonly #deadLetterTopics: TargetTopics | null
  /** Topics that have disappeared from the target. */
  readonly #lost = new Set<string>()
  /** The names that the target has rejected as invalid. Unlike a denial or a quota, that does not pass. */
  readonly invalid = new Set<string>()

  constructor(options: OutputTopicsOptions) {
    const { flow, targetAdmin } = options
    this.#options = options
    this.#deadLetterTopics = flow.deadLetter === null
      ? null
      : makeTargetTopics(targetAdmin, flow.deadLetter.replicationFactor, options.topics.deadLetterHooks)
  }

  /** Returns null if the dead-letter topic exists or none is configured. */
  get ensureDeadLetterTopic(): Effect.Effect<BrokerError | null, WireError> {
    const { flow: { deadLetter: settings }, topics: { targets } } = this.#options
    if (settings === null || this.#deadLetterTopics === null) return Effect.succeed(null)
    const ensured = this.#deadLetterTopics.ensure(settings.topic, 1)
    return Effect.flatMap(
      ensured,
      (problem) => problem === null ? targets.ensure(settings.topic, 1) : Effect.succeed(problem)
    )
  }

  /** The same at startup: retries a retriable error for longer, and then fails with it. */
  get ensureDeadLetterTopicAtStart(): Effect.Effect<BrokerError | null, WireError> {
    const ensured = Effect.flatMap(
      this.ensureDeadLetterTopic,
      (problem) => problem !== null && isRetriable(problem) ? Effect.fail(problem) : Effect.succeed(problem)
    )
    return this.#options.targetAdmin.retrying(ensured, { destination: { kind: "controller" } })
  }

  /** Returns why the partition cannot be created, or null. A routed topic gets its source topic's partition count. */
  ensure(topic: string, sourceTopic: string, partition: number): Effect.Effect<string | null, WireError> {
    const { flow, topics } = this.#options
    if (topic === flow.deadLetter?.topic) return this.#ensurePartition(topic, sourceTopic, partition)
    const partitioner = keyPartitionerOf(flow)
    // Keys can be placed in a topic with any number of partitions.
    const ensured = this.#ensurePartition(topic, sourceTopic, partitioner === null ? partition : 0)
    const hasUserCode = flow.transforms.some(isUserCode)
    if (partitioner === null && !hasUserCode) return ensured
    const store = () =>
      Effect.andThen(
        partitioner === null ? Effect.void : topics.storePartitionCount(topic, partitioner),
        hasUserCode ? topics.storeRoute(topic, sourceTopic) : Effect.void
      )
    return Effect.tap(ensured, (problem) => problem === null ? store() : Effect.void)
  }

  #ensurePartition(topic: string, sourceTopic: string, partition: number): Effect.Effect<string | null, WireError> {
    const { beforeCreation, flow, topics } = this.#options
    const known = topics.targets.partitionsOf(topic)
    if (known > partition) return Effect.succeed(null)
    const source = topics.find(sourceTopic)
    // sync.topic.deletes deleted it with its source topic. A late record must not recreate it.
    if (this.#lost.has(topic) && source === undefined) {
      return Effect.succeed(`it was deleted, and its source topic ${sourceTopic} is not mirrored any more`)
    }
    const ensured = topic === flow.deadLetter?.topic
      ? this.ensureDeadLetterTopic
      : topics.ensureRouted(topic, sourceTopic, Math.max(partition + 1, source?.partitions ?? 1))
    return Effect.map(Effect.andThen(beforeCreation, ensured), (problem) => {
      if (problem === null) this.#lost.delete(topic)
      if (problem instanceof BrokerError && problem.code === INVALID_TOPIC_EXCEPTION) this.invalid.add(topic)
      return problem?.message ?? null
    })
  }

  /** Called when the target reports that the topic or one of its partitions is unknown. */
  onMissing(topic: string): void {
    const { flow, log, topics } = this.#options
    if (!this.#lost.has(topic)) {
      log(
        "warn",
        `topic ${topic} or some of its partitions no longer exist on the target. They will be recreated, ${
          offsetModeOf(flow).resumesFromTarget || topics.isRefilled(topic)
            ? "and mirrored again"
            : "but only onceover replay mirrors their records again"
        }`,
        { kind: "a target topic was missing", subject: topic }
      )
    }
    this.#lost.add(topic)
    topics.targets.forget(topic)
    this.#deadLetterTopics?.forget(topic)
  }

  /** Builds a lane's dead-letter records. Null without a dead-letter topic. */
  deadLetterBuilder(lane: number, recordsAtStart: ControlRecords): ((letters: DeadLetters) => Output) | null {
    const { flow: { deadLetter: settings, name }, topics } = this.#options
    if (settings === null) return null
    return (letters) => {
      const { record: { partition }, sourceTopic: topic, sourceTopicId: fetchedId } = letters[0]
      const topicId = isTopicId(fetchedId) ? fetchedId : topics.find(topic)?.sourceId ?? ""
      return encodeDeadLetters(letters, {
        ...settings,
        flow: name,
        lane,
        sourceTopicId: topicId,
        generation: findReplay(recordsAtStart, { topic, topicId, partition })?.generation ?? 0,
        partitions: Math.max(1, topics.targets.partitionsOf(settings.topic))
      })
    }
  }
}
