/** `init` gives the same advice whatever groups the source offers, and reports what it could not examine. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { composeFirstFile } from "../../../src/commands/init/init.ts"
import * as Code from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeRecoveryWorld, startCluster } from "../commands/recoveryWorld.ts"
import { installAcls } from "../../kit/embedded/acls.ts"
import { denyTopics, enforceDeniedTopics } from "../../kit/embedded/denyTopics.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import { removeConsumerProtocol, removeShareGroups } from "../../kit/embedded/oldKafka.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"

/** Both clusters have their own records in "invoices". Only the source has "orders". */
const makeSite = Effect.fnUntraced(function*({ isOld = false } = {}) {
  const [east, west] = [yield* startCluster("east", 1, 1), yield* startCluster("west", 2, 1)]
  if (isOld) { for (const remove of [removeShareGroups, removeConsumerProtocol]) remove(east) }
  east.write("orders", "ab")
  east.write("invoices", "cd")
  west.write("invoices", "xy")
  const [source, target] = [east, west].map(({ bootstrap }) => ({ address: bootstrap, alias: null, properties: null }))
  const init = (topics: ReadonlyArray<string> | null = null) =>
    Effect.map(
      composeFirstFile({ purpose: "migration", out: "new.yaml", source: source!, target: target!, topics }, {}),
      (report) => ({ ...report, advice: report.warnings.join("\n") })
    )
  return { east, west, init }
})

const failShareOffsets = (cluster: Embedded): void => {
  const response = { groups: [{ groupId: "", topics: [], errorCode: Code.UNKNOWN_SERVER_ERROR }] }
  cluster.faults(({ apiName }) => apiName === "DescribeShareGroupOffsets" ? { kind: "answer", response } : null)
}

describe.each([{ isOld: false, mode: "share" }, { isOld: true, mode: "consumer" }])("init in $mode mode", (source) => {
  itVirtual(
    "leaves out a topic whose name is in use on the target, and warns if --topic names it",
    () =>
      Effect.gen(function*() {
        const { init } = yield* makeSite(source)
        const all = yield* init()
        assert.deepInclude(all, { mode: source.mode, topics: ["orders"] })
        assert.include(all.advice, "topics.exclude leaves out invoices, because other producers have written")
        const named = yield* init(["invoices"])
        assert.include(named.advice, "--topic selects invoices, although other producers have written")
        assert.notInclude(named.advice, "has no topic")
      })
  )

  itVirtual("warns of swapped clusters", () =>
    Effect.gen(function*() {
      const { east, init, west } = yield* makeSite(source)
      east.createTopic("refunds")
      west.write("refunds", "z")
      assert.include((yield* init(["refunds"])).advice, "--source and --target may be swapped")
    }))
})

describe("init", () => {
  itVirtual("counts a topic whose target topic it could not examine, and says why", () =>
    Effect.gen(function*() {
      const { east, init } = yield* makeSite()
      failShareOffsets(east)
      for (const named of [null, ["invoices"]]) {
        const { advice, topics } = yield* init(named)
        assert.include(topics, "invoices")
        assert.match(advice, /could not be determined whether others use invoices.*UNKNOWN_SERVER_ERROR/)
        assert.notInclude(advice, "has no topic")
      }
    }))

  itVirtual("keeps its advice if the target denies it another topic", () =>
    Effect.gen(function*() {
      const { init, west } = yield* makeSite()
      west.createTopic("orders")
      denyTopics(west, () => true).add("orders")
      assert.include((yield* init()).advice, "topics.exclude leaves out invoices")
    }))

  itVirtual(
    "writes a file before the mirror may read its own topics on the target, and asks for the grants",
    () =>
      Effect.gen(function*() {
        const { init, west } = yield* makeSite()
        assert.isFalse((yield* init()).needsGrants)
        enforceDeniedTopics(west, { has: (name) => name.startsWith("__onceover"), size: 1 })
        const { advice, needsGrants } = yield* init()
        assert.isTrue(needsGrants)
        assert.include(advice, "could not be determined whether others use invoices")
      })
  )

  itVirtual("says why it would not mirror a named topic that the source has", () =>
    Effect.gen(function*() {
      const { east, init } = yield* makeSite()
      east.write("__audit", "a")
      const { advice } = yield* init(["orders", "__audit", "missing"])
      assert.match(advice, /--topic names __audit, which is not mirrored: .*internal/)
      assert.include(advice, "the source has no topic missing to mirror now")
    }))

  itVirtual("warns if it cannot determine whether a cluster has ACLs", () =>
    Effect.gen(function*() {
      const { east, init, west } = yield* makeSite()
      for (const cluster of [east, west]) installAcls(cluster)
      const response = { errorCode: Code.UNKNOWN_SERVER_ERROR, errorMessage: null, resources: [] }
      west.faults(({ apiName }) => apiName === "DescribeAcls" ? { kind: "answer", response } : null)
      assert.match((yield* init()).advice, /whether "new" has ACLs.*sync\.acls: all/)
    }))
})

itVirtual(
  "pause and skip do not take a topic that they could not examine for an unknown one",
  () =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeRecoveryWorld()
      west.createTopic("orders")
      failShareOffsets(east)
      assert.include(
        (yield* run("skip --topic orders --partition 0 --offset 0", 1)).progress,
        "could not be determined"
      )
      yield* run("pause --topic orders")
    })
)

itVirtual("check gives share mode as the only problem if the source has no share groups", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld()
    removeShareGroups(world.east)
    world.east.createTopic("orders")
    world.west.createTopic("east.orders")
    const { flows: [flow] } = yield* world.check({})
    assert.deepStrictEqual(flow?.runFindings.map(({ code }) => code), ["flow-unsupported"])
    assert.include(flow?.problems[0], "group.protocol: consumer")
  }))
