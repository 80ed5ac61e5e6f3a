/** Two regions that mirror one topic both ways under its name: their files, onceover's processes, and the producers. */
import { Clock, Deferred, Effect } from "effect"
import { stringify } from "yaml"
import { type Client, openClient } from "../client.ts"
import { type Clusters, type Side, SIDES } from "../clusters.ts"
import { Invocation } from "../invocation.ts"
import { Network } from "../network.ts"
import { type Machine, Process } from "../process.ts"
import { Transcript } from "../transcript.ts"
import type { RegionScene } from "./steps.ts"

export const TOPIC = "payouts"
export const PARTITIONS = [0, 1]

export const otherSide = (side: Side): Side => side === "east" ? "west" : "east"

export interface LoggedRecord {
  readonly offset: number
  readonly value: string
}

/** A command that waits for a cluster which stays down is interrupted after this time. */
const COMMAND_TIMEOUT_MS = 150_000

export class RegionWorld extends Transcript implements Machine {
  readonly scene: RegionScene
  readonly clusters: Clusters
  readonly clients: Readonly<Record<Side, Client>>
  readonly files = new Map<string, string>()
  readonly down = new Set<Side>()
  readonly network = new Network(this.elapsedMs)
  /** By host. */
  readonly services = new Map<string, Process>()
  readonly #commands: Array<Process> = []
  /** The committed records of both regions. */
  readonly produced = new Set<string>()
  producing: ReadonlyArray<Side> = SIDES
  /** The region that has failed, and whose flow is promoted. */
  lost: Side | null = null
  /** By side and partition: what a read_committed consumer has fetched so far. */
  readonly #logs = new Map<string, { readonly records: Array<LoggedRecord>; next: number }>()

  constructor(scene: RegionScene, clusters: Clusters, clients: RegionWorld["clients"], clock: Clock.Clock) {
    super(clock)
    this.scene = scene
    this.clusters = clusters
    this.clients = clients
    for (const side of SIDES) {
      const flows = (scene.files === 1 ? SIDES : [side]).map((source) => this.#describeFlow(source))
      const addresses = Object.fromEntries(SIDES.map((one) => [one, { "bootstrap.servers": clusters.bootstrap[one] }]))
      this.files.set(this.fileFrom(side), stringify({ clusters: addresses, flows }))
    }
  }

  static open(scene: RegionScene, clusters: Clusters) {
    return Effect.gen(function*() {
      const clients = { east: yield* openClient(clusters, "east"), west: yield* openClient(clusters, "west") }
      for (const side of SIDES) clusters.embedded![side].createTopic(TOPIC, { partitions: PARTITIONS.length })
      return new RegionWorld(scene, clusters, clients, yield* Clock.Clock)
    })
  }

  #describeFlow(source: Side) {
    return {
      name: `from-${source}`,
      source,
      target: otherSide(source),
      topics: [TOPIC],
      "replication.policy": "identity",
      "group.protocol": this.scene.mode,
      "tasks.max": 1,
      "refresh.groups.interval.seconds": 2,
      "sync.group.offsets.interval.seconds": 2,
      ...this.scene.files === 2 && { "on.target.in.use": "continue" }
    }
  }

  /** The file with the flow that leads away from this region. */
  fileFrom(side: Side): string {
    return this.scene.files === 1 ? "/drill/both.yaml" : `/drill/from-${side}.yaml`
  }

  readonly startServices = Effect.gen({ self: this }, function*() {
    for (const [index, file] of [...this.files.keys()].entries()) {
      for (let n = 0; n < this.scene.processes; n++) {
        const host = `p${index * this.scene.processes + n + 1}`
        if (this.services.get(host)?.code === null) continue
        const process = new Process(this, host, ["run", file, "--wait-for-clusters"])
        this.services.set(host, process)
        this.note(`${host}: onceover run ${file}`)
        yield* process.start
      }
    }
  })

  /** Runs a command with the file that leads away from `from`. It is killed at its request number `killedAt`. */
  run(from: Side, line: string, killedAt = 0): Effect.Effect<Invocation> {
    return Effect.gen({ self: this }, function*() {
      const args = line.split(" ")
      const process = new Process(this, `c${this.next()}`, [...args, this.fileFrom(from), "--json"])
      let requests = 0
      process.beforeRequest = () => Effect.sync(() => void (++requests === killedAt && process.signal("SIGKILL")))
      this.#commands.push(process)
      this.note(`$ onceover ${line}`)
      yield* process.start
      yield* Effect.timeoutOption(Deferred.await(process.exited), COMMAND_TIMEOUT_MS)
      process.signal("SIGKILL")
      const invocation = new Invocation(args, [])
      invocation.finish(process.code!, process.out)
      this.note(
        `  exit code ${process.code} after ${requests} requests${process.code === 1 ? `: ${process.lines.at(-1)}` : ""}`
      )
      for (const { code, message, outcome } of invocation.findings()) this.note(`  ${outcome} [${code}] ${message}`)
      return invocation
    })
  }

  startOutage(side: Side): void {
    this.note(`${side} is down`)
    this.down.add(side)
    for (const process of this.services.values()) process.disconnect(side)
  }

  killAll(): void {
    for (const process of [...this.services.values(), ...this.#commands]) process.signal("SIGKILL")
  }

  /** Writes one record to each partition of each region that produces. */
  produce(): void {
    for (const side of this.producing.filter((one) => one !== this.lost)) {
      for (const partition of PARTITIONS) {
        const value = `${side}-${this.next()}`
        this.clusters.embedded![side].append(TOPIC, partition, [{ value }])
        this.produced.add(value)
      }
    }
  }

  readLog(side: Side, partition: number): Effect.Effect<ReadonlyArray<LoggedRecord>> {
    return Effect.gen({ self: this }, function*() {
      const log = this.#logs.getOrInsert(`${side}-${partition}`, { records: [], next: 0 })
      const [topic] = yield* this.clients[side].describeTopics([TOPIC])
      const [fetched] = yield* this.clients[side].fetch([{ topicId: topic!.topicId, partition, next: log.next }])
      log.records.push(...fetched?.messages ?? [])
      log.next = fetched?.next ?? log.next
      return log.records
    })
  }
}
