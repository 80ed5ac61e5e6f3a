/** The bytes that operator commands store, and a flow that continues from them. Never change the expected bytes. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readCommands } from "../../src/flow/state/flowCommands.ts"
import { planFoundHome, planMovedHome, TwoWayTopicRecord } from "../../src/flow/state/homes.ts"
import * as Kinds from "../kit/controlRecords.ts"
import { removeTopic } from "../modules/service/removeTopic.ts"
import { hasRead } from "../modules/service/worldGroups.ts"
import { makeLifecycleWorld } from "../modules/commands/lifecycleWorld.ts"
import { itVirtual } from "../kit/virtualTime.ts"

/** As written by the last builds of 0.1.0, which added the operators' commands. Their `promote` stored only the first. */
const RELEASED = [
  [`["paused"]`, "true"],
  [`["paused","clicks"]`, "false"],
  [`["skip","orders","id","0","7"]`, "true"],
  [`["command","c1"]`, "1700000000000"],
  [`["confirmed","c1","p1"]`, "true"],
  [`["source-end","orders"]`, `{"atMs":1700000000000,"partitions":[[9,2]]}`]
] as const

describe("the control records of commands", () => {
  it("keep the bytes and the meaning that 0.1.0 gave them", () => {
    assert.deepStrictEqual<unknown>([
      Kinds.PauseRecord.make([], true),
      Kinds.PauseRecord.make(["clicks"], false),
      Kinds.SkipRecord.make(["orders", "id", "0", "7"], true),
      Kinds.PendingCommandRecord.make(["c1"], 1700000000000),
      Kinds.ConfirmationRecord.make(["c1", "p1"], true),
      Kinds.SourceEndRecord.make(["orders"], { atMs: 1700000000000, partitions: [[9, 2]] })
    ], RELEASED)
    const { skippedIn, stateOf } = readCommands(new Map(RELEASED))
    assert.deepStrictEqual(["orders", "clicks"].map(stateOf), ["paused", "mirroring"])
    assert.deepStrictEqual(skippedIn({ topic: "orders", topicId: "id", partition: 0 }), [{ first: 7, last: 7 }])
  })

  it("keep the bytes of verified prefixes", () => {
    const record = [
      `["verified","orders","3"]`,
      `{"basis":"b","topic":"copy","source":[9,8,77,0],"target":[12,10,78,2],"counts":[7,1,0,0],"sinceMs":1,"atMs":2}`
    ] as const
    const positions = { source: [9, 8, 77, 0], target: [12, 10, 78, 2], counts: [7, 1, 0, 0] } as const
    const value = { basis: "b", topic: "copy", ...positions, sinceMs: 1, atMs: 2 }
    assert.deepStrictEqual(Kinds.VerifiedPrefixRecord.make(["orders", "3"], value), record)
    assert.deepStrictEqual(Kinds.VerifiedPrefixRecord.get(new Map([record]), ["orders", "3"]), value)
  })

  it("keep the bytes of a source's leader epochs and open transactions", () => {
    const transactions = [{ partition: "orders-0", offset: 7, behind: 2, owner: "producer 4" }]
    assert.deepStrictEqual([
      Kinds.SourceEpochRecord.make(["orders", "id", "0"], { turn: 0, log: [1, 4, 30, [3, 20]] }),
      Kinds.SourceEpochRecord.make(["orders", "id", "1"], { turn: 0, log: [0, 0, 5, null] }),
      Kinds.SourceEndRecord.make(["orders"], { atMs: 1, partitions: [[9, 2]], transactions })
    ], [
      [`["source-epoch","orders","id","0"]`, `{"turn":0,"log":[1,4,30,[3,20]]}`],
      [`["source-epoch","orders","id","1"]`, `{"turn":0,"log":[0,0,5,null]}`],
      [
        `["source-end","orders"]`,
        `{"atMs":1,"partitions":[[9,2]],"transactions":[{"partition":"orders-0","offset":7,"behind":2,"owner":"producer 4"}]}`
      ]
    ])
  })

  it("keep the bytes of unanswered requests", () => {
    assert.deepStrictEqual(
      Kinds.UnansweredRecord.make(["target", "IncrementalAlterConfigs", "5"], [{ name: "retention.ms", to: null }]),
      [`["unanswered","target","IncrementalAlterConfigs","5"]`, `[{"name":"retention.ms","to":null}]`]
    )
    assert.deepStrictEqual(Kinds.CopiedAclRecord.make(["key"], "deleted"), [`["acl","key"]`, `"deleted"`])
  })

  it("keep the bytes of a move's findings", () => {
    const finding = {
      code: "group-rereads",
      subject: { kind: "group", name: "app" },
      message: "m",
      records: 2
    } as const
    assert.deepStrictEqual(Kinds.MoveFindingsRecord.make(["app"], [finding]), [
      `["move-findings","app"]`,
      `[{"code":"group-rereads","subject":{"kind":"group","name":"app"},"message":"m","records":2}]`
    ])
  })

  it("keep the bytes of changed copies", () => {
    assert.deepStrictEqual([
      Kinds.ChangedCopyRecord.make(["orders", "config"], { atMs: 5, configs: ["retention.ms=1"] }),
      Kinds.ComparedCopyRecord.make(["orders", "config"], 5)
    ], [
      [`["copy-changed","orders","config"]`, `{"atMs":5,"configs":["retention.ms=1"]}`],
      [`["copy-compared","orders","config"]`, "5"]
    ])
  })

  it("keep the bytes of the evidence for local groups", () => {
    assert.deepStrictEqual([
      Kinds.GroupCommitterRecord.make([], { name: "k3" }),
      Kinds.GroupCommitterRecord.make([], { incomplete: ["app"] }),
      Kinds.LocalGroupRecord.make(["app"], { topic: "copy", partition: 1, cut: 2 }),
      Kinds.AcceptedOffsetsRecord.make(["app"], { "copy-1": 7 }),
      Kinds.EarlierCopiesRecord.make(["copy", "1"], { targetId: "id", end: 9 })
    ], [
      [`["group-committer"]`, `{"name":"k3"}`],
      [`["group-committer"]`, `{"incomplete":["app"]}`],
      [`["local-group","app"]`, `{"topic":"copy","partition":1,"cut":2}`],
      [`["accepted-offsets","app"]`, `{"copy-1":7}`],
      [`["earlier-copies","copy","1"]`, `{"targetId":"id","end":9}`]
    ])
  })

  it("keep the bytes of a target topic's ownership", () => {
    const found = {
      id: "id",
      use: "copies",
      by: "old",
      groupId: "g",
      wasSourceUnused: true,
      hasLaterRecords: true
    } as const
    assert.deepStrictEqual(Kinds.OwnershipRecord.make(["orders"], found), [
      `["ownership","orders"]`,
      `{"id":"id","use":"copies","by":"old","groupId":"g","wasSourceUnused":true,"hasLaterRecords":true}`
    ])
    assert.strictEqual(
      Kinds.OwnershipRecord.make(["orders"], { id: "id", use: "copies", hasMovedKeys: true })[1],
      `{"id":"id","use":"copies","hasMovedKeys":true}`
    )
    for (const use of ["owned", "two-way", "shared", "records", "group", "originals", "promoted", "forgotten"]) {
      const records = new Map([[`["ownership","orders"]`, `{"id":"id","use":"${use}"}`]])
      assert.strictEqual(Kinds.OwnershipRecord.get(records, ["orders"])?.use, use)
    }
  })

  it("keep the bytes of a flow's profile", () => {
    const profile = { passesOnCopies: true, keepsNames: false, topics: [".*"], topicsExclude: ["a"] }
    assert.deepStrictEqual(Kinds.FlowProfileRecord.make([], profile), [
      `["profile"]`,
      `{"passesOnCopies":true,"keepsNames":false,"topics":[".*"],"topicsExclude":["a"]}`
    ])
    assert.strictEqual(
      Kinds.FlowProfileRecord.make([], { ...profile, passesOnRenamed: true })[1],
      `{"passesOnCopies":true,"keepsNames":false,"topics":[".*"],"topicsExclude":["a"],"passesOnRenamed":true}`
    )
  })

  it("keep the bytes of a two-way topic, and of a group's home in it", () => {
    const profile = { passesOnCopies: false, keepsNames: true, topics: [], topicsExclude: [], twoWayObstacle: null }
    assert.deepStrictEqual([
      Kinds.FlowProfileRecord.make([], profile),
      TwoWayTopicRecord.make(["orders"], { partner: "back", obstacle: null }),
      planFoundHome("app", "orders", { turn: 0, at: "source" }),
      planMovedHome("app", "orders", 1)
    ], [
      [
        `["profile"]`,
        `{"passesOnCopies":false,"keepsNames":true,"topics":[],"topicsExclude":[],"twoWayObstacle":null}`
      ],
      [`["two-way","orders"]`, `{"partner":"back","obstacle":null}`],
      [`["home","app","orders","sync"]`, `{"turn":0,"at":"source"}`],
      [`["home","app","orders","command"]`, `{"turn":1,"at":"target"}`]
    ])
  })

  it("keep the bytes of the defaults in a config baseline", () => {
    assert.deepStrictEqual(
      Kinds.ConfigBaselineRecord.make(["orders"], { turn: 0, configs: {}, defaults: { "retention.ms": "5" } }),
      [`["config-baseline","orders"]`, `{"turn":0,"configs":{},"defaults":{"retention.ms":"5"}}`]
    )
  })

  it("keep the bytes of a source's retention, and of the bounds of its raises", () => {
    const raise = { ends: [3], copyId: "t", copyStarts: [2], olderThanMs: null }
    assert.deepStrictEqual([
      Kinds.SeenRetentionRecord.make(["orders", "id"], { atMs: 5, configs: { "retention.ms": "1000" }, ends: [3] }),
      Kinds.RaisedRetentionRecord.make(["orders", "id"], [raise])
    ], [
      [`["retention","orders","id"]`, `{"atMs":5,"configs":{"retention.ms":"1000"},"ends":[3]}`],
      [`["raised-retention","orders","id"]`, `[{"ends":[3],"copyId":"t","copyStarts":[2],"olderThanMs":null}]`]
    ])
    const partitions = [{ done: [], targetOffset: 7, startAtOpening: 4 }]
    assert.include(
      Kinds.DirectionRecord.make(["orders"], { turn: 1, isOpen: true, topicId: "a", targetId: "b", partitions })[1],
      `{"done":[],"targetOffset":7,"startAtOpening":4}`
    )
    assert.strictEqual(
      Kinds.TombstoneCheckRecord.make(["orders"], { turn: 0, atMs: 5, ends: [3], deletedKeys: 0, starts: [2] })[1],
      `{"turn":0,"atMs":5,"ends":[3],"deletedKeys":0,"starts":[2]}`
    )
  })

  it("keep the bytes of a raised retention, and of the records that only one cluster has", () => {
    assert.deepStrictEqual(Kinds.ExpiredEndsRecord.make(["orders", "id"], [3, 0]), [
      `["expired-ends","orders","id"]`,
      "[3,0]"
    ])
    assert.strictEqual(
      Kinds.CutRecord.make(["a", "id", "a", "2"], {
        targetId: "t",
        sourceOffsets: [3],
        targetOffsets: [5],
        sourceStarts: [2]
      })[1],
      `{"targetId":"t","sourceOffsets":[3],"targetOffsets":[5],"sourceStarts":[2]}`
    )
    const partitions = [{ done: [], targetOffset: 7, unshared: { source: 0, target: 5 }, targetStart: 2 }]
    assert.strictEqual(
      Kinds.DirectionRecord.make(["orders"], { turn: 1, isOpen: true, topicId: "a", targetId: "b", partitions })[1],
      `{"turn":1,"isOpen":true,"topicId":"a","targetId":"b","partitions":[{"done":[],"targetOffset":7,"unshared":{"source":0,"target":5},"targetStart":2}]}`
    )
  })

  it("keep the bytes of an only copy, and of a source without topic ids", () => {
    assert.deepStrictEqual(Kinds.OnlyCopyRecord.make(["orders"], { id: "id", causes: ["topic old"], ends: [3, 0] }), [
      `["only-copy","orders"]`,
      `{"id":"id","causes":["topic old"],"ends":[3,0]}`
    ])
    assert.deepStrictEqual(Kinds.SourceClusterRecord.make([], "id"), [`["source-cluster"]`, "id"])
  })

  it("keep the bytes of a partition with equal offsets whose source was truncated", () => {
    assert.deepStrictEqual(Kinds.DivergedRecord.make(["id", "0"], { offset: 8, problem: "why", truncatedAtMs: 5 }), [
      `["diverged","id","0"]`,
      `{"offset":8,"problem":"why","truncatedAtMs":5}`
    ])
  })

  it("keep the bytes of an ownership that another flow's promotion has ended", () => {
    assert.deepStrictEqual(Kinds.OwnershipRecord.make(["orders"], { id: "id", use: "promoted", by: "new", cut: [3] }), [
      `["ownership","orders"]`,
      `{"id":"id","use":"promoted","by":"new","cut":[3]}`
    ])
  })

  it("keep the bytes of a merged topic", () => {
    assert.deepStrictEqual(Kinds.MergedTopicRecord.make(["sales"], "id"), [`["merged","sales"]`, "id"])
    assert.deepStrictEqual(Kinds.NamedRouteRecord.make(["sales", "eu"], true), [`["named-route","sales","eu"]`, "true"])
  })

  it("keep the bytes of a topic's cohort", () => {
    assert.deepStrictEqual(Kinds.TopicCohortRecord.make(["id"], "other"), [`["cohort","id"]`, "other"])
  })

  it("keep the bytes of the dead-letter topic's start", () => {
    assert.deepStrictEqual(Kinds.DeadLetterStartRecord.make(["id"], { flowStart: [2, 0], ledgerStart: [7, 0] }), [
      `["dead-letter-start","id"]`,
      `{"flowStart":[2,0],"ledgerStart":[7,0]}`
    ])
  })

  it("keep the bytes of states, cuts and directions", () => {
    const partitions = [{ done: [{ first: 0, last: 4 }], targetOffset: 3 }]
    assert.deepStrictEqual(
      [
        Kinds.VersionRecord.make(["2", "c2"], { commands: ["c1", "c2"], records: [["k", "v"], ["gone", null]] }),
        Kinds.PromotedRecord.make(["orders"], 2),
        Kinds.CutRecord.make(["orders", "id", "copy", "2"], { targetId: "t", sourceOffsets: [3], targetOffsets: [5] }),
        Kinds.PassedCutRecord.make(["orders", "id", "copy", "2"], "allowed"),
        Kinds.StrandedRecord.make(["orders"], true),
        Kinds.DirectionRecord.make(["orders"], { turn: 1, isOpen: true, topicId: "t", targetId: "id", partitions }),
        Kinds.SelectionRecord.make([], { turn: 1, isOpen: false }),
        Kinds.OwnTopicsRecord.make([], ["local"]),
        Kinds.SourceStorageRecord.make(["cluster"], "id"),
        Kinds.PassedOverRecord.make(["orders", "t"], [7]),
        Kinds.ReplayClaimRecord.make(["id", "0"], 2),
        Kinds.RedeliveredRecord.make(["orders", "id", "3", "4"], true),
        Kinds.SchemaFailureRecord.make(["orders"], "why"),
        Kinds.UnorderedPeriodRecord.make([], "p"),
        Kinds.UnorderedEndRecord.make(["orders", "id"], { period: "p", offsets: [7] })
      ].map((record) => record.join(" ")),
      [
        `["version","2","c2"] {"commands":["c1","c2"],"records":[["k","v"],["gone",null]]}`,
        `["promoted","orders"] 2`,
        `["cut","orders","id","copy","2"] {"targetId":"t","sourceOffsets":[3],"targetOffsets":[5]}`,
        `["passed","orders","id","copy","2"] allowed`,
        `["stranded","orders"] true`,
        `["direction","orders"] {"turn":1,"isOpen":true,"topicId":"t","targetId":"id","partitions":[{"done":[{"first":0,"last":4}],"targetOffset":3}]}`,
        `["selection"] {"turn":1,"isOpen":false}`,
        `["own-topics"] ["local"]`,
        `["source-storage","cluster"] id`,
        `["passed-over","orders","t"] [7]`,
        `["replay-claim","id","0"] 2`,
        `["redelivered","orders","id","3","4"] true`,
        `["schema-failure","orders"] why`,
        `["unordered"] p`,
        `["unordered-end","orders","id"] {"period":"p","offsets":[7]}`
      ]
    )
  })
})

