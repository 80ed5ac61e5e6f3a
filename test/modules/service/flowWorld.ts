/** Runs a whole flow between two in-memory clusters, in virtual time or over real sockets. */
import { Effect, Logger, type Scope } from "effect"
import { type Embedded, makeEmbedded } from "../../kit/embedded/embedded.ts"
import { runningBrokers } from "../../kit/embedded/model/state.ts"
import { serve } from "../../kit/embedded/server.ts"
import type { ResolvedConfig } from "../../../src/config/types.ts"
import { runService } from "../../../src/service/service.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { load, type Plain } from "../../kit/configFile.ts"
import { waitUntil } from "../../kit/until.ts"
import { checkService } from "../../kit/reports.ts"

export interface FlowWorld {
  readonly east: Embedded
  readonly west: Embedded
  /** The log lines, each prefixed with its level: "Warn ...". */
  readonly lines: ReadonlyArray<string>
  /** The configuration with these flow settings and, optionally, other flows between the two clusters. */
  readonly config: (flow: Plain, others?: ReadonlyArray<Plain>) => Effect.Effect<ResolvedConfig>
  /** Starts the service; it stops with the scope. */
  readonly run: Effect.Effect<void, never, Scope.Scope>
  /** Like `run`, with changed flow settings and `others` as further flows. With `untilCaughtUp` it waits for the end. */
  readonly runAs: (
    flow: Plain,
    options?: { readonly untilCaughtUp?: boolean; readonly others?: ReadonlyArray<Plain> }
  ) => Effect.Effect<void, never, Scope.Scope>
  /** The result of `check` for the flow with these settings. */
  readonly check: (flow: Plain) => Effect.Effect<Effect.Success<ReturnType<typeof checkService>>>
  readonly append: (topic: string, partition: number, ...values: ReadonlyArray<string>) => void
  /** The values in a target topic, sorted, including uncommitted ones. */
  readonly values: (topic: string) => ReadonlyArray<string>
  readonly until: (what: string, condition: () => boolean, timeoutMs?: number) => Effect.Effect<void>
}

/** The brokers in Metadata format, for faked responses. */
export const brokersOf = ({ state }: Embedded) =>
  runningBrokers(state).map(({ host, id, port, rack }) => ({ nodeId: id, host, port, rack }))

/** The values in a topic's log, without transaction markers. */
export const valuesOf = (embedded: Embedded, topic: string): ReadonlyArray<string> =>
  (embedded.state.topics.get(topic)?.partitions ?? []).flatMap(({ log }) =>
    log.batches.filter(({ view }) => !view.isControl).flatMap(({ view }) =>
      decodeRecords(view).map(({ value }) => value?.toString() ?? "null")
    )
  ).toSorted()

export const makeFlowWorld = (
  flow: Plain = {},
  { clusters, clusterSettings, ...over }: Plain & {
    readonly clusters?: Plain
    /** Added to the settings of the two in-memory clusters. */
    readonly clusterSettings?: { readonly east: Plain; readonly west: Plain }
  } = {},
  { brokers = 1, kip848, maxRequestBytes = 100 * 1024 * 1024, targetBrokers = 1, transactionVersion = 2 }: {
    readonly brokers?: number
    readonly targetBrokers?: number
    /** The source offers the consumer group protocol that needs no librdkafka. By default it does in virtual time. */
    readonly kip848?: boolean
    /** The target's socket.request.max.bytes. */
    readonly maxRequestBytes?: number
    readonly transactionVersion?: 1 | 2
  } = {}
): Effect.Effect<FlowWorld, never, Scope.Scope> =>
  Effect.gen(function*() {
    const east = yield* makeEmbedded({ clusterId: "east-cluster-0000000000", brokers, kip848 })
    const west = yield* makeEmbedded({
      clusterId: "west-cluster-0000000000",
      brokers: targetBrokers,
      transactionVersion
    })
    const [source, target] = [yield* Effect.orDie(serve(east)), yield* Effect.orDie(serve(west, { maxRequestBytes }))]
    const configOf = (more: Plain, others: ReadonlyArray<Plain> = []) =>
      load({
        clusters: {
          east: { "bootstrap.servers": source.bootstrap, ...clusterSettings?.east },
          west: { "bootstrap.servers": target.bootstrap, ...clusterSettings?.west },
          ...clusters
        },
        "shutdown.timeout.ms": 2_000,
        ...over,
        flows: [{
          name: "flow",
          source: "east",
          target: "west",
          topics: [".*"],
          "group.id": "flow",
          "tasks.max": 1,
          "replication.factor": 1,
          "refresh.topics.interval.seconds": 1,
          ...flow,
          ...more
        }, ...others]
      })
    const lines: Array<string> = []
    const logger = Logger.make<unknown, void>(({ logLevel, message }) => {
      lines.push(`${logLevel} ${[message].flat().join(" ")}`)
      if (process.env["SHOW"]) console.log(performance.now() | 0, lines.at(-1))
    })
    const runAs: FlowWorld["runAs"] = (more, { others = [], untilCaughtUp = false } = {}) =>
      Effect.gen(function*() {
        const loaded = yield* configOf(more, others)
        if (loaded.config === null) throw new Error(loaded.lines.join("\n"))
        const service = runService({ ...loaded.config, http: null }, { untilCaughtUp }).pipe(
          Effect.catch((error) => Effect.sync(() => void lines.push(`failed: ${error.message}`))),
          Effect.provide(Logger.layer([logger]))
        )
        yield* untilCaughtUp ? Effect.scoped(service) : Effect.forkScoped(service)
      })
    return {
      east,
      west,
      lines,
      config: (more, others) =>
        Effect.map(configOf(more, others), ({ config, lines: wrong }) => {
          if (config === null) throw new Error(wrong.join("\n"))
          return config
        }),
      run: runAs({}),
      check: (more) =>
        Effect.gen(function*() {
          const loaded = yield* configOf(more)
          if (loaded.config === null) throw new Error(loaded.lines.join("\n"))
          return yield* checkService(loaded.config)
        }),
      runAs,
      append: (topic, partition, ...values) => void east.append(topic, partition, values.map((value) => ({ value }))),
      values: (topic) => valuesOf(west, topic),
      until: (what, condition, timeoutMs = 80_000) =>
        waitUntil(condition, { timeoutMs, what: () => `${what}; logged:\n${lines.join("\n")}` })
    }
  })
