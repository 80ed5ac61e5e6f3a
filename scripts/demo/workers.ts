/** The demo's two processes of `bin/onceover run`. It knows of them only what their /status reports. */
import { endOffsets } from "../../test/kit/admin.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { type FlowState, type Onceover, startOnceover } from "../../test/kit/onceover.ts"
import { until } from "../../test/kit/until.ts"
import type { DemoContext } from "./context.ts"
import { type DemoBinding, type Endpoints, makeConfig, SOURCE_TOPICS } from "./variant.ts"

const NAMES = ["worker-a", "worker-b"]
const PROGRESS_INTERVAL_MS = 2_000

export class Workers {
  readonly #context: DemoContext
  readonly #binding: DemoBinding
  readonly #endpoints: Endpoints
  readonly #running = new Map<string, Onceover>()
  readonly #crash = Promise.withResolvers<never>()
  #duplicatesPrevented = 0

  constructor(context: DemoContext, binding: DemoBinding, endpoints: Endpoints) {
    this.#context = context
    this.#binding = binding
    this.#endpoints = endpoints
  }

  /** Rejects if a worker exits with an error, so that the demo fails at once instead of waiting for a timeout. */
  get crashed(): Promise<never> {
    return this.#crash.promise
  }

  /** The sum of what each ended process last reported. */
  get duplicatesPrevented(): number {
    return this.#duplicatesPrevented
  }

  describeOutput(): string {
    return [...this.#running].map(([name, worker]) => `\n${name} logged:\n${worker.output()}`).join("")
  }

  async startAll(): Promise<void> {
    await Promise.all(NAMES.map((name) => this.start(name)))
  }

  /** With the same instance.id, a restarted worker aborts the killed one's open transaction. The relays know it by its client.id. */
  async start(name: string): Promise<void> {
    const config = { ...makeConfig(this.#binding, this.#endpoints, { "client.id": name }), "instance.id": name }
    const worker = await startOnceover({ config })
    this.#context.defer(worker.dispose)
    this.#running.set(name, worker)
    void worker.exited.then(({ code, signal }) => {
      if (signal === null && code !== 0) {
        this.#crash.reject(new Error(`${name} exited with ${code}:\n${worker.output()}`))
      }
    })
  }

  async kill(name: string): Promise<void> {
    await this.#end(name, "SIGKILL")
  }

  async stopAll(): Promise<void> {
    await Promise.all(NAMES.map(async (name) => {
      const worker = await this.#end(name, "SIGTERM")
      const { code, signal } = await worker.exit(60_000)
      if (code !== 0) throw new Error(`${name} exited with ${code ?? signal}:\n${worker.output()}`)
    }))
  }

  /** Waits until both workers have chosen a binding, and fails if they differ. */
  async readGuarantee(): Promise<FlowState["guarantee"]> {
    const guarantees = await Promise.all(NAMES.map(async (name) => (await this.#readRunningFlow(name)).guarantee))
    const bindings = new Set(guarantees.map(({ binding }) => binding))
    if (bindings.size > 1) throw new Error(`the workers use different bindings: ${[...bindings].join(" and ")}`)
    return guarantees[0]!
  }

  /** Waits until a worker reports that the share group has reached every end offset of the source. */
  async untilCaughtUp(source: Bootstrap): Promise<void> {
    const ends = new Map<string, number>()
    for (const topic of SOURCE_TOPICS) {
      for (const [n, end] of (await endOffsets(source, topic)).entries()) ends.set(`${topic}-${n}`, end)
    }
    let loggedAtMs = performance.now()
    await until(async () => {
      const { partitions } = await this.#readRunningFlow(NAMES[0]!)
      const positions = new Map(partitions.map((at) => [`${at.topic}-${at.partition}`, at.position ?? 0]))
      const lagging = [...ends].filter(([name, end]) => (positions.get(name) ?? 0) < end)
      if (lagging.length > 0 && performance.now() - loggedAtMs > PROGRESS_INTERVAL_MS) {
        loggedAtMs = performance.now()
        this.#context.log(`waiting for the workers to report the end of ${lagging.map(([name]) => name).join(", ")}`)
      }
      return lagging.length === 0
    }, { what: () => `all records to be mirrored${this.describeOutput()}`, timeoutMs: 120_000 })
  }

  #find(name: string): Onceover {
    const worker = this.#running.get(name)
    if (worker === undefined) throw new Error(`no worker is named ${name}`)
    return worker
  }

  #readRunningFlow(name: string): Promise<FlowState> {
    const worker = this.#find(name)
    return until(async () => {
      const flow = (await worker.status())?.flows[0]
      return flow !== undefined && flow.guarantee.binding !== null && flow
    }, { what: () => `${name} to choose a binding; it logged:\n${worker.output()}` })
  }

  /** A process's counts end with it, so this reads them first. */
  async #end(name: string, signal: NodeJS.Signals): Promise<Onceover> {
    const prevented = (await this.#readRunningFlow(name)).totals["duplicatesPrevented"]
    if (prevented === undefined) throw new Error(`/status of ${name} has no count of prevented duplicates`)
    this.#duplicatesPrevented += prevented
    const worker = this.#find(name)
    await worker.kill(signal)
    return worker
  }
}
