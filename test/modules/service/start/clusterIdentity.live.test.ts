/** Clusters that share an id, and brokers that advertise a wrong address. Every address is a port that the test listens on. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { connectFlow } from "../../../../src/flow/connect.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { checkService } from "../../../kit/reports.ts"

const IDENTITY = { "replication.policy": "identity" }

const start = Effect.fnUntraced(function*(clusterId: string, brokers = 1) {
  const cluster = yield* makeEmbedded({ clusterId, brokers })
  const address = (yield* serve(cluster)).bootstrap.split(",")[0]!
  const advertise = (other: { readonly address: string }) => {
    cluster.state.brokers.get(brokers)!.port = Number(other.address.split(":")[1])
  }
  return { cluster, address, advertise }
})

/** Its port closes every connection. */
const startDead = Effect.tap(start("dead"), ({ cluster }) => Effect.sync(() => cluster.stopBroker(1)))

type Addresses = Readonly<Record<string, { readonly address: string }>>

const configure = (clusters: Addresses, ...flows: ReadonlyArray<Plain>) =>
  load({
    clusters: Object.fromEntries(
      Object.entries(clusters).map(([alias, { address }]) => [alias, { "bootstrap.servers": address }])
    ),
    flows: flows.map((flow) => ({ source: "east", target: "west", topics: [".*"], "replication.factor": 1, ...flow }))
  }).pipe(Effect.map(({ config, lines }) => config ?? assert.fail(lines.join("\n"))))

const findRefusal = Effect.fnUntraced(function*(clusters: Addresses, flow: Plain = {}) {
  const config = yield* configure(clusters, flow)
  return (yield* Effect.flip(connectFlow(config, config.flows[0]!))).message
})

const mirrorsPrefixedTopic = Effect.fnUntraced(function*(clusters: Addresses) {
  const config = yield* configure(clusters, {})
  const flow = config.flows[0]!
  return namingOf(config, flow, yield* connectFlow(config, flow)).verdict("east.orders").mirrored
})

describe("two clusters with the same id", () => {
  it.live("are refused under the same topic names, with the way to set the id", () =>
    Effect.gen(function*() {
      const [east, west] = [yield* start("same"), yield* start("same")]
      assert.include(yield* findRefusal({ east, west }, IDENTITY), "CLUSTER_ID")
      east.cluster.createTopic("orders")
      for (const flow of [IDENTITY, { "topic.mapping": { orders: "orders" } }]) {
        assert.match(yield* findRefusal({ east, west }, flow), /different clusters with the same id.*CLUSTER_ID/)
      }
    }))

  it.live(
    "are two clusters to a flow with prefixes, and two addresses of one cluster are not",
    () =>
      Effect.gen(function*() {
        const [east, west] = [yield* start("same"), yield* start("same")]
        east.cluster.createTopic("east.orders")
        assert.isTrue(yield* mirrorsPrefixedTopic({ east, west }))
        const second = yield* serve(east.cluster)
        assert.isFalse(yield* mirrorsPrefixedTopic({ east, west: { address: second.bootstrap } }))
      })
  )

  it.live("are refused in both directions only if records would loop", () =>
    Effect.gen(function*() {
      const [east, west] = [yield* start("same"), yield* start("same")]
      east.cluster.createTopic("here")
      const check = Effect.fnUntraced(function*(there: Plain, back: Plain) {
        const config = yield* configure({ east, west }, there, { source: "west", target: "east", ...back })
        return (yield* checkService(config)).flows[0]?.problems.join()
      })
      assert.strictEqual(yield* check({}, {}), "")
      const mapping = (from: string, to: string) => ({ topics: [from], "topic.mapping": { [from]: to } })
      assert.include(yield* check(mapping("here", "there"), mapping("there", "here")), "would loop")
    }))

  it.live("are refused on both sides of a hub, before it has a record", () =>
    Effect.gen(function*() {
      const [east, hub, west] = [yield* start("same"), yield* start("hub"), yield* start("same")]
      east.cluster.createTopic("orders")
      const check = (more: Plain) =>
        configure({ east, hub, west }, { ...IDENTITY, target: "hub" }, { ...IDENTITY, source: "hub", ...more }).pipe(
          Effect.flatMap((config) => checkService(config)),
          Effect.map(({ flows }) => flows[1]?.problems.join() ?? "")
        )
      assert.match(yield* check({}), /"east" and "west" are different clusters.*CLUSTER_ID/s)
      assert.notInclude(yield* check({ "provenance.header.enabled": false }), "same id")
    }))
})

describe("a wrong advertised address is named with its cluster", () => {
  const describing = (address: string, problem: string) =>
    new RegExp(`"west".*advertises ${address}, which ${problem}.*advertised\\.listeners`)

  it.live("if it is dead", () =>
    Effect.gen(function*() {
      const [east, west, dead] = [yield* start("east"), yield* start("west"), yield* startDead]
      west.advertise(dead)
      assert.match(yield* findRefusal({ east, west }), describing(dead.address, "cannot be used"))
    }))

  it.live.each(["west", "east"])("if it is the source's, and the target has the id %s", (id) =>
    Effect.gen(function*() {
      const [east, west] = [yield* start("east"), yield* start(id)]
      east.cluster.createTopic("orders")
      west.advertise(east)
      assert.match(yield* findRefusal({ east, west }), describing(east.address, "leads to another cluster"))
    }))

  it.live("in a warning, if other brokers respond", () =>
    Effect.gen(function*() {
      const [east, west, dead] = [yield* start("east"), yield* start("west", 2), yield* startDead]
      west.advertise(dead)
      const config = yield* configure({ east, west }, {})
      const { unreachable = [] } = yield* connectFlow(config, config.flows[0]!)
      assert.match(unreachable.join(), describing(dead.address, "cannot be used"))
    }))
})
