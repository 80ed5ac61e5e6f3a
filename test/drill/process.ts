/**
 * One onceover process: the real command-line program on fibers of this one. Its timers, requests and responses pass a gate,
 * so it can be frozen or killed between any two requests. A killed process runs no finalizer.
 */
import { Cause, Clock, Deferred, Effect, Exit, type Fiber, Latch, Metric, Random } from "effect"
import { MemoryBudget, ProcessBudget } from "../../src/util/memoryBudget.ts"
import { parseCommandLine } from "../../src/cli/commandLine.ts"
import { loadPipeline } from "../../src/cli/commands.ts"
import { program } from "../../src/cli/program.ts"
import type { StatusInput } from "../../src/metrics/status.ts"
import type { BrokerAddress, BrokerPool, PooledConnection } from "../../src/kafka/wire/client/brokerPool.ts"
import { ConnectionError, type WireError } from "../../src/kafka/wire/errors.ts"
import type { ConnectionPort } from "../../src/kafka/wire/client/connection.ts"
import { showHostPort } from "../../src/kafka/wire/settings.ts"
import { provideTransforms } from "../../src/mirror/transforms/provided.ts"
import { Dice } from "../simulation/dice.ts"
import { provideEnrich } from "./causes/enrich.ts"
import { listBrokers, type Reachable, type Side } from "./clusters.ts"
import { rewrite } from "./healthy/transforms.ts"
import { Host } from "./host.ts"
import type { LateRequests } from "./lateRequests.ts"
import { provideLookup } from "./lookup.ts"
import type { Network } from "./network.ts"
import { unchanging } from "./site/transforms.ts"

const pipeline = await Effect.runPromise(loadPipeline)

export interface Machine {
  readonly clusters: Reachable
  readonly registries?: Host["Service"]["registries"]
  readonly files: Map<string, string>
  /** The clusters and other services that refuse connections. */
  readonly down: ReadonlySet<string>
  readonly network: Network
  readonly lateRequests?: LateRequests
  /** Receives each line of a process's log and standard error. */
  readonly onLine: (process: Process, line: string) => void
  /** Receives its standard output. */
  readonly onOutput: (text: string) => void
}

interface Attempt {
  readonly address: string
  readonly purpose: string
  readonly opened: Deferred.Deferred<PooledConnection, WireError>
}

/** The exit code of a process that SIGKILL ended. */
export const KILLED = 137
const REFUSED_AFTER_MS = 500

