/**
 * Sets the share group's configs on the brokers before the first fetch. Kafka's defaults do not suit a mirror: they skip
 * existing records (share.auto.offset.reset=latest), deliver aborted ones (share.isolation.level=read_uncommitted) and
 * archive a record after five deliveries. Values in consumer.override.share.* take precedence. A config that cannot be
 * changed produces a warning that names the risk, and the caller decides whether the flow may run with it.
 *
 * Every broker must report the changes first: each leader reads its own copy, and one that initializes a share partition
 * with the old share.auto.offset.reset skips records permanently. A broker reports a change slightly before it applies it
 * (BrokerMetadataPublisher), but applies changes in order. So the offset reset is set and awaited first, then the rest.
 */
import { Effect, Result } from "effect"
import {
  type ConfigValues,
  describeBrokerConfigs,
  GROUP_RESOURCE,
  requestConfigs,
  valuesOf
} from "../kafka/admin/describeConfigs.ts"
import type { Cluster, Destination } from "../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../kafka/wire/errors.ts"
import { explainDenial, isDenied } from "../kafka/wire/denied.ts"
import { incrementalAlterConfigs } from "../kafka/wire/messages/incrementalAlterConfigs.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import { poll } from "../kafka/wire/poll.ts"
import * as Code from "../kafka/wire/protocol/errorCodes.ts"
import { formatMs } from "../util/text.ts"

const OPERATION_SET = 0
/** Kafka reads this config once, when it initializes a share partition. */
export const SHARE_OFFSET_RESET_KEY = "share.auto.offset.reset"
export const SHARE_ISOLATION_KEY = "share.isolation.level"
export const RECORD_LOCKS_KEY = "share.partition.max.record.locks"
export const BROKER_RECORD_LOCKS_KEY = "group.share.partition.max.record.locks"
/** The lowest limit that a broker accepts. */
const MIN_RECORD_LOCKS = 100
const LATE_DANGER = "that broker uses the previous value until it receives the change"
/** How often to poll a broker that does not report a change yet. */
const POLL_INTERVAL_MS = 20

export interface GroupConfigChange {
  readonly key: string
  /** null if the brokers do not report the config. */
  readonly from: string | null
  readonly to: string
}
export interface GroupConfigWarning {
  readonly key: string
  readonly wanted: string
  readonly current: string | null
  /** The broker's error message, or another reason why the config is not set. */
  readonly why: string
  /** The risk of running without the wanted value. */
  readonly danger: string
}
export interface ShareGroupConfigResult {
  readonly changes: ReadonlyArray<GroupConfigChange>
  readonly warnings: ReadonlyArray<GroupConfigWarning>
  /** The effective configs (in validate mode, what they would be). Empty if the brokers do not report them. */
  readonly values: ReadonlyMap<string, string>
}

export interface ShareGroupConfigOptions {
  readonly cluster: Cluster
  readonly groupId: string
  /** consumer.override.share.* without the `consumer.override.` prefix. Keys that are not group configs are ignored. */
  readonly overrides?: Readonly<Record<string, string>>
  /** "validate" only checks that the brokers would accept the changes (the `check` command). Default "apply". */
  readonly mode?: "apply" | "validate"
  /** How long to wait for every broker to report the changes. Default 15000. */
  readonly timeoutMs?: number
}

interface RequiredConfig {
  readonly key: string
  /** A value, or the name of the broker config that holds the maximum. */
  readonly wanted: string | { readonly highestOf: string }
  readonly danger: string
  /** Only an optimization: no warning if the brokers do not support it or reject it. */
  readonly isOptional?: true
  /** Kafka 4.2 lacks the group config. There, a broker config applies to all groups, or the wanted behavior is the only one. */
  readonly inKafka42?: { readonly brokerKey: string; readonly wanted: number } | "always"
}

