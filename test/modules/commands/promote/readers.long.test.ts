/** An application reads the copy as it read the source, or `promote` names its group and a way out. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { composeFirstFile } from "../../../../src/commands/init/init.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { SHARE_MERGE_RECORDS, SHARE_TRANSACTION_RECORDS } from "../../../../src/mirror/shareLimits.ts"
import { Client } from "../../../drill/client.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../recoveryWorld.ts"
import { measureCopy, startShareGroup } from "../../mirror/shareCopies.ts"

/** Leaves in the copy what a process that has died leaves there. */
const abortOnTarget = Effect.fnUntraced(function*({ west }: World, count: number) {
  const client = new Client(yield* west.cluster("test"))
  const at = { topic: "orders", partition: 0 }
  const transaction = yield* client.beginTransaction("dead", at)
  const first = yield* client.produce(at, Array(count).fill({ value: "x", headers: [] }), transaction)
  yield* client.endTransaction(transaction, false)
  return first
})

/** Returns the effect that makes the member leave. */
const joinAs = Effect.fnUntraced(function*({ east }: World, clientId: string) {
  const client = new Client(yield* east.cluster("test"))
  const member = yield* client.join("app", ["orders"])
  east.state.groups.get("app")!.members.get(member.memberId)!.clientId = clientId
  return client.leave("app", member)
})

describe("a backlog of a topic that a share group reads", () => {
  const BACKLOG = 3_000

  it.each(["share", "consumer"])(
    "gets small batches and transactions in %s mode, unlike other topics",
    (mode) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["jobs"], { "group.protocol": mode })
        yield* startShareGroup(world.east, "jobs", 0)
        for (const topic of ["jobs", "orders"]) world.east.write(topic, "j".repeat(BACKLOG))
        yield* world.catchUp
        assert.deepStrictEqual(measureCopy(world, "jobs"), {
          batch: SHARE_MERGE_RECORDS,
          transaction: SHARE_TRANSACTION_RECORDS,
          total: BACKLOG + 3
        })
        assert.isAbove(measureCopy(world, "orders").batch, SHARE_TRANSACTION_RECORDS)
        yield* world.run("verify")
      }))
  )

  it("is not limited by a group that stays on the source of a flow that only collects records", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["jobs"], {
        "replication.policy": "default",
        "sync.group.offsets.enabled": false,
        "sync.topic.acls.enabled": false,
        "emit.checkpoints.enabled": false
      })
      yield* startShareGroup(world.east, "jobs", 0)
      world.east.write("jobs", "j".repeat(BACKLOG))
      yield* world.catchUp
      assert.isAbove(measureCopy(world, "east.jobs").batch, SHARE_TRANSACTION_RECORDS)
    })))

  it("is split within a producer's batch that exceeds a transaction, also if the group appears later and on the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["jobs"], { "group.protocol": "consumer" })
      yield* world.start
      yield* world.until(() => world.west.read("jobs") === "abc")
      yield* startShareGroup(world.west, "jobs", 0)
      yield* Effect.sleep("31 seconds")
      for (let n = 0; n < 3; n++) world.east.append("jobs", 0, Array(BACKLOG).fill({ value: "j" }))
      yield* world.until(() => measureCopy(world, "jobs").total === 3 * BACKLOG + 3)
      assert.strictEqual(measureCopy(world, "jobs").transaction, SHARE_TRANSACTION_RECORDS)
      yield* world.run("verify")
    })))
})

