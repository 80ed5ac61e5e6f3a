/** After a truncation, a group is synced on if it has read the lost records, and skips none of them unless the operator is told. */
import "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, type Scope } from "effect"
import { openFlow } from "../../../../src/commands/session/offsets/openFlow.ts"
import { listLogs } from "../../../../src/integrity/truncation/intactLogs.ts"
import { SourceEpochRecord } from "../../../../src/integrity/truncation/knownLogs.ts"
import { groupOf } from "../../../kit/embedded/model/group.ts"
import { commitOffset } from "../../../kit/embedded/model/groupOffsets.ts"
import { listCodes, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import {
  backUp,
  electUncleanly,
  inWorld,
  listReports,
  openControlLog,
  readCopy
} from "../../integrity/truncation/truncationWorld.ts"

/** Commits as Java's consumer does, with the leader epoch of the last record. */
const readWithEpoch = ({ east }: World, letter: string, epoch?: number): void => {
  const offset = east.offsetOf("orders", letter)
  const leaderEpoch = east.log("orders", 0).batches.find(({ base }) => base === offset)!.view.partitionLeaderEpoch
  commitOffset(groupOf(east.state, "app"), {
    topic: "orders",
    partition: 0,
    offset: offset + 1,
    leaderEpoch: epoch ?? leaderEpoch,
    metadata: ""
  })
}

const isHeld = (flow): boolean => listCodes(flow.failover).includes("unread-before-start")

/** Starts the flow, and waits until it is ready with these unread records. Nobody is asked to act meanwhile. */
const assertSynced = Effect.fnUntraced(function*(world: World, unread: string) {
  const awaitVerdict = yield* watchVerdict(world)
  yield* world.until(() => world.west.unread("app", "orders") === unread)
  yield* awaitVerdict(true)
  assert.strictEqual(world.west.unread("app", "orders"), unread)
  assert.notInclude(world.log.join("\n"), "is not moved past")
})

describe.each(["share", "consumer"])("in %s mode, a group", (protocol) => {
  /** East has abcdef, which the flow has mirrored. The group was last synced after c. */
  const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>) =>
    inWorld({ "group.protocol": protocol }, (world) => Effect.andThen(world.catchUp, () => body(world)))

  it("whose commit has the epoch of the lost records is synced past them, and skips no new one", () =>
    test(Effect.fnUntraced(function*(world) {
      readWithEpoch(world, "f")
      electUncleanly(world, 3, "UVWXYZ")
      yield* assertSynced(world, "UVWXYZ")
      readWithEpoch(world, "V")
      yield* world.until(() => world.west.unread("app", "orders") === "WXYZ")
    })))

  it("that has read some of the lost records is promoted to the others", () =>
    test(Effect.fnUntraced(function*(world) {
      readWithEpoch(world, "d")
      electUncleanly(world, 3, "UVWXYZ")
      yield* world.run("promote")
      assert.strictEqual(world.west.unread("app", "orders"), "efUVWXYZ")
    })))

  it("whose commit has no epoch is synced past the lost records while the log is shorter", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.east.consumeThrough("app", "orders", "f")
      electUncleanly(world, 3, "U")
      yield* assertSynced(world, "U")
    })))

  it("that was ahead of the flow at its last sync is synced past the lost records that it had read then", () =>
    test(Effect.fnUntraced(function*(world) {
      world.east.write("orders", "gh")
      yield* world.east.consumeThrough("app", "orders", "h")
      yield* world.run("offsets translate --group app --commit")
      yield* world.configure({ "sync.group.offsets.enabled": false })
      yield* world.catchUp
      assert.strictEqual(world.west.unread("app", "orders"), "gh")
      yield* world.configure({ "sync.group.offsets.enabled": true })
      electUncleanly(world, 6, "UVW")
      yield* world.east.consumeThrough("app", "orders", "U")
      yield* assertSynced(world, "VW")
    })))

  it("that has read on while the flow was stopped is held, until the first remedy is followed", () =>
    test(Effect.fnUntraced(function*(world) {
      electUncleanly(world, 3, "UVWXYZ")
      readWithEpoch(world, "X")
      const awaitVerdict = yield* watchVerdict(world)
      const startedAtMs = yield* Clock.currentTimeMillis
      yield* Effect.sleep("40 seconds")
      const { failover, findings } = yield* awaitVerdict(false, isHeld)
      // The passes since then have not synced it.
      assert.isFalse(Date.parse(failover!.groupsSyncedAt ?? "") > startedAtMs + 10_000)
      yield* world.until(() => readCopy(world).endsWith("Z"))
      assert.strictEqual(world.west.unread("app", "orders"), "defUVWXYZ")
      const finding = findings.find(({ code }) => code === "unread-before-start")!
      assert.include(finding.remedies[0]!.text, `3 in orders-0 from offset ${world.west.offsetOf("orders", "d")}`)
      yield* world.follow(finding)
      yield* awaitVerdict(true)
      assert.strictEqual(world.west.unread("app", "orders"), "YZ")
    })))

  it("is still held before the lost records after a second truncation", () =>
    test(Effect.fnUntraced(function*(world) {
      electUncleanly(world, 3, "UVWXYZ")
      yield* world.catchUp
      electUncleanly(world, 8, "12")
      yield* world.catchUp
      readWithEpoch(world, "V")
      const { records } = (yield* world.run("promote", 1)).find("unread-before-start", "app")
      assert.deepStrictEqual([records, world.west.unread("app", "orders")], [3, "defUVWXYZ12"])
    })))
})

