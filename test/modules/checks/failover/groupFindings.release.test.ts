/** A group resumes on the target where it was, or a report says otherwise beforehand. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect, Logger } from "effect"
import { writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { loadConfig } from "../../../../src/config/load.ts"
import { startService } from "../../../../src/service/service.ts"
import type { GroupKind } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, deleteGroup } from "../../../../src/kafka/admin/groups.ts"
import { describeGroups } from "../../../../src/kafka/wire/messages/describeGroups.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { readShareGroupState } from "../../../../src/kafka/wire/messages/readShareGroupState.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { Client } from "../../../drill/client.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { acquire, member } from "../../../kit/shareMember.ts"
import { runWords } from "../../commands/operator.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

type Side = World["east"]

const commit = Effect.fnUntraced(function*(side: Side, group: string, kind: GroupKind, topic: string, offset: number) {
  yield* alterGroupOffsets(yield* side.cluster("test"), group, kind, [{ topic, partition: 0, offset, metadata: "" }])
})

describe("a standby whose groups are not synced", () => {
  const UNSYNCED = { "sync.group.offsets.enabled": false, "emit.checkpoints.enabled": true }

  it("names them before the outage, and gives no time of a last sync", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...UNSYNCED, "failover.strict": false })
      const { failover, findings } = yield* (yield* watchVerdict(world))(true)
      assert.deepStrictEqual(listCodes({ findings }), ["groups-not-synced"])
      assert.include(findings[0].message, "app")
      assert.isNull(failover.groupsSyncedAt)
      assert.include(listCodes(yield* world.run("check")), "groups-not-synced")
      const forced = yield* world.run("promote --force")
      assert.deepStrictEqual(listCodes(forced).filter((code) => code === "groups-not-synced"), ["groups-not-synced"])
      assert.isNull(forced.flows[0].lastReport.groupsSyncedAt)
    })))

  it("names them with a MirrorMaker file that leaves group sync at its default", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], {}, 3)
      const file = join(dirname(world.config().path), "mm2.properties")
      const lines = [
        "clusters = east, west",
        `east.bootstrap.servers = ${world.east.bootstrap}`,
        `west.bootstrap.servers = ${world.west.bootstrap}`,
        "east->west.enabled = true",
        "replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy"
      ]
      writeFileSync(file, lines.join("\n"))
      const { err, out } = yield* runWords(["onceover", "check", file])
      assert.match(out, /\[groups-not-synced\].*group app/, out + err)
      const config = { ...yield* loadConfig(file, {}), http: null }
      const start = Effect.provide(startService(config, { untilCaughtUp: false }), Logger.layer([]))
      const { failover, findings } = yield* (yield* watchVerdict({ ...world, start }))(false)
      assert.include(listCodes({ findings }), "groups-not-synced")
      assert.isNull(failover.groupsSyncedAt)
    })))

  it("is ready if the file selects no group, and a planned promotion moves the groups without a finding", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...UNSYNCED, "groups.exclude": ["app"] })
      const { findings } = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (verdict) => verdict(true)))
      assert.deepStrictEqual(findings, [])
      yield* world.configure({ "groups.exclude": [] })
      assert.deepStrictEqual(listCodes(yield* world.run("promote")), [])
    })))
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

it("a list in --topic is an unknown topic, and the error names the comma", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld(["audit"])
    const { progress } = yield* world.run("plan --topic orders,audit", 1)
    assert.match(progress, /without commas.*--topic orders --topic audit/)
  })))

describe("promote --dry-run", () => {
  const DESCRIBE_ONLY = 1 << 8
  const UNSYNCED = { "sync.group.offsets.enabled": false }

  /** Both commands stop for the same finding, although the flow has a backlog, and neither has moved a group. */
  const assertRefuses = Effect.fnUntraced(function*(world: World, code: string, subject: string, message: string) {
    world.east.write("orders", "d")
    for (const line of ["promote --dry-run", "promote"]) {
      const report = yield* world.run(line, 1)
      assert.include(report.find(code, subject).message, message)
      assert.deepStrictEqual([report.find(code, subject).outcome, report.flows[0].groupsMoved], ["stops", false])
    }
  })

  it.each([["consumer", "share"], ["share", "consumer"]] as const)(
    "finds a %s group whose id belongs to a %s group on the target",
    (onSource, onTarget) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        world.west.write("scratch", "a")
        yield* commit(world.west, "workers", onTarget, "scratch", 0)
        yield* commit(world.east, "workers", onSource, "orders", 1)
        yield* world.catchUp
        yield* assertRefuses(world, "group-not-movable", "workers", `a ${onTarget} group`)
        const { remedies } = (yield* world.run("promote --wait 10m", 1)).find("group-not-movable", "workers")
        assert.includeMembers(remedies[0].command, [`kafka-${onTarget}-groups.sh`, "--delete", "workers"])
        yield* deleteGroup(yield* world.west.cluster("test"), "workers")
        yield* world.run("promote")
      }))
  )

  it("finds a group that the mirror may not READ on the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], UNSYNCED)
      yield* world.catchUp
      editResponses(world.west, describeGroups, ({ groups }) => ({
        groups: groups.map((one) => one.groupId === "app" ? { ...one, authorizedOperations: DESCRIBE_ONLY } : one)
      }))
      yield* assertRefuses(world, "group-not-movable", "app", "may not READ the group")
    })))

  const denyOnTarget = ({ west }: World, isDenied: (topic: string) => boolean, operations: number) =>
    editResponses(west, metadata, (response) => ({
      ...response,
      topics: response.topics.map((one) => isDenied(one.name) ? { ...one, topicAuthorizedOperations: operations } : one)
    }))

  it("finds a topic in which the mirror may not commit", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], UNSYNCED)
      yield* world.catchUp
      denyOnTarget(world, (topic) => topic === "orders", DESCRIBE_ONLY | 1 << 4)
      yield* assertRefuses(world, "group-not-movable", "app", "may not READ orders")
    })))

  it.each(["", " --force"])(
    "finds a control topic that the mirror may not write%s",
    (flag) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* world.catchUp
        denyOnTarget(world, (topic) => topic.startsWith("__onceover_control"), DESCRIBE_ONLY | 1 << 3)
        const { flows: [{ problems }] } = yield* world.run(`promote --dry-run${flag}`, 1)
        assert.include(problems.join(), "may not WRITE __onceover_control")
      }))
  )

  it("finds a backlog that the running flow cannot mirror", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "sync.topic.configs.enabled": false })
      const verdict = yield* watchVerdict(world)
      yield* verdict(true)
      world.west.configure("topic", "orders", { "max.message.bytes": "1000" })
      world.east.append("orders", 0, [{ value: Buffer.from(crypto.getRandomValues(new Uint8Array(5_000))) }])
      yield* verdict(false, ({ failover }) => listCodes(failover).includes("partition-stalled"))
      for (const line of ["promote --dry-run", "promote"]) {
        assert.strictEqual((yield* world.run(line, 1)).find("backlog", "orders").outcome, "stops")
      }
    })))
})
