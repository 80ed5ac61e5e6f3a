/** Entries of `topics` that select nothing on the source. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { findIllegalPart, matchTopics } from "../../../../src/checks/guards/unknownTopics.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ON_SOURCE = new Set(["orders", "payments", "orders.v1"])
const messages =
  (severity: string) => (topics: ReadonlyArray<string>, matching = 1, topicsExclude: Array<string> = []) =>
    matchTopics({
      flow: {
        name: "f",
        source: "east",
        topics,
        topicsExclude,
        topicMapping: new Map(),
        replicationPolicySeparator: "."
      },
      onSource: ON_SOURCE,
      matching
    }, ["bills"])
      .filter((finding) => finding.severity === severity).map(describeFinding)
const unknown = messages("problem")
const warned = messages("warning")

describe("an entry of topics", () => {
  it("causes a warning with the nearest topic if it is a pattern that matches nothing", () => {
    assert.deepStrictEqual(
      warned(["orders", "ord.*", "pay*", "paymnets-.*", "ordres\\..+", "zebra.*", "orders|paymets"]),
      [
        "no topic that the mirror may describe on \"east\" matches \"pay*\" in topics; the nearest topic is payments. Patterns are regular expressions: write pay.*",
        "no topic that the mirror may describe on \"east\" matches \"paymnets-.*\" in topics; the nearest topic is payments",
        "no topic that the mirror may describe on \"east\" matches \"ordres\\..+\" in topics; the nearest topic is orders",
        "no topic that the mirror may describe on \"east\" matches \"zebra.*\" in topics",
        "\"east\" has no topic paymets, or the mirror may not DESCRIBE it; did you mean payments?"
      ]
    )
  })

  it("is reported as impossible if no legal topic name matches it, also in topics.exclude", () => {
    const [comment, quotes, exclude, ...more] = warned(["payments.* # main", "“orders”"], 1, ["x.*", "a;b"])
    assert.match(
      comment ?? "",
      /^no topic name can match "payments.* # main" in topics: it requires " ".* is payments$/
    )
    assert.match(quotes ?? "", /^no topic name can match .* it requires "“".* is orders$/)
    assert.match(exclude ?? "", /^no topic name can match "a;b" in topics.exclude: it requires ";"/)
    assert.deepStrictEqual(more, [])
  })

  it("is explained by its quotes, which a properties file keeps", () => {
    const [quoted, ...more] = warned(["orders"], 1, ["\"secret.*\""])
    assert.match(quoted ?? "", /match "secret\.\*" in topics.exclude, because the quotes are part .* Remove the quotes/)
    assert.deepStrictEqual(more, [])
  })

  it("is impossible only if every match needs an illegal character", () => {
    const possible = [
      "a ?b",
      "a( b)*",
      "a b|c",
      "(?!a b).*",
      "[ a]+",
      "[^ ]{1,3}",
      "^a\\b$",
      "(?i:a)",
      "(?<n>a)\\k<n>",
      "\\x61",
      "a,{0,2}"
    ]
    assert.deepStrictEqual(possible.filter((pattern) => findIllegalPart(pattern) !== null), [])
    const impossible = ["a,b", "a\\s+b", "(a/|b/)c", "a\\*", "[ ,]+", "(?=é).*", "a\\\\.b"]
    assert.deepStrictEqual(impossible.map(findIllegalPart), [",", "\\s", "/", "\\*", "[ ,]", "é", "\\\\"])
  })

  it("makes the mirror incomplete if it is the name of a missing topic, but not if it is a pattern", () => {
    assert.deepStrictEqual(unknown(["orders", "orders\\.v1", "orders.v1", "inv.*", "x|y"]), [])
    assert.deepStrictEqual(unknown(["ordres", "orders", "zebra-crossings\\.v7"]), [
      "\"east\" has no topic ordres, or the mirror may not DESCRIBE it; did you mean orders?",
      "\"east\" has no topic zebra-crossings.v7, or the mirror may not DESCRIBE it"
    ])
  })

  it("makes the mirror incomplete if nothing at all is mirrored", () => {
    assert.deepStrictEqual(unknown(["inv.*"], 0), [
      "no topic that the mirror may describe on \"east\" matches \"inv.*\" in topics"
    ])
    assert.lengthOf(unknown(["ordres"], 0), 1)
  })

  it("is not reported if it matches on the target, as with flows in both directions", () => {
    assert.deepStrictEqual([...unknown(["bills"], 0), ...unknown(["b.*"], 0), ...unknown([".*"], 0)], [])
  })
})

describe("a name in topics that the source does not have", () => {
  itVirtual(
    "fails run --until-caught-up and verify, while the other topics are mirrored",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.runAs({ topics: ["ordres"] }, { untilCaughtUp: true })
        const said =
          "failed: flow flow: \"east\" has no topic ordres, or the mirror may not DESCRIBE it; did you mean orders?"
        assert.deepStrictEqual(world.lines.filter((line) => line.startsWith("failed")), [said])
        yield* world.runAs({ topics: ["paid.*"] }, { untilCaughtUp: true })
        assert.match(
          world.lines.at(-1) ?? "",
          /^failed: flow flow: no topic that the mirror may describe on "east" matches "paid\.\*" in topics/
        )
        yield* world.runAs({ topics: ["orders", "payments"] }, { untilCaughtUp: true })
        assert.strictEqual(
          world.lines.at(-1),
          "failed: flow flow: \"east\" has no topic payments, or the mirror may not DESCRIBE it"
        )
        assert.deepStrictEqual(world.values("east.orders"), ["a"])

        const verified = (topics: ReadonlyArray<string>, only: RegExp | null = null) =>
          Effect.flatMap(
            world.config({ topics }),
            (config) =>
              verifyService(config, { flow: null, topics: only, from: null, to: null, sample: null }, () => undefined)
          )
        assert.isTrue((yield* verified(["orders"])).equal)
        assert.isTrue((yield* verified(["orders", "payments"], /^orders$/)).equal)
        const { equal, flows: [flow] } = yield* verified(["orders", "payments"])
        assert.isFalse(equal)
        assert.strictEqual(flow?.problem, "\"east\" has no topic payments, or the mirror may not DESCRIBE it")
        assert.isTrue(flow?.partitions[0]?.equal)
      })
  )
})

itVirtual(
  "check and run warn about a pattern that matches nothing, and mirror the other topics",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ topics: ["orders", "returns*"] })
      for (const topic of ["orders", "returns.us"]) world.east.createTopic(topic)
      world.append("orders", 0, "a")
      const [warning] = (yield* world.check({})).flows[0]?.warnings.filter((line) => line.includes("returns*")) ?? []
      assert.match(warning ?? "", /the nearest topic is returns\.us\. .* write returns\.\*$/)
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.lines.filter((line) => /^failed|returns\*/.test(line)), [`Warn ${warning}`])
      assert.deepStrictEqual(world.values("east.orders"), ["a"])
    })
)
