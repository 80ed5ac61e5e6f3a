/** The state of one run: the clusters, onceover's processes, the applications, the oracles and the transcript. */
import { Clock, Effect } from "effect"
import { TOPIC_AUTHORIZATION_FAILED } from "../../src/kafka/wire/protocol/errorCodes.ts"
import { offsetsTopicName } from "../../src/offsets/offsetsTopic.ts"
import { flowTopicName } from "../../src/txn/ledger/ledgerTopic.ts"
import { rejectWrites } from "../kit/embedded/rejectWrites.ts"
import type { Quota } from "../kit/embedded/quotas.ts"
import { type InstanceKind, judgeInstances, type StandbyInstance } from "./bothSites.ts"
import { type Client, type Group, type Member, openClient, type Transaction } from "./client.ts"
import { type Clusters, listBrokers, type Side } from "./clusters.ts"
import type { Invocation } from "./invocation.ts"
import { LateRequests } from "./lateRequests.ts"
import { Life } from "./life/life.ts"
import { Network, type Stall } from "./network.ts"
import { toSiteTopic } from "./oracle/access.ts"
import { judgeChanges } from "./oracle/changes.ts"
import { judgeLossClaim } from "./oracle/losses.ts"
import { Oracle } from "./oracle/oracle.ts"
import { type Machine, Process } from "./process.ts"
import {
  FILE,
  fitToClusters,
  listGroups,
  listRoutes,
  renderFile,
  type Route,
  type Settings,
  type Setup
} from "./setup.ts"
import { SharedSite } from "./site/sharedSite.ts"
import { readSite } from "./site/table.ts"
import { makeThemeHost } from "./siteChanges.ts"
import { judgeStatements } from "./standby/monitor.ts"
import type { InternalTopicKind } from "./steps.ts"
import { Standby } from "./standby/standby.ts"
import { readStatements } from "./standby/status.ts"
import { Transcript } from "./transcript.ts"
import { View } from "./view.ts"

const MIRROR_CLIENT_ID = "onceover"

const RECONNECT_MS = 2000
const CONNECT_TIMEOUT_MS = 10_000
/** A link that flaps fails for the first of these times, and then works for the second. */
const FLAP_DOWN_MS = 5000
const FLAP_UP_MS = 15_000

export class World extends Transcript implements Machine {
  readonly setup: Setup
  readonly clusters: Clusters
  readonly clients: Readonly<Record<Side, Client>>
  readonly groups: ReadonlyArray<Group>
  readonly view: View
  readonly oracles: ReadonlyArray<Oracle>
  readonly life = new Life()
  readonly site: SharedSite
  readonly standby = new Standby()
  readonly files = new Map<string, string>()
  readonly down = new Set<Side>()
  /** The clusters on which onceover has lost its ACLs for a topic. */
  readonly denied = new Set<Side>()
  /** The processes that have printed a grant and exited, while an internal topic was denied. */
  readonly refused = new Set<Process>()
  /** Each function ends one. */
  readonly #writeDenials: Array<() => void> = []
  readonly #throttling = new Set<Side>()
  readonly network: Network
  readonly lateRequests: LateRequests
  /** The stalls that come and go. */
  readonly flapping = new Set<Stall>()
  readonly #cutOffUntilMs = { east: 0, west: 0 }
  /** The latest process of each host. */
  readonly services = new Map<string, Process>()
  /** Services and commands, including those that have exited. */
  readonly processes: Array<Process> = []
  /** The commands that run a flow themselves, and whose requests the network holds. They are cut off like a frozen process. */
  readonly heldDrains = new Set<Process>()
  readonly running = new Set<Invocation>()
  /** The commands that have ended, oldest first. */
  readonly ended: Array<Invocation> = []
  /** The cluster that each topic's applications use. */
  readonly sides = new Map<Oracle, Side>()
  readonly members = new Map<Group, Member & { readonly side: Side }>()
  readonly standbyInstances = new Map<InstanceKind, StandbyInstance>()
  /** With a flow each way, the primary's instances in the copy of west's topic. */
  readonly primaryInstances = new Map<InstanceKind, StandbyInstance>()
  readonly transactions = new Map<Transaction, Side>()
  settings: Settings = {}
  /** A command may have paused or promoted a topic. */
  hasMoved = false
  isRetired = false
  #faultsChangedAtMs = 0

