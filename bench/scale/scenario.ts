/** Takes one deployment through all measurements. A step that fails leaves out its rows, and the next step still runs. */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { type Config, type Onceover, startOnceover } from "../../test/kit/onceover.ts"
import { until } from "../../test/kit/until.ts"
import { peakMb, resetPeak } from "../proc.ts"
import { Applications } from "./applications.ts"
import { type BlockMeter, meterBlocks } from "./blocks.ts"
import { timeCutover } from "./cutover.ts"
import type { Defer, Deployment } from "./deployment.ts"
import {
  compactMap,
  countExactOffsets,
  measureSyncAge,
  measureUsage,
  timeForcedPromotion,
  untilChecked,
  type Usage,
  WAIT
} from "./measures.ts"
import type { Row } from "./table.ts"

export interface ScenarioOptions {
  readonly windowSeconds: number
  readonly defer: Defer
  readonly report: (row: Row, text: string) => void
  /** Returns undefined if the step fails. */
  readonly attempt: <A>(name: string, step: () => Promise<A>) => Promise<A | undefined>
}

/** A group assigns partitions to new members within two heartbeats. */
const REBALANCE_MS = 10_000
/** The last commits are synced meanwhile, and a process that has become idle collects its garbage once. */
const SETTLE_MS = 12_000
const MIN_SYNC_SAMPLE_MS = 12_000

const formatUsage = ({ brokerCores, bytes, cores, requests }: Usage): string =>
  `${cores.toFixed(3)} cores, ${requests.toFixed(0)} requests/s, ${(bytes / 1e3).toFixed(0)} kB/s, ` +
  `brokers ${brokerCores.toFixed(2)} cores`
const formatSeconds = (seconds: number): string => `${seconds.toFixed(1)} s`
const formatPeak = ({ pid }: Onceover): string => `${peakMb(pid).toFixed(0)} MB`
const formatMetrics = async ({ get }: Onceover): Promise<string> =>
  `${((await get("/metrics")).body.length / 1e6).toFixed(2)} MB`

export class Scenario {
  readonly #deployment: Deployment
  readonly #options: ScenarioOptions
  readonly #applications: Applications
  readonly #blocks: BlockMeter

  constructor(deployment: Deployment, options: ScenarioOptions) {
    this.#deployment = deployment
    this.#options = options
    this.#applications = new Applications(deployment)
    this.#blocks = meterBlocks(join(deployment.target.logDir, "blocks"))
  }

  async #start(settings: Config = {}): Promise<Onceover> {
    const service = await startOnceover({ config: { ...this.#deployment.config, ...settings }, env: this.#blocks.env })
    this.#options.defer(service.dispose)
    const knowsLag = async () => (await service.get("/metrics")).body.includes("onceover_failover_at_risk_seconds{")
    await until(knowsLag, { ...WAIT, everyMs: 1_000, what: () => `a start:\n${service.output().slice(-2_000)}` })
    return service
  }

  async #measure(row: Row, step: () => Promise<string>): Promise<void> {
    const text = await this.#options.attempt(row, step)
    if (text !== undefined) this.#options.report(row, text)
  }

  async #measureUsage(row: Row, services: ReadonlyArray<Onceover>): Promise<Usage> {
    for (const { pid } of services) resetPeak(pid)
    const { report, windowSeconds } = this.#options
    const before = this.#applications.produced
    const usage = await measureUsage(this.#deployment, services, windowSeconds)
    const rate = Math.round((this.#applications.produced - before) / windowSeconds)
    report(row, row.startsWith("busy") ? `${formatUsage(usage)}, at ${rate} records/s` : formatUsage(usage))
    return usage
  }

  /** A process of its own moves the week into the map's history, because no service ever holds that much at once. */
  async #archiveWeek(): Promise<void> {
    const service = await this.#start({ "metrics.level": "topic" })
    const hasAllSeries = async () => {
      const metrics = await service.metrics()
      const mirrored = metrics.get("onceover_records_mirrored_total")?.length ?? 0
      return metrics.has("onceover_group_behind_records") && mirrored >= this.#deployment.topics.length
    }
    await this.#measure("topicMetrics", async () => {
      await this.#applications.during(() => until(hasAllSeries, { ...WAIT, what: "the series of all topics" }))
      return formatMetrics(service)
    })
    const hasCompacted = async () =>
      (await service.status())?.flows[0]?.control?.some(({ state, task }) => task === "offset-map" && state === "ok")
    await until(hasCompacted, { ...WAIT, what: "the first pass over the offset map" })
    await service.kill("SIGTERM")
    await service.exit()
  }

  async #measureSyncAge(): Promise<string> {
    const work = Promise.all([compactMap(this.#deployment), sleep(MIN_SYNC_SAMPLE_MS)])
    return formatSeconds(await measureSyncAge(this.#applications, work))
  }

  async #measureOne(leader: Onceover) {
    const isSynced = async () => (await this.#applications.readSyncAges()).every((age) => age === 0)
    await until(isSynced, { ...WAIT, what: "the first sync of the groups" })
    await untilChecked(leader)
    const peaks: Array<string> = []
    const busy = await this.#applications.during(async () => {
      await this.#measure("syncAge", () => this.#measureSyncAge())
      peaks.push(`${formatPeak(leader)} compacting`)
      return this.#measureUsage("busy1", [leader])
    })
    peaks.push(`${formatPeak(leader)} busy`)
    await this.#measure("metrics", () => formatMetrics(leader))
    await Promise.all([sleep(SETTLE_MS), this.#measure("exact", () => this.#measureExactness())])
    const idle = await this.#measureUsage("idle1", [leader])
    this.#options.report("leaderMemory", peaks.join(", "))
    return { busy, idle }
  }

  async #measureExactness(): Promise<string> {
    const { exact, total } = await countExactOffsets(this.#deployment)
    return `${exact} of ${total}`
  }

  async #measureFour(leader: Onceover) {
    const { report } = this.#options
    const others = await Promise.all([this.#start(), this.#start(), this.#start()])
    const busy = await this.#applications.during(async () => {
      await sleep(REBALANCE_MS)
      return this.#measureUsage("busy4", [leader, ...others])
    })
    const perMinute = (bytes: number) => `${(bytes * 60 / 1e3).toFixed(1)} kB`
    report("control", `${perMinute(busy.controlWritten)} written and ${perMinute(busy.controlRead)} read a minute`)
    report("otherMemory", formatPeak(others[0]))
    await sleep(SETTLE_MS)
    return { busy, idle: await this.#measureUsage("idle4", [leader, ...others]) }
  }

  async run(): Promise<void> {
    const { attempt, report } = this.#options
    await this.#applications.createGroups()
    report("window", `${this.#options.windowSeconds} s`)
    await this.#archiveWeek()
    const leader = await this.#start()
    const one = await attempt("one process", () => this.#measureOne(leader))
    const four = await attempt("four processes", () => this.#measureFour(leader))
    if (one !== undefined && four !== undefined) {
      const formatRatio = (load: "idle" | "busy") => `${(four[load].cores / one[load].cores).toFixed(1)} ${load}`
      report("ratio", `${formatRatio("idle")}, ${formatRatio("busy")}`)
    }
    report("block", this.#blocks.describeLongest())
    await this.#measure("cutover", async () => {
      const { seconds } = await timeCutover(this.#deployment, this.#applications)
      return formatSeconds(seconds)
    })
    await this.#measure("forced", async () => formatSeconds(await timeForcedPromotion(this.#deployment)))
  }
}
