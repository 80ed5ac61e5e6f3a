/** A source broker is cut off from its controller, and keeps serving clients what it had until then. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { promoteService } from "../../../../src/commands/promote/promote.ts"
import { listReachableHighWatermarks } from "../../../../src/kafka/admin/listOffsets.ts"
import { makeCluster } from "../../../../src/kafka/wire/client/clusterClient.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { offsetForLeaderEpoch } from "../../../../src/kafka/wire/messages/offsetForLeaderEpoch.ts"
import { checkLogs } from "../../../../src/integrity/truncation/checkLogs.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { editResponses, intercept } from "../../../kit/embedded/intercept.ts"
import { makeFlowWorld } from "../flowWorld.ts"

const STALE = 1

/** Broker 2 takes over orders-0, and drops broker 1 from its list. Broker 1 learns of neither. */
const cutOff = (east: Embedded): void => {
  const topic = east.state.topics.get("orders")
  const partitions = topic.partitions.map(({ log, ...partition }) => ({
    ...partition,
    log: { ...log, batches: [...log.batches], epochs: [...log.epochs] }
  }))
  const old = { ...topic, partitions }
  const state = { ...east.state, topics: new Map([[old.name, old]]), topicsById: new Map([[old.id, old]]) }
  for (const api of [metadata, listOffsets, fetch, offsetForLeaderEpoch]) {
    intercept(east, api, (call, handle) => handle(call.brokerId === STALE ? { ...call, state } : call))
  }
  editResponses(east, metadata, (response, { brokerId }) => ({
    ...response,
    brokers: response.brokers.filter(({ nodeId }) => brokerId === STALE || nodeId !== STALE)
  }))
  east.moveLeader("orders", 0, 2)
}

/** Broker 1 leads orders-0, which has a and b, and is the only bootstrap server. */
const makeWorld = Effect.gen(function*() {
  const bootstrap = {}
  const flow = { "group.protocol": "consumer", "sync.group.offsets.enabled": false, topics: ["orders"] }
  const world = yield* makeFlowWorld(
    flow,
    { clusterSettings: { east: bootstrap, west: {} } },
    { brokers: 2, kip848: true }
  )
  const { east } = world
  Object.assign(bootstrap, { "bootstrap.servers": `127.0.0.1:${east.state.brokers.get(STALE).port}` })
  east.createTopic("orders")
  east.moveLeader("orders", 0, STALE)
  east.moveCoordinator("group", "flow", 2)
  world.append("orders", 0, "a", "b")
  const promote = Effect.flatMap(
    world.config({}),
    (config) => promoteService(config, { flow: null, topics: null, force: false, dryRun: false }, () => {})
  ).pipe(Effect.provide(Logger.layer([])))
  return {
    ...world,
    promote,
    connect: makeCluster("east", bootstrap),
    awaitCopies: (count: number) => world.until(`${count} copies`, () => world.values("east.orders").length === count)
  }
})

describe.concurrent("a source broker that is cut off from its controller", () => {
  it.live("is left by a running flow, and is not believed by a restarted one", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.run
        yield* world.awaitCopies(2)
        cutOff(world.east)
        world.append("orders", 0, "c", "d")
        yield* world.awaitCopies(4)
      }))
      world.append("orders", 0, "e")
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d", "e"])
      assert.notMatch(world.lines.join("\n"), /truncated|^failed|^Error/m)
    }))

  it.live("does not end promote's drain at its old end offset", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      yield* world.runAs({}, { untilCaughtUp: true })
      cutOff(world.east)
      world.append("orders", 0, "c")
      assert.isTrue((yield* world.promote).ok)
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])
    }))

  it.live("makes promote refuse if no other broker can be reached", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      yield* world.runAs({}, { untilCaughtUp: true })
      cutOff(world.east)
      world.east.faults(({ brokerId }) => brokerId === STALE ? null : { kind: "loseRequest", then: "close" })
      const report = yield* Effect.result(world.promote)
      assert.match(JSON.stringify(report), /without a second broker of .*promote --force/)
    }))

  it.live("does not make a position past its end offset count as a truncation", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const cluster = yield* world.connect
      const { flows: [flow] } = yield* world.config({})
      const clusters = { source: cluster, target: cluster }
      const topic = { source: "orders", sourceId: world.east.state.topics.get("orders").id, target: "", partitions: 1 }
      const check = (processed: number) =>
        Effect.map(
          checkLogs({ flow, clusters, recordsAtStart: new Map(), readMap: Effect.succeed(null) }, [
            { topic, partition: 0, known: undefined, processed, wasShort: true, reported: null }
          ]),
          (verdicts) =>
            [...verdicts].flatMap(([, verdict]) =>
              verdict.kind === "truncated"
                ? [verdict.truncation.to]
                : verdict.kind === "doubtful"
                ? [verdict.log.doubt.to]
                : []
            )
        )
      yield* listReachableHighWatermarks(cluster, [topic])
      cutOff(world.east)
      world.append("orders", 0, "c")
      for (let n = 0; n < 3; n++) assert.isEmpty(yield* check(3))
      assert.deepStrictEqual(yield* check(4), [4], "a real truncation is still found")
    }))
})
