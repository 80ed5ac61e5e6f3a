/**
 * Creates a flow's ledger topic on the target and verifies that it cannot lose an acknowledged entry.
 *
 * It needs clean leader elections, unlimited retention, no compaction (only onceover deletes entries, after a snapshot),
 * and `min.insync.replicas` of at least 2 from three replicas on. The effective configs are read back and corrected. If
 * one cannot be corrected, the ledger is not used.
 */
import { createHash } from "node:crypto"
import { Effect } from "effect"
import { correctConfigs, isRisk, listUnmetConfigs } from "../../kafka/admin/correctConfigs.ts"
import { MIN_ISR, SAFE_REPLICAS, safeMinIsr, UNCLEAN_ELECTION } from "../../kafka/admin/createTopics.ts"
import { describeTopicConfigs } from "../../kafka/admin/describeConfigs.ts"
import { awaitCreatedTopic, awaitTopic, createInternalTopic, findTopic } from "../../kafka/admin/internalTopic.ts"
import {
  atLeast,
  enforce,
  BROKER_TIMESTAMPS,
  exactly,
  keepUntilTrimmed,
  type RequiredConfig,
  SMALL_SEGMENTS
} from "../../kafka/admin/requiredConfigs.ts"
import { pluralize } from "../../util/plural.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { describeConfigs } from "../../kafka/wire/messages/describeConfigs.ts"
import { poll } from "../../kafka/wire/poll.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../../kafka/wire/protocol/errorCodes.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { LEDGER_PARTITION, ledgerLost } from "./log.ts"

const PREFIX = "__onceover_ledger_"
const MAX_TOPIC_NAME = 249

/**
 * The name of a flow's internal topic, unique per flow. Letters, digits and "-" are kept; every other byte becomes "_"
 * and two hexadecimal digits (also "." and "_", which collide in Kafka's metric names). A name that is too long is
 * truncated and ends in "_h" and the SHA-256 of the flow's name.
 */
export const flowTopicName = (prefix: string, flow: string): string => {
  let name = prefix
  for (const byte of Buffer.from(flow, "utf8")) {
    const char = String.fromCharCode(byte)
    name += /[A-Za-z0-9-]/.test(char) ? char : `_${byte.toString(16).toUpperCase().padStart(2, "0")}`
  }
  if (name.length <= MAX_TOPIC_NAME) return name
  const hash = createHash("sha256").update(flow, "utf8").digest("hex")
  return `${name.slice(0, MAX_TOPIC_NAME - hash.length - 2)}_h${hash}`
}

/** The inverse of `flowTopicName`. Null for any other topic, and for a truncated name. */
export const flowOfTopic = (prefix: string, topic: string): string | null => {
  if (!topic.startsWith(prefix)) return null
  const bytes = topic.slice(prefix.length).replaceAll(
    /_([0-9A-F]{2})/g,
    (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))
  )
  const flow = Buffer.from(bytes, "latin1").toString("utf8")
  return flow !== "" && flowTopicName(prefix, flow) === topic ? flow : null
}

/** The topic of a flow's ledger. */
export const ledgerTopicName = (flow: string): string => flowTopicName(PREFIX, flow)

export interface LedgerTopic {
  readonly name: string
  readonly id: string
  /** What was changed, or would be, one sentence each. */
  readonly changes: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
}

export type LedgerTopicResult =
  | { readonly ok: true; readonly topic: LedgerTopic }
  | {
    readonly ok: false
    readonly reason: string
    /** The ledger topic that this process used earlier was deleted or recreated, so the flow must not restart. */
    readonly isPermanent?: boolean
    /** The reason is a missing ACL. */
    readonly isDenied?: boolean
  }

export interface LedgerTopicOptions {
  readonly cluster: Cluster
  readonly flow: string
  /** Default: 3, or as many as there are brokers. */
  readonly replicationFactor?: number
  /** The topic id that this process saw earlier. If set, no other topic is accepted and none is created. */
  readonly knownId?: string | null
  /** By config, the value that the topic kept although the cluster had accepted a correction. Mode "apply" adds to it. */
  readonly uncorrected?: Map<string, string> | undefined
  /** validate: changes nothing. */
  readonly mode: "apply" | "validate"
}