describe("a flow that 0.1.0 has promoted", () => {
  const promoted = (flow = {}) =>
    Effect.tap(makeLifecycleWorld(flow), (world) =>
      Effect.map(world.catchUp, () => {
        const [[key, value]] = RELEASED
        world.west.append("__onceover_control_flow", 0, [{ key, value }])
      }))

  itVirtual("is reported as promoted, although its target has new records", () =>
    Effect.gen(function*() {
      const world = yield* promoted()
      world.produceOnTarget("x")
      assert.deepInclude((yield* world.promote()).flows[0], {
        problems: [],
        promoted: true,
        alreadyPromoted: ["orders"]
      })
    }))

  itVirtual("is not resumed over those records, unless the operator says so", () =>
    Effect.gen(function*() {
      const world = yield* promoted()
      world.produceOnTarget("x")
      world.append("orders", 0, "d")
      yield* hasRead(world, "app", "orders", 4)
      assert.include((yield* Effect.flip(world.command("resume"))).message, "nothing was resumed")
      yield* world.catchUp
      assert.deepStrictEqual(world.unread("app"), ["x"])
      yield* world.command("resume", { passOver: true })
      yield* world.catchUp
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c", "d", "x"])
    }))

  itVirtual("keeps its target topic after resume", () =>
    Effect.gen(function*() {
      const world = yield* promoted({ "sync.topic.deletes": true })
      yield* removeTopic(world.east, "orders")
      world.east.createTopic("clicks")
      yield* world.command("resume")
      yield* world.run
      yield* world.until("the decision", () => world.lines.some((line) => line.includes("orders is kept")))
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
    }))
})
