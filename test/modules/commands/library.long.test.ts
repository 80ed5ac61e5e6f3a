/** The library's calls, and `verify --topic`, on the file that `init` writes. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as library from "../../../src/index.ts"
import { makeRecoveryWorld } from "./recoveryWorld.ts"

const listCompared = ({ flows }: library.VerifyReport) =>
  flows.flatMap(({ partitions }) => partitions.flatMap(({ sourceTopics }) => sourceTopics)).sort()

const makeMirroredWorld = Effect.tap(makeRecoveryWorld(["a.b", "a-b", "payments"]), ({ catchUp }) => catchUp)

describe("a library call", () => {
  it("takes an option that is undefined as left out", () =>
    inVirtualTime(Effect.gen(function*() {
      const config = (yield* makeMirroredWorld).config()
      const report = yield* library.verify(config, { flow: undefined, topics: undefined, from: undefined })
      assert.deepStrictEqual([report.equal, report.limitedBy, listCompared(report).length], [true, [], 4])
      const question = { kind: "position", topic: "orders", partition: 0, offset: 1, reverse: false } as const
      assert.lengthOf(yield* library.offsetsOf(config, { flow: undefined, question }), 1)
      const replayed = yield* Effect.result(
        library.replayDeadLetters(config, { topic: "x", flow: undefined, yes: false })
      )
      assert.match(String(replayed), /does not mirror a topic/)
      const promoted = yield* library.promote(config, { flow: undefined, topics: undefined, dryRun: true })
      assert.lengthOf(promoted.flows[0]?.topics ?? [], 4)
    })))

  it("verifies the topics of a list or of a RegExp, whatever its flags", () =>
    inVirtualTime(Effect.gen(function*() {
      const config = (yield* makeMirroredWorld).config()
      assert.deepStrictEqual(listCompared(yield* library.verify(config, { topics: ["a.b"] })), ["a.b"])
      assert.deepStrictEqual(listCompared(yield* library.verify(config, { topics: /^a.b$/g })), ["a-b", "a.b"])
    })))

  it("reports a topic that no flow mirrors as a problem of the comparison", () =>
    inVirtualTime(Effect.gen(function*() {
      const { equal, flows } = yield* library.verify((yield* makeMirroredWorld).config(), { topics: ["ordres"] })
      assert.isFalse(equal)
      assert.include(flows[0]?.problem, `a topic "ordres"`)
    })))

  it("accepts equal bounds, a sample of 0 and an unlimited wait", () =>
    inVirtualTime(Effect.gen(function*() {
      const config = (yield* makeMirroredWorld).config()
      const { limitedBy } = yield* library.verify(config, { from: { offset: 1 }, to: { offset: 1 } })
      assert.deepStrictEqual(limitedBy, ["--from", "--to"])
      assert.isTrue((yield* library.checkService(config, { sample: 0 })).ok)
      assert.isTrue((yield* library.promote(config, { waitMs: Infinity })).ok)
    })))

  const position = { kind: "position", topic: "orders", partition: 0, offset: 1 }
  const mistakes = [
    ["verify", { flow: "east->wets" }, /verify: flow is "east->wets"; allowed: east->west; did you mean "east->west"/],
    ["verify", { topics: "orders" }, /topics is "orders"; allowed: a list of one or more topic names, or a RegExp/],
    ["verify", { sample: 0 }, /sample is 0; allowed: a whole number from 1/],
    ["verify", { from: 5 }, /from is 5; allowed: { offset }/],
    ["verify", { from: { offset: 6 }, to: { offset: 5 } }, /"from" must be before "to"/],
    ["verify", { incremental: true, to: { timeMs: 5 } }, /"incremental" cannot be combined/],
    ["verify", "orders", /takes its options as an object/],
    ["promote", { flow: "west" }, /promote: flow is "west"/],
    ["promote", { dryrun: true }, /dryrun is not an option; .* did you mean "dryRun"/],
    ["promote", { topic: "orders" }, /topic is not an option; .* did you mean "topics"/],
    ["promote", { topics: [] }, /topics is an empty list/],
    ["promote", { topics: ["orders"], groups: [] }, /groups is an empty list/],
    ["promote", { groups: [] }, /groups is an empty list/],
    ["promote", { waitMs: -1 }, /waitMs is -1/],
    ["promote", { force: "false" }, /force is "false"; allowed: true, false/],
    ["promote", { topicPattern: "*" }, /topicPattern is not a regular expression/],
    ["promote", { allow: ["everything"] }, /allow has an entry that is "everything"/],
    ["promote", { force: true, groups: ["app"] }, /"groups" cannot be combined with "force"/],
    ["replayDeadLetters", { yes: true }, /topic is missing/],
    ["replayDeadLetters", { topic: "orders", partition: -1, yes: true }, /partition is -1/],
    ["offsetsOf", { flow: "west", question: position }, /offsetsOf: flow is "west"/],
    ["offsetsOf", { question: { kind: "groups" } }, /question is a map; allowed: an object whose kind is one of list,/],
    ["offsetsOf", { question: { ...position, revers: true } }, /revers is not an option/],
    ["offsetsOf", { question: { ...position, offset: 1.5 } }, /offset is 1.5/],
    ["offsetsOf", { question: { kind: "group", group: "app", rewind: true } }, /"rewind" needs "commit"/],
    ["offsetsOf", { question: { ...position, reverse: 1 } }, /reverse is 1; allowed: true, false$/],
    ["offsetsOf", { question: { kind: "list", group: 5 } }, /group is 5; allowed: a group's id$/],
    [
      "offsetsOf",
      { question: { kind: "checkpoint", positions: [{}] } },
      /positions has an entry that is a map; allowed/
    ],
    ["offsetsOf", {}, /question is missing; allowed: an object/],
    ["verify", { topics: ["orders", 5] }, /topics has an entry that is 5; allowed: a list/],
    ["verify", { from: { offset: 1, timeMs: 1 } }, /from is a map; allowed: { offset }/],
    ["promote", { waitMs: NaN, dryrun: undefined }, /dryrun is not an option.*\n.*waitMs is NaN; allowed: a number/],
    ["checkService", { onFlowChecked: 1 }, /onFlowChecked is 1; allowed: a function$/],
    ["checkService", { sample: -1 }, /sample is -1; allowed: a whole number from 0/]
  ] as const

  // No cluster has these addresses, so a call that connected would die.
  const unreachable = library.resolveConfig({
    clusters: { east: { "bootstrap.servers": "nowhere:1" }, west: { "bootstrap.servers": "nowhere:2" } },
    flows: [{ source: "east", target: "west" }]
  })

  const calls = { ...library }
  for (const [call, options, message] of mistakes) {
    it.effect(`${call} refuses ${JSON.stringify(options)} before it connects`, () =>
      Effect.gen(function*() {
        const called: Effect.Effect<unknown, unknown> = calls[call](yield* unreachable, options as never)
        const error = yield* Effect.flip(called)
        assert.instanceOf(error, library.CommandError)
        assert.match(error.message, message)
      }))
  }
})

it("verify --topic compares the named topics, adds to --topics, and refuses a topic that no flow mirrors", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeMirroredWorld
    world.east.write("payments", "d")
    const named = (yield* world.run("verify --topic a.b --topic orders")).json
    assert.deepStrictEqual([listCompared(named), named.limitedBy], [["a.b", "orders"], ["--topic"]])
    assert.deepStrictEqual(listCompared((yield* world.run("verify --topic orders --topics a-.")).json), [
      "a-b",
      "orders"
    ])
    assert.isFalse((yield* world.run("verify --topic payments", 1)).json.equal)
    assert.include((yield* world.run("verify --topic orders --topic ordres", 1)).progress, `a topic "ordres"`)
  })))
