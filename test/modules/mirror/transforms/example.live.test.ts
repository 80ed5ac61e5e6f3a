import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { parse } from "yaml"
import { startService } from "../../../../examples/lookup/service.mts"
import { renderCheck } from "../../../../src/cli/checkCommand.ts"
import { checkService } from "../../../../src/index.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { projectRoot } from "../../../kit/paths.ts"
import { makeOrdersWorld, readTarget, verify } from "./world.ts"

const folder = join(projectRoot, "examples")

describe("the lookup example", () => {
  it("passes its own unit test", () => {
    const output = execFileSync(process.execPath, ["--test", "lookup/addTier.test.mts"], { cwd: folder })
    assert.include(output.toString(), "pass 2")
  })

  it.live("can be sampled without a write, and then runs, is measured and verifies", () =>
    Effect.gen(function*() {
      const { url } = yield* Effect.acquireRelease(
        Effect.promise(() => startService(0)),
        ({ server }) => Effect.sync(() => server.close())
      )
      const world = yield* makeOrdersWorld({
        ...parse(readFileSync(join(folder, "lookup.yaml"), "utf8")).flows[0],
        "transforms.tier.path": join(folder, "lookup/addTier.mts"),
        "transforms.tier.params.url": url
      })
      world.east.append("orders", 0, [
        {
          key: "alice",
          value: `{"id":1,"card":4111}`,
          headers: [{ key: Buffer.from("card"), value: Buffer.from("4111") }]
        },
        { value: "text" },
        { key: "bob", value: "{}" }
      ])
      const topicsBefore = [...world.west.state.topics.keys()]
      const text = renderCheck(yield* checkService(yield* world.config({}), { sample: 2 }))
      assert.match(text, /orders-0 offset 0\s+before .*key alice\s+header card: 4111\s+value {"id":1,"card":4111}/)
      assert.match(text, /after +topic east.orders.*\s+header tier: gold\s+value {"id":1}/)
      assert.match(text, /value text\s+after +transform "mask" failed: the value is not valid JSON/)
      assert.notInclude(text, "offset 2")
      assert.deepStrictEqual([...world.west.state.topics.keys()], topicsBefore)

      yield* world.run
      yield* world.until("the copies", () => world.values("east.orders").length === 2)
      assert.deepStrictEqual(readTarget(world, "east.orders").map(({ headers }) => String(headers[0]?.value)), [
        "gold",
        "silver"
      ])
      const metrics = yield* prometheusText
      assert.match(metrics, /onceover_transform_failures_total{flow="flow",transform="mask"} [1-9]/)
      assert.match(metrics, /onceover_transform_seconds_count{flow="flow",transform="tier"} [2-9]/)
      assert.isTrue((yield* verify(world)).equal)
    }))
})