/**
 * The ledger topic's minimum max.message.bytes. It limits a transaction's entries, which form one batch
 * (ledgerTransaction.ts).
 */
export const MAX_LEDGER_BATCH_BYTES = 8 * 1024 * 1024

/** The configs that the topic is created with. `min.insync.replicas` depends on the cluster: createTopics sets it. */
export const LEDGER_CONFIGS: ReadonlyArray<RequiredConfig> = [
  exactly(UNCLEAN_ELECTION, "false", "an out-of-sync replica could become leader and lose acknowledged entries"),
  ...keepUntilTrimmed("entries"),
  enforce(exactly("compression.type", "producer")),
  enforce(BROKER_TIMESTAMPS),
  enforce(atLeast("max.message.bytes", MAX_LEDGER_BATCH_BYTES)),
  SMALL_SEGMENTS
]

const REQUIRED_MIN_ISR = atLeast(
  MIN_ISR,
  safeMinIsr(SAFE_REPLICAS),
  "an acknowledged entry could be lost with a single broker"
)

/** The configs that a ledger topic with these partitions must keep. */
export const listLedgerConfigs = ({ partitions }: Pick<TopicMetadata, "partitions">): ReadonlyArray<RequiredConfig> =>
  (partitions[LEDGER_PARTITION]?.replicas.length ?? 0) >= SAFE_REPLICAS
    ? [REQUIRED_MIN_ISR, ...LEDGER_CONFIGS]
    : LEDGER_CONFIGS

const refusal = (reason: string, isDenied = false): LedgerTopicResult => ({ ok: false, reason, isDenied })

const unsafe = (
  name: string,
  required: RequiredConfig,
  current: string | null | undefined,
  problem: string,
  isDenied = false
): LedgerTopicResult =>
  refusal(
    `${required.name} of ${name} is ${
      current ?? "unknown"
    }, must be ${required.value} (otherwise ${required.risk}), and cannot be set: ${problem}`,
    isDenied
  )

/** Retries while the broker does not know the new topic yet. */
const describe = (cluster: Cluster, name: string) =>
  cluster.retrying(Effect.gen(function*() {
    const described =
      (yield* describeTopicConfigs(cluster, [name], [MIN_ISR, ...LEDGER_CONFIGS.map((config) => config.name)])).get(
        name
      )
    if (described !== undefined && (described.ok || !described.gone)) return described
    return yield* brokerError("DescribeConfigs", UNKNOWN_TOPIC_OR_PARTITION, name)
  }))

/** Brokers apply a change shortly after the controller has accepted it. */
const CORRECTION_TIMEOUT_MS = 30_000
const NOT_STORED = "the cluster accepts the change, but does not store that value"

/** The risks that the topic still has once a correction has had time to take effect. A config that is not reported is none. */
const awaitCorrection = (cluster: Cluster, name: string, needed: ReadonlyArray<RequiredConfig>) =>
  poll(
    Effect.map(
      describe(cluster, name),
      (described) =>
        described.ok ? listUnmetConfigs(name, needed, described).filter(({ current }) => current !== null) : []
    ),
    { intervalMs: 200, timeoutMs: CORRECTION_TIMEOUT_MS, until: (risks) => risks.length === 0 }
  )

