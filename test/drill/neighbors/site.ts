/** The state of one run of the theme `neighbors`: three embedded clusters, their applications, and onceover's files and processes. */
import { Clock, Deferred, Effect } from "effect"
import type { Backup } from "../../kit/embedded/model/backup.ts"
import type { Client } from "../client.ts"
import { openClient } from "../client.ts"
import { type EmbeddedCluster, makeCluster } from "../clusters.ts"
import { Network } from "../network.ts"
import { type Machine, Process } from "../process.ts"
import { SharedSite } from "../site/sharedSite.ts"
import { readSite } from "../site/table.ts"
import { Transcript } from "../transcript.ts"
import type { Application } from "./applications.ts"
import { findDamage, takeImage } from "./damage.ts"
import { deployLogins } from "./deployments.ts"
import { judgeOnlyCopies, judgeSharedCopies, type OnlyCopy, refreshOnlyCopies, type Sharer } from "./onlyCopies.ts"
import { type ClusterName, MIRRORED, type Mishap, type Scene } from "./steps.ts"

const POLL_MS = 1000
const STOP_TIMEOUT_MS = 60_000
/** Longer than any wait that the manual names. */
const COMMAND_TIMEOUT_MS = 300_000

type ByCluster<A> = Readonly<Record<ClusterName, A>>

export class Site extends Transcript {
  readonly scene: Scene
  readonly embedded: ByCluster<EmbeddedCluster>
  readonly clients: ByCluster<Client>
  readonly network: Network
  readonly shared: SharedSite
  readonly down = new Set<ClusterName>()
  readonly files = new Map<string, string>()
  /** The file that each host's supervisor runs. */
  readonly hosts = new Map<string, string>()
  readonly services = new Map<string, Process>()
  readonly applications = new Set<Application>()
  /** The files that were right before the present one, the oldest first. */
  readonly earlierFiles: Array<string> = []
  readonly backups = new Map<ClusterName, Backup>()
  /** The mistakes and accidents that have had an effect. */
  readonly mishaps: Array<Mishap> = []
  /** The kind of the latest mishap, also if it has had no effect, or the finding whose remedy has been followed since. */
  lastCause = "no mistake"
  /** The standby's topics that have records which the primary has lost. */
  onlyCopies: ReadonlyArray<OnlyCopy> = []
  /** By the id of a copy: the flow or group of another team that uses it. */
  readonly sharers = new Map<string, Sharer>()
  /** No flow can read another flow's control topic. */
  hidesControl = false
  /** The operator has run a command or changed a setting on onceover's advice. */
  hasConsented = false
  /** The output of the runbook's last command, if that has failed, and the clusters of the file that it has read. */
  refusal: { readonly out: string; readonly clusters: string } | null = null
  /** The flows have `on.target.in.use: continue`. */
  mayMerge = false
  /** A topic has been reversed, so `promote` needs `--to`. */
  hasReversed = false
  /** A mishap or a move has begun. */
  hasLeftHome = false

  constructor(scene: Scene, seed: number, embedded: Site["embedded"], clients: Site["clients"], clock: Clock.Clock) {
    super(clock)
    this.scene = scene
    this.embedded = embedded
    this.clients = clients
    this.network = new Network(this.elapsedMs)
    this.shared = new SharedSite(
      readSite(scene),
      seed,
      { east: embedded.east, west: embedded.west },
      {
        named: { pattern: MIRRORED.join("|"), keep: [], headers: [] },
        takesTopics: scene.namesTopics !== true,
        files: this.files,
        nameCopy: (topic) => topic,
        isAtHome: () => !this.hasLeftHome,
        deploy: Effect.suspend(() => deployLogins(this)),
        administer: (change) => this.change(change),
        note: (text) => this.note(text),
        fail: (violation) => this.fail(violation)
      }
    )
    for (const name of MIRRORED) this.shared.access.addTopic({ home: "east", name, copy: name })
  }

  static open(scene: Scene, seed: number, pair: Omit<Site["embedded"], "north">) {
    return Effect.gen(function*() {
      const embedded = { ...pair, north: yield* makeCluster("north", { ...scene, seed }) }
      const open = (name: ClusterName) => openClient(toNetwork(embedded), name)
      const clients = { east: yield* open("east"), west: yield* open("west"), north: yield* open("north") }
      return new Site(scene, seed, embedded, clients, yield* Clock.Clock)
    })
  }

