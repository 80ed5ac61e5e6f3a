/** `promote` names a group that would read aborted records in a copy, or stall at them, and a way out. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { Client } from "../../../drill/client.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import { startShareGroup } from "../../mirror/shareCopies.ts"

/** Leaves in the copy what a process that has died leaves there. */
const abortOnTarget = Effect.fnUntraced(function*({ west }: World, count: number) {
  const client = new Client(yield* west.cluster("test"))
  const at = { topic: "orders", partition: 0 }
  const transaction = yield* client.beginTransaction("dead", at)
  const first = yield* client.produce(at, Array(count).fill({ value: "x", headers: [] }), transaction)
  yield* client.endTransaction(transaction, false)
  return first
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
