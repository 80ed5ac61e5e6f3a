/** capture.ts wrote the files in 8c9d472c/ with that commit's code. Never regenerate them. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import * as controlRecords from "../../src/mirror/control/records.ts"
import { decodeMapRecord, encodeMapRecord } from "../../src/mirror/offsets/record.ts"
import { decodeEntry, encodeEntry } from "../../src/txn/ledger/entry.ts"
import { decodeRecords } from "../../src/wire/batch/records.ts"
import { HISTORIES } from "./histories.ts"
import { makeOperatorWorld } from "./operatorWorld.ts"
import { restoreCluster, type StoredCluster, toBatch } from "./storedClusters.ts"

type HistoryName = keyof typeof HISTORIES

const LONG = { timeout: 180_000 }

const readCapture = (name: string): { fields: ReadonlyArray<string>; east: StoredCluster; west: StoredCluster } =>
  JSON.parse(readFileSync(new URL(`8c9d472c/${name}.json`, import.meta.url), "utf8"))

/** The records of one kind of internal topic in all histories, without tombstones. */
const listStored = (prefix: string) => {
  const records = Object.keys(HISTORIES).map(readCapture)
    .flatMap(({ east, west }) => [...east.topics, ...west.topics])
    .flatMap(({ name, partitions }) => name.startsWith(prefix) ? partitions.flat().map(toBatch) : [])
    .flatMap((batch) => batch.isControl ? [] : decodeRecords(batch))
    .flatMap(({ key, value }) => value === null ? [] : [{ key: String(key), value }])
  assert.isNotEmpty(records)
  return records
}

const restore = Effect.fnUntraced(function*(name: HistoryName) {
  const world = yield* makeOperatorWorld(HISTORIES[name].flow)
  for (const side of ["east", "west"] as const) yield* restoreCluster(world[side].embedded, readCapture(name)[side])
  return world
})

describe("8c9d472c's bytes are read and written unchanged", () => {
  it("in the control topic", () => {
    const kinds = Object.values(controlRecords) as unknown as Array<
      controlRecords.RecordKind<ReadonlyArray<string>, unknown>
    >
    for (const { key, value } of listStored("__onceover_control_")) {
      const stored = new Map([[key, String(value)]])
      const rewritten = kinds.flatMap((kind) => kind.list(stored).map((record) => kind.make(...record)))
      assert.deepStrictEqual(rewritten, [...stored])
    }
  })

  it("in the ledger", () => {
    for (const { value } of listStored("__onceover_ledger_")) {
      assert.deepStrictEqual(encodeEntry(decodeEntry(value)), value)
    }
  })

  it("in the offset map", () => {
    for (const { value } of listStored("__onceover_offsets_")) {
      assert.deepStrictEqual(encodeMapRecord(decodeMapRecord(value)), value)
    }
  })
})

describe.concurrent("after an upgrade from 8c9d472c,", () => {
  it.live.each(["reversed", "forced", "equalPromoted", "operated"] as const)(
    "commands keep their exit codes and --json fields (%s)",
    (name) =>
      Effect.gen(function*() {
        const world = yield* makeOperatorWorld(HISTORIES[name].flow)
        yield* HISTORIES[name].play(world)
        const today = new Set([...world.fields].flatMap((field) => [field, field.replace(/: \w+$/, "")]))
        const { fields } = readCapture(name)
        assert.isNotEmpty(fields)
        assert.deepStrictEqual(fields.filter((field) => !today.has(field)), [])
      }),
    LONG
  )

  it.live(
    "a promoted flow is reversed and fails back, without the target's other topics",
    () =>
      Effect.gen(function*() {
        const { east, onceover, west } = yield* restore("promoted")
        west.embedded.createTopic("local")
        yield* onceover("promote FILE")
        assert.deepStrictEqual([west.unread("app"), west.unread("slow")], ["e", "bcde"])
        yield* onceover("reverse FILE")
        yield* onceover("promote FILE --to east")
        assert.deepStrictEqual([east.read(), east.unread("app"), east.unread("slow")], ["abcde", "e", "bcde"])
        assert.isFalse(east.embedded.state.topics.has("local"))
      }),
    LONG
  )

  it.live("a reversed flow keeps its direction, fails back and protects the topic again", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore("reversed")
      west.produce("f")
      yield* west.consume("slow", "b")
      yield* onceover("run FILE --until-caught-up")
      assert.deepStrictEqual([east.read(), west.read()], ["abcdef", "abcdef"])
      yield* onceover("promote FILE --to east")
      assert.deepStrictEqual([east.unread("app"), east.unread("slow")], ["ef", "cdef"])
      east.produce("g")
      yield* onceover("reverse FILE")
      yield* onceover("run FILE --until-caught-up")
      assert.deepStrictEqual([east.read(), west.read()], ["abcdefg", "abcdefg"])
    }), LONG)

  it.live("a flow that was promoted by force recovers its stranded record", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore("forced")
      yield* onceover("reverse FILE", 1)
      yield* onceover("reverse FILE --stranded mirror")
      yield* onceover("run FILE --until-caught-up")
      assert.deepStrictEqual([east.read(), west.read(), west.unread("app")], ["abcxde", "abcdex", "dex"])
    }), LONG)

  it.live("a flow with equal offsets keeps them, and is promoted", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore("equal")
      east.produce("de")
      yield* east.consume("app", "d")
      yield* onceover("promote FILE")
      assert.deepStrictEqual([west.read(), west.read(103)], ["abcde", "de"])
      assert.deepStrictEqual([west.unread("app"), west.unread("slow")], ["e", "bcde"])
    }), LONG)

  it.live("a stored skip applies, and a cancelled replay does not", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore("operated")
      east.produce("e")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcze")
    }), LONG)
})
