/** examples/library/main.mts as a process, between two in-memory clusters. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { projectRoot } from "../../../kit/paths.ts"
import { readTarget } from "../../mirror/transforms/world.ts"
import { makeFlowWorld } from "../flowWorld.ts"

it.live("the library example adds the tier in transactions, and commits what it has fetched at SIGTERM", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld()
    world.east.createTopic("orders")
    const append = (key: string, count: number) =>
      world.east.append("orders", 0, Array.from({ length: count }, (_, n) => ({ key, value: `${key}-${n}` })))
    append("alice", 1)
    const { clusters } = yield* world.config({})
    const [SOURCE, TARGET] = ["east", "west"].map((alias) => clusters.get(alias)?.settings["bootstrap.servers"])
    const args = ["--import=./test/fixtures/onceoverFromSource.ts", "examples/library/main.mts"]
    const child = yield* Effect.acquireRelease(
      Effect.sync(() => spawn(process.execPath, args, { cwd: projectRoot, env: { ...process.env, SOURCE, TARGET } })),
      (started) => Effect.sync(() => started.kill("SIGKILL"))
    )
    let output = ""
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => output += data)
    const closed = once(child, "close")
    const untilCopies = (count: number) =>
      world.until("the copies", () => child.exitCode !== null || world.values("shop.orders").length >= count)

    yield* untilCopies(1)
    for (let batch = 0; batch < 10; batch++) append("bob", 100)
    yield* untilCopies(2)
    child.kill("SIGTERM")
    assert.deepStrictEqual(yield* Effect.promise(() => closed), [0, null], output)

    const copies = readTarget(world, "shop.orders")
    const tiers = copies.map(({ headers, key }) => `${key}: ${headers[0]?.value}`)
    assert.deepStrictEqual([...new Set(tiers)], ["alice: gold", "bob: silver"])
    assert.include(output, `it has mirrored ${copies.length} records`)
    assert.isTrue(
      world.west.log("shop.orders", 0).batches.at(-1)?.view.isControl,
      "the last transaction has its marker"
    )
  }))
