/** Where the copies show a log to diverge, once the source has shown a loss. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import type { ResolvedFlow } from "../../../../src/config/types.ts"
import { indexCopies } from "../../../../src/offsets/copyIndex.ts"
import { OffsetMap } from "../../../../src/offsets/offsetMap.ts"
import { exactRun } from "../../../../src/offsets/run.ts"
import { compareCopies } from "../../../../src/integrity/truncation/compareCopies.ts"
import { makeLogSampler } from "../../../../src/integrity/truncation/logSampler.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { AppendedRecord } from "../../../kit/embedded/operations.ts"

const COUNT = 200
type MakeRecord = (offset: number) => AppendedRecord
const old: MakeRecord = (offset) => ({ value: `old ${offset}`, timestampMs: 1_000 + offset })
const restoredAt = (from: number, padding = ""): MakeRecord => (offset) =>
  offset < from ? old(offset) : { value: `new ${offset}${padding}`, timestampMs: 9_000 + offset }

interface Logs {
  readonly source: MakeRecord
  readonly copy?: MakeRecord
  readonly transforms?: ReadonlyArray<object>
  /** The target has deleted the copies below it. */
  readonly targetStart?: number
  /** Compaction has removed these offsets from the source. */
  readonly hole?: readonly [number, number]
}

/** Returns where the logs diverge. */
const compare = Effect.fnUntraced(function*({ copy = old, hole, source, targetStart = 0, transforms = [] }: Logs) {
  const kafka = yield* makeEmbedded()
  const [{ id }] = [kafka.createTopic("orders"), kafka.createTopic("copy")]
  for (let offset = 0; offset <= COUNT; offset++) {
    kafka.append("orders", 0, [source(offset)])
    kafka.append("copy", 0, [copy(offset)])
  }
  kafka.deleteRecords("copy", 0, targetStart)
  if (hole !== undefined) kafka.punchHole("orders", 0, ...hole)
  const map = new OffsetMap("east")
  const targets = [{ topic: "copy", partition: 0, runs: [exactRun(0, COUNT, 0)] }]
  const done = [{ first: 0, last: COUNT - 1 }]
  map.add({ clusterId: "east", sources: [{ topicId: id, partition: 0, done, targets }] })
  const cluster = yield* kafka.cluster("test")
  const read = makeLogSampler(cluster, false)
  const { sameBelow } = yield* compareCopies(
    { flow: { transforms, schemas: null } as ResolvedFlow, readSource: read, readTarget: read },
    {
      map,
      index: indexCopies(map, new Map()),
      topics: yield* cluster.topics(["copy"]),
      starts: new Map([["copy-0", targetStart]])
    },
    { topic: { source: "orders", sourceId: id, target: "copy", partitions: 1 }, partition: 0 },
    { logStart: 0, logEnd: COUNT + 1 }
  )
  return `from ${sameBelow}`
})

const MASK = [{ name: "mask", type: "MaskJson" }]
const CODE = [{ name: "own", type: "module" }]
const masked: MakeRecord = (offset) => ({ ...old(offset), value: "***" })

it.live.each<[string, Logs, string]>([
  ["has lost only records without a copy", { source: old }, "from 200"],
  ["has only copies that an earlier configuration has masked", { source: old, copy: masked }, "from null"],
  ["was restored", { source: restoredAt(137) }, "from 137"],
  ["was restored from a backup of the empty topic", { source: restoredAt(0) }, "from 0"],
  ["was restored, and has large batches", { source: restoredAt(190, " ".repeat(30_000)) }, "from 190"],
  ["was restored and compacted", { source: restoredAt(137), hole: [120, 150] }, "from 120"],
  ["was restored under a mask", { source: restoredAt(61), copy: masked, transforms: MASK }, "from 61"],
  ["was restored, and got the same values again", {
    source: (offset) => ({ ...restoredAt(61)(offset), value: old(offset).value })
  }, "from 61"],
  ["was restored under the user's code", { source: restoredAt(61), transforms: CODE }, "from 61"],
  ["was restored to a point whose copies have expired", { source: restoredAt(61), targetStart: 100 }, "from null"]
])("a log that %s", ([, logs, expected]) =>
  Effect.gen(function*() {
    assert.strictEqual(yield* compare(logs), expected)
  }))
