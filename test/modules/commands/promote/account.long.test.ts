/** `promote` names what it would leave behind, and each printed remedy ends its finding. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import { offsetFetch } from "../../../../src/kafka/wire/messages/offsetFetch.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import { UNKNOWN_SERVER_ERROR } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { denyCommits, hasRead, onTarget } from "../../service/worldGroups.ts"
import { assertNotStopped, assertStoppedBy, runLine, runRemedy } from "../commandLine.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { nowMs } from "../../../../src/kafka/wire/retry.ts"
import { promoteService } from "../../../kit/reports.ts"

const RESET = { kind: "loseRequest", then: "close" } as const

const failOffsetFetches = ({ apiKey, request }) => {
  if (apiKey !== offsetFetch.key) return null
  const groups = request.groups.map(({ groupId }) => ({ groupId, topics: [], errorCode: UNKNOWN_SERVER_ERROR }))
  return { kind: "answer", response: { groups } } as const
}

const hasCut = (west) => valuesOf(west, "__onceover_control_flow").join().includes("targetOffsets")

const failEndOffsets = ({ apiKey, request }) => {
  if (apiKey !== listOffsets.key || !request.topics.some(({ name }) => name === "orders")) return null
  const fail = ({ partitionIndex }) => ({ partitionIndex, errorCode: UNKNOWN_SERVER_ERROR })
  const topics = request.topics.map((topic) => ({ ...topic, partitions: topic.partitions.map(fail) }))
  return { kind: "answer", response: { topics } } as const
}

/** Group "app" has also read x of "clicks", but not y. */
const makeWorld = Effect.fnUntraced(function*(flow = {}) {
  const world = yield* makeLifecycleWorld({ "failover.strict": true, ...flow })
  world.east.createTopic("clicks")
  world.append("clicks", 0, "x", "y")
  yield* world.catchUp
  yield* hasRead(world, "app", "clicks", 1)
  return world
})

