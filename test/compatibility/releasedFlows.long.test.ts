/** Each release's own code wrote the files in its folder (capture.ts). Never regenerate them. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { existsSync, readFileSync } from "node:fs"
import type { Acl } from "../../src/sync/acls/acl.ts"
import { alterGroupOffsets } from "../../src/kafka/admin/groups.ts"
import * as controlRecords from "../kit/controlRecords.ts"
import { makeControlLog } from "../../src/flow/control/controlLog.ts"
import { addFingerprints, encodeFingerprints } from "../../src/offsets/batchFingerprint.ts"
import { decodeMapRecord, encodeMapRecord } from "../../src/offsets/record.ts"
import { readOrigin } from "../../src/mirror/copy/deadLetters.ts"
import { decodeEntry, encodeEntry } from "../../src/txn/ledger/entry.ts"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import { truncate } from "../kit/embedded/model/partitionLog.ts"
import { settingsOf } from "../kit/embedded/model/settings.ts"
import { listReleasesSince } from "../kit/releases.ts"
import { HISTORIES, LONG_VALUE } from "./histories.ts"
import { makeOperatorWorld } from "./operatorWorld.ts"
import { restoreCluster, setClockAfter, type StoredCluster, toBatch } from "./storedClusters.ts"

type HistoryName = keyof typeof HISTORIES

const RELEASES = listReleasesSince("0.2.0")

interface Capture {
  readonly acls?: Readonly<Record<"east" | "west", ReadonlyArray<Acl>>>
  readonly east: StoredCluster
  readonly west: StoredCluster
}

/** A release lacks the histories that were added after it. */
const listCaptures = (release: string, names: ReadonlyArray<string>): ReadonlyArray<Capture> =>
  names.map((name) => new URL(`${release}/${name}.json`, import.meta.url))
    .filter((file) => existsSync(file))
    .map((file) => JSON.parse(readFileSync(file, "utf8")))

const KINDS = controlRecords as unknown as Record<string, controlRecords.RecordKind<ReadonlyArray<string>, unknown>>

/** The records of one kind of internal topic in all histories, without tombstones. */
const listStored = (release: string, prefix: string) => {
  const records = listCaptures(release, Object.keys(HISTORIES))
    .flatMap(({ east, west }) => [...east.topics, ...west.topics])
    .flatMap(({ name, partitions }) => name.startsWith(prefix) ? partitions.flat().map(toBatch) : [])
    .flatMap((batch) => batch.isControl ? [] : decodeRecords(batch))
    .flatMap(({ headers, key, value }) => value === null ? [] : [{ key: String(key), value, headers }])
  assert.isNotEmpty(records)
  return records
}

const restore = Effect.fnUntraced(function*(release: string, name: HistoryName) {
  const capture = listCaptures(release, [name])[0]!
  yield* setClockAfter(capture.west.topics)
  const world = yield* makeOperatorWorld(HISTORIES[name])
  for (const side of ["east", "west"] as const) {
    yield* restoreCluster(world[side].embedded, capture[side])
    for (const acl of capture.acls?.[side] ?? []) world[side].acls.change("add", acl)
  }
  return world
})

describe.each(RELEASES)("%s's bytes are read and written unchanged", (release) => {
  it("in the control topic", () => {
    const kinds = Object.values(KINDS)
    for (const { key, value } of listStored(release, "__onceover_control_")) {
      const stored = new Map([[key, String(value)]])
      const rewritten = kinds.flatMap((kind) => kind.list(stored).map((record) => kind.make(...record)))
      assert.deepStrictEqual(rewritten, [...stored])
    }
  })

  it("in the ledger", () => {
    for (const { value } of listStored(release, "__onceover_ledger_")) {
      assert.deepStrictEqual(encodeEntry(decodeEntry(value)), value)
    }
  })

  it("in the offset map", () => {
    for (const { value } of listStored(release, "__onceover_offsets_")) {
      assert.deepStrictEqual(encodeMapRecord(decodeMapRecord(value)), value)
    }
  })
})

describe.concurrent.each(RELEASES)("after an upgrade from %s,", (release) => {
  it.live(
    "a promoted flow is reversed and fails back, with another topic only if that is known to be new",
    () =>
      Effect.gen(function*() {
        const { east, onceover, west } = yield* restore(release, "promoted")
        west.embedded.createTopic("local")
        yield* onceover("promote FILE")
        assert.deepStrictEqual([west.unread("app"), west.unread("slow")], ["e", "bcde"])
        yield* onceover("reverse FILE")
        yield* onceover("promote FILE --to east")
        assert.deepStrictEqual([east.read(), east.unread("app"), east.unread("slow")], ["abcde", "e", "bcde"])
        // 0.2.0 did not store which topics the target had at the promotion.
        assert.strictEqual(east.embedded.state.topics.has("local"), release !== "0.2.0")
      })
  )

  it.live("a reversed flow keeps its direction, fails back and protects the topic again", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "reversed")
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
    }))

  it.live("a flow that was promoted by force recovers its stranded record", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "forced")
      yield* onceover("reverse FILE", 1)
      yield* onceover("reverse FILE --stranded mirror")
      yield* onceover("run FILE --until-caught-up")
      assert.deepStrictEqual([east.read(), west.read(), west.unread("app")], ["abcxde", "abcdex", "dex"])
    }))

  it.live("a flow with equal offsets keeps them, and is promoted", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "equal")
      east.produce("de")
      yield* east.consume("app", "d")
      yield* onceover("promote FILE")
      assert.deepStrictEqual([west.read(), west.read(103)], ["abcde", "de"])
      assert.deepStrictEqual([west.unread("app"), west.unread("slow")], ["e", "bcde"])
    }))

  it.live("a stored skip applies, and a cancelled replay does not", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "operated")
      east.produce("e")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcze")
    }))
})

