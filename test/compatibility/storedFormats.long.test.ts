/**
 * The files in 0.1.0/ were captured from the released code running on the embedded broker: records.json has records of
 * every stored kind, clusters.json both clusters' logs after two runs of a flow. Never regenerate them.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { parseCommitMetadata, writeCommitMetadata } from "../../src/kafka/admin/commitMetadata.ts"
import { offsetsOf } from "../../src/index.ts"
import * as controlRecords from "../kit/controlRecords.ts"
import { decodeMapRecord, encodeMapRecord } from "../../src/offsets/record.ts"
import { decodeEntry, encodeEntry } from "../../src/txn/ledger/entry.ts"
import { transactionalIdOf } from "../../src/txn/ledger/knownTransactions.ts"
import { makeFlowWorld } from "../modules/service/flowWorld.ts"
import { restoreTopics, setClockAfter } from "./storedClusters.ts"

const readFixture = (name: string) => JSON.parse(readFileSync(new URL(`0.1.0/${name}`, import.meta.url), "utf8"))
const records = readFixture("records.json")
const clusters = readFixture("clusters.json")

describe("records written by 0.1.0", () => {
  it("each control record is read by exactly one kind, which writes the same bytes", () => {
    const kinds = Object.values(controlRecords) as unknown as Array<
      controlRecords.RecordKind<ReadonlyArray<string>, unknown>
    >
    const used = new Set()
    for (const { key, value } of records.control) {
      const rewritten = kinds.flatMap((kind) =>
        kind.list(new Map([[key, value]])).map((record) => {
          used.add(kind)
          return kind.make(...record)
        })
      )
      assert.deepStrictEqual(rewritten, [[key, value]])
    }
    assert.strictEqual(used.size, 13)
  })

  it("a control record that a later release changed is treated as absent", () => {
    const stored = new Map([[`["topic","t","id"]`, "not json"], [`["topic","t"`, `{"suffix":""}`]])
    assert.deepStrictEqual(controlRecords.SourceTopicRecord.list(stored), [])
    assert.isUndefined(controlRecords.SourceTopicRecord.get(stored, ["t", "id"]))
  })

  it("ledger entries of all five kinds are read and written byte for byte", () => {
    const kinds = new Set()
    for (const hex of records.ledger) {
      const entry = decodeEntry(Buffer.from(hex, "hex"))
      kinds.add(entry.kind)
      assert.strictEqual(encodeEntry(entry).toString("hex"), hex)
    }
    assert.strictEqual(kinds.size, 5)
  })

  it("offset-map records are read and written byte for byte", () => {
    assert.isNotEmpty(records.offsetMap)
    for (const hex of records.offsetMap) {
      assert.strictEqual(encodeMapRecord(decodeMapRecord(Buffer.from(hex, "hex"))).toString("hex"), hex)
    }
  })

  it("commit metadata is read and written unchanged", () => {
    for (const { decoded, text } of records.commitMetadata) {
      assert.deepStrictEqual(parseCommitMetadata(text), decoded)
      assert.strictEqual(writeCommitMetadata(decoded), text)
    }
  })

  it("a lane keeps its transactional id, so it fences its predecessor after an upgrade", () => {
    assert.strictEqual(transactionalIdOf("host-0", "flow-0"), "onceover.flow-0.host-0")
  })
})

describe("a target written by 0.1.0", () => {
  for (const mode of ["share", "consumer"]) {
    it.live(`is continued without a duplicate, and its old offsets are translated (${mode})`, () =>
      Effect.gen(function*() {
        yield* setClockAfter(clusters.west)
        const world = yield* makeFlowWorld({ "replication.policy": "identity", "group.protocol": mode })
        yield* restoreTopics(world.east, clusters.east)
        yield* restoreTopics(world.west, clusters.west)
        world.append("orders", 0, "d")
        // The group's offsets were not restored: only the old ledger can prevent duplicates.
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.lines.filter((line) => line.startsWith("failed")), [])
        assert.deepStrictEqual(world.values("orders"), ["a", "b", "c", "d", "p"])
        const [row] = yield* offsetsOf(yield* world.config({}), {
          flow: null,
          question: { kind: "position", topic: "orders", partition: 0, offset: 1, reverse: false }
        })
        assert.deepInclude(row, { targetOffset: 1, exact: true })
      }))
  }
})