const REQUIRED_CONFIGS: ReadonlyArray<RequiredConfig> = [
  {
    key: SHARE_OFFSET_RESET_KEY,
    wanted: "earliest",
    danger: "records that were on the source before the group started may never be mirrored"
  },
  { key: SHARE_ISOLATION_KEY, wanted: "read_committed", danger: "records of aborted transactions are mirrored" },
  {
    key: "share.delivery.count.limit",
    wanted: { highestOf: "group.share.max.delivery.count.limit" },
    danger: "the brokers archive a record after fewer failed deliveries, and then it is not mirrored",
    inKafka42: { brokerKey: "group.share.delivery.count.limit", wanted: 10 }
  },
  {
    key: RECORD_LOCKS_KEY,
    wanted: { highestOf: "group.share.max.partition.max.record.locks" },
    danger: "fewer records per partition can be in flight, which limits throughput",
    inKafka42: { brokerKey: BROKER_RECORD_LOCKS_KEY, wanted: 4_000 }
  },
  {
    key: "share.renew.acknowledge.enable",
    wanted: "true",
    danger:
      "locks cannot be renewed, so a target slower than the lock duration causes duplicates and uses up delivery attempts",
    inKafka42: "always"
  },
  {
    // Kafka 4.4 computes assignments once a second by default. A new group needs two rounds: its first assignment is
    // empty because its share partitions are not initialized yet.
    key: "share.assignment.interval.ms",
    wanted: "0",
    danger: "a new member gets its partitions a second later",
    isOptional: true
  }
]

/** Sets the group configs that a mirror needs. Fails only if no broker responds. */
export const prepareGroup = Effect.fnUntraced(
  function*(options: ShareGroupConfigOptions): Effect.fn.Return<ShareGroupConfigResult, WireError> {
    const { cluster, groupId } = options
    const described = yield* describe(cluster, { kind: "any" }, groupId)
    if (!described.ok) {
      return {
        changes: [],
        values: new Map(),
        warnings: REQUIRED_CONFIGS.filter(({ isOptional }) => isOptional !== true)
          .map((n) => ({
            key: n.key,
            wanted: options.overrides?.[n.key] ??
              (typeof n.wanted === "string" ? n.wanted : formatWanted(BEYOND_ANY_LIMIT)),
            current: null,
            why: described.why,
            danger: n.danger
          }))
      }
    }
    const brokerValues = yield* readBrokerConfigs(cluster)
    const wanted = resolveWantedValues(options, described.values, brokerValues)
      .filter(({ isOptional, key }) => !isOptional || described.values.has(key))
    const changes: Array<GroupConfigChange> = []
    const warnings: Array<GroupConfigWarning> = []
    const others = wanted.filter(({ key, value }) =>
      key !== SHARE_OFFSET_RESET_KEY && (described.values.get(key) ?? value) !== value
    )
    let isBatchApplied: boolean | null = null
    for (const { danger, isOptional, key, value } of wanted) {
      const current = described.values.get(key) ?? null
      const isReset = key === SHARE_OFFSET_RESET_KEY
      const warn = (why: string) => warnings.push({ key, wanted: formatWanted(value), current, why, danger })
      if (current === value) {
        // The value is already correct, but another process may have just set it. Wait until every broker has it.
        if (isReset || key === SHARE_ISOLATION_KEY) {
          warnings.push(...yield* awaitPropagation(options, [{ key, from: null, to: current }], danger))
        }
        continue
      }
      if (current === null) {
        // Some brokers report only the configs that are set, so a missing one may still be accepted.
        const isAccepted = value !== BEYOND_ANY_LIMIT && (yield* set(options, [{ key, value }])).code === Code.NONE
        if (isAccepted) changes.push({ key, from: null, to: value })
        else warnings.push(...describeUnsupported({ key, wanted: formatWanted(value), danger }, brokerValues))
        continue
      }
      // One request for all configs saves controller round trips. One rejected config fails it entirely; then each is set
      // separately.
      if (!isReset) isBatchApplied ??= (yield* set(options, others)).code === Code.NONE
      const outcome = isBatchApplied === true ? { ok: true, value } as const : yield* setOrClamp(options, key, value)
      if (!outcome.ok) {
        if (!isOptional) warn(outcome.why)
      } else if (outcome.value !== current) {
        changes.push({ key, from: current, to: outcome.value })
        if (isReset) warnings.push(...yield* awaitPropagation(options, changes, danger))
      }
    }
    const late = changes.filter(({ from, key }) => key !== SHARE_OFFSET_RESET_KEY && from !== null)
    warnings.push(...yield* awaitPropagation(options, late, LATE_DANGER))
    return {
      changes,
      warnings,
      values: new Map([...described.values, ...changes.map(({ key, to }) => [key, to] as const)])
    }
  }
)

