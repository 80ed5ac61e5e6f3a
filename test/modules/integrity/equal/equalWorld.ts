/** A flow with `offsets: equal` that keeps topic names, on two in-memory clusters. */
import { Effect, Exit, Scope } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"

/** What a consumer reads from the start of a partition, as `offset=value`. */
export const readLog = ({ state }: Embedded, topic: string, partition = 0): ReadonlyArray<string> => {
  const log = state.topics.get(topic)?.partitions[partition]?.log
  return (log?.batches ?? []).flatMap(({ view }) => view.isControl ? [] : decodeRecords(view))
    .filter(({ offset }) => offset >= (log?.startOffset ?? 0))
    .map(({ headers, offset, value }) =>
      `${offset}=${value?.toString() ?? "null"}${headers.length > 0 ? " with headers" : ""}`
    )
}

export const makeEqualWorld = Effect.fnUntraced(function*(flow: Plain = {}) {
  const world = yield* makeFlowWorld({
    offsets: "equal",
    "replication.policy": "identity",
    "offset.flush.interval.ms": 50,
    "sync.group.offsets.interval.seconds": 1,
    "refresh.groups.interval.seconds": 1,
    ...flow
  })
  return {
    ...world,
    /** Creates a source topic whose partitions start at these offsets. */
    createTopic: (topic: string, ...starts: ReadonlyArray<number>): void => {
      world.east.createTopic(topic, { partitions: starts.length })
      starts.forEach((start, n) => Object.assign(world.east.log(topic, n), { startOffset: start, endOffset: start }))
    },
    /** Starts the service, and returns the effect that stops it. */
    start: Effect.fnUntraced(function*(more: Plain = {}) {
      const scope = yield* Scope.fork(yield* Effect.scope)
      yield* Scope.provide(world.runAs(more), scope)
      return Scope.close(scope, Exit.void)
    }),
    catchUp: (more: Plain = {}) => world.runAs(more, { untilCaughtUp: true }),
    untilEqual: (topic: string, partition = 0) =>
      world.until(`${topic}-${partition} is equal`, () =>
        world.west.state.topics.has(topic) &&
        world.west.log(topic, partition).startOffset >= world.east.log(topic, partition).startOffset &&
        readLog(world.west, topic, partition).join() === readLog(world.east, topic, partition).join()),
    untilLogged: (text: string) =>
      world.until(`"${text}" is logged`, () => world.lines.some((line) => line.includes(text)))
  }
})
