/** A flow that reads orders through a share group, adds each customer's tier, and writes the copies in transactions. */
import { Context, Effect, Layer } from "effect"
import { Mirror, provideTransforms, resolveConfig } from "onceover"

/** Your own service. main.mts and the test each provide an implementation. */
export class Customers extends Context.Service<Customers, {
  readonly findTier: (customer: string) => Effect.Effect<string>
}>()("example/Customers") {}

export const transforms = provideTransforms({
  tier: Effect.fnUntraced(function*(record) {
    if (record.key === null) return record
    const customers = yield* Customers
    const tier = yield* customers.findTier(record.key.toString())
    return { headers: [...record.headers, { key: "tier", value: tier }] }
  })
})

/** Mirrors `orders` to `shop.orders`. Both addresses may be those of one cluster. */
export const configure = (source: string, target: string) =>
  resolveConfig({
    clusters: { shop: { "bootstrap.servers": source }, analytics: { "bootstrap.servers": target } },
    flows: [{
      source: "shop",
      target: "analytics",
      topics: ["orders"],
      "group.protocol": "share",
      // The copies and their source offsets are committed in one transaction. Without that, the flow refuses to run.
      "exactly.once.fallback": "fail",
      "failover.enabled": false,
      transforms: ["tier"],
      "transforms.tier.type": "provided",
      "transforms.tier.concurrency": 16
    }],
    http: { listen: false }
  })

/** Needs Customers. The flow runs until the layer's scope closes, and then finishes its open transaction. */
export const makeMirrorLayer = (source: string, target: string) =>
  Layer.unwrap(Effect.map(configure(source, target), Mirror.layer)).pipe(Layer.provide(transforms))
