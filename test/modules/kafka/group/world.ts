/** Runs a group consumer on an embedded cluster and a fake group in virtual time, and records what it returns. */
import { Effect, type Scope } from "effect"
import { TestClock } from "effect/testing"
import type { GapError } from "../../../../src/kafka/group/errors.ts"
import {
  type GroupConsumer,
  type GroupConsumerOptions,
  makeGroupConsumer
} from "../../../../src/kafka/group/consumer.ts"
import { partitionKey } from "../../../../src/kafka/group/position.ts"
import type { TopicPartition } from "../../../../src/kafka/wire/partitionName.ts"
import type { Fetched } from "../../../../src/kafka/group/consumerState.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { type GapChoices, makeGapResolver } from "../../../kit/gapResolver.ts"
import { countInFlight } from "../../../kit/inFlight.ts"
import { FakeMembership } from "./fakeMembership.ts"
import { makeSource, type Source, type SourceOptions } from "./source.ts"

export interface World {
  readonly cluster: Source
  readonly group: FakeMembership
  readonly consumer: GroupConsumer
  readonly gaps: Array<GapError>
  /** The most Fetch requests that were in flight to one broker. */
  readonly peakFetches: () => number
  /** Everything polled: values in order, per partition. */
  readonly seen: Map<string, Array<string>>
  readonly pieces: Array<Fetched>
}

export const at = (partition: number, topic = "t"): TopicPartition => ({ topic, partition })
export const valuesOf = (piece: Fetched): ReadonlyArray<string> =>
  piece.batches.flatMap((batch) =>
    decodeRecords(batch).filter(({ offset }) => offset >= piece.first).map(({ value }) => String(value))
  )

export const world = (
  source: SourceOptions | Source,
  options: Partial<GroupConsumerOptions> & GapChoices = {},
  prepare: (group: FakeMembership, cluster: Source) => void = () => {}
): Effect.Effect<World, unknown, Scope.Scope> =>
  Effect.gen(function*() {
    const cluster = "embedded" in source ? source : yield* makeSource(source)
    const { counting, peak } = countInFlight(yield* cluster.embedded.cluster("lane"), fetch)
    const group = new FakeMembership()
    const gaps: Array<GapError> = []
    prepare(group, cluster)
    const consumer = yield* makeGroupConsumer({
      cluster: counting,
      settings: { "bootstrap.servers": "fake:1" },
      groupId: "g",
      protocol: "classic",
      name: "lane",
      resolveGap: makeGapResolver(options, gaps),
      membership: group.make,
      ...options
    })
    return { cluster, group, consumer, gaps, peakFetches: peak, seen: new Map(), pieces: [] }
  })

/** Polls the available records and stores them in the world. */
export const drain = (w: World, maxBytes = 1_000_000) =>
  Effect.gen(function*() {
    const pieces = yield* w.consumer.poll({ maxWaitMs: 0, maxBytes })
    for (const piece of pieces) {
      w.pieces.push(piece)
      const list = w.seen.get(partitionKey(piece)) ?? []
      w.seen.set(partitionKey(piece), list)
      list.push(...valuesOf(piece))
    }
  })

/** Lets virtual time pass, step by step, until the condition holds. */
export const passUntil = <E = never>(condition: () => boolean, each: Effect.Effect<void, E> = Effect.void) =>
  Effect.gen(function*() {
    for (let i = 0; i < 2_000; i++) {
      yield* each
      if (condition()) return
      yield* TestClock.adjust("20 millis")
    }
    return yield* Effect.die(new Error("waited in vain"))
  })
export const reads = (w: World, key: string, count: number) =>
  passUntil(() => (w.seen.get(key)?.length ?? 0) >= count, drain(w))
export const confirmAll = (w: World) =>
  w.consumer.commit(
    w.pieces.map((p) => ({
      topic: p.topic,
      partition: p.partition,
      offset: p.next,
      leaderEpoch: p.leaderEpoch,
      generation: p.generation
    }))
  )
export const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => `v${from + i}`)
export const viewOf = (w: World, key: string) =>
  Effect.map(w.consumer.partitionsWhere(() => true), (all) => all.find((p) => partitionKey(p) === key))