describe("promote", () => {
  itVirtual(
    "carries a reset over, and stops for a test's offsets until they are rewound",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* hasRead(world, "app", "orders", 1)
        yield* hasRead(world, "billing", "orders", 0)
        yield* world.commitOnTarget("billing", 2)
        const [finding] = assertStoppedBy(yield* world.promote(), "group-ahead billing")
        assert.strictEqual(finding.records, 2)
        yield* runRemedy(world, finding)
        assertNotStopped(yield* world.promote())
        assert.deepStrictEqual([world.unread("app"), world.unread("billing")], [["b", "c"], ["a", "b", "c"]])
      })
  )

  itVirtual(
    "names an excluded topic that a group reads before it waits, and again when it is repeated",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "topics.exclude": ["clicks"] })
        assertStoppedBy(yield* runLine(world, "promote --wait 1h"), "group-split app")
        for (const line of ["promote --allow group-split", "promote"]) {
          const { ok, text } = yield* runLine(world, line)
          assert.isTrue(ok, text)
          assert.match(text, /1 topic left out \(topics.exclude matches it\): clicks[^]*group app also reads clicks/)
        }
      })
  )

  itVirtual("names the mirrored topic in which a group would stay behind", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const [finding] = assertStoppedBy(yield* world.promote({ topics: ["orders"] }), "group-split app")
      assertNotStopped(yield* runRemedy(world, finding))
      assertNotStopped(yield* world.promote({ topics: ["orders"] }))
      assert.deepStrictEqual([world.unread("app"), world.unread("app", "clicks")], [[], ["y"]])
    }))

  itVirtual("stops for the backlog of a paused topic, and names a deleted one", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.command("pause")
      world.append("orders", 0, "d")
      yield* removeTopic(world.east, "clicks")
      const [finding] = assertStoppedBy(yield* world.promote(), "backlog orders")
      yield* runRemedy(world, finding)
      assert.match((yield* world.promote()).text, /no longer lists clicks[^]*Promoted\./)
      assert.deepStrictEqual(world.unread("app"), ["d"])
    }))

  itVirtual("stops for a topic that was created during a pause", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.command("pause")
      world.east.createTopic("views")
      const { flows: [flow] } = yield* world.promote()
      yield* runRemedy(world, flow.findingDetails.find(({ code }) => code === "target-topic-missing"))
      assertNotStopped(yield* world.promote())
      assert.isTrue(world.west.state.topics.has("views"))
    }))

  itVirtual("calls the records of a topic that was never mirrored a backlog", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.command("pause")
      yield* world.catchUp
      const [finding] = assertStoppedBy(yield* world.promote({ allow: ["groups-left-behind"] }), "backlog orders")
      yield* runRemedy(world, finding)
      assertNotStopped(yield* world.promote())
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
    }))

  itVirtual("stops for a topic that appears after the drain", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const request = { flow: null, topics: null, force: false, dryRun: false }
      const report = yield* promoteService(world.loaded, request, (line) => {
        if (line.endsWith(": accounting for topics and groups")) world.east.createTopic("views")
      })
      assertStoppedBy(report, "producers-active views")
    }))

  itVirtual(
    "restores an offset that a running group sync has overwritten before it saw the promotion",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const request = { flow: null, topics: null, force: false, dryRun: false }
        const report = yield* promoteService(world.loaded, request, (line) => {
          if (!line.endsWith(": storing the state")) return
          const { offsets } = world.west.state.groups.get("app")!
          offsets.set(offsetKey("orders", 0), { ...offsets.get(offsetKey("orders", 0))!, offset: 1 })
        })
        assertNotStopped(report)
        assert.deepStrictEqual([world.unread("app"), world.unread("app", "clicks")], [[], ["y"]])
      })
  )

  describe("with the late copy of a record that the group has read and the source has deleted", () => {
    const REQUEST = { flow: null, topics: null, force: false, dryRun: false }
    const DELAY = { kind: "delay", requestMs: 3_000, responseMs: 0 } as const

    /** The flow has read d, and cannot write it until `release` is called. */
    const holdCopy = Effect.fnUntraced(function*(protocol: string, flow = {}) {
      const world = yield* makeLifecycleWorld({ "group.protocol": protocol, "on.source.gap": "continue", ...flow })
      yield* world.run
      yield* world.until("the group's offset", () => onTarget(world, "app", "orders") >= 3)
      let [isHeld, hasTried] = [true, false]
      world.west.faults(({ apiKey, request }) => {
        if (apiKey !== produce.key) return null
        const names = request.topicData.map(({ name, topicId }) =>
          world.west.state.topicsById.get(topicId)?.name ?? name
        )
        // The state is stored only once the flow has written the record.
        if (names.join().includes("control") && !isHeld && !world.values("orders").includes("d")) return RESET
        if (!names.includes("orders")) return null
        hasTried = true
        return isHeld ? RESET : null
      })
      world.append("orders", 0, "d")
      yield* world.until("the flow has read d", () => hasTried)
      yield* hasRead(world, "app", "orders", 4)
      world.east.deleteRecords("orders", 0, 4)
      return { ...world, release: () => void (isHeld = false) }
    })

    /**
     * The flow commits d while the groups move, and its marker arrives after that. `afterMove` runs then too.
     * A strict promotion does not move the groups without the marker.
     */
    const promoteDuringCommit = Effect.fnUntraced(function*(afterMove = (_world) => {}) {
      const world = yield* holdCopy("share", { "failover.strict": false })
      const { east, loaded, release, west } = world
      const releaseOthers = Effect.sync(() => west.releaseMarkers(({ participant }) => participant.topic !== "orders"))
      yield* Effect.forkScoped(Effect.forever(Effect.delay(releaseOthers, 10)))
      const { flows: [flow] } = yield* promoteService(loaded, REQUEST, (line) => {
        if (line.endsWith(": moving the groups")) {
          west.setMarkerDelay(null)
          release()
          // The command reads the groups' offsets before the target's, so the flow has time to commit.
          east.faults(({ apiKey }) => apiKey === offsetFetch.key ? DELAY : null)
        } else if (line.endsWith(": storing the state")) {
          west.setMarkerDelay(1)
          west.releaseMarkers()
          afterMove(world)
        }
      })
      return { world, flow }
    })

    const listRereads = ({ findingDetails }) => findingDetails.filter(({ code }) => code === "group-rereads")

    itVirtual("moves the group past the copy, and reports that offset", () =>
      Effect.gen(function*() {
        const world = yield* holdCopy("consumer")
        const report = yield* promoteService(world.loaded, REQUEST, (line) => {
          if (line.endsWith(": storing the state")) world.release()
        })
        assertNotStopped(report)
        assert.deepStrictEqual([world.values("orders"), world.unread("app")], [["a", "b", "c", "d"], []])
        assert.strictEqual(report.flows[0].offsets[0].committed, onTarget(world, "app", "orders"))
      }))

    itVirtual(
      "does not warn that the group reads the copy again, also when it is repeated",
      () =>
        Effect.gen(function*() {
          const { flow, world } = yield* promoteDuringCommit()
          assert.deepStrictEqual([flow.problems, world.unread("app"), listRereads(flow)], [[], [], []])
          assert.strictEqual(flow.offsets[0].readAgain, 0)
          const [repeated] = (yield* world.promote()).flows
          assert.deepStrictEqual(listRereads(repeated), [])
          assert.match(repeated.warnings.join(), /found at the promotion: "west" still has/)
        })
    )

    for (const step of ["accounting for topics and groups", "moving the groups"]) {
      itVirtual(
        `does not refuse a strict flow if the copy's marker is on its way while it is ${step}`,
        () =>
          Effect.gen(function*() {
            const world = yield* holdCopy("share", { "failover.strict": true })
            const { east, west } = world
            let [isHeld, markAtMs] = [false, Infinity]
            const mark = Effect.map(nowMs, (now) => {
              if (isHeld) markAtMs = Math.min(markAtMs, now + 20_000)
              west.releaseMarkers(({ participant }) => participant.topic !== "orders" || now >= markAtMs)
            })
            yield* Effect.forkScoped(Effect.forever(Effect.delay(mark, 10)))
            const report = yield* promoteService(world.loaded, REQUEST, (line) => {
              if (!line.endsWith(`: ${step}`)) return
              west.setMarkerDelay(null)
              world.release()
              east.faults(({ apiKey }) => apiKey === offsetFetch.key ? DELAY : null)
              isHeld = true
            })
            assertNotStopped(report)
            assert.deepStrictEqual([world.unread("app"), listRereads(report.flows[0])], [[], []])
          })
      )
    }

    const FAILURES = {
      "the target rejects its commit": ({ west }) => west.faults(denyCommits),
      "the source does not return its offsets": ({ east }) => east.faults(failOffsetFetches),
      // The cut needs the end offset too. The last translation follows it, and starts on the source.
      "the target does not return its end offset": ({ east, west }) =>
        east.faults(({ apiKey }) => {
          if (apiKey === offsetFetch.key && hasCut(west)) west.faults(failEndOffsets)
          return null
        })
    }
    for (const [what, fail] of Object.entries(FAILURES)) {
      itVirtual(`reports how to move the group past the copy if ${what}`, () =>
        Effect.gen(function*() {
          const { flow, world } = yield* promoteDuringCommit(fail)
          for (const cluster of [world.east, world.west]) cluster.faults(() => null)
          assert.deepStrictEqual(world.unread("app"), ["d"])
          assert.lengthOf(listRereads(flow), 1)
          const repeated = yield* world.promote()
          assert.match(repeated.text, /found at the promotion: group app .* could not be advanced/)
          assert.lengthOf(listRereads(repeated.flows[0]), 1)
          yield* runRemedy(world, listRereads(flow).find(({ message }) => message.includes("could not be advanced")))
          assert.deepStrictEqual(world.unread("app"), [])
        }))
    }
  })

  itVirtual("warns of a failed last commit also when promote --group is repeated", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.catchUp
      const request = { flow: null, topics: null, groups: ["app"], force: false, dryRun: false }
      const first = yield* promoteService(world.loaded, request, (line) => {
        if (!line.endsWith(": storing the move")) return
        const { offsets } = world.west.state.groups.get("app")!
        offsets.set(offsetKey("orders", 0), { ...offsets.get(offsetKey("orders", 0))!, offset: 1 })
        world.west.faults(denyCommits)
      })
      world.west.faults(() => null)
      for (const { flows } of [first, yield* world.promote(request)]) {
        const [finding, ...others] = flows[0].findingDetails.filter(({ code }) => code === "group-rereads")
        assert.match(finding.message, /group app .* could not be advanced/)
        assert.isEmpty(others)
      }
    }))

  itVirtual(
    "does not report a failed last translation of a group that has the right offsets",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const request = { flow: null, topics: null, force: false, dryRun: false }
        let failures = 0
        const report = yield* promoteService(world.loaded, request, (line) => {
          if (!line.endsWith(": storing the cut")) return
          world.west.faults((sent) => {
            const fault = failOffsetFetches(sent)
            if (fault !== null) failures++
            return fault
          })
        })
        assert.isAbove(failures, 0)
        assert.isTrue(hasCut(world.west))
        assert.notMatch(JSON.stringify(report.flows[0].findingDetails), /group-rereads|group-not-movable/)
      })
  )

  itVirtual("is what retire advises for a flow that was never promoted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.append("orders", 0, "d")
      const findUnpromoted = Effect.map(
        runLine(world, "retire --flow flow"),
        ({ findingDetails }) => findingDetails.find(({ code }) => code === "retired-unpromoted")
      )
      assertNotStopped(yield* runRemedy(world, yield* findUnpromoted))
      assert.isUndefined(yield* findUnpromoted)
      assert.deepStrictEqual(world.unread("app"), ["d"])
    }))

  itVirtual("claims no mirrored offset of a deleted copy when it is forced", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "replication.policy": "default" })
      yield* world.command("pause")
      yield* removeTopic(world.west, "east.orders")
      yield* runLine(world, "replay --topic orders --from earliest --yes")
      const { flows: [flow], ok, text } = yield* world.promote({ force: true })
      assert.isTrue(ok, text)
      const mirrored = flow.partitions.filter(({ lastOffset }) => lastOffset !== null)
      assert.deepStrictEqual(mirrored.map(({ topic }) => topic), ["clicks"])
      assert.match(text, /"east" could not be listed[^]*"west" has no topic east.orders/)
    }))

  itVirtual("warns of unordered records and of an open transaction when it is forced", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ ordering: "none" })
      const log = world.west.log("orders", 0)
      const stable = log.endOffset
      world.produceOnTarget("undecided")
      log.producers.set(4711, { ...log.producers.values().next().value, transactionStart: stable })
      const { flows: [flow] } = yield* world.promote({ force: true })
      assert.includeMembers(flow.findingDetails.map(({ code }) => code), [
        "records-unordered",
        "target-transaction-open"
      ])
    }))
})
