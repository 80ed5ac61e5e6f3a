/** The routes by which a record reaches each of three clusters. Uses names, headers and filters; no broker. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../../../src/config/types.ts"
import { withProvenance } from "../../../../src/topics/provenance.ts"
import { findDuplicateRoute } from "../../../../src/topics/topology.ts"
import { buildChain } from "../../../../src/mirror/transforms/build.ts"
import type { MirrorRecord, TransformOutcome } from "../../../../src/mirror/transforms/transform.ts"
import { load, type Plain } from "../../../kit/configFile.ts"

const NAMES = ["east", "west", "north"]
const clusters = Object.fromEntries(
  NAMES.map((name, n) => [name, { "bootstrap.servers": `127.0.0.1:${19_092 + n}` }])
)
const flow = (source: string, target: string, more: Plain = {}): Plain => ({
  source,
  target,
  "group.id": `${source}-${target}`,
  topics: ["t"],
  "replication.policy": "identity",
  ...more
})
const everyPair = (more: Plain = {}) =>
  NAMES.flatMap((source) => NAMES.filter((name) => name !== source).map((target) => flow(source, target, more)))
/** The filter from docs/reference/loops.md. */
const OWN_ONLY = {
  transforms: ["own"],
  "transforms.own.type": "Filter",
  "transforms.own.predicate": "mirrored",
  predicates: ["mirrored"],
  "predicates.mirrored.type": "HasHeaderKey",
  "predicates.mirrored.name": "onceover-provenance"
}

const resolved = (flows: ReadonlyArray<Plain>) =>
  Effect.map(load({ clusters, flows }), ({ config, lines }) => {
    assert.deepStrictEqual(lines, [])
    return config as ResolvedConfig
  })

/** For each flow, the other cluster from which the topic's records reach its target. */
const others = (...flows: ReadonlyArray<Plain>) =>
  Effect.map(resolved(flows), (config) => config.flows.map((one) => findDuplicateRoute(config, one, "t")))

/** The clusters that end up with a record from east, once per copy. */
const copies = (flows: ReadonlyArray<Plain>) =>
  Effect.gen(function*() {
    const { flows: all } = yield* resolved(flows)
    const chains = new Map<ResolvedFlow, ReturnType<typeof buildChain>>()
    for (const one of all) chains.set(one, buildChain(one.transforms))
    const record = { topic: "t", partition: 0, offset: 0, timestamp: 0n, key: null, value: null, headers: [] }
    const open: Array<{ readonly at: string; readonly record: MirrorRecord }> = [{ at: "east", record }]
    const found: Array<string> = []
    for (let copy = open.pop(); copy !== undefined; copy = open.pop()) {
      found.push(copy.at)
      for (const one of all.filter(({ source }) => source === copy.at)) {
        const chain = withProvenance(chains.get(one) ?? null, { sourceId: one.source, targetId: one.target }, "t")
        const outcome = chain.apply(copy.record) as TransformOutcome
        if (outcome.kind === "keep") open.push({ at: one.target, record: outcome.record })
      }
    }
    return found.toSorted()
  })

describe("duplicate routes", () => {
  it.effect("are found in a full mesh with identical names, and beside a direct flow", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* copies(everyPair()), ["east", "north", "north", "west", "west"])
      assert.deepStrictEqual(yield* others(...everyPair()), ["north", "west", "north", "east", "west", "east"])
      const direct = [flow("east", "west"), flow("west", "north"), flow("east", "north")]
      assert.deepStrictEqual(yield* others(...direct), [null, "east", "west"])
    }))

  it.effect("are found through topic mappings", () =>
    Effect.gen(function*() {
      const there = flow("east", "west", { "topic.mapping": { t: "u" } })
      const on = flow("west", "north", { topics: ["u"], "topic.mapping": { u: "t" } })
      assert.deepStrictEqual(yield* others(there, on, flow("east", "north")), [null, null, "west"])
      const elsewhere = { ...on, "topic.mapping": { u: "v" } }
      assert.deepStrictEqual(yield* others(there, elsewhere, flow("east", "north")), [null, null, null])
    }))

  it.effect("do not exist in a pair, a ring or a star, with prefixes, or from unrelated sources", () =>
    Effect.gen(function*() {
      const pair = [flow("east", "west"), flow("west", "east")]
      const ring = [flow("east", "west"), flow("west", "north"), flow("north", "east")]
      const star = [...pair, flow("east", "north"), flow("north", "east")]
      const into = [flow("east", "north"), flow("west", "north")]
      const prefixes = everyPair({ "replication.policy": "default", topics: [".*"] })
      for (const flows of [pair, ring, star, into, prefixes]) {
        assert.deepStrictEqual(yield* others(...flows), flows.map(() => null))
      }
    }))

  it.effect("do not exist if each cluster sends only its own records", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* copies(everyPair(OWN_ONLY)), ["east", "north", "west"])
      assert.deepStrictEqual(yield* others(...everyPair(OWN_ONLY)), [null, null, null, null, null, null])
    }))
})
