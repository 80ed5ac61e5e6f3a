/** The clusters and the file of a scene, and the onceover processes that run on them. */
import { Clock, Deferred, Effect } from "effect"
import { parse, stringify } from "yaml"
import { showHostPort } from "../../src/kafka/wire/settings.ts"
import { Network } from "../drill/network.ts"
import { type Machine, Process } from "../drill/process.ts"
import { type EmbeddedAcls, installAcls } from "../kit/embedded/acls.ts"
import { type Embedded, makeEmbedded } from "../kit/embedded/embedded.ts"
import { groupOf } from "../kit/embedded/model/group.ts"
import { commitOffset } from "../kit/embedded/model/groupOffsets.ts"
import { runningBrokers } from "../kit/embedded/model/state.ts"
import {
  applyProfiles,
  type ServiceProfile,
  toStoredConfigs,
  whyTopicRejected
} from "../kit/embedded/serviceProfile.ts"
import { ALL_PROFILES } from "./profiles.ts"
import { FLAG, type Scene, type Settings, type SourceTopic } from "./scene.ts"

export const SIDES = ["east", "west"] as const
export type Side = typeof SIDES[number]

export interface SiteCluster extends Embedded {
  readonly bootstrap: string
  readonly profiles: ReadonlyArray<ServiceProfile>
  /** Null without an authorizer. */
  readonly acls: EmbeddedAcls | null
}

/** A record of the source. Its id is in its value, and no transform changes that. */
export interface SourceRecord {
  readonly topic: string
  readonly id: string
  /** It is no JSON, so a mask fails on it. */
  readonly isBroken: boolean
}

const DAY_MS = 86_400_000
const OLD_KAFKA: ServiceProfile = { apis: { lacksShareGroups: true, lacksConsumerProtocol: true } }

const findPrincipal = (profiles: ReadonlyArray<ServiceProfile>): string =>
  profiles.find(({ principal }) => principal !== undefined)?.principal ?? "ANONYMOUS"

const makeCluster = Effect.fnUntraced(function*(side: Side, seed: number, profiles: ReadonlyArray<ServiceProfile>) {
  const brokers = Math.max(1, ...profiles.map((profile) => profile.brokers ?? 1))
  const embedded = yield* makeEmbedded({ clusterId: `${side}-cluster-000000000`, seed, brokers, kip848: true })
  for (const broker of embedded.state.brokers.values()) broker.host = side
  // Without latency, a loop of requests would stop the clock.
  embedded.driver.engine.faults.usual = { kind: "delay", requestMs: 2, responseMs: 0 }
  const acls = profiles.some((profile) => profile.acls !== undefined) ? installAcls(embedded) : null
  applyProfiles(embedded, profiles, acls ?? undefined)
  if (acls?.isOpenByDefault === false) {
    const resources = ["cluster kafka-cluster", "group *", "topic *", "transactional-id *"]
    acls.add(...resources.map((resource) => `ALLOW ${findPrincipal(profiles)} ALL ${resource}`))
  }
  const bootstrap = runningBrokers(embedded.state).map(showHostPort).join()
  const cluster: SiteCluster = { ...embedded, bootstrap, profiles, acls }
  return cluster
})

