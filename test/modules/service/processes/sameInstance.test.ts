/** Two processes with the same instance.id, on two in-memory clusters. */
import { describe } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const FENCED = /onceover_transactions_total\{flow="flow",outcome="fenced"\} (\d+)/

describe("processes with the same instance.id", () => {
  itVirtual(
    "fence each other, and count that in the metric that an alert uses",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({}, { "instance.id": "same" })
        world.east.createTopic("orders")
        const registries = [new Map(), new Map()]
        for (const registry of registries) yield* Effect.provideService(world.run, Metric.MetricRegistry, registry)
        const fenced = (): number =>
          registries.reduce((sum, registry) => {
            const text = Effect.runSync(Effect.provideService(prometheusText, Metric.MetricRegistry, registry))
            return sum + Number(FENCED.exec(text)?.[1])
          }, 0)
        let sent = 0
        yield* world.until("more than one is counted", () => {
          world.append("orders", 0, `record ${sent++}`)
          return fenced() > 1
        })
      }))
  )
})