describe.concurrent.each(listReleasesSince("0.3.0"))("after an upgrade from %s,", (release) => {
  it("the kinds and optional fields of its control records are read and written unchanged", () => {
    const lines = readFileSync(new URL(`${release}/controlRecords.tsv`, import.meta.url), "utf8").trimEnd().split("\n")
    for (const line of lines) {
      const [name = "", key = "", value = ""] = line.split("\t")
      const kind = KINDS[name]
      const rewritten = kind?.list(new Map([[key, value]])).map((record) => kind.make(...record))
      assert.deepStrictEqual(rewritten, [[key, value]], name)
    }
  })

  it.live("a moved group keeps its offset, and promote lifts the standby's write block", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "staged")
      const listWritable = () => [east, west].map(({ acls }) => acls.allows("shop WRITE topic orders"))
      assert.isTrue(west.acls.has("DENY shop WRITE topic orders"))
      east.produce("de")
      yield* onceover("run FILE --until-caught-up")
      assert.deepStrictEqual(listWritable(), [true, false])
      yield* west.consume("app", "d")
      yield* onceover("promote FILE")
      assert.deepStrictEqual([west.unread("app"), west.unread("slow")], ["e", "bcde"])
      assert.deepStrictEqual(listWritable(), [false, true])
    }))

  it.live("a requested replay starts", () =>
    Effect.gen(function*() {
      const { onceover, west } = yield* restore(release, "replayRequested")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcbc")
    }))
})

describe.concurrent.each(listReleasesSince("0.4.0"))("after an upgrade from %s,", (release) => {
  it.live("a flow masks as before, and verify accepts its earlier copy and dead letter", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "masked")
      east.embedded.append("orders", 0, [{ value: `{"card":2}` }])
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), `{"card":"*"}{"card":"*"}`)
      yield* onceover("verify FILE")
    }))

  it.live("a stored source gap still blocks its partition", () =>
    Effect.gen(function*() {
      const { onceover, west } = yield* restore(release, "gap")
      yield* onceover("run FILE --until-caught-up", 1)
      assert.strictEqual(west.read(), "abc")
    }))
})

describe.concurrent.each(listReleasesSince("0.5.0"))("after an upgrade from %s,", (release) => {
  it("a dead-letter record names its source record", () => {
    const { east, west } = listCaptures(release, ["deadLettersReplayed"])[0]!
    const topicId = east.topics.find(({ name }) => name === "orders")?.id
    const origins = west.topics.find(({ name }) => name === "dead-letters")!.partitions.flat().map(toBatch)
      .flatMap((batch) => batch.isControl ? [] : decodeRecords(batch))
      .map(({ headers }) => readOrigin(headers))
    const source = { flow: "flow", topic: "orders", topicId, partition: 0, generation: 0 }
    assert.containSubset(origins, [{ ...source, offset: 1 }, { ...source, offset: 2 }])
  })

  it.live(
    "a replay of dead-letter records mirrors only the one that the earlier replay could not",
    () =>
      Effect.gen(function*() {
        const { onceover, west } = yield* restore(release, "deadLettersReplayed")
        west.embedded.configure("topic", "orders", { "max.message.bytes": "2000" })
        yield* onceover("replay FILE --topic orders --dead-letters --yes")
        assert.strictEqual(west.read(), `ab${LONG_VALUE}${LONG_VALUE.repeat(2)}`)
        yield* onceover("verify FILE")
      })
  )

  it.live("verify still finds the copy that was deleted after two replays", () =>
    Effect.gen(function*() {
      const { fields, onceover } = yield* restore(release, "copiesDeleted")
      yield* onceover("verify FILE --incremental --json", 1)
      assert.include([...fields], "verify $.flows[].partitions[].deleted: number")
    }))

  it.live(
    "a forced promotion moves a group from a copy to the original, by the offset that was kept for it",
    () =>
      Effect.gen(function*() {
        const { east, onceover, west } = yield* restore(release, "twoWay")
        // Only a recent offset counts, so the stored one gets the clock's time and keeps its other bytes.
        const nowMs = yield* Clock.currentTimeMillis
        const { offsets } = west.embedded.state.groups.get("onceover-kept:east:app")!
        for (const kept of offsets.values()) {
          Object.assign(kept, { metadata: kept.metadata?.replace(/"atMs":\d+/, `"atMs":${nowMs}`) })
        }
        east.embedded.stopBroker(1)
        yield* onceover("promote FILE --to west --force")
        assert.strictEqual(west.unread("app"), "qr")
      })
  )
})

