/** Each of these findings of `promote` is gone, with no record lost, once its remedy is run as it is printed. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { createPartitions } from "../../../../src/kafka/wire/messages/createPartitions.ts"
import { POLICY_VIOLATION } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { sharePartitionKey, shareGroupOf } from "../../../kit/embedded/model/shareGroup.ts"
import { newSharePartition } from "../../../kit/embedded/model/sharePartition.ts"
import { listCodes, makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

const EQUAL = { offsets: "equal", "group.protocol": "consumer", "on.source.gap": "fail" }
const IRREVERSIBLE = { transforms: ["a"], "transforms.a.type": "DropHeaders", "transforms.a.headers": ["trace"] }

describe("promote", () => {
  it("names the broker config that keeps a share group from moving", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      const config = "share.coordinator.state.topic.replication.factor"
      const keyOf = ({ state }: typeof east) => sharePartitionKey(state.topics.get("orders")!.id, 0)
      west.configure("broker", "", { [config]: "3" })
      yield* catchUp
      yield* run("promote --dry-run")
      shareGroupOf(east.state, "workers").partitions.set(keyOf(east), newSharePartition(2, 2))
      const { findings } = yield* run("promote", 1)
      assert.include(findings.find(({ subject }) => subject.name === "workers")?.message, `Set ${config}=1`)
      west.configure("broker", "", { [config]: "1" })
      yield* run("promote")
      const moved = shareGroupOf(west.state, "workers").partitions.get(keyOf(west))
      assert.strictEqual(west.read("orders", moved?.durableStart), "c")
    })))

  it.each([["mirror", "abcs"], ["leave", "abc"]])(
    "records-past-cut: reverse with --stranded %s",
    (choice, expected) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld()
        yield* catchUp
        yield* run("promote")
        east.write("orders", "s")
        const { remedies } = (yield* run("promote", 1)).find("records-past-cut", "orders")
        yield* follow({ remedies: remedies.filter(({ command }) => command?.includes(choice)) })
        assert.deepStrictEqual([east.read("orders"), west.read("orders")], ["abcs", expected])
        assert.notInclude(listCodes(yield* run("promote --to east")), "records-past-cut")
      }))
  )

  it.each([["", 0, "abcs"], ["x", 1, "abcx"]] as const)(
    "records-past-cut: the first remedy for a compacted topic calls off the promotion, unless clients have moved (%#)",
    (written, code, expected) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld(["logs"])
        yield* catchUp
        yield* run("promote --force --topic orders")
        east.write("orders", "s")
        east.configure("topic", "orders", { "cleanup.policy": "compact" })
        if (written !== "") west.write("orders", written)
        const finding = (yield* run("promote --topic orders", 1)).find("records-past-cut", "orders")
        assert.include(finding.remedies[1].command, "leave")
        yield* follow(finding, code)
        if (code === 0) yield* catchUp
        else assert.include((yield* Effect.flip(catchUp)).message, "it is promoted")
        assert.strictEqual(west.read("orders"), expected)
      }))
  )

  it.each([{ "group.protocol": "share" }, { "group.protocol": "consumer" }, EQUAL])(
    "target-topic-missing: restores the deleted copy of a paused topic (%o)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, follow, run, west } = yield* makeRecoveryWorld(["logs"], settings)
        yield* catchUp
        yield* run("pause")
        west.remove("logs")
        const finding = (yield* run("promote", 1)).find("target-topic-missing", "logs")
        for (const step of finding.remedies) yield* follow({ remedies: [step] })
        yield* run("promote")
        assert.strictEqual(west.read("logs"), "abc")
      }))
  )

  it("announces the backlog in a dry run, and then mirrors it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      east.write("orders", "de")
      assert.strictEqual((yield* run("promote --dry-run")).find("backlog-to-drain", "orders").records, 2)
      assert.notInclude(listCodes(yield* run("promote")), "backlog-to-drain")
      assert.strictEqual(west.unread("app", "orders"), "de")
    })))

  it("names a topic that only the target still has", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      east.remove("logs")
      assert.include((yield* run("promote")).find("source-topic-gone", "logs").message, "no longer lists logs")
    })))

  it("says why it could not mirror the remaining records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld([], { "on.source.gap": "fail" })
      yield* catchUp
      east.write("orders", "def")
      east.expireBefore("orders", "f")
      const refused = yield* run("promote", 1)
      assert.match(refused.find("drain-incomplete", refused.flows[0].name).message, /orders-0.*on.source.gap is fail/)
      assert.strictEqual(refused.find("backlog", "orders").records, 1)
      assert.strictEqual(west.read("orders"), "abc")
    })))

  it("does not take another producer's records for the progress of a flow with equal offsets", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld([], EQUAL)
      yield* catchUp
      west.write("orders", "xyz")
      east.write("orders", "def")
      assert.strictEqual((yield* run("promote --allow differences", 1)).find("backlog", "orders").records, 3)
    })))

  it("has the operator add the partitions that the target refuses to the mirror", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      east.grow("orders", 2)
      const results = [{ name: "orders", errorCode: POLICY_VIOLATION, errorMessage: "ask the platform team" }]
      west.faults(({ apiKey }) =>
        apiKey === createPartitions.key ? { kind: "answer", response: { throttleTimeMs: 0, results } } : null
      )
      const [{ command }] = (yield* run("promote", 1)).find("partitions-differ", "orders").remedies
      const option = (name: string) => command[command.indexOf(name) + 1]
      assert.includeMembers(command, ["kafka-topics.sh", "--alter"])
      assert.strictEqual(option("--bootstrap-server"), west.bootstrap)
      west.grow(option("--topic"), Number(option("--partitions")))
      assert.notInclude(listCodes(yield* run("promote")), "partitions-differ")
    })))
})

describe("records past the cut of a flow that cannot be reversed", () => {
  const strand = Effect.fnUntraced(function*(settings) {
    const world = yield* makeRecoveryWorld([], settings)
    yield* world.catchUp
    yield* world.run("promote --force")
    world.east.write("orders", "s")
    return world
  })

  it.each([["transforms", IRREVERSIBLE], ["equal offsets", EQUAL]])(
    "are copied by resume (%s)",
    (_, settings) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, follow, run, west } = yield* strand(settings)
        yield* follow((yield* run("promote", 1)).find("records-past-cut", "orders"))
        yield* catchUp
        assert.strictEqual(west.read("orders"), "abcs")
        assert.notInclude(listCodes(yield* run("plan")), "records-past-cut")
      }))
  )

  it.each([IRREVERSIBLE, EQUAL])(
    "can only be produced again once clients have written to the topic (%#)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const { follow, run, west } = yield* strand(settings)
        west.write("orders", "xy")
        const finding = (yield* run("promote", 1)).find("records-past-cut", "orders")
        assert.match(finding.remedies.map(({ text }) => text).join(), /^If no client has written.*produce them again/)
        yield* follow(finding, 1)
        assert.strictEqual(west.read("orders"), "abcxy")
      }))
  )
})

describe("a command that repeats promote --force", () => {
  it.each(["promote", "promote --force"])(
    "says once that the source was not checked: %s",
    (line) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, run } = yield* makeRecoveryWorld()
        yield* catchUp
        yield* run("promote --force")
        assert.lengthOf(listCodes(yield* run(line)).filter((code) => code === "source-not-read"), 1)
      }))
  )
})
