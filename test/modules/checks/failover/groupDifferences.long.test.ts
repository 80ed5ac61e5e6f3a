/** An application would behave differently on the standby. The warning has a command, and following it ends the difference. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { DELETION_NOTE_MS } from "../../../../src/checks/failover/readiness/deletionDigest.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { GROUP_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const CHECK = "35 seconds"

const readOptions = ({ remedies }, tool: string, { bootstrap }) => {
  const { command } = remedies.find((remedy) => remedy.command !== undefined)
  const option = (name: string): string => command[command.indexOf(name) + 1]
  assert.deepStrictEqual([command[0], option("--bootstrap-server")], [tool, bootstrap])
  return option
}

const commit = Effect.fnUntraced(function*(cluster, group: string, kind, topic: string, offset: number) {
  yield* alterGroupOffsets(yield* cluster.cluster("test"), group, kind, [{ topic, partition: 0, offset, metadata: "" }])
})

const startService = Effect.fnUntraced(function*({ start }) {
  const { status } = yield* start
  return Effect.map(Effect.delay(status, CHECK), ({ flows }) => flows[0])
})

describe("records that were purged before a group read them", () => {
  /** Group "slow" has read a. The copies have other offsets, because each run ends with a marker. */
  const purge = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld(["logs"])
    yield* world.east.consumeThrough("slow", "logs", "a")
    yield* world.catchUp
    world.east.write("logs", "def")
    yield* world.catchUp
    world.east.expireBefore("logs", "e")
    return world
  })
  const follow = (west, finding) => {
    const option = readOptions(finding, "kafka-consumer-groups.sh", west)
    assert.strictEqual(option("--topic"), "logs:0")
    return commit(west, option("--group"), "consumer", "logs", Number(option("--to-offset")))
  }

  it("are a warning of promote, whose command still works after the failover", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* purge()
      const finding = (yield* run("promote")).find("group-reads-deleted", "slow")
      assert.deepStrictEqual([finding.severity, finding.records, west.unread("slow", "logs")], ["warning", 3, "bcdef"])
      yield* follow(west, finding)
      assert.strictEqual(west.unread("slow", "logs"), "ef")
    })))

  it("leave no finding about the group once it is moved past them, but a group that is moved further is ahead", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* purge()
      const { run, west } = world
      const afterCheck = yield* startService(world)
      const { failover } = yield* afterCheck
      assert.deepStrictEqual(
        [failover.ready, listCodes(failover)],
        [true, [
          "copy-starts-earlier",
          "group-reads-deleted"
        ]]
      )
      yield* follow(west, failover.findings.find(({ code }) => code === "group-reads-deleted"))
      assert.deepStrictEqual(listCodes((yield* afterCheck).failover), ["copy-starts-earlier"])
      yield* west.consumeThrough("slow", "logs", "e")
      assert.strictEqual((yield* run("promote --dry-run", 1)).find("group-ahead", "slow").records, 1)
    })))

  it("come with a warning that the command may skip a truncation's records, also in a forced promotion", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["logs"])
      const { catchUp, east, run } = world
      yield* east.consumeThrough("slow", "logs", "a")
      yield* catchUp
      truncate(east.log("logs", 0), 2)
      const afterCheck = yield* startService(world)
      yield* afterCheck
      east.write("logs", "def")
      yield* afterCheck
      east.expireBefore("logs", "f")
      yield* Effect.repeat(afterCheck, { times: 2 })
      const { message } = (yield* run("promote --force")).find("group-reads-deleted", "slow")
      assert.include(message, "Moving it may also skip the records")
    })))

  it("count only while the standby has them, and not if the topic's retention has deleted them", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, shortenRetention, west } = yield* purge()
      west.expireBefore("logs", "d")
      assert.strictEqual((yield* run("promote --dry-run")).find("group-reads-deleted", "slow").records, 1)
      shortenRetention("logs")
      assert.notInclude(listCodes(yield* run("promote --dry-run")), "group-reads-deleted")
    })))
})

describe("a group that was deleted on the primary", () => {
  it("is a warning on the first screen and of a forced failover, whose command lets it start over", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, run, west } = world
      const afterCheck = yield* startService(world)
      assert.isEmpty((yield* afterCheck).summary.causes)
      east.state.groups.delete("app")
      const { failover, summary } = yield* afterCheck
      assert.isTrue(failover.ready)
      assert.isEmpty(summary.causes)
      assert.deepStrictEqual(summary.warnings?.map(({ code }) => code), ["group-only-on-target"])
      const finding = (yield* run("promote --force")).find("group-only-on-target", "app")
      const option = readOptions(finding, "kafka-consumer-groups.sh", west)
      assert.include(finding.remedies[1].command, "--delete-offsets")
      west.state.groups.get(option("--group"))!.offsets.delete(offsetKey(option("--topic"), 0))
      assert.strictEqual(west.unread("app", "orders"), "abc")
    })))
})

