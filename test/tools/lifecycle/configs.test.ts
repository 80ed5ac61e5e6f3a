/** Topic configs and partition counts through a failover and back. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { reverseService } from "../../../src/tools/reverse/reverse.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import { valuesOf } from "../../mirror/flowWorld.ts"
import { LONG, makeLifecycleWorld } from "./world.ts"

const YEAR = "31536000000"
const configOf = (cluster: Embedded, name: string) => cluster.state.settings.get("topic:orders")?.get(name)

describe.concurrent("topic configs", () => {
  it.live("follow the direction", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "sync.topic.configs.interval.seconds": 1 })
      yield* world.run
      yield* world.until("the first records", () => world.values("orders").length === 3)
      assert.isTrue((yield* world.promote()).ok)
      world.west.configure("topic", "orders", { "retention.ms": YEAR })
      world.produceOnTarget("d")
      yield* reverseService(world.loaded, { flow: null, topics: null, stranded: null, dryRun: false })
        .pipe(Effect.provide(Logger.layer([])))
      yield* world.until("the record", () => valuesOf(world.east, "orders").length === 4)
      yield* world.until("the retention", () => configOf(world.east, "retention.ms") === YEAR)
    }), LONG)
})