describe("until a log's check is settled, a group stays where it is in that partition", () => {
  const assertForcedFailover = Effect.fnUntraced(function*(world: World, unread: string) {
    assert.strictEqual(world.west.unread("app", "orders"), unread)
    yield* world.run("promote --force")
    assert.strictEqual(world.west.unread("app", "orders"), unread)
  })

  const delayChecks = ({ east }: World, responseMs: number) =>
    east.faults(({ apiName, purpose }) =>
      apiName === "Fetch" && purpose.includes("truncation") ? { kind: "delay", requestMs: 0, responseMs } : null
    )

  it("while the replay is refused, and is synced in its other partitions", () =>
    inWorld(
      { "group.protocol": "share", topics: ["orders", "refunds"] },
      Effect.fnUntraced(function*(world) {
        const { east, west } = world
        east.write("refunds", "abc")
        const awaitVerdict = yield* watchVerdict(world)
        yield* awaitVerdict(true)
        yield* east.consumeThrough("app", "refunds", "a")
        // The replay is refused while another flow uses the share group.
        yield* world.configure({ name: "other", topics: ["invoices"] })
        yield* world.start
        yield* world.configure({ name: "standby", topics: ["orders", "refunds"] })
        yield* Effect.sleep("10 seconds")
        electUncleanly(world, 3, "UVWXYZ")
        readWithEpoch(world, "V")
        yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes("partition-stalled"))
        yield* east.consumeThrough("app", "refunds", "b")
        yield* world.until(() => west.unread("app", "refunds") === "c")
        yield* Effect.sleep("10 seconds")
        yield* assertForcedFailover(world, "def")
      })
    ))

  it("while a doubt is open", () =>
    inWorld(
      { "group.protocol": "consumer" },
      Effect.fnUntraced(function*(world) {
        const restore = yield* backUp(world, false)
        const controlLog = yield* openControlLog(world)
        const doubt = { from: 6, to: 10, isTruncated: false }
        yield* controlLog.write(
          SourceEpochRecord.list(yield* controlLog.read).filter(([[topic]]) => topic === "orders")
            .map(([key, value]) => SourceEpochRecord.make(key, { ...value, doubt }))
        )
        restore("UVWXY")
        readWithEpoch(world, "V")
        const awaitVerdict = yield* watchVerdict(world)
        yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes("partition-stalled"))
        yield* Effect.sleep("10 seconds")
        yield* assertForcedFailover(world, "defghij")
      })
    ))

  it("while the check is slow", () =>
    inWorld(
      { "group.protocol": "consumer" },
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        electUncleanly(world, 3, "UVWXYZ")
        readWithEpoch(world, "V")
        delayChecks(world, 25_000)
        yield* world.start
        yield* Effect.sleep("15 seconds")
        yield* assertForcedFailover(world, "def")
      })
    ))

  it("and is then synced without an alarm if the log is intact, whatever epoch it has committed", () =>
    inWorld(
      { "group.protocol": "consumer" },
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        readWithEpoch(world, "e", 99)
        delayChecks(world, 10_000)
        yield* assertSynced(world, "f")
        assert.isEmpty(listReports(world))
        assert.notMatch(world.log.join("\n"), /group app|not ready/)
      })
    ))
})