describe("deleted topics", () => {
  it("share one note in the service, which expires, while the commands still name each", () =>
    inVirtualTime(Effect.gen(function*() {
      const topics = ["t1", "t2", "t3"]
      const slow = ["refresh.topics", "refresh.groups", "sync.group.offsets"].map((
        task
      ) => [`${task}.interval.seconds`, 30])
      const world = yield* makeRecoveryWorld(topics, { ...Object.fromEntries(slow), "group.protocol": "consumer" })
      const afterCheck = yield* startService(world)
      yield* afterCheck
      for (const topic of topics) world.east.remove(topic)
      const { failover } = yield* Effect.delay(afterCheck, CHECK)
      assert.deepStrictEqual(listCodes(failover), ["source-topic-gone"])
      for (const topic of topics) assert.include(failover.findings[0].message, topic)
      assert.isEmpty((yield* Effect.delay(afterCheck, DELETION_NOTE_MS)).failover.findings)
      const listed = yield* world.follow(failover.findings[0])
      for (const topic of topics) listed.find("source-topic-gone", topic)
    })))
})

describe("a share group's configs", () => {
  const CONFIGS = { "share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "45000" }
  const configure = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld()
    yield* commit(world.east, "workers", "share", "orders", 1)
    world.east.configure("group", "workers", { ...CONFIGS, "share.isolation.level": "read_uncommitted" })
    world.west.configure("group", "workers", { "share.isolation.level": "read_committed" })
    yield* world.catchUp
    return world
  })

  it("are a warning until its command has copied them, except for the isolation level that the standby needs", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* configure()
      const finding = (yield* run("promote --dry-run")).find("group-config-differs", "workers")
      const option = readOptions(finding, "kafka-configs.sh", west)
      const configs = Object.fromEntries(option("--add-config").split(",").map((pair) => pair.split("=")))
      assert.deepStrictEqual([finding.severity, option("--entity-type"), configs], ["warning", "groups", CONFIGS])
      west.configure("group", option("--entity-name"), configs)
      assert.isEmpty(listCodes(yield* run("promote")))
    })))

  it("need attention if the standby lacks a share group's dead-letter topic, until the command has copied it", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* configure()
      world.east.configure("group", "workers", { "errors.deadletterqueue.topic.name": "dlq.workers" })
      const afterCheck = yield* startService(world)
      const { failover, summary } = yield* afterCheck
      assert.match(summary.causes[0].headline, /group workers would reject on "west" miss their dead-letter/)
      const finding = failover.findings.find(({ code }) => code === "group-dead-letters-differ")
      const added = readOptions(finding, "kafka-configs.sh", world.west)("--add-config")
      world.west.configure("group", "workers", Object.fromEntries(added.split(",").map((pair) => pair.split("="))))
      assert.deepStrictEqual((yield* afterCheck).summary.causes, [])
    })))

  it("are named as unchecked if the mirror may not read them", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* configure()
      editResponses(west, describeConfigs, (response) => ({
        ...response,
        results: response.results.map((one) =>
          one.resourceName === "workers" ? { ...one, errorCode: GROUP_AUTHORIZATION_FAILED, configs: [] } : one
        )
      }))
      assert.deepStrictEqual(listCodes(yield* run("promote")), ["group-configs-not-checked"])
    })))
})

describe("failover.accept", () => {
  it.each(["group-not-ready", "group-ahead"])(
    "with %s keeps one group's finding visible, and stops nothing",
    (entry) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "failover.accept": [`${entry}:reports`] })
        const { east, run, west } = world
        for (const group of ["reports", "other"]) yield* east.consumeThrough(group, "orders", "a")
        const afterCheck = yield* startService(world)
        yield* afterCheck
        yield* west.consumeThrough("reports", "orders", "c")
        const { failover, summary } = yield* afterCheck
        assert.isTrue(failover.ready, JSON.stringify(failover))
        assert.sameMembers(listCodes(failover), ["group-ahead", "group-not-ready"])
        for (const { allow } of failover.findings) assert.strictEqual(allow, "failover.accept")
        assert.deepStrictEqual(summary.causes, [])

        yield* west.consumeThrough("other", "orders", "c")
        assert.isFalse((yield* afterCheck).failover.ready)
        yield* world.follow((yield* run("promote", 1)).find("group-ahead", "other"))
        assert.include((yield* run("promote")).find("group-ahead", "reports"), {
          outcome: "allowed",
          allow: "failover.accept"
        })
      }))
  )
})
