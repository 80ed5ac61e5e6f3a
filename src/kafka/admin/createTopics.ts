/**
 * Creates topics and adds partitions. Every CreateTopics request is built here.
 *
 * - A new topic does not inherit weak durability from the cluster: it has three replicas if there are that many brokers, unclean
 *   leader election is off, and from three replicas on `min.insync.replicas` is at least 2. A higher cluster default is kept.
 * - A config that the cluster rejects is left out and reported, and the topic is still created. So is one for which the cluster
 *   stores another value. A caller that depends on a config must read it back.
 * - A topic that another client creates at the same time counts as existing.
 */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { explainDenial } from "../wire/denied.ts"
import { createPartitions } from "../wire/messages/createPartitions.ts"
import { createTopics as createTopicsApi } from "../wire/messages/createTopics.ts"
import {
  INVALID_CONFIG,
  INVALID_PARTITIONS,
  INVALID_REPLICATION_FACTOR,
  INVALID_REQUEST,
  LEADER_NOT_AVAILABLE,
  NONE,
  POLICY_VIOLATION,
  TOPIC_ALREADY_EXISTS,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_VERSION
} from "../wire/protocol/errorCodes.ts"
import type { ResponseOf } from "../wire/protocol/schema.ts"
import { nowMs, isRetriable } from "../wire/retry.ts"
import { type ItemResult, matchByName, requestInParts, splitIntoChunks } from "./chunkRequests.ts"
import {
  type ConfigValues,
  describeBrokerConfigs,
  TOPIC_OVERRIDE,
  type TopicConfig,
  valuesOf
} from "./describeConfigs.ts"
import { pluralize } from "../../util/plural.ts"
import { DELETION_CHECK_MS } from "./unknownTopics.ts"
import { isEquivalent } from "./timestampLimits.ts"

export const MIN_ISR = "min.insync.replicas"
export const UNCLEAN_ELECTION = "unclean.leader.election.enable"
export const SAFE_REPLICAS = 3

/** The lowest `min.insync.replicas` that is safe. With two replicas, 2 would stop writes at every broker restart. */
export const safeMinIsr = (replicas: number): number => replicas >= SAFE_REPLICAS ? 2 : 1

export interface TopicSpec {
  readonly name: string
  readonly partitions: number
  /** These take precedence over the durability configs. */
  readonly configs?: ReadonlyArray<TopicConfig>
  /** Set `min.insync.replicas` on the topic even if the cluster's default is safe. */
  readonly pinsMinIsr?: boolean
}

export interface CreateOptions {
  /** -1: the cluster's default, but at least three replicas, or one for each broker. */
  readonly replicas: number
  /** Accept fewer replicas, also than the cluster's default, if the cluster has fewer brokers. */
  readonly orFewer?: boolean
  readonly validateOnly?: boolean
}

export interface CreateResult {
  /** Null if the topic was created, or exists. The error may be retriable. */
  readonly error: BrokerError | null
  /** The topic id (ZERO_UUID before Kafka 2.8) if this call created the topic, otherwise null. */
  readonly id: string | null
  /** The configs that the topic does not get as they were requested, each with the reason. */
  readonly rejected: ReadonlyMap<string, BrokerError>
  /** The configs that are set on the new topic. */
  readonly overrides: ReadonlyArray<TopicConfig>
  /** The new topic's effective configs. Empty before Kafka 2.4 and without the DESCRIBE_CONFIGS ACL. */
  readonly effective: ConfigValues
}

export const DEFAULT_REPLICATION = -1

const CONTROLLER = { kind: "controller" } as const
const TIMEOUT_MS = 30_000
/** Long enough for a controller failover. A quota can take minutes, so the caller retries that later. */
const RETRY_MS = 5_000
const LEADERS_TIMEOUT_MS = 15_000
/** The first CreateTopics version that accepts -1 replicas (KIP-464, Kafka 2.4). */
const DEFAULTS_VERSION = 4
const CONFIG_ERRORS: ReadonlySet<number> = new Set([INVALID_CONFIG, INVALID_REQUEST, POLICY_VIOLATION])

