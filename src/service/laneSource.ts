/** Creates a lane's source for the flow's group.protocol, and routes its events to the log and the metrics. */
import { Effect, type Scope } from "effect"
import { groupOffsetReset } from "../config/flowStart.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { GapError } from "../kafka/group/errors.ts"
import type { GroupError } from "../kafka/group/consumer.ts"
import type { ResolveGap, StartAt } from "../kafka/group/consumerState.ts"
import type { FlowMetrics } from "../metrics/flowMetrics.ts"
import type { ShareEvent } from "../share/consumer.ts"
import type { ShareError } from "../share/errors.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { pluralize } from "../util/plural.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { format } from "../util/offsetRanges.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import {
  type ClientConfig,
  type ClientSettings,
  parseClientConfig,
  type SettingsError
} from "../kafka/wire/settings.ts"
import type { Source } from "../mirror/sources/delivery.ts"
import type { TransactionBudget } from "../mirror/transactionBudget.ts"
import { laneBufferBytes } from "../mirror/transactionSizer.ts"
import type { Log } from "../util/log.ts"
import type { Assignments } from "../mirror/sources/assignments.ts"
import { makeGroupSource } from "../mirror/sources/groupSource.ts"
import { makeShareSource } from "../mirror/sources/shareSource.ts"
import type { MemberPreferences, RebalanceProtocol } from "../kafka/group/membership/protocol.ts"
import { bufferBytesOf, fetchBytesOf, type MemoryShare } from "../util/memoryBudget.ts"
import type { OnFetchError } from "../mirror/laneReporter.ts"

export type LaneSourceError = ShareError | GroupError | WireError | SettingsError

export interface LaneMember extends Required<MemberPreferences> {
  /** Unique in the process. */
  readonly name: string
  readonly protocol: RebalanceProtocol | "share"
}

export interface LaneSourceOptions {
  readonly cluster: Cluster
  readonly settings: ClientSettings
  readonly flow: ResolvedFlow
  readonly member: LaneMember
  readonly topics: ReadonlyArray<string>
  readonly deliveryLimit: number
  readonly metrics: FlowMetrics
  readonly memory: MemoryShare
  /** Share mode: limits what the lane acquires while the target is slow. */
  readonly budget?: TransactionBudget | undefined
  /** Share mode: limits what the lane acquires while its transforms are slow. */
  readonly recordLimit?: (() => number | null) | undefined
  /** Consumer mode: counts the partitions assigned to all lanes of the flow. */
  readonly assignments: Assignments
  readonly log: Log
  /** Share mode: the log level for records that are redelivered after a lost session or a leader change. */
  readonly redeliveryLevel: () => "info" | "warn"
  /** Reports why a partition cannot be fetched, or null when it recovers. */
  readonly onStall: OnFetchError
  /** Consumer mode: start offsets that override the group's committed offsets. */
  readonly startAt?: StartAt
  readonly withoutLedger: boolean
  /** Consumer mode. */
  readonly resolveGap: ResolveGap
  /** Consumer mode: for a binding that keeps state for each partition. It reports every gap, and the flow continues. */
  readonly listener?: {
    readonly onForget: (partitions: ReadonlyArray<TopicPartition>) => void
    readonly onGap: (gap: GapError) => void
  } | undefined
}

const MAX_WAIT_MS = 500
/** A larger poll uses more memory and is no faster. */
const MAX_POLL_BYTES = 8 * 1024 * 1024

/** Under max.bytes.per.second a lane reads only a second ahead, or one topic's records would delay the others. */
const bufferBytes = (flow: ResolvedFlow): number => Math.min(laneBufferBytes(flow), flow.maxBytesPerSecond ?? Infinity)

const reportShareEvent = ({ log, onStall, redeliveryLevel }: LaneSourceOptions) => (event: ShareEvent): void => {
  switch (event.kind) {
    case "joined":
      return log(
        event.again ? "info" : "debug",
        event.again ? "Rejoined the share group" : "Joined the share group"
      )
    case "fenced":
      return log("warn", `The share group fenced this member: ${event.why}`)
    case "assigned":
      return log("debug", `The share group assigned ${pluralize(event.partitions, "partition")}`)
    case "sessionLost":
      return log(
        event.heldLost > 0 ? redeliveryLevel() : "debug",
        `Lost the share session with broker ${event.broker}; ${
          pluralize(event.heldLost, "record")
        } will be redelivered: ${event.why}`
      )
    case "lost":
      return log(
        event.hasMoved === true ? redeliveryLevel() : "warn",
        `${event.topic}-${event.partition}: offsets ${format(event.ranges)} will be redelivered: ${event.why}`,
        {
          kind: event.hasMoved === true
            ? "records were redelivered after a leader change"
            : "records had to be redelivered",
          subject: partitionNameOf(event)
        }
      )
    case "renewed":
      return log("debug", `Renewed the locks of ${pluralize(event.records, "record")} on broker ${event.broker}`)
    case "renewalUnavailable":
      return log(
        "warn",
        `Broker ${event.broker} does not renew acquisition locks (${event.why}). Records are redelivered, and may be duplicated, if writing them takes longer than the lock duration`
      )
    case "partitionProblem":
      return onStall(event.topic, event.partition, event.why, {
        cluster: "source",
        ...event.code !== null && { errorCode: event.code }
      })
    case "partitionRecovered":
      return onStall(event.topic, event.partition, null)
    case "acknowledgementWaits":
      return log(
        "warn",
        `${event.topic}-${event.partition}: the source rejected the acknowledgement of ${
          pluralize(event.records, "mirrored record")
        }; retrying until it succeeds: ${event.why}`,
        { kind: "the source rejected an acknowledgement", subject: partitionNameOf(event) }
      )
    case "acknowledged":
      return
  }
}