  constructor(setup: Setup, seed: number, clusters: Clusters, clients: World["clients"], clock: Clock.Clock) {
    super(clock)
    this.setup = setup
    this.clusters = clusters
    this.clients = clients
    const roundTrips = Object.entries(setup.roundTripsMs ?? {})
      .flatMap(([side, ms]) => listBrokers(clusters, side).map((address) => [address, ms] as const))
    this.network = new Network(this.elapsedMs, new Map(roundTrips))
    this.lateRequests = new LateRequests(this, clock)
    this.groups = listGroups(setup)
    const routes = listRoutes(setup)
    const namesOn = (side: Side) => routes.map((route) => route.source === side ? route.topic : route.targetTopic)
    const groups = { east: setup.layout === "two-way" ? this.groups : [], west: this.groups }
    this.view = new View(clients, { east: namesOn("east"), west: namesOn("west") }, groups)
    const names = this.groups.map(({ name }) => name)
    this.oracles = routes.map((route) => new Oracle(route, this.view, setup.settings, names, (one) => this.fail(one)))
    for (const oracle of this.oracles) this.sides.set(oracle, oracle.route.source)
    const hasRecords = (side: Side, topic: string): boolean =>
      this.oracles.flatMap(({ sources, targets }) => [...sources, ...targets])
        .some((log) => log.side === side && log.topic === topic && log.end > log.start)
    const siteClusters = clusters.embedded ?? { security: clusters.security, hasRecords }
    this.site = new SharedSite(readSite(setup), seed, siteClusters, makeThemeHost(this))
    for (const route of routes) this.site.access.addTopic(toSiteTopic(route))
    this.configure(setup.settings)
  }

  static open(setup: Setup, seed: number, clusters: Clusters) {
    return Effect.gen(function*() {
      const clients = { east: yield* openClient(clusters, "east"), west: yield* openClient(clusters, "west") }
      const world = new World(setup, seed, clusters, clients, yield* Clock.Clock)
      yield* clusters.exchangeAcls
      return world
    })
  }

  override onLine(process: Process, line: string): void {
    super.onLine(process, line)
    judgeLossClaim(this, line)
    if (line.includes("running without an offset map")) {
      const isDenied = ({ flow, target }: Route) => this.clusters.denied?.[target].has(offsetsTopicName(flow)) === true
      for (const oracle of this.oracles) if (isDenied(oracle.route)) oracle.incidents.add("unmapped-copies")
    }
    // These clusters omit no marker, so only a late Produce can leave a transaction open.
    if (line.includes("KAFKA-20734")) {
      this.fail({ invariant: 27, rule: "a late request opened a transaction", detail: line })
    }
  }

  /** Writes the file. Processes read it when they start or reload. */
  configure(settings: Settings): void {
    this.settings = fitToClusters(this.setup, settings)
    this.files.set(FILE, renderFile(this.setup, this.settings, this.clusters, this.site))
    for (const oracle of this.oracles) oracle.mayDeadLetter ||= settings["on.record.refused"] === "deadletter"
  }

  get liveServices(): ReadonlyArray<Process> {
    return [...this.services.values()].filter(({ code }) => code === null)
  }

