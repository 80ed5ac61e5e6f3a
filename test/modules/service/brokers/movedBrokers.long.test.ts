/** Every broker moves to a new address, and the old ones go silent without closing a connection. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { once } from "node:events"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../flowWorld.ts"

/** Advertises each broker at a relay. Returns a function that silences the relays and advertises the brokers themselves. */
const relayBrokers = Effect.fnUntraced(function*({ state }: Embedded) {
  const sockets: Array<Socket> = []
  const ports = new Map([...state.brokers.values()].map((broker) => [broker, broker.port]))
  let isSilent = false
  for (const [broker, port] of ports) {
    const relay = createServer((client) => {
      sockets.push(client.on("error", () => {}))
      if (isSilent) return
      const upstream = connect(port, "127.0.0.1").on("error", () => {})
      sockets.push(upstream)
      client.setNoDelay().pipe(upstream.setNoDelay()).pipe(client)
    }).listen(0, "127.0.0.1")
    yield* Effect.addFinalizer(() => Effect.sync(() => relay.close()))
    yield* Effect.promise(() => once(relay, "listening"))
    broker.port = (relay.address() as AddressInfo).port
  }
  yield* Effect.addFinalizer(() => Effect.sync(() => sockets.forEach((socket) => socket.destroy())))
  return () => {
    isSilent = true
    for (const socket of sockets) socket.unpipe()
    for (const [broker, port] of ports) broker.port = port
  }
})

/** The connection timeout is longer than the test, so waiting for a single old address fails it. */
const TIMEOUTS = { "request.timeout.ms": 2_000, "socket.connection.setup.timeout.ms": 600_000 }
const CLASSIC = {
  "group.protocol": "consumer",
  "group.membership": "classic",
  "consumer.override.session.timeout.ms": 6_000,
  "consumer.override.heartbeat.interval.ms": 500
}

it.live.each([["a share group", {}], ["a classic group", CLASSIC]] as const)(
  "a flow with %s resumes after all brokers of both clusters have moved",
  ([, flow]) =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld(
        { "replication.policy": "identity", ...flow },
        { clusterSettings: { east: TIMEOUTS, west: TIMEOUTS } },
        { brokers: 3 }
      )
      const moves = [yield* relayBrokers(world.east), yield* relayBrokers(world.west)]
      world.east.createTopic("orders", { partitions: 3 })
      const mirror = (values: ReadonlyArray<string>) => {
        values.forEach((value, partition) => world.append("orders", partition, value))
        return world.until(values.join(), () => values.every((value) => world.values("orders").includes(value)))
      }
      yield* world.run
      yield* mirror(["a", "b", "c"])
      for (const move of moves) move()
      // The old member keeps its partitions until its session ends, so records alone would not prove that it is replaced.
      if (flow === CLASSIC) yield* world.until("a restart", () => world.lines.join().includes("all brokers have moved"))
      yield* mirror(["d", "e", "f"])
      assert.deepStrictEqual([...new Set(world.values("orders"))], ["a", "b", "c", "d", "e", "f"])
    })),
  { concurrent: true }
)
