/** The file's source address leads to another cluster, which has a topic and a group of the same names. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Logger } from "effect"
import { Unavailable } from "../../../../src/flow/errors.ts"
import { runFlow } from "../../../../src/service/flow.ts"
import { type RunFlow, startService } from "../../../../src/service/service.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { listCodes, makeRecoveryWorld, startCluster } from "../../commands/recoveryWorld.ts"

const makeWorld = Effect.fnUntraced(function*(settings: Plain = {}) {
  const world = yield* makeRecoveryWorld([], settings)
  const staging = yield* startCluster("staging", 3, 1)
  staging.createTopic("orders", { settings: { "retention.ms": "3600000" } })
  staging.write("orders", "XY")
  yield* staging.consumeThrough("app", "orders", "Y")
  yield* world.east.consumeThrough("app", "orders", "a")
  return { ...world, staging }
})

const BOTH_IDS = /cluster recovery-staging, but .* cluster recovery-east/

describe("a flow that has mirrored records", () => {
  it("refuses another source cluster in run and in every command, and goes on with its own", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, pointSourceAt, run, staging, west } = yield* makeWorld()
      yield* catchUp
      yield* pointSourceAt(staging)
      assert.match((yield* Effect.flip(catchUp)).message, BOTH_IDS)
      assert.include(listCodes({ findings: (yield* run("check", 1)).flows[0].runFindings }), "source-cluster-changed")
      for (
        const line of [
          "promote",
          "reverse",
          "verify",
          "offsets translate --all-groups --commit",
          "replay --topic orders --from earliest --yes"
        ]
      ) {
        const { json, progress } = yield* run(line, 1)
        assert.match(JSON.stringify(json) + progress, BOTH_IDS, line)
      }
      assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abc", "bc"])
      yield* pointSourceAt(east)
      east.write("orders", "d")
      yield* run("promote")
      assert.strictEqual(west.unread("app", "orders"), "bcd")
    })))

  it("reports the other cluster in its status if it restarts, and goes on once its own is back", () =>
    inVirtualTime(Effect.gen(function*() {
      const { config, east, until, west } = yield* makeWorld()
      const failure = yield* Deferred.make<never, Unavailable>()
      const failOnce: RunFlow = (given, handle) =>
        Effect.raceFirst(
          runFlow(given, handle),
          Deferred.isDoneUnsafe(failure) ? Effect.never : Deferred.await(failure)
        )
      const options = { untilCaughtUp: false, waitsForClusters: true }
      const { ended, status } = yield* Effect.provide(startService(config(), options, failOnce), Logger.layer([]))
      const end = yield* Effect.forkChild(ended)
      const readSummary = Effect.map(Effect.delay(status, "150 seconds"), ({ flows }) => flows[0]!.summary!)
      yield* until(() => west.read("orders") === "abc")
      east.state.clusterId = "rebuilt"
      east.write("orders", "d")
      east.stopBroker(1)
      yield* Deferred.fail(failure, new Unavailable({ what: "the new cluster has no such topic" }))
      east.startBroker(1)
      const replaced = yield* readSummary
      assert.isUndefined(end.pollUnsafe())
      assert.deepStrictEqual(replaced.causes.map(({ evidence }) => evidence?.code), ["source-cluster-changed"])
      assert.match(JSON.stringify(replaced), /promote .*--force/)
      assert.notInclude(JSON.stringify(replaced), "by itself")
      assert.strictEqual(west.read("orders"), "abc")
      east.state.clusterId = "recovery-east"
      assert.isEmpty((yield* readSummary).causes)
      assert.strictEqual(west.read("orders"), "abcd")
    })))

  it("can still be failed over, and appends the other cluster's records once it is retired", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, follow, pointSourceAt, run, staging, west } = yield* makeWorld()
      yield* catchUp
      yield* pointSourceAt(staging)
      const { remedies } = (yield* run("check", 1)).flows[0].runFindings.at(-1)
      yield* follow({ remedies })
      assert.strictEqual(west.unread("app", "orders"), "bc")
      yield* follow({ remedies: remedies.slice(2) })
      yield* configure({ "on.target.in.use": "continue" })
      yield* catchUp
      assert.deepStrictEqual([west.read("orders"), west.unread("app", "orders")], ["abcXY", "bcXY"])
    })))
})

describe("a standby that is replaced after a failback", () => {
  it("can be reversed once the earlier reverse flow's control topic is deleted, as advised", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, east, pointTargetAt, run, west: earlier } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote")
      earlier.write("orders", "d")
      for (const line of ["reverse", "promote --to east", "reverse"]) yield* run(line)
      const west = yield* startCluster("rebuilt", 3, 1)
      yield* pointTargetAt(west)
      yield* configure({ "group.id": "second" })
      yield* catchUp
      yield* run("promote")
      west.write("orders", "ef")
      yield* west.consumeThrough("app", "orders", "e")
      const { progress: advice } = yield* run("reverse", 1)
      assert.notMatch(advice, /retire|--force/)
      for (const [, topic] of advice.matchAll(/--delete .*--topic (\S+)/g)) east.remove(topic!)
      yield* run("reverse")
      yield* run("promote --to east")
      assert.deepStrictEqual([east.read("orders"), east.unread("app", "orders")], ["abcdef", "f"])
    })))
})

describe("a flow that has mirrored nothing", () => {
  it("may be pointed elsewhere, and is then bound to that cluster", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, log, pointSourceAt, west } = yield* makeWorld({ "on.topic.recreated": "pause" })
      const empty = yield* startCluster("empty", 4, 1)
      empty.createTopic("orders")
      yield* pointSourceAt(empty)
      yield* catchUp
      yield* pointSourceAt(east)
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abc")
      assert.notMatch(log.join("\n"), /recreated/)
      yield* pointSourceAt(empty)
      assert.match((yield* Effect.flip(catchUp)).message, /cluster recovery-empty, but/)
    })))
})