/** Whether the group may deliver the records of aborted transactions, although it should not. */
export const allowsAborted = ({ key, wanted }: GroupConfigWarning): boolean =>
  key === SHARE_ISOLATION_KEY && wanted === "read_committed"

/** Why `prepareGroup` could not confirm read_committed, or null if it could. Changes nothing. */
export const whyNotReadCommitted = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string) {
    const described = yield* describe(cluster, { kind: "any" }, groupId)
    if (!described.ok) return { message: described.why, isDenied: described.isDenied === true }
    const wanted = { key: SHARE_ISOLATION_KEY, value: "read_committed" }
    if (described.values.get(wanted.key) === wanted.value) return null
    const { code, why } = yield* set({ cluster, groupId, mode: "validate" }, [wanted])
    return code === Code.NONE ? null : { message: why, isDenied: code === Code.GROUP_AUTHORIZATION_FAILED }
  }
)

interface WantedConfig {
  readonly key: string
  readonly value: string
  readonly danger: string
  readonly isOptional: boolean
}

/** The warning for a group config that the brokers do not have, unless they behave as wanted without it. */
const describeUnsupported = (
  about: Pick<GroupConfigWarning, "danger" | "key" | "wanted">,
  brokerValues: ConfigValues | null
): ReadonlyArray<GroupConfigWarning> => {
  const { inKafka42, wanted: usual } = REQUIRED_CONFIGS.find(({ key }) => key === about.key) ?? {}
  if (inKafka42 === "always" && about.wanted === usual) return []
  if (typeof inKafka42 !== "object") return [{ ...about, current: null, why: "the brokers do not support this config" }]
  const current = brokerValues?.get(inKafka42.brokerKey) ?? null
  const wanted = Number(about.wanted) || inKafka42.wanted
  const why = `the brokers do not support this config, so set ${inKafka42.brokerKey} on them`
  if (current === null) return [{ ...about, current, why }]
  return Number(current) >= wanted ? [] : [{ ...about, wanted: String(wanted), current, why }]
}

const resolveWantedValues = (
  options: ShareGroupConfigOptions,
  current: ConfigValues,
  highest: ConfigValues | null
): ReadonlyArray<WantedConfig> => {
  const overrides = new Map(Object.entries(options.overrides ?? {}))
  const wanted: Array<WantedConfig> = []
  for (const { danger, isOptional, key, wanted: usual } of REQUIRED_CONFIGS) {
    const pinned = overrides.get(key)
    const value = pinned ?? (typeof usual === "string" ? usual : highest?.get(usual.highestOf) ?? BEYOND_ANY_LIMIT)
    // A value that the user configured is never optional.
    wanted.push({ key, value, danger, isOptional: isOptional === true && pinned === undefined })
    overrides.delete(key)
  }
  for (const [key, value] of overrides) {
    if (current.has(key)) wanted.push({ key, value, danger: "the configured value has no effect", isOptional: false })
  }
  return wanted
}

/** Requested when the brokers' maximum is unknown, to learn it: the broker rejects this value and names the allowed range. */
const BEYOND_ANY_LIMIT = "2147483647"
const formatWanted = (value: string): string => value === BEYOND_ANY_LIMIT ? "the brokers' maximum" : value
/** "share.delivery.count.limit must be in the range 2 to 10 inclusive." (Kafka 4.4.0, GroupConfig) */
const RANGE_PATTERN = /range (\d+) to (\d+)/

/** Reads the brokers' limits for share groups. Null if they are unknown. */
const readBrokerConfigs = (cluster: Cluster): Effect.Effect<ConfigValues | null> => {
  const keys = REQUIRED_CONFIGS.flatMap(({ inKafka42, wanted }) => [
    ...typeof wanted === "string" ? [] : [wanted.highestOf],
    ...typeof inKafka42 === "object" ? [inKafka42.brokerKey] : []
  ])
  return Effect.orElseSucceed(describeBrokerConfigs(cluster, keys), () => null)
}

type Outcome<A> = ({ readonly ok: true } & A) | {
  readonly ok: false
  readonly why: string
  readonly isDenied?: boolean
}
type DescribeResult = Outcome<{ readonly values: ConfigValues }>

