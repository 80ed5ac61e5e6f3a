/** A flow reads from a centre, east, into which many flows of another file mirror from a third cluster. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../kit/configFile.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import type { Passing } from "../../kit/embedded/faults.ts"
import { serve } from "../../kit/embedded/server.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeFlowWorld, valuesOf } from "../service/flowWorld.ts"

const SHOPS = Array.from({ length: 12 }, (_, n) => `shop${n}`)
const OWN = { topics: ["prices"], "replication.policy": "identity", "on.target.in.use": "continue" }

const toFlow = (name: string, source: string, target: string, more: Plain = {}): Plain => ({
  name,
  source,
  target,
  topics: [name],
  "group.id": name,
  "replication.factor": 1,
  ...more
})

const makeCentre = Effect.gen(function*() {
  const north = yield* makeEmbedded({ clusterId: "north-cluster-000000000" })
  const { bootstrap } = yield* Effect.orDie(serve(north))
  const world = yield* makeFlowWorld(OWN, { clusters: { north: { "bootstrap.servers": bootstrap } } })
  for (const name of SHOPS) north.createTopic(name)
  const others = SHOPS.map((name) => toFlow(name, "north", "east"))
  yield* world.runAs({ enabled: false }, { others, untilCaughtUp: true })
  world.east.createTopic("prices")
  return world
})

const mentionsShop = ({ request }: Passing): boolean => JSON.stringify(request).includes("shop")

itVirtual("it does not request the group of each of those flows", () =>
  Effect.gen(function*() {
    const world = yield* makeCentre
    const described: Array<Passing> = []
    world.east.faults((passing) => (passing.apiName === "DescribeGroups" && described.push(passing), null))
    world.append("prices", 0, "a")
    yield* world.run
    yield* world.until("the copy", () => world.values("prices").length === 1)
    yield* Effect.sleep("1 minute")
    assert.isBelow(described.filter(mentionsShop).length, SHOPS.length)
  }))

itVirtual("it is still refused if one more flow mirrors its topic back", () =>
  Effect.gen(function*() {
    const world = yield* makeCentre
    world.west.createTopic("prices")
    yield* world.runAs(toFlow("back", "west", "east", { ...OWN, "provenance.header.enabled": false }))
    yield* Effect.sleep("20 seconds")
    yield* world.run
    yield* world.until("the refusal", () => world.lines.some((line) => /flow back .* endlessly/.test(line)))
    world.west.append("prices", 0, [{ value: "a" }])
    yield* Effect.sleep("20 seconds")
    assert.deepStrictEqual([valuesOf(world.east, "prices"), world.values("prices")], [["a"], ["a"]])
  }))

itVirtual(
  "it does not check its target for the flows to sites that it has not reached",
  () =>
    Effect.gen(function*() {
      const clusters = Object.fromEntries(SHOPS.map((name) => [name, { "bootstrap.servers": `${name}.invalid:9092` }]))
      const world = yield* makeFlowWorld(OWN, { clusters })
      const lookups: Array<Passing> = []
      world.west.faults((passing) => (passing.apiName === "Metadata" && lookups.push(passing), null))
      world.east.createTopic("prices")
      world.append("prices", 0, "a")
      const others = SHOPS.map((name) => toFlow(name, "east", name, { ...OWN, enabled: false }))
      yield* world.runAs({}, { others })
      yield* world.until("the copy", () => world.values("prices").length === 1)
      yield* Effect.sleep("1 minute")
      assert.isEmpty(lookups.filter(mentionsShop))
    })
)
