/** Resolves target topics by topic id under each on.topic.recreated policy, without a broker. */
import { assert, describe, it } from "@effect/vitest"
import { RemoteTopicRecord, SourceTopicRecord } from "../../../src/flow/state/topicRecords.ts"
import { type ResolutionContext, resolveTargetTopic } from "../../../src/topics/topicIds.ts"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import { readIdentities } from "../../../src/flow/state/identities.ts"
import { migrateZeroIdRecords } from "../../../src/flow/state/routes.ts"

type Policy = ResolutionContext["policy"]
const CLUSTER = "east-cluster"

/** The control records of these ids, oldest first. */
const notes = (...ids: ReadonlyArray<readonly [id: string, suffix: string]>) =>
  new Map(ids.map(([id, suffix]) => SourceTopicRecord.make(["t", id], { suffix, cluster: CLUSTER })))

const stand = (
  id: string,
  known: ReadonlyMap<string, string>,
  { onTarget = ["east.t"], policy = "restart", taken = ["east.t"] }: {
    readonly policy?: Policy
    readonly onTarget?: ReadonlyArray<string>
    readonly taken?: ReadonlyArray<string>
  } = {}
) =>
  resolveTargetTopic(
    { topic: "t", id, base: "east.t" },
    {
      cluster: CLUSTER,
      policy,
      identities: readIdentities(known),
      onTarget: (name) => onTarget.includes(name),
      taken: (name) => taken.includes(name)
    }
  )

describe("a source topic", () => {
  it("that is new gets its default target name and a control record", () => {
    const standing = stand("a", new Map())
    assert.deepInclude(standing, { kind: "new", target: "east.t" })
    assert.deepStrictEqual(
      standing.kind === "new" ? standing.record : null,
      SourceTopicRecord.make(["t", "a"], { suffix: "", cluster: CLUSTER })
    )
  })

  it("that has a control record keeps the stored target, under every policy", () => {
    for (const policy of ["restart", "pause", "new-topic"] as const) {
      assert.deepStrictEqual(stand("b", notes(["a", ""], ["b", ".2"]), { policy }), {
        kind: "known",
        target: "east.t.2"
      })
      assert.deepStrictEqual(stand("a", notes(["a", ""], ["b", ".2"]), { policy }), { kind: "known", target: "east.t" })
    }
  })

  it("whose record has no cluster id, or another one, keeps its target and gets an updated record", () => {
    const note = SourceTopicRecord.make(["t", "a"], { suffix: ".2", cluster: CLUSTER })
    const before = [
      JSON.stringify({ suffix: ".2" }),
      SourceTopicRecord.make(["t", "a"], { suffix: ".2", cluster: "another" })[1] ?? ""
    ]
    for (const value of before) {
      assert.deepStrictEqual(stand("a", new Map([[note[0], value]])), {
        kind: "known",
        target: "east.t.2",
        record: note
      })
    }
  })

  it("on a broker without topic ids is identified by its name", () => {
    assert.deepStrictEqual(stand(ZERO_UUID, notes(["a", ""])), { kind: "known", target: "east.t" })
  })
})

describe("a recreated topic", () => {
  it("with restart, is appended to the old target topic, with a warning", () => {
    const standing = stand("b", notes(["a", ""]))
    assert.deepInclude(standing, {
      kind: "recreated",
      target: "east.t",
      record: SourceTopicRecord.make(["t", "b"], { suffix: "", cluster: CLUSTER })
    })
    assert.match(
      standing.kind === "recreated" ? standing.message : "",
      /deleted and recreated.*after the existing records/
    )
  })

  it("keeps its latest target topic after the policy changes to restart", () => {
    const onTarget = ["east.t", "east.t.2"]
    assert.deepInclude(stand("c", notes(["a", ""], ["b", ".2"]), { onTarget }), {
      kind: "recreated",
      target: "east.t.2"
    })
  })

  it("with pause, waits until the target topic is deleted", () => {
    const standing = stand("b", notes(["a", ""]), { policy: "pause" })
    assert.match(
      standing.kind === "paused" ? standing.reason : "",
      /restart or new-topic$/
    )
    assert.deepInclude(stand("b", notes(["a", ""]), { policy: "pause", onTarget: [] }), {
      kind: "recreated",
      target: "east.t"
    })
  })

  it("with new-topic, gets a new target topic whose name is not in use", () => {
    const policy = "new-topic"
    assert.deepInclude(stand("b", notes(["a", ""]), { policy }), { kind: "recreated", target: "east.t.2" })
    assert.deepInclude(stand("c", notes(["a", ""], ["b", ".2"]), { policy, onTarget: ["east.t", "east.t.2"] }), {
      target: "east.t.3"
    })
    const taken = ["east.t", "east.t.2"]
    assert.deepInclude(stand("b", notes(["a", ""]), { policy, taken }), { target: "east.t.3" })
    assert.deepInclude(stand("b", notes(["a", ""]), { policy, onTarget: taken }), { target: "east.t.3" })
  })
})

describe("control records", () => {
  it("of an unknown format are ignored", () => {
    const strange = new Map([
      ["x", "y"],
      ["[]", ""],
      ["[\"topic\",\"t\"]", "{}"],
      [SourceTopicRecord.make(["t", "a"], { suffix: "", cluster: CLUSTER })[0], "{"]
    ])
    assert.strictEqual(readIdentities(strange).size, 0)
  })

  it("store that a topic came from the target", () => {
    const known = new Map([RemoteTopicRecord.make(["west.t"], true)])
    assert.isTrue(RemoteTopicRecord.get(known, ["west.t"]))
    assert.isUndefined(RemoteTopicRecord.get(known, ["west.u"]))
    assert.strictEqual(readIdentities(known).size, 0)
  })
})

describe("control records from before the source had topic ids", () => {
  it("move to the current topics of the same names, without replacing records that have an id", () => {
    const key = (kind: string, name: string, id: string) => JSON.stringify([kind, name, id])
    const known = new Map([
      [key("target", "east.t", ZERO_UUID), "1"],
      [key("names", "t", ZERO_UUID), `[{"target":"t2","from":[]}]`],
      [key("names", "t", "a"), `[{"target":"t3","from":[]}]`],
      [key("target", "east.u", ZERO_UUID), "4"]
    ])
    const topic = (source: string, sourceId: string) => ({ source, sourceId, target: `east.${source}`, partitions: 1 })
    assert.deepStrictEqual(migrateZeroIdRecords(known, [topic("t", ZERO_UUID)]), [])
    assert.deepStrictEqual(migrateZeroIdRecords(known, [topic("t", "a")]), [
      [key("target", "east.t", "a"), "1"],
      [key("target", "east.t", ZERO_UUID), null],
      [key("names", "t", ZERO_UUID), null]
    ])
  })
})