  startService(host: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.services.get(host)?.code === null) return Effect.void
      const flags = this.setup.waitsForClusters ? ["--wait-for-clusters"] : []
      const process = new Process(this, host, ["run", FILE, ...flags])
      this.services.set(host, process)
      this.processes.push(process)
      this.note([`${host}: onceover run`, ...flags].join(" "))
      return process.start
    })
  }

  startOutage(side: Side): void {
    this.note(`${side} is down`)
    this.down.add(side)
    for (const process of this.processes) process.disconnect(side)
    this.noteFaults()
  }

  revokeGrants({ source, topic }: Route): void {
    if (this.clusters.denied === undefined) return
    this.note(`revoke the mirror's ACLs for ${topic} on ${source}`)
    this.clusters.denied[source].add(topic)
    this.denied.add(source)
    this.noteFaults()
  }

  revokeInternalGrants({ flow, target }: Route, kind: InternalTopicKind): void {
    if (this.clusters.denied === undefined) return
    const topic = flowTopicName(`__onceover_${kind}_`, flow)
    this.note(`revoke the mirror's ACLs for ${topic} on ${target}`)
    this.clusters.denied[target].add(topic)
    this.#writeDenials.push(rejectWrites(this.clusters.embedded![target], topic, TOPIC_AUTHORIZATION_FAILED))
    this.denied.add(target)
    this.noteFaults()
  }

  setQuota(side: Side, quota: Quota): void {
    if (this.clusters.embedded === undefined) return
    this.note(`${side} gives the mirror the quota ${JSON.stringify(quota)}`)
    this.clusters.embedded[side].setQuota(MIRROR_CLIENT_ID, quota)
    this.#throttling.add(side)
    this.noteFaults()
  }

  /** The history goes on meanwhile. */
  startStall(stall: Stall, ms: number): Effect.Effect<unknown> {
    const whom = stall.host === undefined ? "" : ` for ${stall.host}`
    this.note(`a ${stall.kind} of ${stall.addresses.join(", ")} begins${whom}, for ${ms / 1000} s`)
    this.network.begin(stall)
    for (const process of stall.kind === "refusal" ? this.processes : []) {
      if ((stall.host ?? process.name) === process.name) process.disconnect(stall.side, stall.addresses)
    }
    this.noteFaults()
    return Effect.forkDetach(Effect.delay(Effect.sync(() => this.#endStall(stall)), ms))
  }

  /** Without a host, it affects every process and command. */
  dropConnections(side: Side, host?: string): void {
    this.note(`the open connections to ${side} are dropped${host === undefined ? "" : ` for ${host}`}`)
    for (const process of this.processes) if ((host ?? process.name) === process.name) process.dropConnections(side)
    this.noteFaults()
  }

  thaw(process: Process): void {
    if (!process.isFrozen) return
    this.note(`kill -CONT ${process.name}`)
    process.signal("SIGCONT")
    this.#faultsChangedAtMs = this.elapsedMs()
  }

  /** The time since a fault last began or ended. */
  get steadyMs(): number {
    return this.elapsedMs() - this.#faultsChangedAtMs
  }

  startFlapping(stall: Stall, ms: number): Effect.Effect<unknown> {
    this.flapping.add(stall)
    return Effect.forkDetach(Effect.gen({ self: this }, function*() {
      for (let leftMs = ms; leftMs > 0 && this.flapping.has(stall); leftMs -= FLAP_DOWN_MS + FLAP_UP_MS) {
        yield* this.startStall(stall, FLAP_DOWN_MS)
        yield* Effect.sleep(FLAP_DOWN_MS + FLAP_UP_MS)
      }
      this.flapping.delete(stall)
    }))
  }

  #endStall(stall: Stall): void {
    if (!this.network.end(stall)) return
    this.note(`the ${stall.kind} of ${stall.addresses.join(", ")} ends`)
    this.#faultsChangedAtMs = this.elapsedMs()
    this.#noteReturn(stall.side, stall.kind === "silence" ? CONNECT_TIMEOUT_MS : 0)
  }

  /** A running process is cut off until its last attempt to connect has failed, and its backoff has passed. */
  #noteReturn(side: Side, attemptMs: number): void {
    if (this.liveServices.length === 0) return
    this.#cutOffUntilMs[side] = Math.max(this.#cutOffUntilMs[side], this.elapsedMs() + attemptMs + RECONNECT_MS)
  }

  /** The clusters that onceover cannot reach, in whole or in part. */
  get unreachable(): ReadonlySet<Side> {
    return this.down.union(this.denied).union(this.#throttling).union(this.network.impaired)
  }

  endOutages(): void {
    this.flapping.clear()
    this.lateRequests.stop()
    for (const stall of this.network.stalls) this.#endStall(stall)
    for (const side of this.down) {
      this.note(`${side} is up`)
      this.#noteReturn(side, 0)
    }
    this.down.clear()
    for (const side of this.denied) {
      this.note(`grant the mirror's ACLs on ${side} again`)
      this.clusters.denied![side].clear()
    }
    this.denied.clear()
    for (const process of this.#writeDenials.length === 0 ? [] : this.processes) {
      if (process.code === 1 && process.lines.at(-1)?.includes("--allow-principal")) this.refused.add(process)
    }
    for (const allowWrites of this.#writeDenials.splice(0)) allowWrites()
    for (const side of this.#throttling) {
      this.note(`the quota on ${side} is lifted`)
      this.clusters.embedded![side].setQuota(MIRROR_CLIENT_ID, null)
    }
    this.#throttling.clear()
  }

  /** Tells the running commands about the faults that are active now. */
  noteFaults(): void {
    this.#faultsChangedAtMs = this.elapsedMs()
    const isFrozen = this.liveServices.some((process) => process.isFrozen)
    const { unreachable } = this
    for (const command of this.running) {
      // A whole flow with reversed topics has a target on each cluster.
      const isTargetDown = command.routes.some(({ source, target, turns }) =>
        unreachable.has(target) ||
        (turns % 2 === 1 && unreachable.has(source) && !command.has("--topic") && !command.has("--to"))
      )
      if (isFrozen || unreachable.size > 0) command.isUndisturbed = false
      const isCutOff = command.routes.some(({ target }) => this.elapsedMs() < this.#cutOffUntilMs[target])
      if (isFrozen || isTargetDown || isCutOff || this.heldDrains.size > 0) command.hasMissedProcess = true
      if (isTargetDown) command.hasReachedTarget = false
    }
  }

  /** Reads /status and both clusters, and judges what onceover says and what it has changed. */
  readonly observe: Effect.Effect<void> = Effect.gen({ self: this }, function*() {
    const statements = yield* readStatements(this)
    const changes = yield* this.view.refresh
    for (const oracle of this.oracles) judgeChanges(oracle, changes)
    yield* this.clusters.exchangeAcls
    this.site.judge()
    yield* judgeStatements(this, statements)
    yield* judgeInstances(this, statements)
  })

  /** Returns false if the condition does not hold within the time. */
  until(condition: () => boolean, timeoutMs: number, intervalMs = 1000): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function*() {
      const deadlineMs = this.elapsedMs() + timeoutMs
      while (true) {
        yield* this.observe
        if (condition()) return true
        if (this.elapsedMs() >= deadlineMs) return false
        yield* Effect.sleep(intervalMs)
      }
    })
  }
}