/** Callers treat it like a rejection by a broker's policy. Its message names no request, because no request has failed. */
export class OwnRejection extends BrokerError {
  override get message(): string {
    return this.detail ?? ""
  }
}

export const rejectTopic = (subject: string, detail: string, code = POLICY_VIOLATION): OwnRejection =>
  new OwnRejection({ api: "CreateTopics", code, subject, detail })

interface TopicResponse extends ItemResult {
  readonly name: string
}

interface TopicOutcome<R> {
  readonly error: BrokerError | null
  readonly response?: R | undefined
}

/** Sends requests of a size that the controller accepts, and briefly retries the topics with a retriable error. */
const submit = Effect.fnUntraced(function*<R extends TopicResponse>(
  cluster: Cluster,
  api: string,
  topics: ReadonlyArray<TopicSpec>,
  request: (topics: ReadonlyArray<TopicSpec>) => Effect.Effect<ReadonlyArray<R>, WireError>
): Effect.fn.Return<ReadonlyMap<string, TopicOutcome<R>>, WireError> {
  const outcomes = new Map<string, TopicOutcome<R>>()
  // If a later part fails, a retry must not take the topics of this one for another client's.
  const accepted = new Map<string, R>()
  const sendPart = Effect.fnUntraced(function*(part: ReadonlyArray<TopicSpec>) {
    const responses = yield* request(part)
    for (const response of responses) if (response.errorCode === NONE) accepted.set(response.name, response)
    return matchByName(part.map(({ name }) => name), responses, ({ name }) => name)
  })
  for (const chunk of splitIntoChunks(topics, ({ configs = [], partitions }) => 1 + partitions + configs.length)) {
    let pending = chunk
    let firstResponseMs = Infinity
    const attempt = Effect.gen(function*() {
      const results = yield* requestInParts(pending.filter(({ name }) => !accepted.has(name)), sendPart)
      const responses = new Map(results.filter((result) => result !== undefined).map((result) => [result.name, result]))
      let retriable: BrokerError | undefined
      pending = pending.filter(({ name }) => {
        const response = accepted.get(name) ?? responses.get(name)
        const { errorCode: code = UNKNOWN_SERVER_ERROR, errorMessage: detail = null } = response ?? {}
        const error = code === NONE
          ? null
          : explainDenial(cluster, new BrokerError({ api, code, subject: name, detail }))
        outcomes.set(name, { error, response })
        // A topic that was deleted in the meantime is recreated by the next refresh.
        if (error === null || !isRetriable(error) || code === UNKNOWN_TOPIC_OR_PARTITION) return false
        retriable = error
        return true
      })
      const now = yield* nowMs
      firstResponseMs = Math.min(firstResponseMs, now)
      if (retriable !== undefined && now - firstResponseMs < RETRY_MS) return yield* retriable
    })
    // A quota can mute the connection until the retries time out. The last response is used then.
    yield* Effect.catch(
      cluster.retrying(attempt, { destination: CONTROLLER }),
      (error) => {
        if (error._tag !== "UnsupportedError") return firstResponseMs === Infinity ? Effect.fail(error) : Effect.void
        // A cluster without the API rejects each topic, and the topics that exist can still be used.
        const rejection = { api, code: UNSUPPORTED_VERSION, detail: error.message }
        for (const { name } of chunk) outcomes.set(name, { error: new BrokerError({ ...rejection, subject: name }) })
        return Effect.void
      }
    )
  }
  return outcomes
})

type CreateOutcome = TopicOutcome<ResponseOf<typeof createTopicsApi>["topics"][number]>

const sendCreate = (cluster: Cluster, topics: ReadonlyArray<TopicSpec>, replicas: number, validateOnly: boolean) =>
  submit(
    cluster,
    "CreateTopics",
    topics,
    (chunk) =>
      cluster.request(
        CONTROLLER,
        createTopicsApi,
        {
          topics: chunk.map(({ configs = [], name, partitions }) => ({
            name,
            numPartitions: partitions,
            replicationFactor: replicas,
            assignments: [],
            configs
          })),
          timeoutMs: TIMEOUT_MS,
          validateOnly
        },
        { timeoutMs: 2 * TIMEOUT_MS }
      ).pipe(Effect.map((response) => response.topics))
  )

