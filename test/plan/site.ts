/** The clusters and the file of a scene, and the onceover processes that run on them. */
import { Clock, Deferred, Effect } from "effect"
import { parse } from "yaml"
import { showHostPort } from "../../src/kafka/wire/settings.ts"
import { openClient } from "../drill/client.ts"
import { Network } from "../drill/network.ts"
import type { Violation } from "../drill/oracle/violation.ts"
import { type Machine, Process } from "../drill/process.ts"
import type { Settings } from "../drill/setup.ts"
import { findOtherSide } from "../drill/site/access.ts"
import type { Config } from "../drill/site/file.ts"
import { findPrintedLeak, markValue } from "../drill/site/leaks.ts"
import { countBrokers, Security } from "../drill/site/security.ts"
import { SharedSite } from "../drill/site/sharedSite.ts"
import { SITE_TOPICS } from "../drill/site/steps.ts"
import { findProfile, findPurpose, isMasked, readSite } from "../drill/site/table.ts"
import type { EmbeddedAcls } from "../kit/embedded/acls.ts"
import { type Embedded, makeEmbedded } from "../kit/embedded/embedded.ts"
import { groupOf } from "../kit/embedded/model/group.ts"
import { commitOffset } from "../kit/embedded/model/groupOffsets.ts"
import { runningBrokers } from "../kit/embedded/model/state.ts"
import { type ServiceProfile, toStoredConfigs, whyTopicRejected } from "../kit/embedded/serviceProfile.ts"
import { ALL_PROFILES } from "./profiles.ts"
import { type Configs, FLAG, type Scene, type SourceTopic } from "./scene.ts"

export const SIDES = ["east", "west"] as const
export type Side = typeof SIDES[number]

export interface SiteCluster extends Embedded {
  readonly bootstrap: string
  readonly profiles: ReadonlyArray<ServiceProfile>
  readonly security: Security
  /** Null without an authorizer. */
  readonly acls: EmbeddedAcls | null
}

/** A record of a source. Its id is in its value, and no transform changes that. */
export interface SourceRecord {
  readonly side: Side
  readonly topic: string
  readonly id: string
  /** It is no JSON, so a mask fails on it. */
  readonly isBroken: boolean
}

const DAY_MS = 86_400_000
export const FILE = "/etc/onceover/onceover.conf"
const SECOND_FILE = "/etc/onceover/second.conf"
const SECOND_TOPIC: SourceTopic = { name: "returns", partitions: 1 }
const MERGED = "sales"

const makeCluster = Effect.fnUntraced(function*(side: Side, scene: Scene) {
  const site = readSite(scene)
  const added = (side === "east" ? [scene.source ?? []].flat() : scene.target).map((name) => ALL_PROFILES[name]!)
  const profiles = [findProfile(site, side) ?? [], added].flat()
  const [seed, brokers] = [2 * scene.seed + SIDES.indexOf(side), countBrokers(profiles)]
  const embedded = yield* makeEmbedded({ clusterId: `${side}-cluster-000000000`, seed, brokers, kip848: true })
  for (const broker of embedded.state.brokers.values()) broker.host = side
  // Without latency, a loop of requests would stop the clock.
  embedded.driver.engine.faults.usual = { kind: "delay", requestMs: 2, responseMs: 0 }
  const security = new Security(embedded, site, side === "west", profiles)
  const bootstrap = runningBrokers(embedded.state).map(showHostPort).join()
  const acls = security.hasAuthorizer ? security.acls : null
  const cluster: SiteCluster = { ...embedded, bootstrap, profiles, security, acls }
  return cluster
})

/** Creates a topic as an administrator would, in the service's console. Returns false if the service rejects it. */
export const createByHand = (
  cluster: SiteCluster,
  name: string,
  partitions: number,
  settings: Configs = {}
): boolean => {
  const wanted = Object.entries(settings).map(([key, value]) => ({ name: key, value }))
  const topic = { name, replicationFactor: -1, configs: wanted }
  if (cluster.profiles.some((profile) => whyTopicRejected(profile, topic) !== null)) return false
  const stored = cluster.profiles.reduce((configs, profile) => toStoredConfigs(profile, configs), wanted)
  cluster.createTopic(name, {
    partitions,
    settings: Object.fromEntries(stored.map((config) => [config.name, config.value]))
  })
  return true
}

const routeToMerged = (pattern: string): Settings => ({
  transforms: "merge",
  "transforms.merge.type": "RegexRouter",
  "transforms.merge.regex": `.*(${pattern})`,
  "transforms.merge.replacement": MERGED
})

