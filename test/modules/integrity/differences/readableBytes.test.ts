import { Effect } from "effect"
import { assert, describe } from "vitest"
import { measureReadableBytes } from "../../../../src/integrity/differences/readableBytes.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { measureLog } from "../../../kit/embedded/model/segments.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const BATCHES = 400

/** The log has one segment, of which the offsets below `start` are deleted. Returns the share of it that is found readable. */
const measureShare = Effect.fnUntraced(function*(start: number, sizeOf: (offset: number) => number) {
  const west = yield* makeEmbedded()
  const { id } = west.createTopic("logs")
  for (let n = 0; n < BATCHES; n++) west.append("logs", 0, [{ value: "x".repeat(sizeOf(n)) }])
  west.deleteRecords("logs", 0, start)
  const onDisk = measureLog(west.log("logs", 0))
  const log = { topic: "logs", topicId: id, partition: 0, start }
  const readable = yield* measureReadableBytes(yield* west.cluster("test"), log, onDisk)
  return readable === null ? null : readable / onDisk
})

describe("the readable bytes of a log", () => {
  itVirtual.each([60, 200, 399, 400])(
    "leave out the %i records that were deleted inside its first segment",
    (start) =>
      Effect.map(measureShare(start, () => 10_000), (share) => assert.approximately(share!, 1 - start / BATCHES, 0.01))
  )

  itVirtual(
    "are its size on disk although a first sample misses its large records",
    () =>
      Effect.map(
        measureShare(1, (offset) => offset % 100 === 90 ? 900_000 : 1_000),
        (share) => assert.isAbove(share!, 0.99)
      )
  )

  /** One of the finest windows has offsets 37 to 39. */
  const measureSkewed = (...sizes: ReadonlyArray<number>) => measureShare(16, (offset) => sizes[offset - 37] ?? 100)

  itVirtual(
    "are counted if a window's records grow after its start",
    () => Effect.map(measureSkewed(300_000, 600_000, 900_000), (share) => assert.isAbove(share!, 0.99))
  )

  itVirtual(
    "are unknown, and not too few, if even the finest sample misses large records",
    () => Effect.map(measureSkewed(300_000, 900_000, 900_000), (share) => assert.isNull(share))
  )
})
