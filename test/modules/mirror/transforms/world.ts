/** What the tests of whole flows with transforms share. */
import { Effect, Logger } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as library from "../../../../src/index.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { runService } from "../../../../src/service/service.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { until } from "../../../kit/until.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { isReadable } from "../../../kit/embedded/model/partitionLog.ts"

export const DEAD_LETTERS = { "errors.deadletterqueue.topic.name": "dead" }

export const PROVIDED = { transforms: "lookup", "transforms.lookup.type": "provided" }

export const withLookup = <R = never>(lookup: library.ProvidedTransform<R>) =>
  Effect.provide(library.provideTransforms({ lookup }))

export const numbers = (count: number): ReadonlyArray<string> => Array.from({ length: count }, (_, n) => String(n))

/** A flow in consumer mode, whose source has the topic `orders`. */
export const makeOrdersWorld = (flow: Plain) =>
  Effect.tap(
    makeFlowWorld({ "group.protocol": "consumer", ...flow }, { "shutdown.timeout.ms": 30_000 }, { kip848: true }),
    ({ east }) => Effect.sync(() => east.createTopic("orders"))
  )

export const mirror = (world: FlowWorld, flow: Plain = {}) => world.runAs(flow, { untilCaughtUp: true })

export const verify = (world: FlowWorld, flow: Plain = {}) =>
  Effect.gen(function*() {
    const { equal, flows: [first] } = yield* library.verify(yield* world.config(flow))
    return { equal, flow: first, partition: first?.partitions[0] }
  })

/** The records of a target partition, in order. A lane may abort a transaction at any time, for example on a busy machine. */
export const readTarget = ({ west }: FlowWorld, topic: string, partition = 0) => {
  const log = west.log(topic, partition)
  return log.batches.flatMap((batch) => isReadable(log, batch) ? decodeRecords(batch.view) : [])
}

export const readValues = (world: FlowWorld) => readTarget(world, "east.orders").map(({ value }) => String(value))

const ROUTES = ["/", "/status", "/health/live", "/health/ready", "/metrics", "/history"]

/** Runs the flow with its HTTP server, until the scope closes. */
export const serveFlow = Effect.fnUntraced(
  function*(world: FlowWorld, flow: Plain = {}, others?: ReadonlyArray<Plain>) {
    const lines: Array<string> = []
    const logger = Logger.make(({ message }) => void lines.push([message].flat().join(" ")))
    const config = { ...yield* world.config(flow, others), http: { host: "127.0.0.1", port: 0 } }
    yield* runService(config, { untilCaughtUp: false }).pipe(
      Effect.catch(({ message }) => Effect.logError(message)),
      Effect.provide(Logger.layer([logger])),
      Effect.forkScoped
    )
    const findUrl = () => /status at (\S+)/.exec(lines.join("\n"))?.[1]
    yield* world.until("the HTTP server", () => findUrl() !== undefined)
    const get = async (route: string) => await (await fetch(new URL(route, findUrl()))).text()
    return {
      lines,
      get: (route: string) => Effect.promise(() => get(route)),
      /** Returns the route's body once it matches. */
      awaitBody: (route: string, pattern: RegExp) =>
        Effect.promise(async () => {
          let body = ""
          await until(async () => pattern.test(body = await get(route)), {
            timeoutMs: 60_000,
            what: () => `${pattern} in ${body}; logged:\n${lines.join("\n")}`
          })
          return body
        }),
      readRoutes: Effect.promise(async () => (await Promise.all(ROUTES.map(get))).join("\n"))
    }
  }
)

/** Writes a module that is deleted with the scope, and returns the flow's settings for it. */
export const writeModule = (code: string) =>
  Effect.map(
    Effect.acquireRelease(
      Effect.sync(() => mkdtempSync(join(tmpdir(), "onceover-module-"))),
      (folder) => Effect.sync(() => rmSync(folder, { recursive: true }))
    ),
    (folder) => {
      const path = join(folder, "own.mjs")
      writeFileSync(path, code)
      return { transforms: "own", "transforms.own.type": "module", "transforms.own.path": path }
    }
  )
