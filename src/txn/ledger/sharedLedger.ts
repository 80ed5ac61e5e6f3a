/**
 * The part of a flow's ledger that all lanes of a process share: the topic, its reader, the snapshot writer and
 * the fencer. The first lane opens it, and the last one closes it.
 */
import { Effect, Exit, Scope, Semaphore } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { BindingStopped } from "../bindingErrors.ts"
import { makeProducer } from "../producer/producer.ts"
import { type Fencer, makeFencer } from "./fencing.ts"
import { endOrphanedTransactions, type TransactionResult } from "./orphanedTransactions.ts"
import { ensureLedgerTopic, type LedgerTopic } from "./ledgerTopic.ts"
import { clusterLog, LEDGER_PARTITION } from "./log.ts"
import { type LedgerReader, makeReader } from "./reader.ts"
import { runSnapshots, SNAPSHOT_LIMITS, type SnapshotLimits } from "./snapshots.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"

export interface SharedLedger {
  readonly topic: LedgerTopic
  /** The source cluster's id. With a topic id and a partition number, it identifies a source partition in the ledger. */
  readonly sourceClusterId: string
  readonly reader: LedgerReader
  readonly fencer: Fencer
  /**
   * The producer ids of this process's lanes. Used only to decide which process writes a snapshot: the one that wrote the
   * newest entry.
   */
  readonly producerIds: Set<ProducerId>
  /** The outcomes of hanging transactions by producer id and epoch, kept because the coordinator may forget them (R14). */
  readonly hangingOutcomes: Map<string, TransactionResult>
}

/** The ledger state that survives a restart of the flow within one process. */
export interface LedgerMemory {
  topicId: string | null
  /** The topic configs whose correction was accepted but had no effect. Without them, each restart would choose the ledger again. */
  readonly uncorrected?: Map<string, string>
}

export interface SharedLedgerOptions {
  /** Remembers the ledger's topic id. Without it, a restarted flow would accept a recreated topic as its ledger. */
  readonly memory?: LedgerMemory
  readonly source: Cluster
  readonly target: Cluster
  /** The client that creates the topic. Default: `target`. */
  readonly targetAdmin?: Cluster
  readonly flow: string
  /** ledger.patience.ms: how long a lane waits for another producer's undecided entry before it fences that producer. */
  readonly patienceMs: number
  /** See LedgerTopicOptions. */
  readonly replicationFactor?: number
  readonly snapshots?: SnapshotLimits
  readonly log: (level: "debug" | "info" | "warn", message: string) => void
}

const stopped = (what: string): BindingStopped => new BindingStopped({ binding: "ledger", what })
const fromWire = (error: WireError): BindingStopped => stopped(error.message)

const openTopic = (options: SharedLedgerOptions): Effect.Effect<LedgerTopic, BindingStopped> =>
  Effect.gen(function*() {
    const { flow, log, memory = { topicId: null }, replicationFactor, target, targetAdmin = target } = options
    const result = yield* ensureLedgerTopic({
      cluster: targetAdmin,
      flow,
      mode: "apply",
      knownId: memory.topicId,
      uncorrected: memory.uncorrected,
      ...(replicationFactor === undefined ? {} : { replicationFactor })
    }).pipe(Effect.mapError(fromWire))
    if (!result.ok) {
      return yield* new BindingStopped({
        binding: "ledger",
        what: result.reason,
        isPermanent: result.isPermanent === true
      })
    }
    memory.topicId = result.topic.id
    for (const change of result.topic.changes) {
      log("info", `ledger: ${change}`)
    }
    for (const warning of result.topic.warnings) log("warn", `ledger: ${warning}`)
    return result.topic
  })

export const openLedger = (options: SharedLedgerOptions): Effect.Effect<SharedLedger, BindingStopped, Scope.Scope> =>
  Effect.gen(function*() {
    const { flow, log, patienceMs, source, target } = options
    const sourceClusterId = yield* Effect.mapError(source.retrying(source.clusterId), fromWire)
    const topic = yield* openTopic(options)
    const readPurpose = `ledger-${flow}-${LEDGER_PARTITION}`
    yield* Effect.addFinalizer(() => Effect.forEach([readPurpose, `${readPurpose}-control`], target.release))
    const reader = yield* makeReader({
      log: clusterLog({ cluster: target, topic: topic.name, topicId: topic.id, purpose: readPurpose }),
      topic: topic.name,
      onRestart: (why) => log("warn", why)
    })
    const purpose = `ledger-fence-${flow}`
    const hangingOutcomes = new Map<string, TransactionResult>()
    const endHanging = (transactionalId: string) =>
      Effect.catch(
        endOrphanedTransactions(
          {
            cluster: target,
            flow,
            purpose,
            ledger: { hangingOutcomes, reader },
            isOrphaned: (_at, id) => id === transactionalId,
            log
          },
          [{ topic: topic.name, partition: LEDGER_PARTITION }]
        ),
        ({ message }) => Effect.sync(() => log("warn", `could not end a hanging transaction in the ledger: ${message}`))
      )
    const fencer = yield* makeFencer({ cluster: target, purpose, fencingTimeoutMs: patienceMs, endHanging, log })
    const producer = yield* makeProducer({ cluster: target, purpose: `ledger-snapshot-${flow}` })
    const producerIds = new Set<ProducerId>()
    const run = runSnapshots({
      topic: topic.name,
      reader,
      producer,
      isOwn: (id) => producerIds.has(id),
      limits: options.snapshots ?? SNAPSHOT_LIMITS,
      log
    })
    // The snapshot writer fails only if the reader fails, and the reader reports that to every lane.
    yield* Effect.forkScoped(Effect.ignore(run))
    return { topic, sourceClusterId, reader, fencer, producerIds, hangingOutcomes }
  })

/**
 * Shares one resource among concurrent users: the first opens it, and the last closes it.
 *
 * Effect's RcRef does not fit, because it reopens while the previous close is still running. That close releases connections by
 * name, so it would release those of the new instance.
 */
export const sharedWhileUsed = <A, E>(make: Effect.Effect<A, E, Scope.Scope>): Effect.Effect<A, E, Scope.Scope> => {
  const lock = Semaphore.makeUnsafe(1)
  let users = 0
  let current: { readonly value: A; readonly scope: Scope.Closeable } | null = null
  const open = Effect.gen(function*() {
    if (current !== null) return current.value
    const scope = yield* Scope.make()
    return yield* make.pipe(
      Scope.provide(scope),
      Effect.onExit((exit) =>
        Exit.isSuccess(exit)
          ? Effect.sync(() => void (current = { value: exit.value, scope }))
          : Scope.close(scope, Exit.void)
      )
    )
  })
  const release = Effect.suspend(() => {
    users--
    if (users > 0 || current === null) return Effect.void
    const { scope } = current
    current = null
    return Scope.close(scope, Exit.void)
  })
  return Effect.gen(function*() {
    yield* Effect.acquireRelease(Effect.sync(() => void users++), () => lock.withPermit(release))
    return yield* lock.withPermit(open)
  })
}