export class Process {
  readonly name: string
  readonly args: ReadonlyArray<string>
  readonly exited = Deferred.makeUnsafe<number>()
  code: number | null = null
  out = ""
  readonly lines: Array<string> = []
  /** The kinds of request that it has sent. */
  readonly apis = new Set<string>()
  isFrozen = false
  /** Reads /status. Null unless the process serves HTTP. */
  status: Effect.Effect<StatusInput> | null = null
  /** Runs before each request, and may delay it. */
  beforeRequest: (api: string, cluster: string) => Effect.Effect<void> = () => Effect.void
  readonly #registry: typeof Metric.MetricRegistry.Service = new Map()
  /** Reads what /metrics would show. */
  readonly metrics = Effect.provideService(Metric.snapshot, Metric.MetricRegistry, this.#registry)
  readonly #machine: Machine
  readonly #gate = Latch.makeUnsafe(true)
  readonly #hangup = Latch.makeUnsafe()
  readonly #links = new Map<ConnectionPort, string>()
  #fiber: Fiber.Fiber<number> | null = null

  constructor(machine: Machine, name: string, args: ReadonlyArray<string>) {
    this.#machine = machine
    this.name = name
    this.args = args
  }

  readonly start: Effect.Effect<void> = Effect.gen({ self: this }, function*() {
    const log = (text: string): void => {
      for (const line of this.code === null ? text.split("\n") : []) {
        if (line === "") continue
        this.lines.push(line)
        this.#machine.onLine(this, line)
      }
    }
    const run = program(parseCommandLine(this.args), {
      env: {},
      out: (text) => {
        this.out += text
        this.#machine.onOutput(text)
      },
      err: log,
      terminals: { out: false, err: false },
      screen: null,
      pipeline: Effect.succeed(pipeline),
      awaitReload: Effect.andThen(this.#hangup.await, Effect.asVoid(this.#hangup.close)),
      setShutdownTimeout: () => {}
    })
    const clock = yield* Clock.Clock
    const sleep: Clock.Clock["sleep"] = (duration) => Effect.andThen(clock.sleep(duration), this.#gate.await)
    const seed = yield* Random.nextIntBetween(0, 1e9)
    this.#fiber = yield* run.pipe(
      Effect.provide(provideLookup(new Dice(seed, "lookup"))),
      Effect.provide(provideTransforms({ rewrite, unchanging })),
      Effect.provide(provideEnrich(this.#machine.down)),
      Effect.provideService(Host, {
        name: this.name,
        registries: this.#machine.registries ?? {},
        files: this.#machine.files,
        log,
        openPool: this.#openPool,
        serve: (status) => void (this.status = status)
      }),
      Effect.provideService(Clock.Clock, Object.assign(Object.create(clock) as Clock.Clock, { sleep })),
      Effect.provideService(Random.Random, new Dice(seed, this.name).service),
      Effect.provideService(Metric.MetricRegistry, this.#registry),
      Effect.provideService(ProcessBudget, new MemoryBudget()),
      Effect.forkDetach
    )
    this.#fiber.addObserver((exit) => {
      if (Exit.isSuccess(exit)) return this.#exit(exit.value)
      if (!Cause.hasInterruptsOnly(exit.cause)) log(`internal error: ${Cause.pretty(exit.cause)}`)
      this.#exit(Cause.hasInterruptsOnly(exit.cause) && this.args[0] === "run" ? 0 : 1)
    })
  })

  readonly #openPool: Host["Service"]["openPool"] = (config, ...rest) => {
    const { clusters, down, network } = this.#machine
    const side = Object.keys(clusters.bootstrap).find((one) =>
      listBrokers(clusters, one).includes(showHostPort(config.bootstrap[0]!))
    )!
    /** As in the product's pool, an address is failing from a timeout until a new connection to it succeeds. */
    const unresponsive = new Set<string>()
    const noteFailure = (error: WireError) =>
      Effect.sync(() => {
        if (error._tag === "ConnectionError" && error.kind === "timeout") unresponsive.add(error.address)
      })
    const isRefused = (address: string): boolean => down.has(side) || network.refuses(this.name, address)
    /** As in the product's pool, callers share an attempt, and it goes on if they are interrupted. By purpose and address. */
    const attempts = new Map<string, Attempt>()
    const listAttempts = (matches: (attempt: Attempt) => boolean) => [...attempts].filter(([, one]) => matches(one))
    const open = (pool: BrokerPool, broker: BrokerAddress, purpose: string) =>
      Effect.map(pool.acquire(broker, purpose), (connection) => {
        const { address } = connection.link
        this.#intercept(connection.link, side, noteFailure)
        if (isRefused(address)) this.disconnect(side, [address])
        return connection
      })
    const startAttempt = (pool: BrokerPool, broker: BrokerAddress, purpose: string, key: string) => {
      const attempt: Attempt = { address: showHostPort(broker), purpose, opened: Deferred.makeUnsafe() }
      const isTracked = (): boolean => attempts.get(key) === attempt
      const released = new ConnectionError({ ...attempt, kind: "closed", outcome: "unsent", what: "released" })
      attempts.set(key, attempt)
      return network.connect(this.name, attempt.address, config.connectTimeoutMs).pipe(
        Effect.tapError((error) => isTracked() ? noteFailure(error) : Effect.void),
        Effect.map(() => unresponsive.delete(attempt.address)),
        Effect.andThen(this.#gate.await),
        Effect.flatMap(() => isTracked() ? open(pool, broker, purpose) : Effect.fail(released)),
        Effect.ensuring(Effect.sync(() => isTracked() && attempts.delete(key))),
        Deferred.into(attempt.opened),
        Effect.forkDetach,
        Effect.andThen(Deferred.await(attempt.opened))
      )
    }
    const acquire = (pool: BrokerPool, broker: BrokerAddress, purpose: string) => {
      const address = showHostPort(broker)
      const key = `${purpose}\n${address}`
      if (isRefused(address)) {
        const refused = new ConnectionError({ address, kind: "refused", outcome: "unsent", what: "connection refused" })
        return Effect.delay(Effect.fail(refused), REFUSED_AFTER_MS)
      }
      if (pool.open(broker, purpose) !== null) return open(pool, broker, purpose)
      const attempt = attempts.get(key)
      if (attempt !== undefined) return Deferred.await(attempt.opened)
      if (!network.isImmediate(this.name, address)) return startAttempt(pool, broker, purpose, key)
      unresponsive.delete(address)
      return open(pool, broker, purpose)
    }
    return Effect.map(clusters.openPool(side)(config, ...rest), (pool): BrokerPool => ({
      ...pool,
      isFailing: (broker) => unresponsive.has(showHostPort(broker)) || pool.isFailing(broker),
      acquire: (broker, purpose) => Effect.flatMap(this.#gate.await, () => acquire(pool, broker, purpose)),
      release: (purpose) =>
        Effect.suspend(() => {
          for (const [key] of listAttempts((one) => one.purpose === purpose)) attempts.delete(key)
          return pool.release(purpose)
        }),
      failAttempts: (broker, error) => {
        for (const [key, { opened }] of listAttempts(({ address }) => address === showHostPort(broker))) {
          attempts.delete(key)
          Deferred.doneUnsafe(opened, Effect.fail(error))
        }
        pool.failAttempts(broker, error)
      }
    }))
  }

  #intercept(link: ConnectionPort, side: string, onFailure: (error: WireError) => Effect.Effect<void>): void {
    if (this.#links.has(link) || !link.isOpen) return
    this.#links.set(link, side)
    const { lateRequests, network } = this.#machine
    const prototype = Object.getPrototypeOf(link) as ConnectionPort
    // A response that the network holds has not been received. The first byte is that of the connection's setup.
    let receivedBytes = 1
    Object.defineProperties(link, {
      inflight: { get: () => Reflect.get(prototype, "inflight", link) + network.countHeld(link) },
      receivedBytes: { get: () => receivedBytes, set: () => {} }
    })
    const [fail, sendRaw] = [link.fail.bind(link), link.sendRaw.bind(link)]
    const send: typeof sendRaw = (request) =>
      lateRequests?.carry(this.name, side, link, request, sendRaw) ?? sendRaw(request)
    const gate = this.#gate.await
    link.fail = (reason) => {
      fail(reason)
      network.failHeld(link, reason)
    }
    link.sendRaw = (request) =>
      Effect.suspend(() => {
        this.apis.add(request.name)
        return this.beforeRequest(request.name, side)
      }).pipe(
        Effect.andThen(gate),
        Effect.flatMap(() => network.carry(this.name, link, request, send)),
        Effect.tapError(onFailure),
        Effect.exit,
        Effect.flatMap((exit) => {
          if (Exit.isSuccess(exit)) receivedBytes += exit.value.length
          return Effect.andThen(gate, exit)
        })
      )
  }

  /** Its open connections to the cluster fall silent. New ones work. */
  dropConnections(side: Side): void {
    for (const [link, to] of this.#links) if (to === side && link.isOpen) this.#machine.network.drop(link, side)
  }

  #exit(code: number): void {
    if (this.code !== null) return
    this.code = code
    this.isFrozen = false
    this.#gate.closeUnsafe()
    for (const side of Object.keys(this.#machine.clusters.bootstrap)) this.disconnect(side)
    Deferred.doneUnsafe(this.exited, Effect.succeed(code))
  }

  disconnect(side: string, addresses?: ReadonlyArray<string>): void {
    for (const [link, to] of [...this.#links]) {
      if (to !== side || addresses?.includes(link.address) === false) continue
      this.#links.delete(link)
      link.fail(new ConnectionError({ address: link.address, kind: "closed", outcome: "unknown", what: "reset" }))
    }
  }

  signal(name: "SIGKILL" | "SIGTERM" | "SIGSTOP" | "SIGCONT" | "SIGHUP"): void {
    if (this.code !== null) return
    if (name === "SIGKILL") this.#exit(KILLED)
    else if (name === "SIGTERM") this.#fiber?.interruptUnsafe()
    else if (name === "SIGHUP") this.#hangup.openUnsafe()
    else if ((this.isFrozen = name === "SIGSTOP")) this.#gate.closeUnsafe()
    else this.#gate.openUnsafe()
  }
}
