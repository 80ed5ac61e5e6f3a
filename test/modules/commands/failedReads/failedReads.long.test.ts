/** Single cases of a read that fails, with what the operator is told. sweep.ts fails every read in turn. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { leaderGroupId } from "../../../../src/flow/control/leader.ts"
import { failReads, type ReadFailure } from "../../../kit/embedded/failReads.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, type World } from "../recoveryWorld.ts"
import { FLOW, makeMirrored, makeStranded, syncDeletions } from "./situations.ts"

/** Returns a function that ends the failure. */
const fail = (cluster: World["east"], api: string, resource: RegExp, failure: ReadFailure) => {
  let isActive = true
  failReads(cluster, (read) => isActive && read.api === api && resource.test(read.resource) ? failure : null)
  return () => void (isActive = false)
}

const hasState = ({ west }: World): boolean => west.has(controlTopicName(FLOW))

describe("retire", () => {
  itVirtual.each(
    [
      ["the mirror may not read the topic", "Fetch", /^orders$/, "denied"],
      ["another topic has no leader", "ListOffsets", /^stock$/, "unavailable"]
    ] as const
  )("keeps the state that brings stranded records over, if %s", ([, api, topic, failure]) =>
    Effect.gen(function*() {
      const world = yield* makeStranded
      const repair = fail(world.east, api, topic, failure)
      const { json } = yield* world.run("retire --yes", 1)
      assert.deepInclude(json.findingDetails[0], { code: "not-checked", outcome: "stops" })
      assert.isTrue(hasState(world))
      repair()
      const { json: { findingDetails: [stranded] } } = yield* world.run("retire --yes", 1)
      yield* world.follow(stranded)
      assert.strictEqual(world.west.read("orders"), "abcde")
    }))

  itVirtual.each([{ topics: ["stock"] }, { "topics.exclude": ["orders"] }])(
    "keeps the state for the stranded records of a topic that the file no longer selects: %j",
    (selection) =>
      Effect.gen(function*() {
        const world = yield* makeStranded
        yield* world.configure(selection)
        const repair = fail(world.east, "Metadata", /^orders$/, "denied")
        assert.deepInclude((yield* world.run("retire --yes", 1)).json.findingDetails[0], {
          code: "not-checked",
          outcome: "stops"
        })
        repair()
        const { json } = yield* world.run("retire --yes", 1)
        assert.include(json.findingDetails[0].remedies[0].text, "no longer selects that topic")
        yield* world.configure({ topics: ["orders", "stock"], "topics.exclude": undefined })
        yield* world.follow((yield* world.run("retire --yes", 1)).json.findingDetails[0])
        assert.strictEqual(world.west.read("orders"), "abcde")
      })
  )

  itVirtual(
    "is not stopped by a moved topic that has left the file, if nothing is stranded there",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored()
        yield* world.run("promote")
        yield* world.configure({ topics: ["stock"] })
        yield* world.run("retire --yes")
        assert.isFalse(hasState(world))
      })
  )

  itVirtual("needs --force while the source is down", () =>
    Effect.gen(function*() {
      const world = yield* makeStranded
      world.east.stopBroker(1)
      assert.isFalse((yield* world.run("retire --yes", 1)).json.deleted)
      assert.isTrue((yield* world.run("retire --yes --force", 1)).json.deleted)
      assert.isFalse(hasState(world))
    }))

  itVirtual("does not take a flow whose leader group is denied for a stopped one", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({ "failover.strict": false })
      yield* world.run("promote")
      yield* world.start
      fail(world.west, "DescribeGroups", /^__onceover_/, "denied")
      const { json } = yield* world.run("retire --yes", 1)
      assert.include(json.findingDetails[0].message, `DESCRIBE on group ${leaderGroupId(FLOW)}`)
      assert.isTrue(hasState(world))
    }))

  itVirtual("is not stopped by a check that concerns no record", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored()
      fail(world.east, "DescribeConfigs", /./, "denied")
      fail(world.east, "OffsetFetch", /^app$/, "denied")
      yield* world.run("retire --yes")
      assert.isFalse(hasState(world))
    }))

  itVirtual("finishes an interrupted run that has deleted the offset map", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored()
      for (const kind of ["offsets", "ledger"]) world.west.remove(`__onceover_${kind}_${FLOW}`)
      yield* world.run("retire --yes")
      assert.isFalse(hasState(world))
    }))
})

describe("reverse", () => {
  itVirtual.each(["broken", "unavailable"] as const)(
    "does not take a topic whose metadata is %s for a deleted one",
    (failure) =>
      Effect.gen(function*() {
        const world = yield* makeMirrored()
        yield* world.run("promote")
        const repair = fail(world.west, "Metadata", /^stock$/, failure)
        assert.include((yield* world.run("reverse", 1)).progress, "topic stock")
        repair()
        yield* world.run("reverse")
        world.west.write("stock", "d")
        yield* world.catchUp
        assert.strictEqual(world.east.read("stock"), "abcd")
      })
  )
})

describe("the sync of deletions", () => {
  itVirtual("waits while an ACL may hide another flow, and names the grant", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({ "sync.topic.deletes": true })
      world.east.remove("stock")
      const grant = fail(world.west, "Metadata", new RegExp(`^${controlTopicName("")}(?!${FLOW})`), "denied")
      assert.include((yield* syncDeletions(world)).output, "READ on the topics with the prefix __onceover_control_")
      assert.include(JSON.stringify((yield* world.run("check")).json), "sync.topic.deletes deletes nothing")
      assert.isTrue(world.west.has("stock"))
      grant()
      yield* syncDeletions(world)
      assert.isFalse(world.west.has("stock"))
    }))
})

describe("a new flow that may not describe another flow's leader group", () => {
  const LATEST = { name: "second", "group.id": "second", "topic.start": { ".*": "latest" } }

  itVirtual(
    "is refused if it may close a loop, until the group shows that the other flow has stopped",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { name: "first", "provenance.header.enabled": false })
        yield* world.catchUp
        yield* world.configure({ ...LATEST, source: "west", target: "east", "on.target.in.use": "continue" })
        const grant = fail(world.west, "DescribeGroups", /first$/, "denied")
        const { flows: [{ runFindings }] } = yield* world.run("check", 1)
        const { remedies } = runFindings.find(({ code }) => code === "loop-refused")
        assert.include(remedies.at(-1).text, `grant DESCRIBE on group ${leaderGroupId("first")} on "west"`)
        grant()
        yield* world.run("check")
      })
  )

  itVirtual("is warned that it may duplicate that flow's records", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { name: "first" })
      yield* world.catchUp
      yield* world.configure({ ...LATEST, "on.already.mirrored": "continue" })
      const readCodes = Effect.map(world.run("check"), ({ flows }) => listCodes({ findings: flows[0].runFindings }))
      assert.notInclude(yield* readCodes, "duplicates-possible")
      fail(world.west, "DescribeGroups", /first$/, "denied")
      assert.include(yield* readCodes, "duplicates-possible")
    }))
})
