/** The state of one run of the theme `healthy`: two embedded clusters, the teams' topics, and onceover's processes. */
import { type Clock, Effect } from "effect"
import type { Log } from "../../kit/embedded/model/partitionLog.ts"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { RegistryDouble } from "../../kit/registry.ts"
import { Dice } from "../../simulation/dice.ts"
import type { Client, Group, Member, TopicPartition } from "../client.ts"
import type { Clusters, EmbeddedCluster, Side } from "../clusters.ts"
import { Network } from "../network.ts"
import { type Machine, Process } from "../process.ts"
import { findWorkersKind, type Settings } from "../setup.ts"
import type { SiteTopic } from "../site/access.ts"
import { SharedSite } from "../site/sharedSite.ts"
import { readSite } from "../site/table.ts"
import { Transcript } from "../transcript.ts"
import { deploy } from "./operator.ts"
import type { SentRecord } from "./records.ts"
import type { Change, HealthyScene, Role, TopicShape } from "./steps.ts"
import { NAMED_TOPICS, nameCopy } from "./transforms.ts"

type BySide<A> = Readonly<Record<Side, A>>

const LOG_READS = new Set(["Fetch", "ListOffsets", "OffsetForLeaderEpoch"])

export class HealthySite extends Transcript implements Machine {
  readonly scene: HealthyScene
  readonly clusters: Clusters
  readonly embedded: BySide<EmbeddedCluster>
  readonly clients: BySide<Client>
  readonly shared: SharedSite
  /** `billing`, which has a member, and `workers`. */
  readonly groups: readonly [Group, Group]
  readonly registries = { east: new RegistryDouble(), west: new RegistryDouble() }
  readonly network = new Network(this.elapsedMs)
  readonly down = new Set<string>()
  readonly files = new Map<string, string>()
  /** Decides what the applications write and read. */
  readonly dice: Dice
  /** By host, the processes that should be running. */
  readonly services = new Map<string, Process>()
  readonly topics = new Map<string, TopicShape>()
  /** By group id: the topic that it has read. */
  readonly abandonedGroups = new Map<string, string>()
  /** By id. */
  readonly records = new Map<number, SentRecord>()
  /** The offset up to which the oracle has read each log. */
  readonly readOffsets = new Map<Log, number>()
  /** By cluster: each request that reads one of its logs first runs the next of these. */
  readonly races: Record<string, Array<() => void>> = {}
  /** Since when each symptom has lasted. */
  symptomsSinceMs: ReadonlyMap<string, number> = new Map()
  primary: Side = "east"
  transforms: ReadonlyArray<Change>
  hasEditedTransforms = false
  /** What the operator has added to the flow since its first start. */
  laterSettings: Settings = {}
  laterClusterSettings: Partial<BySide<Settings>> = {}
  editedAtMs = -Infinity
  killedAtMs = -Infinity
  /** The member of the consumer group. Null while the applications are stopped. */
  member: Member | null = null
  /** A command has begun to move or pause a topic. */
  hasMoved = false
  /** False from a promotion until its `reverse`. */
  isProtected = true
  /** The themes `injured` and `causes` judge the site by their own rules. */
  readonly isInjured: boolean
  /** When the only broker of a cluster has last returned, or will. */
  offlineUntilMs = 0

  constructor(scene: HealthyScene, seed: number, clusters: Clusters, clients: BySide<Client>, clock: Clock.Clock) {
    super(clock)
    this.scene = scene
    this.isInjured = scene.layout !== "healthy"
    this.clusters = clusters
    this.embedded = clusters.embedded!
    this.clients = clients
    this.dice = new Dice(seed, "applications")
    this.transforms = scene.transforms
    this.groups = [{ name: "billing", kind: "consumer" }, { name: "workers", kind: findWorkersKind(scene) }]
    this.shared = new SharedSite(readSite(scene), seed, this.embedded, {
      named: NAMED_TOPICS,
      isCareful: true,
      takesTopics: !("topics" in scene.settings),
      files: this.files,
      nameCopy: (topic) => nameCopy(scene, topic),
      isRouted: scene.naming === "router",
      isAtHome: () => !this.hasMoved,
      deploy: Effect.suspend(() => deploy(this)),
      note: (text) => this.note(text),
      fail: (violation) => this.fail(violation)
    })
  }

  get standby(): Side {
    return this.primary === "east" ? "west" : "east"
  }

  get nowMs(): number {
    return this.embedded.east.driver.nowMs()
  }

  /** Records a violation of invariant 24. */
  object(rule: string, detail: string): void {
    if (!this.isInjured) this.fail({ invariant: 24, rule, detail })
  }

  cluster(role: Role): EmbeddedCluster {
    return this.embedded[this[role]]
  }

  /** Everything else calls a topic by its name on east. */
  nameOn(role: Role, topic: string): string {
    return this[role] === "east" ? topic : nameCopy(this.scene, topic)
  }

  toSiteTopic(name: string): SiteTopic {
    return { home: "east", name, copy: nameCopy(this.scene, name), isRouted: this.scene.naming === "router" }
  }

  /** Call it after a planned promotion, while `primary` is still the old one. */
  judgeAccess(): void {
    for (const name of this.topics.keys()) {
      this.shared.access.judgeMove(this.toSiteTopic(name), this.standby, "promote", true)
    }
  }

  /** Of one topic, or of all the teams' topics. */
  listPartitions(role: Role, only?: string): ReadonlyArray<TopicPartition> {
    return [...this.topics.keys()].filter((topic) => topic === (only ?? topic)).flatMap((topic) => {
      const partitions = this.cluster(role).state.topics.get(this.nameOn(role, topic))?.partitions ?? []
      return partitions.map(({ index }) => ({ topic, partition: index }))
    })
  }

  log(role: Role, { partition, topic }: TopicPartition): Log {
    return this.cluster(role).log(this.nameOn(role, topic), partition)
  }

  readConfig(role: Role, topic: string, key: string): string {
    return settingOf(this.cluster(role).state, "topic", this.nameOn(role, topic), key)
  }

  /** Infinity if the topic's records never expire. */
  readRetentionMs(role: Role, topic: string): number {
    const retentionMs = Number(this.readConfig(role, topic, "retention.ms"))
    return retentionMs >= 0 && this.readConfig(role, topic, "cleanup.policy").includes("delete")
      ? retentionMs
      : Infinity
  }

  override onLine(process: Process, line: string): void {
    super.onLine(process, line)
    // From this step of `promote` on, a purge would hit the future standby, which is a mistake.
    if (line.endsWith("moving the groups")) this.races[this.primary] = []
  }

  launch(name: string, args: ReadonlyArray<string>): Effect.Effect<Process> {
    const process = new Process(this, name, args)
    this.hasMoved ||= args[0] === "promote" || args[0] === "pause"
    process.beforeRequest = (api, side) =>
      LOG_READS.has(api) ? Effect.sync(() => this.races[side]?.shift()?.()) : Effect.void
    this.note(`${name}: onceover ${args.join(" ")}`)
    return Effect.as(process.start, process)
  }
}