/** Brokers print a value in their own way, such as 0.5 for 0.50. */
const isSameValue = (a: string, b: string): boolean => {
  const normalize = (value: string): string => value.toLowerCase().replaceAll(" ", "").split(",").sort().join()
  return Number(a) === Number(b) || normalize(a) === normalize(b)
}

/** Some hosted services accept a value outside their limits, and store another one. */
const findAltered = (topic: string, requested: ReadonlyArray<TopicConfig>, effective: ConfigValues) =>
  requested.flatMap(({ name, value }) => {
    const stored = effective.get(name)
    if (value === null || stored === undefined || isSameValue(stored, value) || isEquivalent(name, stored, value)) {
      return []
    }
    return [[name, rejectTopic(topic, `the cluster stores ${name}=${stored} in place of ${value}`)] as const]
  })

/** 25 hours, which every service allows, and none has as its default. */
const PROBE_CONFIG = { name: "retention.ms", value: "90000000" }

/**
 * Some brokers return their defaults for every validation, although a creation would store the requested values. Such a response would
 * seem to replace them all, so it counts as one without configs.
 */
const requestCreate = Effect.fnUntraced(function*(
  cluster: Cluster,
  topics: ReadonlyArray<TopicSpec>,
  replicas: number,
  validateOnly: boolean
): Effect.fn.Return<ReadonlyMap<string, CreateOutcome>, WireError> {
  const showsAltered = ({ configs = [], name }: TopicSpec, results: ReadonlyMap<string, CreateOutcome>): boolean =>
    findAltered(name, configs, valuesOf(results.get(name)?.response?.configs ?? [])).length > 0
  const outcomes = yield* sendCreate(cluster, topics, replicas, validateOnly)
  const suspect = validateOnly ? topics.find((topic) => showsAltered(topic, outcomes)) : undefined
  if (suspect === undefined) return outcomes
  const probe = { ...suspect, configs: [PROBE_CONFIG] }
  const probed = yield* sendCreate(cluster, [probe], replicas, true)
  // A failed probe shows nothing. Another process may have created the topic in the meantime.
  if (probed.get(probe.name)?.error === null && !showsAltered(probe, probed)) return outcomes
  return new Map([...outcomes].map(([name, { error, response }]) => [
    name,
    { error, response: response && { ...response, configs: [] } }
  ]))
})

/**
 * The configs that a topic without overrides has, read by validating the creation of topics that do not exist.
 * Empty before Kafka 2.4, and without CREATE and DESCRIBE_CONFIGS on them. A config's synonyms cannot replace this:
 * they omit defaults in other units, such as log.retention.hours.
 */
export const readTopicDefaults = Effect.fnUntraced(function*(cluster: Cluster, unused: ReadonlyArray<string>) {
  // Several names, as one may be rejected.
  const outcomes = yield* requestCreate(cluster, unused.slice(0, 3).map((name) => ({ name, partitions: 1 })), -1, true)
  return valuesOf([...outcomes.values()].flatMap(({ response }) => response?.configs ?? []))
})

/**
 * Finds the topics for which the cluster would store another value than one of these. A validation of IncrementalAlterConfigs
 * returns no values, so this validates the creation of a similar topic. A prefixed ACL that covers a topic covers that one too.
 */
export const findAlteredValues = Effect.fnUntraced(function*(
  cluster: Cluster,
  configsByTopic: ReadonlyMap<string, ReadonlyArray<TopicConfig>>
): Effect.fn.Return<ReadonlyMap<string, BrokerError>, WireError> {
  const probes = [...configsByTopic].map(([topic, configs], n) => ({
    topic,
    configs,
    name: `${topic.slice(0, 220)}-onceover-probe-${n}`,
    partitions: 1
  }))
  const outcomes = yield* requestCreate(cluster, probes, DEFAULT_REPLICATION, true)
  return new Map(probes.flatMap(({ configs, name, topic }) => {
    const [altered] = findAltered(topic, configs, valuesOf(outcomes.get(name)?.response?.configs ?? []))
    return altered === undefined ? [] : [[topic, altered[1]] as const]
  }))
})

