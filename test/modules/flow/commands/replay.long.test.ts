/** `replay` with and without running processes, on two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { deleteTopic } from "../../../../src/kafka/admin/deleteTopic.ts"
import { parseCommandLine } from "../../../../src/cli/commandLine.ts"
import { offsetsOf } from "../../../../src/index.ts"
import { connectTarget } from "../../../../src/flow/connect.ts"
import { ReplayRecord } from "../../../../src/flow/state/commandRecords.ts"
import { isOperateOk, operateLine, renderOperate } from "../../commands/operate.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { encodeEntry } from "../../../../src/txn/ledger/entry.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { slotOf } from "../../../../src/txn/ledger/rules.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { alterShareGroupOffsets } from "../../../../src/kafka/wire/messages/alterShareGroupOffsets.ts"
import { shareGroupDescribe } from "../../../../src/kafka/wire/messages/shareGroupDescribe.ts"
import { GROUP_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { sharePartitionKey } from "../../../kit/embedded/model/shareGroup.ts"
import { newSharePartition } from "../../../kit/embedded/model/sharePartition.ts"
import { acquire, member } from "../../../kit/shareMember.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const FULL = ["--topic", "a", "--from", "earliest", "--yes"]

const command = Effect.fnUntraced(function*(world: FlowWorld, name: string, options: ReadonlyArray<string>) {
  const line = parseCommandLine([name, "file", ...options])
  const report = yield* operateLine(yield* world.config({}), line)
  return { isOk: isOperateOk(report), text: renderOperate(report) }
})

const catchUp = Effect.fnUntraced(function*(world: FlowWorld) {
  yield* world.runAs({}, { untilCaughtUp: true })
  assert.notMatch(world.lines.at(-1) ?? "", /^failed/)
})

/** The records of a partition of east.a, in log order. */
const copies = (world: FlowWorld, partition = 0) =>
  (world.west.state.topics.get("east.a")?.partitions[partition]?.log.batches ?? [])
    .flatMap(({ base, view }) =>
      view.isControl ? [] : decodeRecords(view).map(({ value }, n) => ({ offset: base + n, value: String(value) }))
    )
const values = (world: FlowWorld, partition = 0): string => copies(world, partition).map(({ value }) => value).join("")

const isVerified = Effect.fnUntraced(function*(world: FlowWorld) {
  const options = { flow: null, topics: null, from: null, to: null, sample: null }
  const { flows: [flow] } = yield* verifyService(yield* world.config({}), options, () => {})
  return flow?.equal === true && flow.partitions.every(({ backlog }) => backlog === 0)
})

const translate = Effect.fnUntraced(function*(world: FlowWorld, offset: number) {
  const question = { kind: "position", topic: "a", partition: 0, offset, reverse: false } as const
  return (yield* offsetsOf(yield* world.config({}), { flow: null, question }))[0]?.targetOffset
})

const deleteCopy = Effect.fnUntraced(function*(world: FlowWorld) {
  const config = yield* world.config({})
  assert.isNull(
    yield* deleteTopic((yield* connectTarget(config, config.flows[0]!)).target, world.west.state.topics.get("east.a")!)
  )
})

const emptyCopy = ({ west }: FlowWorld): void => west.deleteRecords("east.a", 0, west.log("east.a", 0).endOffset)

const makeMirrored = Effect.fnUntraced(function*(flow: Parameters<typeof makeFlowWorld>[0]) {
  // Otherwise the flow would replay a deleted copy by itself.
  const world = yield* makeFlowWorld({ "on.target.recreated": "fail", ...flow })
  world.east.createTopic("a", { partitions: 2 })
  world.append("a", 0, "0", "1", "2", "3")
  world.append("a", 1, "x", "y")
  yield* catchUp(world)
  return world
})

/** Stores the request of another command, which replays partition 0 of topic a. */
const storeRequest = (world: FlowWorld, from: number): void => {
  const request = { generation: 1, requested: String(from), from, to: 4, earlierTargetId: null }
  const [key, value] = ReplayRecord.make([world.east.state.topics.get("a")!.id, "0"], request)
  world.west.append("__onceover_control_flow", 0, [{ key, value }])
}

const LIST_OFFSETS = { key: 2 }

