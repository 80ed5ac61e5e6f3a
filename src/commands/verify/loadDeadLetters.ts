import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import { readActual } from "./expected.ts"
import type { Comparison } from "./ranges.ts"
import { DeadLetterIndex } from "./deadLetterIndex.ts"

const MAX_ENTRIES = 500_000

/** Reads the flow's dead-letter topic. Never fails: a read error becomes the index's caveat. */
export const loadDeadLetters = (
  { deadLetter, name }: Pick<ResolvedFlow, "deadLetter" | "name">,
  { findTarget, onMore, target }: Pick<Comparison, "findTarget" | "onMore" | "target">,
  sourceIds: ReadonlyMap<string, string>
): Effect.Effect<DeadLetterIndex> =>
  Effect.suspend(() => {
    const index = new DeadLetterIndex()
    if (deadLetter === null) return Effect.succeed(index)
    const { topic } = deadLetter
    return Effect.gen(function*() {
      for (let partition = 0;; partition++) {
        const range = yield* findTarget(topic, partition)
        if (range === null) return index
        if (range.from > 0) index.caveat ??= `the oldest records of the dead-letter topic ${topic} have been deleted`
        onMore(lengthOf([range]))
        yield* readActual(target, range, (record) => {
          if (index.size < MAX_ENTRIES) index.add(record, name, range.hashing.timestamps, sourceIds)
          else index.caveat = `only ${MAX_ENTRIES} records of the dead-letter topic ${topic} were checked`
        })
      }
    }).pipe(Effect.catch(({ message }) => {
      index.caveat = `the dead-letter topic ${topic} could not be read (${message})`
      return Effect.succeed(index)
    }))
  })