/**
 * What a topic with this many replicas would get from the cluster. `expected` is its replication factor, or -1 if that is unknown.
 * `requested` is the one to send.
 */
const readClusterDefaults = Effect.fnUntraced(
  function*(cluster: Cluster, topics: ReadonlyArray<TopicSpec>, replicas: number) {
    const broker = yield* describeBrokerConfigs(cluster, [MIN_ISR, "default.replication.factor"])
    const minIsr = broker?.get(MIN_ISR)
    const expected = replicas > 0 ? replicas : Number(broker?.get("default.replication.factor") ?? -1)
    const version = yield* cluster.retrying(cluster.negotiate(CONTROLLER, createTopicsApi), { destination: CONTROLLER })
      .pipe(Effect.catchTag("UnsupportedError", () => Effect.succeed(0)))
    if (version < DEFAULTS_VERSION) {
      const requested = expected > 0 ? expected : Math.min(SAFE_REPLICAS, (yield* cluster.brokers).length)
      return { minIsr, expected: requested, requested }
    }
    if (replicas > 0 && minIsr !== undefined) return { minIsr, expected, requested: replicas }
    // A validation returns the controller's defaults, and needs no cluster ACL. Several names, as one may be rejected.
    const samples = topics.slice(0, 3).map(({ name }) => ({ name, partitions: 1 }))
    const outcomes = yield* requestCreate(cluster, samples, replicas, true)
    const sample = outcomes.values().find(({ response }) => (response?.replicationFactor ?? -1) > 0)?.response
    return {
      minIsr: minIsr ?? valuesOf(sample?.configs ?? []).get(MIN_ISR),
      expected: sample?.replicationFactor ?? expected,
      requested: replicas
    }
  }
)

interface Durability {
  /** The replication factor to request. */
  readonly replicas: number
  /** Null if a topic with that many replicas needs no more than one in sync. */
  readonly minIsr: { readonly wanted: number; readonly isDefault: boolean } | null
}

/** What makes a topic durable on this cluster. */
const planDurability = Effect.fnUntraced(function*(
  cluster: Cluster,
  topics: ReadonlyArray<TopicSpec>,
  replicas: number
): Effect.fn.Return<Durability, WireError> {
  if (replicas > 0 && replicas < SAFE_REPLICAS) return { replicas, minIsr: null }
  const { expected, minIsr, requested } = yield* readClusterDefaults(cluster, topics, replicas)
  const [clusterMin, safeMin] = [Number(minIsr ?? 1), safeMinIsr(expected)]
  const wanted = Math.max(clusterMin, safeMin)
  return { replicas: requested, minIsr: safeMin > 1 ? { wanted, isDefault: wanted === clusterMin } : null }
})

const listDurableConfigs = ({ minIsr }: Durability, { pinsMinIsr = false }: TopicSpec): ReadonlyArray<TopicConfig> => [
  { name: UNCLEAN_ELECTION, value: "false" },
  ...minIsr !== null && (pinsMinIsr || !minIsr.isDefault) ? [{ name: MIN_ISR, value: String(minIsr.wanted) }] : []
]

/**
 * KRaft also places replicas on brokers that are down, or were removed without being unregistered. The cluster then accepts a
 * topic that our own min.insync.replicas would keep from accepting any record.
 */
const whyUnwritable = Effect.fnUntraced(function*(cluster: Cluster, { minIsr }: Durability) {
  if (minIsr === null || minIsr.isDefault) return null
  const live = (yield* cluster.retrying(cluster.brokers)).length
  return live >= minIsr.wanted
    ? null
    : `a topic with ${SAFE_REPLICAS} or more replicas needs ${minIsr.wanted} in sync, but "${cluster.name}" has ${
      pluralize(live, "live broker")
    }`
})

interface Draft {
  readonly topic: TopicSpec
  /** The caller's configs and the durability configs. */
  readonly wanted: ReadonlyArray<TopicConfig>
  accepted: ReadonlyArray<TopicConfig>
  readonly rejected: Map<string, BrokerError>
}

/**
 * Finds the configs that the cluster accepts for each topic, by validation only: starts from a set that passes, then
 * adds the others one at a time. Returns the topics that can be created; the others are not rejected for a config.
 */
