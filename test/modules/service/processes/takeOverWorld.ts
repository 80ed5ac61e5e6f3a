/** Whole processes of one flow in virtual time, under a steady load. Kafka's timeouts are an hour, so only a take-over ends a stall. */
import { assert } from "@effect/vitest"
import { Clock, Effect, Logger, Metric, Random, Scheduler, Scope } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { runService } from "../../../../src/service/service.ts"
import { OpenCluster } from "../../../../src/flow/sharedClusters.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { FaultHook } from "../../../kit/embedded/faults.ts"
import { Dice } from "../../../simulation/dice.ts"
import { Gate, Loop } from "../../../simulation/loop.ts"
import { clientOf } from "../../../simulation/network.ts"

const PARTITIONS = [0, 1, 2, 3]
const HOUR = "3600000"
const GIVE_UP_MS = 120_000

export const makeTakeOverWorld = (flow: Plain = {}) => {
  const loop = new Loop()
  const inVirtualTime = <A, E>(effect: Effect.Effect<A, E>, gate: Gate, name: string) =>
    effect.pipe(
      Effect.provideService(Clock.Clock, loop.clock(gate)),
      Effect.provideService(Random.Random, new Dice(1, name).service),
      Effect.provideService(Scheduler.Scheduler, loop.scheduler)
    )
  const hooks: { onRequest: FaultHook } = { onRequest: () => null }
  const makeCluster = (name: string) => {
    const make = Scope.provide(makeEmbedded({ clusterId: `${name}-cluster`, kip848: true }), Scope.makeUnsafe())
    const cluster = Effect.runSync(inVirtualTime(make, new Gate(), name))
    cluster.faults((passing) => hooks.onRequest(passing) ?? { kind: "delay", requestMs: 2, responseMs: 0 })
    return cluster
  }
  const east = makeCluster("east")
  const west = makeCluster("west")
  east.createTopic("orders", { partitions: PARTITIONS.length })
  east.configure("group", "flow", {
    "share.session.timeout.ms": HOUR,
    "share.heartbeat.interval.ms": "600000",
    "share.record.lock.duration.ms": "60000",
    "consumer.session.timeout.ms": HOUR,
    "consumer.heartbeat.interval.ms": "600000"
  })

  const sent: Array<string> = []
  let isFeeding = true
  const feed = (): void => {
    loop.after(1_000, feed)
    if (!isFeeding) return
    const value = String(sent.length)
    sent.push(value)
    for (const partition of PARTITIONS) east.append("orders", partition, [{ value }])
  }
  feed()

  /** What a read_committed consumer gets. */
  const readCopy = (partition: number): ReadonlyArray<string> => {
    const batches = west.state.topics.get("east.orders")?.partitions[partition]?.log.batches ?? []
    const values: Array<string> = []
    for (const [index, { view }] of batches.entries()) {
      if (view.isControl) continue
      const marker = batches.slice(index).find((one) => one.view.isControl && one.view.producerId === view.producerId)
      if (view.isTransactional && marker === undefined) break
      const isAborted = marker !== undefined && decodeRecords(marker.view)[0]!.key!.readInt16BE(2) === 0
      if (!isAborted) values.push(...decodeRecords(view).map(({ value }) => String(value)))
    }
    return values
  }

  const lines: Array<string> = []
  const pass = async (ms: number): Promise<void> => {
    const endMs = loop.nowMs + ms
    await loop.settle()
    while (await loop.step(endMs)) continue
  }
  const until = async (what: string, condition: () => boolean): Promise<void> => {
    const endMs = loop.nowMs + GIVE_UP_MS
    while (!condition()) {
      if (loop.nowMs > endMs) assert.fail(`waited in vain for ${what}:\n${lines.join("\n")}`)
      await pass(100)
    }
  }

  let runs = 0
  const start = async (instance: string) => {
    const client = `${instance}${++runs}`
    const gate = new Gate()
    const { config, lines: problems } = await Effect.runPromise(load({
      clusters: { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } },
      "instance.id": instance,
      flows: [{
        name: "flow",
        source: "east",
        target: "west",
        topics: ["orders"],
        "group.id": "flow",
        "replication.factor": 1,
        "ledger.patience.ms": 600_000,
        "producer.override.transaction.timeout.ms": 900_000,
        ...flow
      }]
    }))
    if (config === null) assert.fail(problems.join("\n"))
    const withMetrics = Effect.provideService(Metric.MetricRegistry, new Map())
    const service = Effect.scoped(runService({ ...config, http: null }, { untilCaughtUp: false })).pipe(
      Effect.provideService(OpenCluster, (alias) => clientOf(alias === "east" ? east : west, client, gate, {})),
      Effect.provide(Logger.layer([Logger.make(({ message }) => void lines.push(`${client}: ${String(message)}`))])),
      withMetrics
    )
    const fiber = Effect.runFork(inVirtualTime(service, gate, client))
    const read = (series: string): number =>
      Number(Effect.runSync(withMetrics(prometheusText)).split(`\n${series} `)[1]?.split("\n")[0])
    const countTransactions = (outcome: string) => read(`onceover_transactions_total{flow="flow",outcome="${outcome}"}`)
    const untilCommit = (): Promise<void> => {
      const before = countTransactions("committed") || 0
      return until(`a commit of ${client}`, () => countTransactions("committed") > before)
    }
    /** Leaves a transaction open, and in share mode its records locked. */
    const freeze = async (): Promise<void> => {
      hooks.onRequest = (passing) => {
        if (passing.client === client && passing.apiName === "Produce" && !passing.purpose.includes("control")) {
          gate.close()
        }
        return null
      }
      await until(`a write of ${client}`, () => gate.closed)
      hooks.onRequest = () => null
      await pass(100)
    }
    await untilCommit()
    return { client, gate, freeze, untilCommit, countTransactions, stop: () => fiber.interruptUnsafe() }
  }

  return {
    east,
    west,
    hooks,
    start,
    pass,
    until,
    nowMs: () => loop.nowMs,
    passWithoutRecords: async (ms: number): Promise<void> => {
      isFeeding = false
      await pass(ms)
      isFeeding = true
    },
    countLines: (text: string): number => lines.filter((line) => line.includes(text)).length,
    /** Waits for the next record, and checks that each partition has every record once and in order. */
    untilExact: async (): Promise<void> => {
      const next = String(sent.length)
      await until(`record ${next}`, () => PARTITIONS.every((partition) => readCopy(partition).includes(next)))
      for (const copy of PARTITIONS.map(readCopy)) assert.deepStrictEqual(copy, sent.slice(0, copy.length))
    }
  }
}