/** Reads the topic's effective configs, and corrects those that differ. */
const verify = Effect.fnUntraced(function*(
  options: LedgerTopicOptions,
  { id, name, partitions }: TopicMetadata,
  created: boolean
): Effect.fn.Return<LedgerTopicResult, WireError> {
  const replicas = partitions[LEDGER_PARTITION]?.replicas.length ?? 0
  const described = yield* describe(options.cluster, name)
  if (!described.ok) {
    return refusal(
      `the configs of ${name} cannot be read, so it may not retain its entries: ${described.reason}`,
      described.isDenied
    )
  }
  const unmet = listUnmetConfigs(name, listLedgerConfigs({ partitions }), described)
  const known = unmet.find((config) => options.uncorrected?.get(config.name) === config.current)
  if (known !== undefined) return unsafe(name, known, known.current, NOT_STORED)
  const { corrected, unsafe: [risk] } = yield* correctConfigs(options.cluster, unmet, options.mode === "validate")
  if (risk !== undefined) return unsafe(name, risk, risk.current, risk.rejection, risk.isDenied)
  // A cluster that neither reports a config nor rejects it has no such config, so setting it changes nothing.
  const changed = corrected.filter(({ current }) => current !== null)
  const risks = options.mode === "apply" ? changed.filter(isRisk) : []
  const [kept] = risks.length === 0 ? [] : yield* awaitCorrection(options.cluster, name, risks)
  if (kept !== undefined) {
    options.uncorrected?.set(kept.name, kept.current ?? "")
    return unsafe(name, kept, kept.current, NOT_STORED)
  }
  const changes = [
    ...created ? [`${name} created with ${pluralize(replicas, "replica")}`] : [],
    ...changed.map((config) => `${config.name} of ${name} set from ${config.current} to ${config.value}`)
  ]
  const added = partitions.length - 1
  const warnings = added <= 0
    ? []
    : [`${name} has ${pluralize(added, "added partition")}, which the ledger does not use`]
  return { ok: true, topic: { name, id, changes, warnings } }
})

/** Returns why the topic cannot be created as a safe ledger, or null. */
const create = Effect.fnUntraced(function*(options: LedgerTopicOptions, name: string, validateOnly: boolean) {
  const { cluster, replicationFactor: replicas } = options
  const topic = { name, partitions: 1, configs: LEDGER_CONFIGS, pinsMinIsr: true }
  const { effective, error, rejected } = yield* createInternalTopic(cluster, topic, {
    validateOnly,
    ...(replicas === undefined ? {} : { replicas, orFewer: false })
  })
  if (error !== null) {
    return refusal(
      `the ledger topic ${name} cannot be created on the target (onceover check prints a command that creates it): ${error.message}`,
      isDenied(error)
    )
  }
  // After a real creation, `verify` checks the configs that the brokers report.
  for (const required of validateOnly ? [REQUIRED_MIN_ISR, ...LEDGER_CONFIGS] : []) {
    const [current, problem] = [effective.get(required.name), rejected.get(required.name)]
    if (
      problem === undefined || required.risk === null ||
      (current !== undefined && required.isSatisfiedBy(current, effective))
    ) {
      continue
    }
    return unsafe(name, required, current, problem.message)
  }
  return null
})

/**
 * Ensures that the topic exists and is safe; in mode "validate", reports whether it would be. A cluster that does not
 * allow it yields a result with the reason. Only connection problems are failures.
 */
export const ensureLedgerTopic = Effect.fnUntraced(function*(
  options: LedgerTopicOptions
): Effect.fn.Return<LedgerTopicResult, WireError> {
  const { cluster, flow, knownId, mode } = options
  const name = ledgerTopicName(flow)
  if (typeof knownId === "string") {
    const known = yield* awaitTopic(cluster, name)
    return known === undefined || wasRecreated(knownId, known.id)
      ? { ok: false, reason: ledgerLost(name, known !== undefined).what, isPermanent: true }
      : yield* verify(options, known, false)
  }
  const existing = yield* findTopic(cluster, name)
  if (existing !== undefined) return yield* verify(options, existing, false)
  // Fails if the brokers cannot describe configs, because the new topic could not be verified.
  yield* cluster.retrying(cluster.negotiate({ kind: "any" }, describeConfigs))
  const problem = yield* create(options, name, mode === "validate")
  if (problem !== null) return problem
  if (mode === "validate") {
    return { ok: true, topic: { name, id: "", changes: [`${name} would be created`], warnings: [] } }
  }
  return yield* verify(options, yield* awaitCreatedTopic(cluster, name), true)
})
