/** The two clusters of a drill: what they offer a history, and the embedded ones, which run in virtual time. */
import { Clock, Effect, Exit, Random, Scheduler, Scope } from "effect"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import type { makeBrokerPool } from "../../src/kafka/wire/client/brokerPool.ts"
import { PROBE } from "../../src/kafka/wire/client/connectionKeys.ts"
import { createPartitions } from "../../src/kafka/wire/messages/createPartitions.ts"
import { createTopics } from "../../src/kafka/wire/messages/createTopics.ts"
import { showHostPort } from "../../src/kafka/wire/settings.ts"
import type { EmbeddedAcls } from "../kit/embedded/acls.ts"
import { denyTopics } from "../kit/embedded/denyTopics.ts"
import { type Embedded, makeEmbedded } from "../kit/embedded/embedded.ts"
import { editResponses } from "../kit/embedded/intercept.ts"
import { abortedBetween, lastStableOffset, type Log } from "../kit/embedded/model/partitionLog.ts"
import type { ClusterState } from "../kit/embedded/model/state.ts"
import { Dice } from "../simulation/dice.ts"
import { Gate, Loop } from "../simulation/loop.ts"
import { applyBudgets, type Budgets } from "./budgets.ts"
import { countBrokers, Security } from "./site/security.ts"
import { findProfile, readSite, type StoredSite } from "./site/table.ts"

export const SIDES = ["east", "west"] as const
export type Side = typeof SIDES[number]

/** What a client needs of some clusters, by their names. */
export interface Reachable {
  readonly bootstrap: Readonly<Record<string, string>>
  /** For the drill's own clients, if the mirror's listener asks for a login. */
  readonly bootstrapWithoutLogin?: Readonly<Record<string, string>>
  openPool(name: string): typeof makeBrokerPool
}

export interface EmbeddedCluster extends Embedded {
  readonly bootstrap: string
  readonly security: Security
  readonly acls: EmbeddedAcls
  readonly openPool: typeof makeBrokerPool
}

export interface Clusters extends Reachable {
  readonly bootstrap: Readonly<Record<Side, string>>
  readonly openPool: (side: Side) => typeof makeBrokerPool
  readonly security: Readonly<Record<Side, Security>>
  /** Makes the ACLs of `security` agree with those of real brokers. Run it after a change of the first, and before they are judged. */
  readonly exchangeAcls: Effect.Effect<void>
  /** Runs the log cleaner on a topic's first partition. Real brokers choose their own time. */
  readonly compact?: (side: Side, topic: string) => void
  /** The topics on which onceover has no ACL. */
  readonly denied?: Readonly<Record<Side, Set<string>>>
  readonly replaceBroker?: (side: Side, id: number) => void
  readonly embedded?: Readonly<Record<Side, EmbeddedCluster>>
  readonly isReal?: true
}

export const listBrokers = ({ bootstrap }: Reachable, side: string): ReadonlyArray<string> =>
  bootstrap[side]!.split(",")

/** Real brokers take only the site. */
export interface StageOptions {
  readonly seed: number
  /** The values in which the site differs from the plain one. */
  readonly site?: Partial<StoredSite>
  /** In each cluster, unless a hosted service has more. The default is 1. */
  readonly brokers?: number
  readonly budgets?: Budgets
  /** The groups have Kafka's session timeouts and heartbeat intervals, in place of short ones. */
  readonly hasDefaultTimeouts?: boolean
  /** As before Kafka 3.6, the brokers have transaction version 1, and accept a Produce outside a transaction. */
  readonly acceptsLateWrites?: boolean
}

/** Runs `work` on a pair of clusters, with the clock that they use. */
export type Stage = <A>(
  options: StageOptions,
  work: (clusters: Clusters) => Effect.Effect<A, never, Scope.Scope>
) => Promise<A>

/** Sessions are as short as those of the kit's real brokers. */
const SHORT_SESSIONS = {
  "group.consumer.heartbeat.interval.ms": "2000",
  "group.consumer.session.timeout.ms": "6000",
  "group.share.heartbeat.interval.ms": "2000",
  "group.share.session.timeout.ms": "6000"
}

/** With Kafka's default interval, a transaction stays open for up to ten seconds after its timeout, so a lane may abort it first. */
const LATE_WRITES = {
  "transaction.partition.verification.enable": "false",
  "transaction.abort.timed.out.transaction.cleanup.interval.ms": "10000"
}

/** The embedded cluster would put the first partition of every topic on its first broker. A recreated topic gets the same leaders. */
const spreadLeaders = ({ brokers, topics }: ClusterState, seed: number, placed: WeakSet<object>): void => {
  for (const { name, partitions } of topics.values()) {
    for (const partition of partitions.filter((one) => !placed.has(one))) {
      const shift = new Dice(seed, name).int(0, brokers.size - 1)
      const replicas = partition.replicas.map((id) => (id + shift) % brokers.size + 1)
      placed.add(Object.assign(partition, { replicas, leader: replicas[0] }))
    }
  }
}