/** Creates a topic as an administrator would, in the service's console. Returns false if the service rejects it. */
export const createByHand = (
  cluster: SiteCluster,
  name: string,
  partitions: number,
  settings: Settings = {}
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

/** The last record of the first partition is broken, and a day old. */
const fillSource = (east: SiteCluster, { configs = {}, name, partitions }: SourceTopic, nowMs: number) => {
  east.createTopic(name, { partitions, settings: configs })
  const records: Array<SourceRecord> = []
  for (let partition = 0; partition < partitions; partition++) {
    for (let n = 0; n < (partition === 0 ? 3 : 2); n++) {
      const [id, isBroken] = [`<${name}-${partition}-${n}>`, n === 2]
      east.append(name, partition, [{
        key: id,
        value: isBroken ? id : JSON.stringify({ id, card: "4111" }),
        timestampMs: nowMs - (isBroken ? DAY_MS : 0),
        headers: n === 0 ? [{ key: Buffer.from(FLAG), value: null }] : []
      }])
      records.push({ topic: name, id, isBroken })
    }
  }
  return records
}

export class Site implements Machine {
  readonly scene: Scene
  readonly east: SiteCluster
  readonly west: SiteCluster
  readonly records: ReadonlyArray<SourceRecord>
  readonly file: string
  readonly clusters: Machine["clusters"]
  readonly files = new Map<string, string>()
  readonly down = new Set<string>()
  readonly network: Network
  /** What the operator has typed and seen. */
  readonly transcript: Array<string> = []
  /** All that `init` has printed. */
  initOutput = ""
  readonly onLine = (_: Process, line: string): void => void this.transcript.push(`  ${line}`)

  constructor(scene: Scene, east: SiteCluster, west: SiteCluster, clock: Clock.Clock) {
    this.scene = scene
    this.east = east
    this.west = west
    this.file = scene.file === "mirrormaker" ? "/etc/onceover/mm2.properties" : "/etc/onceover/onceover.yaml"
    this.clusters = {
      bootstrap: { east: east.bootstrap, west: west.bootstrap },
      openPool: (side) => this[side as Side].makePool
    }
    this.network = new Network(() => clock.currentTimeMillisUnsafe())
    this.records = scene.topics.flatMap((topic) => fillSource(east, topic, clock.currentTimeMillisUnsafe()))
    this.#addApplications()
  }

  #addApplications(): void {
    const { east, scene, west } = this
    const prefix = scene.file === "migration" || scene.file === "recovery" ? "" : "east."
    for (const { name, onTarget } of scene.topics) {
      east.acls?.add(`ALLOW billing READ topic ${name}`, `ALLOW shop WRITE topic ${name}`)
      const committed = { topic: name, partition: 0, offset: 1, leaderEpoch: 0, metadata: "" }
      if (scene.hasGroup) commitOffset(groupOf(east.state, "billing"), committed)
      if (onTarget === undefined) continue
      const { configs, isInUse, partitions } = onTarget
      // Where the service rejects the configs, the topic has none.
      if (!createByHand(west, prefix + name, partitions, configs)) createByHand(west, prefix + name, partitions)
      if (isInUse) west.append(prefix + name, 0, [{ key: "local", value: "local" }])
    }
    east.acls?.add("ALLOW billing READ group billing")
    if (east.acls?.isOpenByDefault !== true) return
    // The applications' ACLs have closed these to the mirror.
    const closed = ["group billing", ...scene.topics.map(({ name }) => `topic ${name}`)]
    east.acls.add(...closed.map((resource) => `ALLOW ${findPrincipal(east.profiles)} ALL ${resource}`))
  }

  start(...args: ReadonlyArray<string>): Effect.Effect<Process> {
    this.transcript.push(`$ onceover ${args.join(" ")}`)
    const process = new Process(this, args[0] ?? "", args)
    return Effect.as(process.start, process)
  }

  /** Runs a command to its end. */
  execute(...args: ReadonlyArray<string>): Effect.Effect<Process> {
    return Effect.tap(this.start(...args), (process) => Deferred.await(process.exited))
  }

  /** Sets these in the file's flow. */
  configure(settings: Readonly<Record<string, unknown>>): void {
    const text = this.files.get(this.file)!
    if (this.scene.file === "mirrormaker") {
      const lines = Object.entries(settings).map(([key, value]) => `east->west.${key} = ${value}\n`)
      this.files.set(this.file, text + lines.join(""))
      return
    }
    const file = parse(text) as { readonly flows: readonly [object] }
    this.files.set(this.file, stringify({ ...file, flows: [{ ...file.flows[0], ...settings }] }))
  }

  /** Adds a topic to those that the flow leaves out. */
  exclude(topic: string): void {
    const text = this.files.get(this.file)!
    const listed = this.scene.file === "mirrormaker"
      ? text.matchAll(/topics\.exclude = (.*)/g).map(([, names]) => names).toArray()
      : (parse(text) as { readonly flows: readonly [Record<string, unknown>] }).flows[0]["topics.exclude"] ?? []
    this.configure({ "topics.exclude": [listed, topic].flat().join(", ") })
  }

  /** Writes the scene's file. Returns false if `init` fails. */
  readonly writeFile = Effect.gen({ self: this }, function*() {
    const { east, file, files, scene, west } = this
    const loginOf = ({ profiles }: SiteCluster): Settings => Object.assign({}, ...profiles.map(({ login }) => login))
    const toProperties = (settings: Settings, prefix = "") =>
      Object.entries(settings).map(([key, value]) => `${prefix}${key} = ${value}\n`).join("")
    const [source, target] = [
      { "bootstrap.servers": east.bootstrap, ...loginOf(east) },
      { "bootstrap.servers": west.bootstrap, ...loginOf(west) }
    ]
    if (scene.file === "minimal") {
      const flow = { source: "east", target: "west", topics: [".*"], "group.id": "mirror" }
      files.set(file, stringify({ clusters: { east: source, west: target }, flows: [flow] }))
    } else if (scene.file === "mirrormaker") {
      const head = toProperties({ clusters: "east, west", "east->west.enabled": "true" })
      files.set(file, head + toProperties(source, "east.") + toProperties(target, "west."))
    } else {
      const passLogin = (end: string, cluster: SiteCluster): ReadonlyArray<string> => {
        const [path, text] = [`/etc/onceover/${end}.properties`, toProperties(loginOf(cluster))]
        files.set(path, text)
        return text === "" ? [] : [`--${end}-config`, path]
      }
      const init = yield* this.execute(
        ...["init", "--for", scene.file, "--out", file],
        ...["--source", east.bootstrap, "--source-alias", "east", "--target", west.bootstrap, "--target-alias", "west"],
        ...passLogin("source", east),
        ...passLogin("target", west)
      )
      this.initOutput = [init.out, ...init.lines].join("\n")
      if (init.code !== 0) return false
    }
    this.configure(scene.settings)
    return true
  })
}

export const openSite = Effect.fnUntraced(function*(scene: Scene) {
  const source = scene.source === undefined
    ? [...scene.isSourceOld ? [OLD_KAFKA] : [], ...scene.hasSourceAcls ? [{ acls: {} }] : []]
    : [ALL_PROFILES[scene.source]!]
  const east = yield* makeCluster("east", 2 * scene.seed, source)
  const west = yield* makeCluster("west", 2 * scene.seed + 1, scene.target.map((name) => ALL_PROFILES[name]!))
  return new Site(scene, east, west, yield* Clock.Clock)
})