  /** Nothing has happened that could make a runbook fail. */
  get isOrdinary(): boolean {
    return this.mishaps.length === 0 && this.sharers.size === 0
  }

  /**
   * Judges the live topics and the only copies, and lets people change them. The change takes no time, so any other difference is
   * onceover's.
   */
  change(act: () => void = () => {}): void {
    const damage = [...this.applications].flatMap((one) =>
      findDamage(this, one).map((what) => `${one.topic} on ${one.cluster}: ${what}`)
    )
    const rule = `damaged a live topic after ${this.lastCause}`
    if (damage.length > 0) this.fail({ invariant: 19, rule, detail: damage.join("; ") })
    judgeOnlyCopies(this)
    judgeSharedCopies(this)
    this.shared.judge()
    act()
    this.onlyCopies = refreshOnlyCopies(this)
    for (const id of this.sharers.keys()) if (!this.embedded.west.state.topicsById.has(id)) this.sharers.delete(id)
    for (const application of this.applications) {
      application.image = application.isLive ? takeImage(this, application) : null
    }
  }

  /** Judges the live topics every second. Returns false if the condition does not hold within the time. */
  until(condition: () => boolean, timeoutMs: number): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function*() {
      for (let ms = 0; ms < timeoutMs && !condition(); ms += POLL_MS) {
        yield* Effect.sleep(POLL_MS)
        this.change()
      }
      return condition()
    })
  }

  /** Starts each host's service, unless it runs. */
  readonly startServices: Effect.Effect<void> = Effect.gen({ self: this }, function*() {
    for (const [host, file] of this.hosts) {
      if (this.services.get(host)?.code === null) continue
      const process = new Process(this.#toMachine(file), host, ["run", file])
      this.services.set(host, process)
      this.note(`${host}: onceover run ${file}`)
      yield* process.start
      yield* Effect.forkDetach(Effect.map(Deferred.await(process.exited), () => this.#noteExit(process)))
    }
  })

  readonly stopServices: Effect.Effect<void> = Effect.gen({ self: this }, function*() {
    const running = [...this.services.values()].filter(({ code }) => code === null)
    if (running.length > 0) this.note(`kill -TERM ${running.map(({ name }) => name).join(" ")}`)
    for (const process of running) process.signal("SIGTERM")
    yield* this.until(() => running.every(({ code }) => code !== null), STOP_TIMEOUT_MS)
    for (const process of running) process.signal("SIGKILL")
  })

  runCommand(args: ReadonlyArray<string>): Effect.Effect<Process> {
    return Effect.gen({ self: this }, function*() {
      const machine = this.#toMachine(args.find((word) => this.files.has(word)) ?? "")
      const process = new Process(machine, `c${this.next()}`, args)
      this.note(`${process.name}: onceover ${args.join(" ")}`)
      yield* process.start
      if (!(yield* this.until(() => process.code !== null, COMMAND_TIMEOUT_MS))) {
        this.fail({ invariant: 6, rule: `${args[0]} does not end`, detail: args.join(" ") })
      }
      process.signal("SIGKILL")
      this.#noteExit(process)
      return process
    })
  }

  /** The id of each connection starts with the file's path, so that a broker can serve each deployment as its own principal. */
  #toMachine(file: string): Machine {
    const { down, embedded, files, network } = this
    const clusters: Machine["clusters"] = {
      ...toNetwork(embedded),
      openPool: (name: ClusterName) => (config, security) => embedded[name].makePool(config, security, file)
    }
    return { clusters, down, files, network, onLine: this.onLine.bind(this), onOutput: this.onOutput.bind(this) }
  }

  #noteExit({ code, lines, name, out }: Process): void {
    this.note(`  ${name} exits with ${code}${code === 0 ? "" : `: ${lines.at(-1) ?? ""}`}`)
    if (out !== "") this.note(out, true)
  }
}

const toNetwork = (embedded: Site["embedded"]): Machine["clusters"] => ({
  bootstrap: Object.fromEntries(Object.entries(embedded).map(([name, { bootstrap }]) => [name, bootstrap])),
  openPool: (name: ClusterName) => embedded[name].openPool
})