it("the first remedy keeps the offsets that the source has lost with its topic", () =>
  inWorld(
    {},
    Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      world.east.remove("orders")
      world.east.write("orders", "UV")
      yield* world.catchUp
      const { findings } = yield* world.run("promote --dry-run", 1)
      const { remedies } = findings.find(({ code }) => code.endsWith("only-on-target"))!
      assert.deepStrictEqual(remedies.slice(0, 2).map(({ command }) => command?.[0]), [
        undefined,
        "kafka-consumer-groups.sh"
      ])
    })
  ))

describe("after a truncation that the stopped flow has not seen", () => {
  /** The group has read the lost records, and two new ones. */
  const truncate = Effect.fnUntraced(function*(world: World) {
    yield* world.east.consumeThrough("app", "orders", "f")
    yield* world.catchUp
    electUncleanly(world, 3, "UVWXYZ")
    readWithEpoch(world, "V")
  })

  it.each([{}, { "group.protocol": "consumer", offsets: "equal" }])(
    "offsets translate commits nothing (%o)",
    (settings) =>
      inWorld(
        settings,
        Effect.fnUntraced(function*(world) {
          yield* truncate(world)
          for (const options of ["--rewind", "--as rehearsal"]) {
            const { json } = yield* world.run(`offsets translate --group app --commit ${options}`, 1)
            assert.include(JSON.stringify(json), "not known to be intact")
          }
          assert.strictEqual(world.west.unread("app", "orders"), "")
          assert.strictEqual(world.west.unread("rehearsal", "orders"), "abcdef")
        })
      )
  )

  it.each([{}, { "group.protocol": "consumer", offsets: "equal" }])(
    "a command that has found the log intact does not rely on that after the election (%o)",
    (settings) =>
      inWorld(
        settings,
        Effect.fnUntraced(function*(world) {
          yield* world.catchUp
          const { findIntact, topics } = yield* openFlow(world.config(), world.config().flows[0])
          assert.include([...yield* findIntact(listLogs(topics))], "orders-0")
          electUncleanly(world, 3, "UVWXYZ")
          assert.notInclude([...yield* findIntact(listLogs(topics))], "orders-0")
        })
      )
  )

  it.each([
    "--topic orders --offset 5",
    "--topic orders --offset 5 --reverse",
    "--group app --reverse --commit"
  ])("offsets translate %s gives no offset until the replay", (options) =>
    inWorld(
      {},
      Effect.fnUntraced(function*(world) {
        yield* truncate(world)
        const { json } = yield* world.run(`offsets translate ${options}`, 1)
        assert.match(JSON.stringify(json), /Offset":null.*not known to be intact/)
        assert.strictEqual(world.east.unread("app", "orders"), "WXYZ")
        yield* world.catchUp
        yield* world.run(`offsets translate ${options}`)
      })
    ))

  it("promote --group replays the log before it moves the group", () =>
    inWorld(
      {},
      Effect.fnUntraced(function*(world) {
        yield* truncate(world)
        yield* world.run("promote --group app")
        assert.strictEqual(world.west.unread("app", "orders"), "WXYZ")
      })
    ))
})