const dropRejectedConfigs = Effect.fnUntraced(
  function*(cluster: Cluster, drafts: ReadonlyArray<Draft>, replicas: number) {
    const validate = (some: ReadonlyArray<Draft>, configsOf: (draft: Draft) => ReadonlyArray<TopicConfig>) =>
      Effect.map(
        requestCreate(cluster, some.map((draft) => ({ ...draft.topic, configs: configsOf(draft) })), replicas, true),
        (outcomes) => ({ topic }: Draft) => {
          const error = outcomes.get(topic.name)?.error ?? null
          return error !== null && CONFIG_ERRORS.has(error.code) ? error : null
        }
      )
    // The caller's configs come first, because a policy may require one of them.
    const withOwn = yield* validate(drafts, ({ accepted }) => accepted)
    const failed = drafts.filter((draft) => withOwn(draft) !== null)
    const withNone = yield* validate(failed.filter(({ accepted }) => accepted.length > 0), () => [])
    const unfixable = new Set(failed.filter((draft) => draft.accepted.length === 0 || withNone(draft) !== null))
    for (const draft of failed) draft.accepted = []
    const viable = drafts.filter((draft) => !unfixable.has(draft))
    const next = ({ accepted, rejected, wanted }: Draft) =>
      wanted.find((config) => !accepted.includes(config) && !rejected.has(config.name))
    for (;;) {
      const trials = new Map(viable.flatMap((draft) => {
        const config = next(draft)
        return config === undefined ? [] : [[draft, config] as const]
      }))
      if (trials.size === 0) return viable
      const errorOf = yield* validate([...trials.keys()], (draft) => draft.accepted.concat(trials.get(draft) ?? []))
      for (const [draft, config] of trials) {
        const error = errorOf(draft)
        if (error === null) draft.accepted = [...draft.accepted, config]
        else draft.rejected.set(config.name, error)
      }
    }
  }
)

const toResult = ({ accepted, rejected, topic }: Draft, outcome: CreateOutcome | undefined): CreateResult => {
  const described = outcome?.response?.configs ?? []
  const effective = valuesOf(described)
  const stored = described.filter(({ configSource }) => configSource === TOPIC_OVERRIDE)
  return {
    error: outcome?.error?.code === TOPIC_ALREADY_EXISTS ? null : outcome?.error ?? null,
    id: outcome?.error === null ? outcome.response?.topicId ?? null : null,
    rejected: new Map([...rejected, ...findAltered(topic.name, accepted, effective)]),
    overrides: described.length === 0 ? accepted : stored.map(({ name, value }) => ({ name, value })),
    effective
  }
}

const createWith = Effect.fnUntraced(
  function*(cluster: Cluster, topics: ReadonlyArray<TopicSpec>, options: CreateOptions) {
    const durability = yield* planDurability(cluster, topics, options.replicas)
    const { replicas } = durability
    const unwritable = yield* whyUnwritable(cluster, durability)
    const create = (specs: ReadonlyArray<TopicSpec>) =>
      requestCreate(cluster, specs, replicas, options.validateOnly === true || unwritable !== null)
    const drafts = topics.map((topic): Draft => {
      const own = topic.configs ?? []
      const added = listDurableConfigs(durability, topic).filter(({ name }) => !own.some((one) => one.name === name))
      return { topic, wanted: [...own, ...added], accepted: own, rejected: new Map() }
    })
    const first = yield* create(drafts.map(({ topic, wanted }) => ({ ...topic, configs: wanted })))
    const isSuspect = ({ topic }: Draft): boolean => CONFIG_ERRORS.has(first.get(topic.name)?.error?.code ?? NONE)
    for (const draft of drafts) if (!isSuspect(draft)) draft.accepted = draft.wanted
    const viable = yield* dropRejectedConfigs(cluster, drafts.filter(isSuspect), replicas)
    const second = yield* create(viable.map(({ accepted, topic }) => ({ ...topic, configs: accepted })))
    const outcomes = new Map([...first, ...second])
    return drafts.map((draft) => {
      const { name } = draft.topic
      const outcome = outcomes.get(name)
      const isVetoed = unwritable !== null && outcome?.error === null
      const final = isVetoed ? { error: rejectTopic(name, unwritable, INVALID_REPLICATION_FACTOR) } : outcome
      return [name, toResult(draft, final)] as const
    })
  }
)