export class Site implements Machine {
  readonly scene: Scene
  readonly east: SiteCluster
  readonly west: SiteCluster
  readonly shared: SharedSite
  readonly records: Array<SourceRecord> = []
  readonly clusters: Machine["clusters"]
  readonly files = new Map<string, string>()
  readonly down = new Set<string>()
  readonly network: Network
  /** What the operator has typed and seen. */
  readonly transcript: Array<string> = []
  /** What the drill's oracles for access, leaks and masks have found, by rule. */
  readonly violations = new Map<string, Violation>()
  /** All that `init` has printed. */
  initOutput = ""
  /** By path, before the site's transforms are added. */
  readonly #configs = new Map<string, Config>()

  readonly onOutput = (text: string): void => {
    const leak = findPrintedLeak(text)
    if (leak !== null) this.violations.set(leak.rule, leak)
  }

  readonly onLine = (_: Process, line: string): void => {
    this.transcript.push(`  ${line}`)
    this.onOutput(line)
  }

  constructor(scene: Scene, east: SiteCluster, west: SiteCluster, clock: Clock.Clock) {
    this.scene = scene
    this.east = east
    this.west = west
    this.clusters = {
      bootstrap: { east: east.bootstrap, west: west.bootstrap },
      openPool: (side) => (config, readSecurity) => this[side as Side].makePool(config, readSecurity)
    }
    this.network = new Network(() => clock.currentTimeMillisUnsafe())
    this.shared = new SharedSite(
      readSite(scene),
      scene.seed,
      { east, west },
      {
        named: { pattern: `orders|prices|${SECOND_TOPIC.name}|${MERGED}`, keep: ["id"], headers: [], hashed: [] },
        neverMoves: true,
        takesTopics: true,
        files: this.files,
        nameCopy: (topic) => this.#nameCopy("east", topic),
        isAtHome: () => true,
        deploy: Effect.void,
        note: (text) => void this.transcript.push(`# ${text}`),
        fail: (violation) => void this.violations.set(violation.rule, violation)
      }
    )
    for (const topic of scene.topics) this.#addTopic("east", topic)
    if ((scene.flows ?? "one") !== "one") this.#addTopic(this.#secondSource, SECOND_TOPIC)
  }

  /** The files that the operator checks and runs. */
  get paths(): ReadonlyArray<string> {
    return [...this.#configs.keys()]
  }

  get #secondSource(): Side {
    return this.scene.flows === "both-ways" || this.scene.flows === "two-files" ? "west" : "east"
  }

