/** A schema history must end with a record wherever Debezium starts. test/integration/failover/runbook.long.test.ts runs Debezium itself. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { findUnrecoverable, readUnrecoverable } from "../../../../src/checks/failover/debeziumRecovery.ts"
import { prepareHistories } from "../../../../src/commands/session/send/prepareHistories.ts"
import { findHistoryTopics } from "../../../../src/topics/schemaHistories.ts"
import { initFile } from "../../cli/initFile.ts"
import { runCommand } from "../../cli/runCommand.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const toEntry = (ddl: string): string => JSON.stringify({ source: { server: "shop" }, position: { pos: 4 }, ddl })
const ENTRY = toEntry("CREATE TABLE a (id INT)")

const makeWorld = Effect.gen(function*() {
  const world = yield* makeFlowWorld()
  // The topics appear after init, as they do for a mirror without grants.
  const file = yield* initFile(world)
  for (const [topic, value] of Object.entries({ orders: "order", ddl: ENTRY })) {
    world.east.createTopic(topic)
    world.append(topic, 0, value)
  }
  const run = Effect.fnUntraced(function*(line: string, expectedCode = 0) {
    const { code, printed } = yield* runCommand(...line.split(" "), file)
    assert.strictEqual(code, expectedCode, printed)
    return printed
  })
  yield* run("run --until-caught-up")
  return { ...world, file, run, isRecoverable: () => world.west.log("ddl", 0).batches.at(-1)?.view.isControl === false }
})

describe("a Debezium schema history", () => {
  itVirtual("gets one empty record from promote, and another after its stranded records", () =>
    Effect.gen(function*() {
      const { append, isRecoverable, run, values } = yield* makeWorld
      yield* run("promote --force --dry-run")
      assert.isFalse(isRecoverable())
      assert.include(yield* run("promote"), "[debezium-prepared]")
      yield* run("promote")
      yield* run("verify")
      assert.deepStrictEqual([isRecoverable(), values("ddl"), values("orders")], [true, ["null", ENTRY], ["order"]])
      append("ddl", 0, ENTRY)
      yield* run("reverse --stranded mirror")
      assert.deepStrictEqual([isRecoverable(), values("ddl")], [true, ["null", "null", ENTRY, ENTRY]])
    }))

  itVirtual("is a standby again after resume, unless a client has written to it", () =>
    Effect.gen(function*() {
      const { append, isRecoverable, run, west } = yield* makeWorld
      yield* run("promote")
      assert.notInclude(yield* run("resume"), "--pass-over")
      append("ddl", 0, ENTRY)
      yield* run("run --until-caught-up")
      yield* run("verify")
      assert.notInclude(yield* run("check"), "records-on-standby")
      yield* run("promote")
      assert.isTrue(isRecoverable())
      west.append("ddl", 0, [{ value: ENTRY }, { value: null }])
      assert.include(yield* run("resume", 1), "--pass-over")
    }))

  itVirtual(
    "is a finding in another file, whose remedy works even after a forced promotion",
    () =>
      Effect.gen(function*() {
        const { file, isRecoverable, run } = yield* makeWorld
        const setting = "failover.debezium.enabled: true"
        const original = readFileSync(file, "utf8")
        writeFileSync(file, original.replace(setting, ""))
        assert.include(yield* run("promote --wait 1m", 1), "[debezium-cannot-recover] ddl ")
        assert.include(yield* run("promote --force"), setting)
        assert.isFalse(isRecoverable())
        writeFileSync(file, original)
        assert.notInclude(yield* run("promote --force"), "debezium-cannot-recover")
        assert.isTrue(isRecoverable())
      })
  )

  itVirtual(
    "is reported as unread while its leader does not respond, and recognized afterwards",
    () =>
      Effect.gen(function*() {
        const west = yield* makeEmbedded({})
        west.createTopic("ddl")
        west.append("ddl", 0, [{ value: ENTRY }])
        const find = findHistoryTopics(yield* west.cluster("mirror"), ["ddl"])
        west.faults(({ apiName }) => apiName === "ListOffsets" ? { kind: "refuse" } : null)
        assert.deepStrictEqual(yield* find, { histories: [], denied: [], unread: ["ddl"] })
        west.faults(() => null)
        assert.lengthOf((yield* find).histories, 1)
      })
  )

  itVirtual("is reported as not checked until the mirror may READ it", () =>
    Effect.gen(function*() {
      const { config, west } = yield* makeWorld
      const target = yield* west.cluster("mirror")
      const plain = (yield* config({})).flows[0]!
      const enabled = (yield* config({ "failover.debezium.enabled": true })).flows[0]!
      const listCodes = Effect.gen(function*() {
        const topics = yield* readUnrecoverable(target, plain, [{ source: "ddl", target: "ddl" }], [])
        return [...findUnrecoverable(plain, topics), ...yield* prepareHistories(target, enabled, ["ddl"])].map((
          { code }
        ) => code)
      })
      const response = { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] }
      west.faults(({ apiName }) => apiName === "Fetch" ? { kind: "answer", response } : null)
      assert.deepStrictEqual(yield* listCodes, ["debezium-not-checked", "not-checked"])
      west.faults(() => null)
      assert.deepStrictEqual(yield* listCodes, ["debezium-cannot-recover", "debezium-prepared"])
    }))

  itVirtual(
    "is recognized among 5,000 topics with few fetches, and each topic is read once",
    () =>
      Effect.gen(function*() {
        const west = yield* makeEmbedded({})
        const firstRecords = {
          ...Object.fromEntries(Array.from({ length: 5_000 }, (_, n) => [`t${n}`, { value: "order" }])),
          small: { value: ENTRY },
          large: { value: toEntry("-- ".repeat(10_000)) },
          keyed: { key: "shop", value: ENTRY },
          vehicles: { value: JSON.stringify({ source: {}, position: {} }) }
        }
        const names = [...Object.keys(firstRecords), "late"]
        for (const name of names) west.createTopic(name)
        for (const [name, record] of Object.entries(firstRecords)) west.append(name, 0, [record])
        let fetches = 0
        west.faults(({ apiName }) => {
          if (apiName === "Fetch") fetches++
          return null
        })
        const find = Effect.map(
          findHistoryTopics(yield* west.cluster("mirror"), names),
          ({ histories }) => histories.map(({ name }) => name)
        )
        assert.sameMembers(yield* find, ["small", "large"])
        assert.isAtMost(fetches, 21)
        fetches = 0
        west.append("late", 0, [{ value: ENTRY }])
        assert.sameMembers(yield* find, ["small", "large", "late"])
        assert.strictEqual(fetches, 1)
      })
  )
})