const countDown = (first: number): ReadonlyArray<number> => Array.from({ length: first }, (_, n) => first - n)

/**
 * The replication factors to try, in order. Only the controller knows how many brokers can take a replica. Metadata lists the `live`
 * ones, but KRaft also places replicas on brokers that are down, and none on those that are cordoned.
 */
const listReplicaCounts = Effect.fnUntraced(
  function*(cluster: Cluster, topics: ReadonlyArray<TopicSpec>, options: CreateOptions, live: number) {
    const { orFewer = false, replicas } = options
    if (replicas !== DEFAULT_REPLICATION && !orFewer) return [replicas]
    const upTo = (most: number) => countDown(Math.min(most, live + SAFE_REPLICAS - 1))
    if (replicas !== DEFAULT_REPLICATION) return upTo(replicas)
    const { expected } = yield* readClusterDefaults(cluster, topics, DEFAULT_REPLICATION)
    if (orFewer) return upTo(Math.max(SAFE_REPLICAS, expected))
    // The default comes last in any case, because a broker's policy may allow nothing else.
    return [...upTo(SAFE_REPLICAS).filter((count) => count > Math.max(1, expected)), DEFAULT_REPLICATION]
  }
)

/** Whether a topic that was rejected with more replicas may be accepted with these. */
const mayPassWith = (error: BrokerError | null, replicas: number, live: number): boolean => {
  if (error === null || isRetriable(error) || error.class === "authorization") return false
  return replicas === DEFAULT_REPLICATION || replicas >= live || error.code === INVALID_REPLICATION_FACTOR
}

/** Returns a result for every topic. */
export const createTopics = Effect.fnUntraced(function*(
  cluster: Cluster,
  topics: ReadonlyArray<TopicSpec>,
  options: CreateOptions
): Effect.fn.Return<ReadonlyMap<string, CreateResult>, WireError> {
  const results = new Map<string, CreateResult>()
  if (topics.length === 0) return results
  const live = Math.max(1, (yield* cluster.retrying(cluster.brokers)).length)
  const counts = yield* listReplicaCounts(cluster, topics, options, live)
  for (const [n, replicas] of counts.entries()) {
    const pending = topics.filter(({ name }) =>
      n === 0 || mayPassWith(results.get(name)?.error ?? null, replicas, live)
    )
    if (pending.length === 0) continue
    // Validate a count that may be too high. Kafka 3.3 stores the configs of a rejected creation, so the topic would
    // get this attempt's min.insync.replicas with the next attempt's fewer replicas.
    const isUncertain = n < counts.length - 1 && options.validateOnly !== true
    const trial = new Map(
      isUncertain ? yield* createWith(cluster, pending, { ...options, replicas, validateOnly: true }) : []
    )
    const valid = pending.filter(({ name }) => (trial.get(name)?.error ?? null) === null)
    const created = valid.length === 0 ? [] : yield* createWith(cluster, valid, { ...options, replicas })
    for (const [name, result] of [...trial, ...created]) results.set(name, result)
  }
  return results
})

export const errorsOf = (
  results: ReadonlyMap<string, { readonly error: BrokerError | null }>
): Map<string, BrokerError> =>
  new Map([...results].flatMap(([name, { error }]) => error === null ? [] : [[name, error] as const]))

/** The topics that could not be created, each with the broker's error. Changes nothing. */
export const findUncreatableTopics = (
  cluster: Cluster,
  topics: ReadonlyArray<TopicSpec>,
  replicas: number
): Effect.Effect<ReadonlyMap<string, BrokerError>, WireError> =>
  Effect.map(createTopics(cluster, topics, { replicas, validateOnly: true }), errorsOf)

/** The most replicas, up to three, with which the cluster would create this topic. Null if it accepts no count. */
export const findUsableReplicas = Effect.fnUntraced(function*(cluster: Cluster, name: string) {
  const live = (yield* cluster.retrying(cluster.brokers)).length
  for (const replicas of countDown(Math.min(live, SAFE_REPLICAS))) {
    if ((yield* findUncreatableTopics(cluster, [{ name, partitions: 1 }], replicas)).size === 0) return replicas
  }
  return null
})

