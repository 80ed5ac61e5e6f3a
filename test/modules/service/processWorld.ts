/** Several processes that run a flow with a transform beside a plain flow, and an operator who follows what they print. */
import { assert } from "@effect/vitest"
import { Effect, Exit, Logger, Metric, Queue, Scope } from "effect"
import type { ResolvedConfig } from "../../../src/config/types.ts"
import * as library from "../../../src/index.ts"
import { readiness } from "../../../src/metrics/status.ts"
import { startService } from "../../../src/service/service.ts"
import type { Plain } from "../../kit/configFile.ts"
import { waitUntil } from "../../kit/until.ts"
import { readTarget } from "../mirror/transforms/world.ts"
import { makeFlowWorld } from "./flowWorld.ts"

const PRICES = {
  name: "prices",
  source: "east",
  target: "west",
  topics: ["prices"],
  "group.id": "prices",
  "tasks.max": 1,
  "replication.factor": 1,
  "failover.enabled": false
}

/** The flow "flow" mirrors `sales` with these settings, and the flow "prices" mirrors `prices`. */
export const makeProcessWorld = Effect.fnUntraced(function*(flow: Plain, partitions = 1, other: Plain = {}) {
  const world = yield* makeFlowWorld({ topics: ["sales"], "failover.enabled": false, ...flow })
  world.east.createTopic("sales", { partitions })
  world.east.createTopic("prices")
  const loadFile = Effect.map(
    world.config({}, [{ ...PRICES, ...other }]),
    (config) => ({ ...config, path: "onceover.yaml", http: null })
  )
  const lines: Array<string> = []
  const logger = Logger.layer([Logger.make(({ message }) => void lines.push([message].flat().join(" ")))])

  const start = Effect.fnUntraced(function*(lookup: library.ProvidedTransform = (record) => record) {
    const scope = yield* Scope.fork(yield* Effect.scope)
    const configs = yield* Queue.unbounded<ResolvedConfig>()
    const service = yield* startService(yield* loadFile, { untilCaughtUp: false, nextConfig: Queue.take(configs) })
      .pipe(
        Scope.provide(scope),
        Effect.provide([logger, library.provideTransforms({ lookup })]),
        Effect.provideService(Metric.MetricRegistry, new Map())
      )
    yield* service.started
    const run = Effect.runSyncWith(yield* Effect.context())
    return {
      flow: () => run(service.status).flows[0],
      readiness: () => readiness(run(service.status)),
      hangUp: Effect.flatMap(loadFile, (config) => Queue.offer(configs, config)),
      stop: Scope.close(scope, Exit.void)
    }
  })

  return {
    ...world,
    lines,
    start,
    /** The committed values of all partitions, sorted. */
    read: (topic: string) =>
      (world.west.state.topics.get(topic)?.partitions ?? []).flatMap((_, n) => readTarget(world, topic, n))
        .map(({ value }) => String(value)).toSorted(),
    until: (what: string, condition: () => boolean) =>
      waitUntil(condition, { timeoutMs: 120_000, what: () => `${what}; logged:\n${lines.join("\n")}` }),
    /** Runs the one command among a status's next steps, and returns what it prints. */
    runPrinted: Effect.fnUntraced(function*({ summary }) {
      const commands = summary.nextSteps.filter(({ kind }) => kind === "command")
      assert.lengthOf(commands, 1)
      const { ok, report } = yield* library.executeCommand(yield* loadFile, commands[0].text.split(" "))
      assert.isTrue(ok, report)
      return report
    }, Effect.provide(logger))
  }
})

export const listSteps = ({ summary }): ReadonlyArray<string> => summary.nextSteps.map(({ text }) => text)

export const makeOutage = () => Object.assign(new Error("the lookup is down"), { retriable: true })
