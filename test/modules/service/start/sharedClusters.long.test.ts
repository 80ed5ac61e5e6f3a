/** `check` shares connections, metadata and broker configs between the flows of a cluster. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { checkService } from "../../../../src/commands/check/check.ts"
import { makeFlowWorld } from "../flowWorld.ts"

it.live("checks 40 flows over fewer connections than flows, and reports progress for each", () =>
  Effect.scoped(Effect.gen(function*() {
    const world = yield* makeFlowWorld({ topics: ["t0"] })
    const names = Array.from({ length: 40 }, (_, i) => `t${i}`)
    for (const name of names) world.east.createTopic(name, { partitions: 1 })
    const others = names.slice(1).map((name) => ({
      name,
      source: "east",
      target: "west",
      topics: [name],
      "group.id": name
    }))
    const config = yield* world.config({}, others)
    const count = { connections: 0, flows: 0 }
    const onSocket = (): void => void count.connections++
    subscribe("net.server.socket", onSocket)
    const report = yield* checkService(config, { onFlowChecked: () => void count.flows++ })
    unsubscribe("net.server.socket", onSocket)
    assert.deepStrictEqual(report.flows.flatMap(({ topics }) => topics.map(({ source }) => source)), names)
    assert.strictEqual(count.flows, 40)
    assert.isAbove(count.connections, 0)
    assert.isBelow(count.connections, 20)
  })))

it.live("reads a broker's config once in a check, and again in the next check", () =>
  Effect.scoped(Effect.gen(function*() {
    const world = yield* makeFlowWorld({ topics: ["orders"] })
    world.east.createTopic("orders", { partitions: 1 })
    const config = yield* world.config({})
    let reads = 0
    world.west.faults(({ apiName, request }) => {
      if (apiName === "DescribeConfigs" && JSON.stringify(request).includes("default.replication.factor")) reads++
      return null
    })
    assert.isTrue((yield* checkService(config)).ok)
    assert.strictEqual(reads, 1)
    assert.isTrue((yield* checkService(config)).ok)
    assert.strictEqual(reads, 2)
  })))
