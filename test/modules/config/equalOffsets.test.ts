import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { load, type Plain } from "../../kit/configFile.ts"

const loadFlow = (flow: Plain, top: Plain = {}) =>
  load({
    clusters: { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } },
    ...top,
    flows: [{ source: "east", target: "west", offsets: "equal", ...flow }]
  })

describe("offsets: equal", () => {
  it.effect("reads through a consumer group, without a fallback or the provenance header", () =>
    Effect.gen(function*() {
      const [flow] = (yield* loadFlow({}, { "consumer.group.protocol": "share" })).config?.flows ?? []
      assert.deepStrictEqual(
        [flow?.groupProtocol.value, flow?.exactlyOnceFallback, flow?.control.provenance, flow?.equalOffsets],
        ["consumer", "fail", false, { maxPadding: 10_000_000_000 }]
      )
    }))

  it.effect.each<Plain>([
    { "group.protocol": "share" },
    { "consumer.override.group.protocol": "share" },
    { "delivery.guarantee": "at-least-once" },
    { "exactly.once.fallback": "at-least-once" },
    { "exactly.once.fallback": "if-unsupported" },
    { "exactly.once.bindings": ["ledger"] },
    { transforms: "drop", "transforms.drop.type": "Filter" },
    { "provenance.header.enabled": true },
    { "on.record.refused": "deadletter", "errors.deadletterqueue.topic.name": "rejected" },
    { "errors.tolerance": "all" },
    { "on.source.gap": "continue" },
    { "auto.offset.reset": "latest" },
    { "consumer.override.auto.offset.reset": "latest" },
    { "topic.start": { orders: "latest" } },
    { "schemas.mode": "translate-ids" },
    { "offset.map.enabled": false }
  ])("is refused together with %j", (settings) =>
    Effect.gen(function*() {
      const { config, lines } = yield* loadFlow(settings)
      assert.isNull(config)
      const refusal = lines.find((line) => line.includes("cannot be combined with offsets: equal"))
      assert.include(refusal, Object.keys(settings)[0])
    }))
})