const describe = (cluster: Cluster, to: Destination, groupId: string): Effect.Effect<DescribeResult, WireError> =>
  cluster.retrying(Effect.gen(function*() {
    const configs = yield* requestConfigs(cluster, to, { kind: "group", name: groupId })
    if (Result.isSuccess(configs)) return { ok: true, values: valuesOf(configs.success) } as const
    const error = explainDenial(cluster, configs.failure)
    if (isRetriable(error)) return yield* error
    return { ok: false, why: error.message, isDenied: isDenied(error) } as const
  }))

/** The group's limit of record locks in a partition, or the lowest possible one if the brokers do not report it. */
export const readRecordLocks = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string): Effect.fn.Return<number, WireError> {
    const described = yield* describe(cluster, { kind: "any" }, groupId)
    const ofGroup = described.ok ? described.values.get(RECORD_LOCKS_KEY) : undefined
    return Number(ofGroup ?? (yield* readBrokerConfigs(cluster))?.get(BROKER_RECORD_LOCKS_KEY) ?? MIN_RECORD_LOCKS)
  }
)

type SetOutcome = Outcome<{ readonly value: string }>

/** Sets one config. For `BEYOND_ANY_LIMIT`, retries with the maximum that the broker's error names. */
const setOrClamp = Effect.fnUntraced(
  function*(options: ShareGroupConfigOptions, key: string, value: string): Effect.fn.Return<SetOutcome, WireError> {
    const first = yield* set(options, [{ key, value }])
    if (first.code === Code.NONE) return { ok: true, value }
    const range = first.code === Code.INVALID_CONFIG && value === BEYOND_ANY_LIMIT
      ? RANGE_PATTERN.exec(first.why)
      : null
    if (range === null) return { ok: false, why: first.why }
    const highest = range[2] as string
    const second = yield* set(options, [{ key, value: highest }])
    return second.code === Code.NONE ? { ok: true, value: highest } : { ok: false, why: second.why }
  }
)

const set = (
  { cluster, groupId, mode }: ShareGroupConfigOptions,
  values: ReadonlyArray<{ readonly key: string; readonly value: string }>
) =>
  cluster.retrying(Effect.gen(function*() {
    const response = yield* cluster.request({ kind: "any" }, incrementalAlterConfigs, {
      resources: [{
        resourceType: GROUP_RESOURCE,
        resourceName: groupId,
        configs: values.map(({ key, value }) => ({ name: key, configOperation: OPERATION_SET, value }))
      }],
      validateOnly: mode === "validate"
    })
    const code = response.responses[0]?.errorCode ?? Code.UNKNOWN_SERVER_ERROR
    const error = explainDenial(
      cluster,
      brokerError(
        "IncrementalAlterConfigs",
        code,
        `${values.map(({ key }) => key).join(", ")} of group ${groupId}`,
        response.responses[0]?.errorMessage ?? null
      )
    )
    if (isRetriable(error)) return yield* error
    return { code, why: error.message }
  }))

/** Waits until every reachable broker reports the new values. Returns a warning per change if the wait times out. */
const awaitPropagation = Effect.fnUntraced(
  function*(
    { cluster, groupId, mode, timeoutMs = 15_000 }: ShareGroupConfigOptions,
    changes: ReadonlyArray<GroupConfigChange>,
    danger: string
  ): Effect.fn.Return<ReadonlyArray<GroupConfigWarning>, WireError> {
    if (changes.length === 0 || mode === "validate") return []
    const waiting = new Set((yield* cluster.brokers).map((b) => b.id))
    const checkBrokers = Effect.gen(function*() {
      for (const id of waiting) {
        const described = yield* Effect.result(describe(cluster, { kind: "broker", id }, groupId))
        // A broker that is down loads the new configs when it starts.
        const values = Result.isSuccess(described) && described.success.ok ? described.success.values : null
        if (values === null || changes.every((c) => values.get(c.key) === c.to)) waiting.delete(id)
      }
    })
    yield* poll(checkBrokers, { intervalMs: POLL_INTERVAL_MS, timeoutMs, until: () => waiting.size === 0 })
    const why = `it was set, but broker ${[...waiting].join(", ")} does not report it after ${formatMs(timeoutMs)}`
    return waiting.size === 0
      ? []
      : changes.map(({ key, to, from }) => ({ key, wanted: to, current: from, why, danger }))
  }
)
