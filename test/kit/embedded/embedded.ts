/**
 * A Kafka-compatible cluster in this process: for simulations, for KIP-1289, and for a demo without Java. This is
 * where it is made; `cluster(name)` gives clients of it that use no sockets, server.ts lets real clients in.
 *
 * What it keeps as Kafka 4.4.0 does is what test/conformance holds against both. What it does not do:
 * - Durability: everything is in memory; a broker that stops and starts keeps its data because nothing is lost, not
 *   because it was written down. There is one log a partition: replicas are names, never behind, never divergent.
 * - Retention and compaction by themselves (DeleteRecords and `applySizeLimit` work; `compact` and `punchHole` make the gaps that
 *   compaction leaves), tiered storage.
 * - ACLs (but see acls.ts and enforceAcls.ts), SASL, TLS, quotas other than those of quotas.ts, delegation tokens, telemetry.
 * - Follower fetching (but see `makeFetchHandler`), Streams groups.
 * - Share groups: the dead-letter queue, the slower delivery of records that keep failing (KIP-1240), rack awareness;
 *   the assignment is simple; a start that was moved by AlterShareGroupOffsets counts at once (Kafka's leader goes on
 *   with what it has loaded until its next write is refused).
 * - A read never ends at a segment.
 *
 * All time is Effect's Clock: under TestClock nothing moves by itself, and a run with the same inputs is the same run.
 */
import { Clock, Effect, type Fiber, type Scope } from "effect"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import type { BrokerPool } from "../../../src/kafka/wire/client/brokerPool.ts"
import type { Security } from "../../../src/kafka/wire/security/security.ts"
import { clusterOn } from "../../../src/kafka/wire/client/clusterClient.ts"
import {
  type ClientConfig,
  type ClientSettings,
  parseClientConfig,
  type SettingsError
} from "../../../src/kafka/wire/settings.ts"
import { Engine } from "./engine.ts"
import type { Control, FaultHook } from "./faults.ts"
import { type Driver, makeEmbeddedPool } from "./link.ts"
import { type Operations, operationsOn } from "./operations.ts"
import type { Quota } from "./quotas.ts"
import { virtualNetwork } from "./virtualNetwork.ts"
import { METADATA_VERSION_4_2, type ModelOptions } from "./model/state.ts"

export interface EmbeddedOptions {
  /** Default "embedded-cluster-000". */
  readonly clusterId?: string
  /** Brokers 1 to N. Default 1. */
  readonly brokers?: number
  /** Offers TxnShareAcknowledge, in the draft of KIP-1289 that onceover implements. Default false. */
  readonly kip1289?: boolean
  /** Offers the consumer group protocol of KIP-848. By default only in virtual time, where librdkafka cannot run. */
  readonly kip848?: boolean
  /** Also without a socket, a broker rejects a client that expects another one, as from Kafka 4.4. Default false. */
  readonly kip1242?: boolean
  /** Finalized transaction.version: 2 (default) as Kafka 4, 1 as Kafka 3, 0. */
  readonly transactionVersion?: 0 | 1 | 2
  /** Finalized metadata.version. Below METADATA_VERSION_4_2, brokers accept a repeated marker. Default: that version. */
  readonly metadataVersion?: number
  /** Milliseconds from the answer to EndTxn to each marker; "manual": only by `releaseMarkers`. Default 1. */
  readonly markerDelayMs?: number | (() => number) | "manual"
  /** For ids. Default 1. */
  readonly seed?: number
  /** Default false. */
  readonly autoCreateTopics?: boolean
}

export interface Embedded extends Operations {
  readonly driver: Driver
  /** A client of its own: connections, caches, back-off as the real one has. Everything closes with the scope. */
  readonly cluster: (name: string, settings?: ClientSettings) => Effect.Effect<Cluster, SettingsError, Scope.Scope>
  /** Stands in for the program's `makeBrokerPool`. `client` begins the ids of its connections, and is by default the client id. */
  readonly makePool: (
    config: ClientConfig,
    readSecurity?: Effect.Effect<Security, SettingsError>,
    client?: string
  ) => Effect.Effect<BrokerPool, SettingsError, Scope.Scope>
  /** What happens to every request; replaces the hook before. */
  readonly faults: (hook: FaultHook) => void
  /** Sets the quota of the client ids with this prefix; null lifts it. */
  readonly setQuota: (clientIdPrefix: string, quota: Quota | null) => void
  /** The next request of this API for which `decide` says something; see faults.ts. */
  readonly control: (api: { readonly key: number }, decide: FaultHook) => Control
}