describe("aborted records in a copy", () => {
  /** Groups "slow" and "workers" have read a, and "app" has read everything. */
  const abortBetween = Effect.fnUntraced(function*(count: number) {
    const world = yield* makeRecoveryWorld()
    yield* world.east.consumeThrough("slow", "orders", "a")
    yield* startShareGroup(world.east, "orders", 1)
    yield* world.catchUp
    const first = yield* abortOnTarget(world, count)
    world.east.write("orders", "de")
    yield* world.east.consumeThrough("app", "orders", "e")
    yield* world.catchUp
    return { ...world, first }
  })

  it.each(["promote --dry-run", "promote", "promote --force"])(
    "make %s name the groups before them",
    (line) =>
      inVirtualTime(Effect.gen(function*() {
        const { findings, flows: [{ checklist }] } = yield* (yield* abortBetween(7)).run(line)
        const named = findings.filter(({ code }) => code === "group-reads-aborted")
        assert.deepStrictEqual(named.map(({ records, subject }) => [subject.name, records]), [
          ["slow", 7],
          ["workers", 7]
        ])
        assert.include(checklist[0], "no aborted record lies ahead of the groups that no finding names")
      }))
  )

  it("are no reason for a new setting once every group has passed them", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* abortBetween(7)
      yield* world.east.consumeThrough("slow", "orders", "e")
      yield* startShareGroup(world.east, "orders", 5)
      const { findings, flows: [{ checklist }] } = yield* world.run("promote")
      assert.isEmpty(findings)
      assert.include(checklist[0], "no aborted record lies ahead of the moved groups, so they can keep")
    })))

  it.each(["promote --dry-run", "promote --force --dry-run"])(
    "are not ruled out by %s, because the flow goes on writing",
    (line) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("10 seconds")))
        const { flows: [{ checklist }] } = yield* world.run(line)
        assert.match(checklist[0], /^no aborted record lies ahead .* may still abort .* isolation.level=read_committed/)
        assert.notInclude(checklist[0], "can keep")
      }))
  )

  it("stop promote if they take all locks of a share group, unless the group has more locks", () =>
    inVirtualTime(Effect.gen(function*() {
      const { first, run, west } = yield* abortBetween(2_000)
      const refused = yield* run("promote", 1)
      const { records, remedies: [{ command }] } = refused.find("share-group-stalls", "workers")
      assert.isFalse(refused.flows[0].promoted)
      assert.deepStrictEqual([records, command[command.indexOf("--to-offset") + 1]], [2_000, String(first + 2_000)])
      west.configure("group", "workers", { "share.partition.max.record.locks": "2001" })
      assert.notInclude(listCodes(yield* run("promote")), "share-group-stalls")
    })))

  it("stop promote if they take all locks that the brokers allow, where groups have no such config", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* abortBetween(200)
      west.configure("broker", "", { "group.share.partition.max.record.locks": "200" })
      editResponses(west, describeConfigs, ({ results }) => ({
        results: results.map((result) => ({
          ...result,
          configs: result.configs.filter(({ name }) => name !== "share.partition.max.record.locks")
        }))
      }))
      assert.include((yield* run("promote", 1)).find("share-group-stalls", "workers").message, "its 200 record locks")
    })))

  it("count as unknown if the copy cannot be read in time", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* abortBetween(7)
      const { id } = west.state.topics.get("orders")!
      const NOT_LEADER = { errorCode: 6, records: null }
      editResponses(west, fetch, (response) => ({
        ...response,
        responses: response.responses.map((topic) =>
          topic.topicId === id
            ? { ...topic, partitions: topic.partitions.map((one) => ({ ...one, ...NOT_LEADER })) }
            : topic
        )
      }))
      const { findings, flows: [{ checklist }] } = yield* run("promote --force")
      assert.include(checklist[0], "need isolation.level=read_committed")
      assert.match(findings.find(({ code }) => code === "aborted-not-counted").message, /slow.*workers/)
    })))
})

describe("a client that hands markers to the application", () => {
  const KAFKA_GO = "shop@host-1 (github.com/segmentio/kafka-go)"

  const init = ({ east, west }: World, offsets: "translated" | "equal") => {
    const [source, target] = [east, west].map(({ bootstrap }) => ({
      address: bootstrap,
      alias: null,
      properties: null
    }))
    const request = { purpose: "migration", out: "unused.yaml", source, target, topics: null, offsets } as const
    return Effect.map(composeFirstFile(request, {}), ({ warnings }) => warnings.join("\n"))
  }

  it.each([
    [KAFKA_GO, "named"],
    ["kafka-python-2.0.2", "named"],
    ["kafka-python-1.4.7", "named"],
    ["kafka-python-2.2.3", "named"],
    ["kafka-python-2.0.6", "sound"],
    ["kafka-python-2.2.15", "sound"],
    ["consumer-app-1", "sound"],
    ["billing", "unknown"]
  ])("with the id %s is %s to init and check", (clientId, verdict) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* joinAs(world, clientId)
      for (const text of [yield* init(world, "translated"), (yield* world.run("check")).flows[0].warnings.join("\n")]) {
        const said = [/group app reads with/, /hand transaction markers/].map((pattern) => pattern.test(text))
        assert.deepStrictEqual(said, [verdict === "named", verdict === "unknown"], text)
      }
      assert.notInclude(yield* init(world, "equal"), "marker")
    })))

  it("stops promote after its members have left, until the group has had others", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const runFor = Effect.fnUntraced(function*(clientId: string) {
        const leave = yield* joinAs(world, clientId)
        yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("20 seconds")))
        yield* leave
      })
      yield* runFor(KAFKA_GO)
      for (
        const [line, code] of [["promote", 1], ["promote --dry-run", 1], ["promote --force --dry-run", 0]] as const
      ) {
        assert.include((yield* world.run(line, code)).find("client-reads-markers", "app").message, "kafka-go")
      }
      yield* runFor("kgo")
      assert.isEmpty((yield* world.run("promote")).findings)
    })))

  it("keeps the flow from being ready, until the group has had other members", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const leave = yield* joinAs(world, KAFKA_GO)
      const awaitVerdict = yield* watchVerdict(world)
      assert.deepStrictEqual(listCodes(yield* awaitVerdict(false, ({ failover }) => failover.findings.length > 0)), [
        "client-reads-markers"
      ])
      assert.strictEqual((yield* world.run("check")).find("client-reads-markers", "app").outcome, "stops")
      yield* leave
      yield* joinAs(world, "kgo")
      yield* awaitVerdict(true)
    })))

  it("is remembered by a promote that has seen its members, and can be allowed", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.catchUp
      const leave = yield* joinAs(world, "kafka-python-2.0.2")
      assert.include(listCodes(yield* world.run("promote --wait 60s", 1)), "client-reads-markers")
      yield* leave
      const { find } = yield* world.run("promote --allow client-reads-markers")
      assert.strictEqual(find("client-reads-markers", "app").outcome, "allowed")
    })))
})