  #nameCopy(side: Side, topic: string): string {
    const { file } = this.shared.values
    const usual = file === "migration" || file === "recovery" ? "identity" : "default"
    return (this.scene.settings["replication.policy"] ?? usual) === "identity" ? topic : `${side}.${topic}`
  }

  /** The last record of the first partition is a day old. It is broken, unless the site's mask would fail on that. */
  #fill(side: Side, { name, partitions }: SourceTopic): void {
    const [cluster, masks] = [this[side], isMasked(this.shared.values)]
    for (let partition = 0; partition < partitions; partition++) {
      for (let n = 0; n < (partition === 0 ? 3 : 2); n++) {
        const [id, isBroken] = [`<${name}-${partition}-${n}>`, n === 2 && !masks]
        cluster.append(name, partition, [{
          key: id,
          value: isBroken ? id : JSON.stringify({ id, card: masks ? markValue(side, n) : "4111" }),
          timestampMs: cluster.driver.nowMs() - (n === 2 ? DAY_MS : 0),
          headers: n === 0 ? [{ key: Buffer.from(FLAG), value: null }] : []
        }])
        this.records.push({ side, topic: name, id, isBroken })
      }
    }
  }

  #addTopic(side: Side, topic: SourceTopic): void {
    const { configs = {}, name, onTarget, partitions } = topic
    const [target, copy] = [this[findOtherSide(side)], this.#nameCopy(side, name)]
    this[side].createTopic(name, { partitions, settings: configs })
    const routed = this.scene.flows === "merged" ? MERGED : copy
    this.shared.access.addTopic({ home: side, name, copy: routed, isForeign: onTarget?.isInUse === true })
    this.#fill(side, topic)
    if (onTarget === undefined) return
    // Where the service rejects the configs, the topic has none.
    if (!createByHand(target, copy, onTarget.partitions, onTarget.configs)) {
      createByHand(target, copy, onTarget.partitions)
    }
    if (onTarget.isInUse) target.append(copy, 0, [{ key: "local", value: "local" }])
  }

  /** Each kind has a group of its own, which has read one record of each topic. */
  readonly startApplications = Effect.gen({ self: this }, function*() {
    const { applications } = this.shared.values
    const commit = (side: Side, group: string, topic: string) =>
      commitOffset(groupOf(this[side].state, group), { topic, partition: 0, offset: 1, leaderEpoch: 0, metadata: "" })
    const client = yield* openClient(this.clusters, "east")
    const names = this.scene.topics.map(({ name }) => name)
    if (applications.includes("member")) yield* client.join("shipping", names)
    for (const topic of names) {
      if (applications.includes("assigns")) commit("east", "billing", topic)
      if (applications.includes("member")) commit("east", "shipping", topic)
      if (applications.includes("both-sites")) commit("east", "indexer", topic)
      if (!applications.includes("share")) continue
      yield* client.commit({ name: "workers", kind: "share" }, undefined, { topic, partition: 0 }, 1)
    }
    if (!applications.includes("both-sites")) return
    if (this.#secondSource === "west") return void commit("west", "indexer", SECOND_TOPIC.name)
    this.west.createTopic("audit")
    this.west.append("audit", 0, [{ value: "local" }])
    commit("west", "indexer", "audit")
  })

  start(...args: ReadonlyArray<string>): Effect.Effect<Process> {
    this.transcript.push(`$ onceover ${args.join(" ")}`)
    const process = new Process(this, args[0] ?? "", args)
    return Effect.as(process.start, process)
  }

  /** Runs a command to its end. */
  execute(...args: ReadonlyArray<string>): Effect.Effect<Process> {
    return Effect.tap(this.start(...args), (process) => Deferred.await(process.exited))
  }

  #editFlows(edit: (flow: Settings) => Settings): void {
    for (const [path, config] of this.#configs) {
      const edited = { ...config, flows: config.flows.map((flow) => ({ ...flow, ...edit(flow) })) }
      this.#configs.set(path, edited)
      this.files.set(path, this.shared.render(edited))
    }
  }

  /** Sets these in each flow. */
  configure(settings: Settings): void {
    this.#editFlows(() => settings)
  }

  /** Adds a topic to those that the flows leave out. */
  exclude(topic: string): void {
    this.#editFlows((flow) => ({ "topics.exclude": [flow["topics.exclude"] ?? [], topic].flat() }))
  }

  /** Null if `init` fails. */
  readonly #makeFirstConfig = Effect.gen({ self: this }, function*() {
    const { east, shared, west } = this
    const purpose = findPurpose(shared.values)
    if (purpose === undefined) {
      const toCluster = (side: Side) => ({ "bootstrap.servers": this[side].bootstrap, ...shared.readLogin(side) })
      const group = shared.values.file !== "mirrormaker" && { "group.id": "mirror" }
      const flow = { source: "east", target: "west", topics: [".*"], ...group }
      return { clusters: { east: toCluster("east"), west: toCluster("west") }, flows: [flow] } as Config
    }
    const init = yield* this.execute(
      ...["init", "--for", purpose, "--out", FILE],
      ...["--source", east.bootstrap, "--source-alias", "east", "--target", west.bootstrap, "--target-alias", "west"],
      ...this.scene.settings["offsets"] === "equal" ? ["--offsets", "equal"] : [],
      ...shared.passLogin("source", "east"),
      ...shared.passLogin("target", "west")
    )
    this.initOutput = [init.out, ...init.lines].join("\n")
    if (init.code !== 0) return null
    const first = parse(this.files.get(FILE)!) as Config
    // The operator adds what a client.properties cannot have.
    const addPrincipal = (side: Side) => ({
      ...first.clusters[side],
      "acls.principal": shared.readLogin(side)["acls.principal"]
    })
    return { ...first, clusters: { east: addPrincipal("east"), west: addPrincipal("west") } }
  })

  /** The second flow has the settings of the first. */
  #listFlows(first: Settings): ReadonlyArray<Settings> {
    const { flows = "one", topics } = this.scene
    if (flows === "one") return [first]
    const [source, names] = [this.#secondSource, topics.map(({ name }) => name)]
    const own = { name: "second", "group.id": "mirror-second", source, target: findOtherSide(source) }
    return [
      { ...first, topics: [...names, `(${SITE_TOPICS})`], ...flows === "merged" && routeToMerged(names.join("|")) },
      { ...first, ...own, topics: [SECOND_TOPIC.name], ...flows === "merged" && routeToMerged(SECOND_TOPIC.name) }
    ]
  }

  /** Writes the scene's files. Returns false if `init` fails. */
  readonly writeFile = Effect.gen({ self: this }, function*() {
    const config = yield* this.#makeFirstConfig
    if (config === null) return false
    const flows = this.#listFlows(config.flows[0]!)
    if (this.scene.flows !== "two-files") this.#configs.set(FILE, { ...config, flows })
    else {
      for (const [n, path] of [FILE, SECOND_FILE].entries()) this.#configs.set(path, { ...config, flows: [flows[n]!] })
    }
    this.configure(this.scene.settings)
    this.shared.open()
    return true
  })
}

export const openSite = Effect.fnUntraced(function*(scene: Scene) {
  const site = new Site(scene, yield* makeCluster("east", scene), yield* makeCluster("west", scene), yield* Clock.Clock)
  yield* site.startApplications
  return site
})