/** mulberry32: small, seeded, good enough for ids. */
const seeded = (seed: number): () => number => {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let t = Math.imul(state ^ (state >>> 15), state | 1)
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61)
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32
  }
}

const modelOptions = (options: EmbeddedOptions): ModelOptions => {
  const delay = options.markerDelayMs ?? 1
  return {
    clusterId: options.clusterId ?? "embedded-cluster-000",
    brokers: options.brokers ?? 1,
    kip1289: options.kip1289 ?? false,
    kip848: options.kip848 ?? virtualNetwork.clusters !== null,
    kip1242: options.kip1242 ?? false,
    transactionVersion: options.transactionVersion ?? 2,
    metadataVersion: options.metadataVersion ?? METADATA_VERSION_4_2,
    markerDelayMs: delay === "manual" ? null : typeof delay === "number" ? () => delay : delay,
    random: seeded(options.seed ?? 1),
    autoCreateTopics: options.autoCreateTopics ?? false
  }
}

/** Wakes the engine when something is due: one fiber sleeps, until the earliest time. */
const makeDriver = (engine: Engine): Effect.Effect<Driver, never, Scope.Scope> =>
  Effect.gen(function*() {
    const clock = yield* Clock.Clock
    const fork = Effect.runForkWith(yield* Effect.context<never>())
    // Whole, as times in a log are: on a clock of tests a back-off with jitter ends at a fraction.
    const nowMs = () => Math.floor(clock.currentTimeMillisUnsafe())
    let sleeper: { readonly fiber: Fiber.Fiber<void>; readonly untilMs: number } | null = null
    let closed = false
    const schedule = (): void => {
      // A client has sent something from within an answer: the outer call handles it afterwards.
      if (closed || engine.isRunning) return
      // On a real clock time has gone on while the engine worked, and what was sent meanwhile is due by now.
      while (engine.nextDueMs <= nowMs()) engine.advance(nowMs())
      const untilMs = engine.nextDueMs
      if (untilMs === Infinity) return
      if (sleeper !== null && sleeper.untilMs <= untilMs) return
      sleeper?.fiber.interruptUnsafe()
      const wake = Effect.sync(() => {
        sleeper = null
        engine.advance(nowMs())
        schedule()
      })
      sleeper = { untilMs, fiber: fork(Effect.andThen(Effect.sleep(Math.max(0, untilMs - nowMs())), wake)) }
    }
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        closed = true
        sleeper?.fiber.interruptUnsafe()
      })
    )
    return { engine, nowMs, schedule }
  })

/** Makes a cluster; it ends with the scope. */
export const makeEmbedded = (options: EmbeddedOptions = {}): Effect.Effect<Embedded, never, Scope.Scope> =>
  Effect.gen(function*() {
    const engine = new Engine(modelOptions(options))
    const driver = yield* makeDriver(engine)
    const bootstrap = () =>
      [...engine.state.brokers.values()].map((broker) => `${broker.host}:${broker.port}`).join(",")
    return {
      ...operationsOn(driver),
      driver,
      cluster: (name, settings = {}) =>
        Effect.gen(function*() {
          const config = yield* parseClientConfig({ "client.id": name, ...settings, "bootstrap.servers": bootstrap() })
          return clusterOn(name, config, yield* makeEmbeddedPool(driver, name, config))
        }),
      makePool: Effect.fnUntraced(function*(config, readSecurity, client = config.clientId) {
        const sasl = readSecurity && (yield* readSecurity).sasl
        const login = !sasl ? undefined : "username" in sasl ? sasl.username : "IAM"
        return yield* makeEmbeddedPool(driver, client, config, login)
      }),
      faults: (hook) => engine.faults.setAlways(hook),
      setQuota: (prefix, quota) => engine.quotas.set(prefix, quota),
      control: (api, decide) => engine.faults.control(api.key, decide)
    }
  })
