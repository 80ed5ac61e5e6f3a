import { Clock, Effect } from "effect"
import { assert, describe } from "vitest"
import { readExpiry } from "../../../../src/integrity/differences/expiry.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const HOUR_MS = 3_600_000

/** Each letter is a batch of one record: "o" is older than the retention, "n" is newer, and "-" has no timestamp. */
const findExpiry = Effect.fnUntraced(function*(log: string, end: number) {
  const east = yield* makeEmbedded()
  const nowMs = yield* Clock.currentTimeMillis
  const timestamps = { "o": nowMs - 2 * HOUR_MS, "n": nowMs, "-": -1 }
  const { id } = east.createTopic("logs")
  for (const age of log) east.append("logs", 0, [{ value: age, timestampMs: timestamps[age] }])
  const cluster = yield* east.cluster("test")
  const query = { at: { topic: "logs", topicId: id, partition: 0 }, limit: { retentionMs: HOUR_MS }, end }
  return (yield* readExpiry(cluster, [query]))(query)
})

describe("the age of a log's first records", () => {
  for (
    const [log, end, expected] of [
      ["ooo", 3, { end: 3, rest: "kept" }],
      ["oonn", 4, { end: 2, rest: "kept" }],
      ["---", 3, { end: 0, rest: "ageless" }],
      ["--oo", 2, { end: 0, rest: "ageless", keptFrom: 2 }],
      ["--nn", 2, { end: 0, rest: "ageless", keptFrom: 2 }],
      ["--nn", 4, { end: 0, rest: "ageless", keptFrom: 2 }],
      ["oo--", 4, { end: 0, rest: "ageless", keptFrom: 4 }],
      ["oo--", 2, { end: 2, rest: "kept" }]
    ] as const
  ) {
    itVirtual(
      `is ${JSON.stringify(expected)} for ${end} of ${log}`,
      () => Effect.map(findExpiry(log, end), (expiry) => assert.deepStrictEqual(expiry, expected))
    )
  }
})