const openShareSource = (options: LaneSourceOptions, client: ClientConfig, maxBytes: number) =>
  makeShareSource({
    consumer: {
      cluster: options.cluster,
      groupId: options.flow.groupId,
      memberId: options.member.memberId,
      groupChanged: options.member.groupChanged,
      mayRejoin: options.member.mayRejoin,
      topics: options.topics,
      ...(client.rack === null ? {} : { rack: client.rack }),
      requestTimeoutMs: client.requestTimeoutMs,
      retryBackoffMs: client.retryBackoffMs,
      retryBackoffMaxMs: client.retryBackoffMaxMs,
      maxFetchBytes: () => Math.min(options.budget?.maxFetchBytes() ?? Infinity, fetchBytesOf(options.memory)),
      mode: options.flow.shareAcknowledgementMode,
      closeTimeoutMs: Math.max(1_000, Math.min(10_000, options.flow.shutdownTimeoutMs))
    },
    maxWaitMs: MAX_WAIT_MS,
    maxBytes,
    maxRecords: options.flow.transactionMaxRecords,
    recordLimit: options.recordLimit,
    deliveryLimit: options.deliveryLimit,
    onEvent: reportShareEvent(options)
  })

const openGroupSource = Effect.fnUntraced(
  function*(options: LaneSourceOptions, protocol: RebalanceProtocol, maxBytes: number) {
    const { flow, member, metrics } = options
    const clock = yield* Effect.clockWith(Effect.succeed)
    return yield* makeGroupSource({
      consumer: {
        cluster: options.cluster,
        settings: {
          ...(flow.maxBytesPerSecond === null ? {} : { "fetch.max.bytes": String(maxBytes) }),
          ...options.settings,
          "auto.offset.reset": groupOffsetReset(flow),
          "isolation.level": flow.isolationLevel
        },
        groupId: flow.groupId,
        protocol,
        member,
        ...(options.startAt === undefined ? {} : { startAt: options.startAt }),
        withoutLedger: options.withoutLedger,
        name: member.name,
        commitIntervalMs: flow.offsetCommitIntervalMs,
        maxBufferedBytes: () => Math.min(bufferBytes(flow), bufferBytesOf(options.memory)),
        // Records are produced just before the commit, so a small fetch may wait a fifth of transaction.max.latency.ms
        // (at most 20 ms).
        gatherMs: Math.min(20, flow.transactionMaxLatencyMs / 5),
        refreshTopicsMs: flow.refreshTopicsIntervalMs,
        onAssignment: options.assignments.of(member.name),
        onCommit: metrics.offsetCommit,
        resolveGap: (gap) => {
          // The flow detects a recreated topic by its id when it resolves the target topic.
          if (gap.kind === "recreated") return Effect.succeed(gap.to)
          return options.listener === undefined ? options.resolveGap(gap) : Effect.succeed(null)
        }
      },
      topics: options.topics,
      maxWaitMs: MAX_WAIT_MS,
      maxBytes,
      onForget: (partitions) => {
        options.listener?.onForget(partitions)
        for (const at of partitions) options.onStall(at.topic, at.partition, null)
      },
      onStall: ({ partition, topic }, reason, problem) => {
        if (problem?._tag === "GapError" && options.listener !== undefined) return options.listener.onGap(problem)
        // A problem is the partition's own, while a wait is for the source.
        options.onStall(topic, partition, reason, problem === null ? { cluster: "source" } : {})
      },
      wallMs: () => clock.currentTimeMillisUnsafe()
    })
  }
)

export const makeLaneSource = (
  options: LaneSourceOptions
): Effect.Effect<Source<LaneSourceError>, LaneSourceError, Scope.Scope> => {
  // Half of the lane's buffer per fetch, because one response is in flight while another is buffered.
  const maxBytes = Math.min(MAX_POLL_BYTES, Math.ceil(bufferBytes(options.flow) / 2))
  const { protocol } = options.member
  return protocol === "share"
    ? Effect.flatMap(parseClientConfig(options.settings), (client) => openShareSource(options, client, maxBytes))
    : openGroupSource(options, protocol, maxBytes)
}