describe.concurrent.each(listReleasesSince("0.7.0"))("after an upgrade from %s,", (release) => {
  it.live("another team's topic stays untouched, and a promoted one keeps its LogAppendTime", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "besideOthers")
      east.produce("x")
      yield* onceover("resume FILE --topic orders", 1)
      yield* onceover("run FILE --until-caught-up", 1)
      assert.deepStrictEqual([west.read(), west.unread("app"), west.read(0, "payments")], ["abcd", "cd", "w"])
      const configs = settingsOf(west.embedded.state, "topic", "orders")
      assert.strictEqual(configs.get("message.timestamp.type"), "LogAppendTime")
    }))

  it.live("a refilled copy is not filled again, and its groups move", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "refilled")
      east.produce("d")
      yield* onceover("promote FILE")
      assert.deepStrictEqual([west.read(), west.unread("app"), west.unread("slow")], ["abcd", "d", "bcd"])
    }))
})

describe.concurrent.each(listReleasesSince("0.8.0"))("after an upgrade from %s,", (release) => {
  it.live.each(["atLeastOnce", "atLeastOnceWithoutMap"] as const)(
    "repair mirrors only the record that the share group has passed since (%s)",
    (name) =>
      Effect.gen(function*() {
        const { east, onceover, west } = yield* restore(release, name)
        east.produce("d")
        const { id } = listCaptures(release, [name])[0]!.east.groups.find(({ kind }) => kind === "share")!
        const position = { topic: "orders", partition: 0, offset: 4, metadata: "" }
        yield* alterGroupOffsets(yield* east.embedded.cluster("tool"), id, "share", [position])
        yield* onceover("run FILE --until-caught-up")
        assert.strictEqual(west.read(), "abcd")
      })
  )

  it.live("a restored log is not replayed again", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "restored")
      east.produce("f")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcdexyzf")
    }))

  it.live("the stored last batch shows a restore that happened during the upgrade", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "restored")
      truncate(east.embedded.log("orders", 0), 3)
      east.produce("pqrs")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcdexyzpqrs")
    }))

  it.live("a restored log stays held until the operator replays it", () =>
    Effect.gen(function*() {
      const { onceover, west } = yield* restore(release, "doubted")
      yield* onceover("run FILE --until-caught-up", 1)
      assert.strictEqual(west.read(), "abcde")
      yield* onceover("replay FILE --topic orders --from 3 --yes")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcdexyz")
    }))

  it.live("the only copy of a recreated topic keeps its retention", () =>
    Effect.gen(function*() {
      const { east, onceover, west } = yield* restore(release, "sourceRecreated")
      east.produce("y")
      yield* onceover("run FILE --until-caught-up")
      assert.strictEqual(west.read(), "abcxy")
      assert.notStrictEqual(settingsOf(west.embedded.state, "topic", "orders").get("retention.ms"), "3600000")
    }))
})

describe.concurrent.each(listReleasesSince("0.9.0"))("after an upgrade from %s,", (release) => {
  it("the offset map's fingerprints are read and written unchanged", () => {
    const records = listStored(release, "__onceover_offsets_").filter(({ headers }) => headers.length > 0)
    assert.isNotEmpty(records)
    for (const { headers, value } of records) {
      assert.deepStrictEqual(encodeFingerprints(addFingerprints(decodeMapRecord(value), headers)), headers)
    }
  })

  it.live.each([["intact", 6], ["restored", 3]] as const)(
    "the offset map's fingerprint alone shows that a log is %s",
    ([, end]) =>
      Effect.gen(function*() {
        const { east, onceover, west } = yield* restore(release, "restored")
        // A process that is killed does not store its last batch in the control topic.
        const { SourceEpochRecord } = controlRecords
        const log = yield* makeControlLog({ target: yield* west.embedded.cluster("tool"), flow: "flow", log: () => {} })
        const [key, { lastBatch: _, ...rest }] = SourceEpochRecord.list(yield* log.read)[0]!
        yield* log.write([SourceEpochRecord.make(key, rest)])
        truncate(east.embedded.log("orders", 0), end)
        east.produce("pqrs")
        yield* onceover("run FILE --until-caught-up")
        assert.strictEqual(west.read(), "abcdexyzpqrs")
      })
  )

  it.live("a raised retention explains the copy that had expired, but no later loss", () =>
    Effect.gen(function*() {
      const { onceover, west } = yield* restore(release, "retentionRaised")
      yield* onceover("run FILE --until-caught-up")
      yield* onceover("promote FILE --dry-run")
      const log = west.embedded.log("orders", 0)
      Object.assign(log, { startOffset: log.endOffset })
      yield* onceover("promote FILE --dry-run", 1)
    }))
})