const requestPartitions = (cluster: Cluster, topics: ReadonlyArray<TopicSpec>, validateOnly = false) =>
  submit(
    cluster,
    "CreatePartitions",
    topics,
    (chunk) =>
      cluster.request(
        CONTROLLER,
        createPartitions,
        {
          topics: chunk.map(({ name, partitions }) => ({ name, count: partitions, assignments: null })),
          timeoutMs: TIMEOUT_MS,
          validateOnly
        },
        { timeoutMs: 2 * TIMEOUT_MS }
      ).pipe(Effect.map((response) => response.results))
  )

/** The topics that could not grow to these partition counts, each with the broker's error. Changes nothing. */
export const validatePartitions = (cluster: Cluster, topics: ReadonlyArray<TopicSpec>) =>
  Effect.map(
    requestPartitions(cluster, topics, true),
    // INVALID_PARTITIONS: another client has added them.
    (results) => new Map([...errorsOf(results)].filter(([, { code }]) => code !== INVALID_PARTITIONS))
  )

/** The topics that have too few partitions, or are not in the metadata yet. */
const findTooSmall = (cluster: Cluster, topics: ReadonlyArray<TopicSpec>) =>
  topics.length === 0 ? Effect.succeed(topics) : Effect.map(
    cluster.retrying(cluster.topics(topics.map(({ name }) => name))),
    (found) => topics.filter(({ name, partitions }) => (found.get(name)?.partitions.length ?? 0) < partitions)
  )

/** Waits a limited time for leaders. A partition that still has none is reported by the lane that writes to it. */
export const awaitLeaders = Effect.fnUntraced(
  function*(cluster: Cluster, topics: ReadonlyArray<TopicSpec>, replicas: number) {
    const deletionCheckAtMs = (yield* nowMs) + DELETION_CHECK_MS
    let deleted: ReadonlySet<string> | null = null
    const check = Effect.gen(function*() {
      const found = yield* cluster.topics(topics.map(({ name }) => name))
      if (deleted === null && (yield* nowMs) >= deletionCheckAtMs) {
        // Only the controller can distinguish a topic that is deleted again from one that the brokers have yet to learn of.
        const outcomes = yield* requestCreate(cluster, topics.filter(({ name }) => !found.has(name)), replicas, true)
        deleted = new Set([...outcomes].flatMap(([name, { error }]) => error === null ? [name] : []))
      }
      for (const { name, partitions } of topics) {
        const led = found.get(name)?.partitions.filter(({ leader }) => leader >= 0).length ?? 0
        if (led >= partitions || deleted?.has(name) === true) continue
        return yield* new BrokerError({ api: "Metadata", code: LEADER_NOT_AVAILABLE, subject: name, detail: null })
      }
    })
    yield* cluster.retrying(check, { timeoutMs: LEADERS_TIMEOUT_MS }).pipe(
      Effect.catchIf(
        (error) => error._tag === "BrokerError" && error.code === LEADER_NOT_AVAILABLE,
        (error) => Effect.logWarning(`Stopped waiting for the leaders of new partitions: ${error.message}`)
      )
    )
  }
)

/** Adds partitions. `grown` are the topics to which this call has added some, and `errors` has those that still have too few. */
export const addPartitions = Effect.fnUntraced(function*(cluster: Cluster, topics: ReadonlyArray<TopicSpec>) {
  const failed = errorsOf(yield* requestPartitions(cluster, topics))
  // INVALID_PARTITIONS, or enough partitions by now: another client has added them.
  const toRecheck = topics.filter(({ name }) => (failed.get(name)?.code ?? INVALID_PARTITIONS) !== INVALID_PARTITIONS)
  const stillSmall = new Set((yield* findTooSmall(cluster, toRecheck)).map(({ name }) => name))
  return {
    grown: new Set(topics.flatMap(({ name }) => failed.has(name) ? [] : [name])),
    errors: new Map([...failed].filter(([name]) => stillSmall.has(name)))
  }
})