export const makeCluster = Effect.fnUntraced(
  function*(
    side: string,
    options: StageOptions
  ): Effect.fn.Return<EmbeddedCluster, never, Scope.Scope> {
    const { acceptsLateWrites = false, hasDefaultTimeouts, seed } = options
    const site = readSite(options)
    const profiles = [findProfile(site, side === "west" ? side : "east") ?? []].flat()
    const dice = new Dice(seed, side)
    const embedded = yield* makeEmbedded({
      clusterId: `${side}-cluster-000000000`,
      seed: dice.int(1, 1e9),
      brokers: countBrokers(profiles, options.brokers),
      kip848: true,
      ...acceptsLateWrites && { transactionVersion: 1 },
      markerDelayMs: () => dice.int(1, 10)
    })
    for (const broker of embedded.state.brokers.values()) broker.host = side
    embedded.configure("broker", "", { "message.timestamp.after.max.ms": "3600000" })
    if (acceptsLateWrites) embedded.configure("broker", "", LATE_WRITES)
    if (hasDefaultTimeouts === true) embedded.configure("broker", "", { "group.initial.rebalance.delay.ms": "3000" })
    else embedded.configure("broker", "", SHORT_SESSIONS)
    const placed = new WeakSet<object>()
    const spread = <A>(response: A): A => {
      spreadLeaders(embedded.state, seed, placed)
      return response
    }
    editResponses(embedded, createTopics, spread)
    editResponses(embedded, createPartitions, spread)
    // A probe draws no delay, so that it does not change those of the other requests.
    embedded.faults(({ purpose }) => ({
      kind: "delay",
      requestMs: purpose === PROBE ? 2 : dice.int(1, 4),
      responseMs: 0
    }))
    const security = new Security(embedded, site, side === "west", profiles)
    return {
      ...embedded,
      bootstrap: [...embedded.state.brokers.values()].map(showHostPort).join(),
      security,
      acls: security.acls,
      openPool: (config, readSecurity) => embedded.makePool(config, readSecurity)
    }
  }
)

/** Removes the batches that hold only superseded records, or tombstones that hide nothing. The last batch is the active segment. */
const compact = (log: Log): void => {
  const batches = log.batches.map((batch) => ({
    batch,
    records: batch.view.isControl ? [] : decodeRecords(batch.view)
  }))
  // A transaction's records supersede others only once it is committed.
  const isCommitted = ({ base, last, view: { producerId } }: Log["batches"][number]): boolean =>
    last < lastStableOffset(log) && !abortedBetween(log, base, last + 1).some((one) => one.producerId === producerId)
  const plain = batches.flatMap(({ batch, records }) =>
    !batch.view.isTransactional || isCommitted(batch) ? records : []
  )
  const latest = new Map(plain.map(({ key, offset }) => [`${key}`, offset]))
  const keptKeys = new Set<string>()
  log.batches = batches.filter(({ records }, index) => {
    const isNeeded = records.length === 0 || index === batches.length - 1 ||
      records.some(({ key, offset, value }) =>
        offset >= (latest.get(`${key}`) ?? 0) && (value !== null || keptKeys.has(`${key}`))
      )
    for (const { key } of isNeeded ? records : []) keptKeys.add(`${key}`)
    return isNeeded
  }).map(({ batch }) => batch)
}

export const CLIENT_ID = "drill"

export const isMirror = (clientId: string): boolean => clientId !== CLIENT_ID

/** The next broker takes over its partitions. A cluster's only broker just restarts. */
const replaceBroker = (embedded: Embedded, id: number): void => {
  const next = id % embedded.state.brokers.size + 1
  for (const { name, partitions } of embedded.state.topics.values()) {
    for (const [index, partition] of partitions.entries()) {
      if (partition.leader !== id || next === id) continue
      if (!partition.replicas.includes(next)) {
        Object.assign(partition, { replicas: partition.replicas.map((one) => one === id ? next : one) })
      }
      embedded.moveLeader(name, index, next)
    }
  }
  embedded.stopBroker(id)
  embedded.startBroker(id)
}

/** Ends a run that loops without advancing virtual time. */
const MAX_EVENTS = 2_000_000

/** Runs `work` in virtual time. Its scope is never closed: without the loop nothing runs, and all of it is garbage. */
export const runInLoop = async <A>(seed: number, work: Effect.Effect<A, never, Scope.Scope>): Promise<A> => {
  const loop = new Loop()
  const fiber = work.pipe(
    Scope.provide(Scope.makeUnsafe()),
    Effect.provideService(Clock.Clock, loop.clock(new Gate())),
    Effect.provideService(Random.Random, new Dice(seed, "drill").service),
    Effect.provideService(Scheduler.Scheduler, loop.scheduler),
    Effect.runFork
  )
  await loop.settle()
  while (true) {
    const exit = fiber.pollUnsafe()
    if (exit !== undefined) return Exit.isSuccess(exit) ? exit.value : Effect.runSync(exit)
    if (loop.steps > MAX_EVENTS || !await loop.step(Infinity)) throw new Error("the run makes no progress")
  }
}

export const embeddedStage: Stage = (options, work) => {
  applyBudgets(options.budgets ?? {})
  const staged = Effect.gen(function*() {
    const embedded = { east: yield* makeCluster("east", options), west: yield* makeCluster("west", options) }
    return yield* work({
      bootstrap: { east: embedded.east.bootstrap, west: embedded.west.bootstrap },
      embedded,
      security: { east: embedded.east.security, west: embedded.west.security },
      exchangeAcls: Effect.void,
      denied: { east: denyTopics(embedded.east, isMirror), west: denyTopics(embedded.west, isMirror) },
      replaceBroker: (side, id) => replaceBroker(embedded[side], id),
      compact: (side, topic) => compact(embedded[side].log(topic, 0)),
      openPool: (side) => embedded[side].openPool
    })
  })
  return runInLoop(options.seed, staged)
}