/** Calls `act` just before the target handles the first ListOffsets request for the topic for which `isDue` holds. */
const beforeListOffsets = (world: FlowWorld, topic: string, act: () => void, isDue = () => true) =>
  world.west.control(LIST_OFFSETS, ({ request }) => {
    if (!(request as { topics: Array<{ name: string }> }).topics.some(({ name }) => name === topic)) return null
    if (!isDue()) return null
    act()
    return { kind: "delay", requestMs: 0, responseMs: 0 }
  })

describe("replay", () => {
  for (const protocol of ["share", "consumer"]) {
    for (const guarantee of ["exactly-once", "at-least-once"]) {
      const flow = { "group.protocol": protocol, "delivery.guarantee": guarantee }

      itVirtual.each([
        { before: 3, isEmptied: false, isLost: false },
        { before: 5, isEmptied: false, isLost: true },
        { before: 3, isEmptied: true, isLost: true }
      ])(
        `claims a loss only if the source deletes what the target lacks: %j (${protocol}, ${guarantee})`,
        ({ before, isEmptied, isLost }) =>
          Effect.gen(function*() {
            const world = yield* makeMirrored(flow)
            if (isEmptied) emptyCopy(world)
            yield* command(world, "pause", [])
            yield* command(world, "replay", FULL)
            const hasStarted = () => world.lines.includes("Info a-0: replay 1 starts at offset 0")
            yield* Effect.scoped(Effect.andThen(world.run, world.until("the replay to start", hasStarted)))
            for (const value of "45") world.append("a", 0, value)
            world.east.deleteRecords("a", 0, before)
            yield* command(world, "resume", [])
            const { runFindings } = (yield* world.check({})).flows[0]!
            assert.strictEqual(runFindings.some(({ code }) => code === "source-gap"), isLost)
            yield* world.runAs({}, { untilCaughtUp: true })
            const log = world.lines.join("\n")
            assert.strictEqual(/^failed.*on.source.gap/ms.test(log), isLost, log)
            if (isLost) return
            assert.include(log, "the source deleted offsets 0 to 2 during the replay")
            assert.notMatch(log, /could not be determined|^failed/m)
            assert.strictEqual(values(world), "0123345")
            assert.isTrue(yield* isVerified(world))
          })
      )

      itVirtual(
        `refills a deleted target topic while no process runs (${protocol}, ${guarantee})`,
        () =>
          Effect.gen(function*() {
            const world = yield* makeMirrored(flow)
            yield* deleteCopy(world)
            yield* world.runAs({}, { untilCaughtUp: true })
            assert.match(
              world.lines.at(-1) ?? "",
              /run onceover replay \S+ --flow flow --topic a --from earliest --yes$/
            )

            assert.match((yield* command(world, "replay", FULL)).text, /a-0: offsets 0 to 3 [^]*no process is running/)
            assert.isFalse(yield* isVerified(world))
            yield* catchUp(world)
            assert.deepStrictEqual([values(world), values(world, 1)], ["0123", "xy"])
            assert.isTrue(yield* isVerified(world))

            assert.include((yield* command(world, "replay", FULL)).text, "add --generation 2")
            yield* catchUp(world)
            assert.strictEqual(values(world), "0123")

            // The same command line is a new replay once the target topic is lost again.
            yield* deleteCopy(world)
            yield* command(world, "replay", FULL)
            yield* catchUp(world)
            assert.deepStrictEqual([values(world), values(world, 1)], ["0123", "xy"])
          })
      )
    }

    itVirtual(
      `refills a target topic that is deleted while its replay is paused (${protocol})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeMirrored({ "group.protocol": protocol })
          yield* command(world, "pause", [])
          yield* command(world, "replay", FULL)
          yield* Effect.scoped(Effect.gen(function*() {
            yield* world.run
            yield* world.until(
              "the replay to start",
              () => world.lines.includes("Info a-0: replay 1 starts at offset 0")
            )
            yield* deleteCopy(world)
            yield* command(world, "resume", [])
            yield* world.until("the new copies", () => values(world) === "0123" && values(world, 1) === "xy")
          }))
          assert.include((yield* command(world, "replay", FULL)).text, "add --generation 2")
          yield* catchUp(world)
          assert.notInclude(world.lines.join("\n"), "lacks the records")
          assert.isTrue(yield* isVerified(world))
          assert.strictEqual(yield* translate(world, 2), 2)
        })
    )

    itVirtual(
      `is refused while another flow shares the group, and works once that has stopped (${protocol})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeMirrored({ "group.protocol": protocol, topics: ["a"] })
          world.east.createTopic("b")
          world.append("b", 0, "b")
          yield* Effect.scoped(Effect.gen(function*() {
            yield* world.runAs({ name: "other", topics: ["b"] })
            yield* world.until("the other flow's record", () => world.values("east.b").length === 1)
            const { message } = yield* Effect.flip(command(world, "replay", FULL))
            assert.include(message, "nothing was changed: another flow or application reads b in group flow")
            assert.notInclude(world.values("__onceover_control_flow").join(), "generation")
          }))
          yield* command(world, "replay", FULL)
          yield* catchUp(world)
          assert.strictEqual(values(world), "01230123")
        })
    )

    itVirtual(`appends the rest of one partition while two processes run (${protocol})`, () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({ "group.protocol": protocol })
        yield* Effect.all([world.run, world.run])
        world.append("a", 0, "4")
        yield* world.until("the new record", () => values(world) === "01234")
        const options = ["--topic", "a", "--partition", "0", "--from", "2"]
        const preview = yield* command(world, "replay", options)
        assert.isFalse(preview.isOk)
        assert.match(preview.text, /would replay a to east.a\n {2}a-0: offsets 2 to [34] .*\n.*a second time/)

        assert.include((yield* command(world, "replay", [...options, "--yes"])).text, "the replay has started")
        assert.isTrue(yield* isVerified(world))
        assert.deepStrictEqual([values(world), values(world, 1)], ["01234234", "xy"])
        const offsets = copies(world).map(({ offset }) => offset)
        assert.deepStrictEqual([yield* translate(world, 1), yield* translate(world, 3)], [offsets[1], offsets[6]])

        for (const _ of [1, 2]) yield* command(world, "replay", [...options, "--generation", "2", "--yes"])
        assert.isTrue(yield* isVerified(world))
        assert.strictEqual(values(world), "01234234234")
      }))
  }

  itVirtual(
    "reaches back before the flow's start, leaves skipped records out, and waits for resume",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({ "auto.offset.reset": "latest" })
        world.append("a", 0, "4")
        yield* catchUp(world)
        yield* command(world, "pause", [])
        assert.include((yield* command(world, "replay", FULL)).text, "a is paused")
        yield* command(world, "skip", ["--topic", "a", "--partition", "0", "--offset", "4"])
        const hasStarted = () => world.lines.includes("Info a-0: replay 1 starts at offset 0")
        yield* Effect.scoped(Effect.andThen(world.run, world.until("the replay to start", hasStarted)))
        // Offset 4 has only its earlier copy so far.
        assert.strictEqual(yield* translate(world, 4), 0)
        yield* command(world, "resume", [])
        yield* catchUp(world)
        assert.deepStrictEqual([values(world), values(world, 1)], ["40123", "xy"])
        assert.isTrue(yield* isVerified(world))
      })
  )

  itVirtual(
    "fetches the records by offset if the partition leader has not noticed that the group was moved",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({ "group.protocol": "share" })
        yield* command(world, "pause", [])
        yield* world.run
        yield* command(world, "replay", FULL)
        yield* world.until("the replay to start", () => world.lines.includes("Info a-0: replay 1 starts at offset 0"))
        const key = sharePartitionKey(world.east.state.topics.get("a")!.id, 0)
        world.east.state.shareGroups.get("flow")!.partitions.set(key, newSharePartition(4, 0))
        yield* command(world, "resume", [])
        yield* world.until("the new copies", () => copies(world).length >= 8 && copies(world, 1).length >= 4)
        assert.deepStrictEqual([values(world), values(world, 1)], ["01230123", "xyxy"])
      })
  )

  itVirtual(
    "is repeated for a partition that was emptied, and otherwise reports that it changed nothing",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({})
        yield* command(world, "replay", FULL)
        yield* catchUp(world)
        world.west.deleteRecords("east.a", 0, copies(world)[5]!.offset)
        const { text } = yield* command(world, "replay", FULL)
        assert.match(text, /has since deleted records [^]* changed nothing[^]*--generation 2/)

        emptyCopy(world)
        yield* command(world, "replay", FULL)
        yield* catchUp(world)
        assert.deepStrictEqual([values(world), values(world, 1)], ["0123", "xyxy"])
      })
  )

  itVirtual(
    "can be cancelled while another client keeps it from starting, which restores the replay before it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({ "group.protocol": "share", topics: ["a"] })
        const cancel = command(world, "replay", ["--topic", "a", "--cancel"])
        yield* command(world, "replay", FULL)
        yield* catchUp(world)
        assert.include((yield* Effect.flip(cancel)).message, "no replay of a is waiting to start")

        world.east.createTopic("other")
        world.append("other", 0, "o")
        yield* acquire(yield* member(yield* Effect.orDie(world.east.cluster("other")), "flow", ["other"]), 1)
        // The command does not see that client, as if it had joined just after the check.
        editResponses(world.east, shareGroupDescribe, (response) => ({
          ...response,
          groups: response.groups.map((group) => ({
            ...group,
            members: group.members.filter(({ subscribedTopicNames }) => !subscribedTopicNames.includes("other"))
          }))
        }))
        yield* world.run
        world.append("a", 0, "4")
        yield* world.until("the new record", () => values(world).endsWith("4"))
        const waiting = yield* Effect.forkChild(Effect.flip(command(world, "replay", [...FULL, "--generation", "2"])))
        yield* world.until("the advice", () => world.lines.some((line) => line.endsWith("--topic a --cancel")))
        assert.include((yield* cancel).text, "cancelled the replay of a-0, a-1")
        assert.include((yield* Fiber.join(waiting)).message, "another command has cancelled the replay")
        world.append("a", 0, "5")
        yield* world.until("the flow to continue", () => values(world).endsWith("5"))
        assert.strictEqual(values(world), "0123012345")
        assert.isTrue(yield* isVerified(world))
      })
  )

  itVirtual("cannot be cancelled once a process has begun its generation", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({ "group.protocol": "share" })
      yield* command(world, "replay", FULL)
      const response = { errorCode: GROUP_AUTHORIZATION_FAILED, errorMessage: null, responses: [] }
      world.east.control(alterShareGroupOffsets, () => ({ kind: "answer", response }))
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.match(world.lines.at(-1) ?? "", /^failed.*could not start a replay/s)
      const { message } = yield* Effect.flip(command(world, "replay", ["--topic", "a", "--cancel"]))
      assert.include(message, "a process has begun to start it")
      yield* catchUp(world)
      assert.strictEqual(values(world), "01230123")
    }))

  itVirtual("starts at a time, and never after the first record that is not mirrored", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({})
      world.append("a", 1, "z", "!")
      const { text } = yield* command(world, "replay", ["--topic", "a", "--from", "3", "--yes"])
      assert.match(text, /a-1: no records to replay [^]* continues at its position/)
      yield* catchUp(world)
      yield* command(world, "replay", ["--topic", "a", "--partition", "1", "--from", "1970-01-01", "--yes"])
      yield* catchUp(world)
      assert.deepStrictEqual([values(world), values(world, 1)], ["01233", "xyz!xyz!"])
    }))

  itVirtual(
    "leaves out a partition that lags behind --from, also when the command is repeated later",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({})
        world.append("a", 1, "z", "!")
        const replay = (...options: ReadonlyArray<string>) =>
          command(world, "replay", ["--topic", "a", "--from", "3", "--yes", ...options])
        const alone = yield* replay("--partition", "1")
        assert.isTrue(alone.isOk)
        assert.include(alone.text, "nothing to replay")
        yield* replay()
        yield* catchUp(world)
        for (const options of [[], ["--generation", "1"]]) {
          assert.include((yield* replay(...options)).text, "this command changed nothing")
        }
        yield* replay("--generation", "2")
        yield* catchUp(world)
        assert.deepStrictEqual([values(world), values(world, 1)], ["012333", "xyz!!"])
      })
  )

  itVirtual(
    "is refused while the flow has mirrored past --from, but lacks an earlier record",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({})
        world.append("a", 0, "4", "5", "6")
        const at = { topic: "a", topicId: world.east.state.topics.get("a")!.id, partition: 0 }
        const slots = [{
          slot: { ...slotOf(world.east.state.clusterId, at), generation: 1 },
          done: [{ first: 0, last: 3 }, { first: 5, last: 6 }]
        }]
        // A REPLAY entry marks offsets as mirrored without a transaction.
        world.west.append(ledgerTopicName("flow"), 0, [{ value: encodeEntry({ kind: "replay", slots }) }])
        const { message } = yield* Effect.flip(command(world, "replay", ["--topic", "a", "--from", "6", "--yes"]))
        assert.include(message, "use --partition 0 --from 4")
        yield* command(world, "replay", ["--topic", "a", "--partition", "0", "--from", "4", "--yes"])
        yield* catchUp(world)
        assert.strictEqual(values(world), "0123456")
      })
  )

  itVirtual("without the ledger is not repeated when the flow returns to it", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({})
      const bypass = world.runAs({ "delivery.guarantee": "at-least-once" }, { untilCaughtUp: true })
      world.append("a", 0, "4")
      yield* bypass
      yield* command(world, "replay", FULL)
      yield* bypass
      world.append("a", 0, "5")
      yield* catchUp(world)
      assert.strictEqual(values(world), "01234012345")
    }))

  itVirtual(
    "that restores only part of a deleted target topic leaves the job and verify failing",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({})
        yield* deleteCopy(world)
        const { text } = yield* command(world, "replay", ["--topic", "a", "--from", "1", "--yes"])
        assert.include(text, "will still lack the records before --from")
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.match(world.lines.at(-1) ?? "", /^failed.* was deleted and recreated/s)
        assert.strictEqual(values(world), "123")
        assert.isFalse(yield* isVerified(world))
        yield* command(world, "replay", FULL)
        yield* catchUp(world)
        assert.isTrue(yield* isVerified(world))
      })
  )

  itVirtual(
    "is not undone by a process that returns to the ledger while the replay starts",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMirrored({})
        world.append("a", 0, "4")
        yield* world.runAs({ "delivery.guarantee": "at-least-once" }, { untilCaughtUp: true })
        // Another process has begun the generation, but has not moved the group yet.
        const race = beforeListOffsets(world, "__onceover_offsets_flow", () => {
          storeRequest(world, 0)
          const topicId = world.east.state.topics.get("a")!.id
          const slot = { clusterId: world.east.state.clusterId, topicId, partition: 0, generation: 1 }
          const value = encodeEntry({ kind: "replay", slots: [{ slot, done: [] }] })
          world.west.append("__onceover_ledger_flow", 0, [{ value }])
        })
        yield* catchUp(world)
        assert.isTrue(race.used)
        assert.strictEqual(values(world), "0123401234")
      })
  )

  itVirtual("does not overwrite a request that another command has stored meanwhile", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({})
      beforeListOffsets(world, "east.a", () => storeRequest(world, 2))
      const { message } = yield* Effect.flip(command(world, "replay", FULL))
      assert.include(message, "another command has requested a replay of a")
      yield* catchUp(world)
      assert.deepStrictEqual([values(world), values(world, 1)], ["012323", "xy"])
    }))

  itVirtual("is not overwritten by a later request that was not ordered", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({})
      const isStored = () => world.values("__onceover_control_flow").join().includes("generation")
      const race = beforeListOffsets(world, "__onceover_control_flow", () => storeRequest(world, 2), isStored)
      assert.isTrue((yield* command(world, "replay", FULL)).isOk)
      assert.isTrue(race.used)
      yield* catchUp(world)
      assert.strictEqual(values(world), "01230123")
    }))

  itVirtual("refuses what it cannot do", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored({})
      world.east.createTopic("new", { partitions: 1 })
      const refusal = (...options: ReadonlyArray<string>) =>
        Effect.map(Effect.flip(command(world, "replay", [...options, "--yes"])), ({ message }) => message)
      assert.include(yield* refusal("--topic", "typo", "--from", "0"), `a topic "typo"`)
      assert.include(yield* refusal("--topic", "new", "--from", "0"), "has not mirrored new yet")
      assert.include(yield* refusal("--topic", "a", "--from", "0", "--partition", "2"), "so no partition 2")
      assert.include(yield* refusal("--topic", "a", "--from", "2999-01-01"), "nothing to replay")
      assert.include(yield* refusal("--topic", "a", "--from", "5"), "past the end offset of a, 4")
      assert.include(yield* refusal("--topic", "a", "--from", "0", "--generation", "3"), "the next replay of a is 1")
      assert.notInclude(world.values("__onceover_control_flow").join(), "generation")
    }))
})
