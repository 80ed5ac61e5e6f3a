/** What the tests of whole flows with transforms share. */
import { Effect } from "effect"
import * as library from "../../../../src/index.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../../flowWorld.ts"

export const LONG = { timeout: 90_000 }
export const DEAD_LETTERS = { "errors.deadletterqueue.topic.name": "dead" }

export const PROVIDED = { transforms: "lookup", "transforms.lookup.type": "provided" }

export const withLookup = <R = never>(lookup: library.ProvidedTransform<R>) =>
  Effect.provide(library.provideTransforms({ lookup }))

export const numbers = (count: number): ReadonlyArray<string> => Array.from({ length: count }, (_, n) => String(n))

/** A flow in consumer mode, whose source has the topic `orders`. */
export const makeOrdersWorld = (flow: Plain) =>
  Effect.tap(
    makeFlowWorld({ "group.protocol": "consumer", ...flow }, { "shutdown.timeout.ms": 30_000 }, { kip848: true }),
    ({ east }) => Effect.sync(() => east.createTopic("orders"))
  )

export const mirror = (world: FlowWorld, flow: Plain = {}) => world.runAs(flow, { untilCaughtUp: true })

export const verify = (world: FlowWorld, flow: Plain = {}) =>
  Effect.gen(function*() {
    const { equal, flows: [first] } = yield* library.verify(yield* world.config(flow))
    return { equal, flow: first, partition: first?.partitions[0] }
  })

/** The records of a target partition, in order. */
export const readTarget = ({ west }: FlowWorld, topic: string, partition = 0) =>
  west.log(topic, partition).batches.flatMap(({ view }) => view.isControl ? [] : decodeRecords(view))

export const readValues = (world: FlowWorld) => readTarget(world, "east.orders").map(({ value }) => String(value))
