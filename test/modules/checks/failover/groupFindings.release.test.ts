/** A group resumes on the target where it was, or a report says otherwise beforehand. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import type { GroupKind } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { readShareGroupState } from "../../../../src/kafka/wire/messages/readShareGroupState.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { Client } from "../../../drill/client.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { acquire, member } from "../../../kit/shareMember.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

type Side = World["east"]

const commit = Effect.fnUntraced(function*(side: Side, group: string, kind: GroupKind, topic: string, offset: number) {
  yield* alterGroupOffsets(yield* side.cluster("test"), group, kind, [{ topic, partition: 0, offset, metadata: "" }])
})

describe("a group without an offset in some partitions of its topic", () => {
  const listItems = ({ flows }): ReadonlyArray<string> =>
    flows[0].checklist.filter((item) => item.includes("no offset"))

  it.each(["promote --dry-run", "promote", "promote --force", "promote --group app"])(
    "is in the checklist of %s",
    (line) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["audit"])
        world.east.grow("orders", 3)
        yield* world.east.consumeThrough("auditor", "audit", "a")
        yield* world.catchUp
        const report = yield* world.run(line)
        const [item = "", ...others] = listItems(report)
        assert.include(item, "app (orders-1, orders-2)")
        assert.notInclude(item, "audit")
        assert.deepStrictEqual(others, [])
        // Only producers that are stopped can be started later.
        assert.strictEqual(item.includes("before the producers"), !/--force|--group/.test(line))
        assert.strictEqual(report.flows[0].checklist.join().includes("never committed"), /--force|--group/.test(line))
        assert.notInclude(report.findings.map(({ subject }) => subject.name), "app")
      }))
  )

  it("is named however many there are", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const groups = Array.from({ length: 12 }, (_, n) => `team${n}`)
      for (const group of groups) yield* world.east.consumeThrough(group, "orders", "a")
      world.east.grow("orders", 2)
      yield* world.catchUp
      const [item] = listItems(yield* world.run("promote --force"))
      for (const group of groups) assert.include(item, `${group} (orders-1)`)
    })))

  it("adds nothing to the checklist of a site without one", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["unread"])
      yield* world.catchUp
      assert.deepStrictEqual(listItems(yield* world.run("promote")), [])
    })))
})

describe("a share group that has finished records after an unfinished one", () => {
  /** A worker acquires the records from `from` on, releases those at `released`, accepts the rest, and leaves. */
  const work = Effect.fnUntraced(function*({ east }: World, from: number, released: ReadonlyArray<number>) {
    const worker = yield* member(yield* east.cluster("worker"), "workers", ["jobs"])
    for (const acquired of yield* acquire(worker, 10 - from)) {
      const offsets = acquired.ranges.flatMap(({ first, last }) =>
        Array.from({ length: last - first + 1 }, (_, n) => first + n)
      )
      yield* worker.acknowledge(
        acquired,
        offsets.map((offset) => ({
          first: offset,
          last: offset,
          type: released.includes(offset) ? "release" : "accept"
        }))
      )
    }
  }, Effect.scoped)

  const makeJobsWorld = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld(["jobs"])
    world.east.write("jobs", "defghij")
    yield* commit(world.east, "workers", "share", "jobs", 0)
    return world
  })

  it.each([true, false])(
    "is named with their number, also by status (CLUSTER_ACTION: %s)",
    (mayReadState) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeJobsWorld()
        editResponses(world.east, readShareGroupState, (response) =>
          mayReadState ? response : {
            results: response.results.map((result) => ({
              ...result,
              partitions: result.partitions.map((one) => ({ ...one, errorCode: CLUSTER_AUTHORIZATION_FAILED }))
            }))
          })
        yield* work(world, 0, [2, 5])
        const { findings, groups } = yield* (yield* watchVerdict(world))(false)
        // Of the records from its start offset on, the group has finished all but two.
        const countFinished = () =>
          world.west.read("jobs", world.west.sharePartition("workers", "jobs", 0)!.start).length - 2
        assert.strictEqual(groups.find(({ group }) => group === "workers").behindRecords, countFinished())
        const { records } = (yield* world.run("promote", 1)).find("group-rereads", "workers")
        yield* world.run("promote --allow group-rereads")
        assert.deepStrictEqual([records, findings[0].records, countFinished()], Array(3).fill(mayReadState ? 6 : 8))
      }))
  )

  it("has no finding once it has finished the rest, or if only its last records are unfinished", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeJobsWorld()
      yield* work(world, 0, [8, 9])
      yield* world.catchUp
      assert.deepStrictEqual(listCodes(yield* world.run("promote --dry-run")), [])
      yield* work(world, 8, [8])
      assert.strictEqual((yield* world.run("promote --dry-run", 1)).find("group-rereads", "workers").records, 1)
      yield* work(world, 9, [])
      assert.deepStrictEqual(listCodes(yield* world.run("promote")), [])
    })))
})

describe("a consumer that was started on the target without promote --group", () => {
  const startOnTarget = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld()
    world.east.write("orders", "de")
    yield* world.catchUp
    yield* world.west.consumeThrough("app", "orders", "e")
    const client = new Client(yield* world.west.cluster("test"))
    const joined = yield* client.join("app", ["orders"])
    return { ...world, leave: client.leave("app", joined) }
  })

  it("is reported as running there, with a command that ends the findings and leaves its offsets", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startOnTarget()
      const verdict = yield* watchVerdict(world)
      const status = yield* verdict(false)
      const refused = yield* world.run("promote", 1)
      for (const { message } of [...status.findings, ...refused.findings]) assert.include(message, "runs on \"west\"")
      assert.notMatch(JSON.stringify([status, refused.json, world.log]), /would skip|--rewind|"rewind/)
      yield* world.follow(refused.find("group-ahead", "app"))
      assert.deepStrictEqual((yield* verdict(true)).findings, [])
      yield* world.run("promote")
      assert.strictEqual(world.west.unread("app", "orders"), "")
    })))

  it("is rewound only if it was a test, once it has stopped", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startOnTarget()
      yield* world.leave
      const finding = (yield* world.run("promote", 1)).find("group-ahead", "app")
      assert.include(finding.message, "has run on \"west\"")
      assert.deepStrictEqual(finding.remedies.map(({ command }) => command?.[1]), ["offsets", "promote", undefined])
      assert.include(finding.remedies[2].text, "groups.exclude")
      yield* world.follow(finding)
      assert.strictEqual(world.west.unread("app", "orders"), "de")
    })))
})
