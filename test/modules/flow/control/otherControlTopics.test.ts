/** The reader of other flows' control topics. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import {
  keepControlTopics,
  readControlTopics,
  shareControlTopics
} from "../../../../src/flow/control/otherControlTopics.ts"
import { toKnown } from "../../../../src/flow/findings/observed.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { TargetIdRecord } from "../../../../src/flow/state/topicRecords.ts"
import { findReader, findWriter, readOtherFlows } from "../../../../src/topics/otherFlows.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { Fault } from "../../../kit/embedded/faults.ts"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const makeWorld = Effect.gen(function*() {
  const broker = yield* makeEmbedded({})
  const cluster = yield* broker.cluster("reader")
  yield* keepControlTopics(cluster, "reader")
  const write = (flow: string, key: string, value: string | null) => {
    const name = controlTopicName(flow)
    if (!broker.state.topics.has(name)) broker.createTopic(name)
    broker.append(name, 0, [{ key, value }])
  }
  const faults = new Map<string, Fault>()
  const fetched: Array<string> = []
  broker.faults(({ apiName, request }) => {
    const name = apiName === "Fetch" ? broker.state.topicsById.get(request.topics[0].topicId)?.name : undefined
    if (name !== undefined) fetched.push(name)
    return faults.get(name) ?? { kind: "delay", requestMs: 1, responseMs: 0 }
  })
  const read = Effect.map(readControlTopics(cluster), ({ flows, unread }) => ({
    ...Object.fromEntries(flows.map(({ name, records }) => [name, [...records.keys()].join("")])),
    ...Object.fromEntries(unread.map(({ cause, name }) => [name, cause]))
  }))
  return { broker, cluster, faults, fetched, read, write }
})

itVirtual(
  "each read is fresh, fetches only what is new, and leaves earlier results unchanged",
  () =>
    Effect.gen(function*() {
      const { cluster, fetched, read, write } = yield* makeWorld
      write("one", "a", "1")
      write("two", "b", "1")
      const first = yield* readControlTopics(cluster)
      write("one", "a", null)
      write("one", "c", "1")
      fetched.length = 0
      assert.deepStrictEqual(yield* read, { one: "c", two: "b" })
      assert.deepStrictEqual(fetched, [controlTopicName("one")])
      assert.deepStrictEqual([...first.flows[0]!.records.keys()], ["a"])
    })
)

itVirtual(
  "a topic is read from its start after it was recreated, or after some idle minutes",
  () =>
    Effect.gen(function*() {
      const { broker, fetched, read, write } = yield* makeWorld
      write("one", "a", "1")
      yield* read
      deleteTopic(broker.state, broker.state.topics.get(controlTopicName("one"))!)
      write("one", "b", "1")
      assert.deepStrictEqual(yield* read, { one: "b" })
      yield* Effect.sleep("5 minutes")
      fetched.length = 0
      assert.deepStrictEqual(yield* read, { one: "b" })
      assert.lengthOf(fetched, 1)
    })
)

itVirtual(
  "a slow topic is waited for, and one that does not respond is unavailable until it does",
  () =>
    Effect.gen(function*() {
      const { faults, fetched, read, write } = yield* makeWorld
      write("one", "a", "1")
      faults.set(controlTopicName("one"), { kind: "delay", requestMs: 15_000, responseMs: 0 })
      assert.deepStrictEqual(yield* read, { one: "a" })
      write("one", "b", "1")
      faults.set(controlTopicName("one"), { kind: "loseRequest", then: "close" })
      assert.deepStrictEqual(yield* read, { one: "unavailable" })
      faults.clear()
      fetched.length = 0
      assert.deepStrictEqual([yield* read, fetched], [{ one: "unavailable" }, []])
      yield* Effect.sleep("10 seconds")
      assert.deepStrictEqual(yield* read, { one: "ab" })
    })
)

itVirtual(
  "a flow that was found counts, but that there is none is unknown while control topics may be hidden",
  () =>
    Effect.gen(function*() {
      const { broker, cluster, write } = yield* makeWorld
      const [copy, other] = [broker.createTopic("copy"), broker.createTopic("other")]
      write("one", ...TargetIdRecord.make(["copy", other.id], copy.id))
      const read = readOtherFlows(cluster, { countsHidden: true })
      assert.deepStrictEqual(findWriter(yield* read, other), toKnown(null))
      denyTopics(broker).add(controlTopicName("any-other-flow"))
      const others = yield* read
      assert.deepNestedInclude(findWriter(others, copy), { "value.flow": "one" })
      assert.deepNestedInclude(findReader(others, other.id), { "value.flow": "one" })
      assert.deepStrictEqual([findWriter(others, other).isKnown, findReader(others, copy.id).isKnown], [false, false])
    })
)

itVirtual(
  "a record is gone after a long denial, although compaction has removed its tombstone meanwhile",
  () =>
    Effect.gen(function*() {
      const { broker, faults, read, write } = yield* makeWorld
      write("one", "a", "1")
      yield* read
      write("one", "a", null)
      write("one", "b", "1")
      const response = { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] }
      faults.set(controlTopicName("one"), { kind: "answer", response })
      for (let minute = 0; minute < 10; minute++) {
        assert.deepStrictEqual(yield* read, { one: "denied" })
        yield* Effect.sleep("1 minute")
      }
      broker.punchHole(controlTopicName("one"), 0, 0, 1)
      faults.clear()
      assert.deepStrictEqual(yield* read, { one: "b" })
    })
)

itVirtual.each([["reader", 0], ["admin", 1]] as const)(
  "a new client as %s reads a shared topic %i more times, and inherits no failure",
  ([role, count]) =>
    shareControlTopics(Effect.gen(function*() {
      const { broker, faults, fetched, read, write } = yield* makeWorld
      write("one", "a", "1")
      yield* read
      write("two", "b", "1")
      faults.set(controlTopicName("two"), { kind: "loseRequest", then: "close" })
      assert.deepStrictEqual(yield* read, { one: "a", two: "unavailable" })
      faults.clear()
      fetched.length = 0
      const next = yield* broker.cluster("next")
      yield* keepControlTopics(next, role)
      assert.deepStrictEqual((yield* readControlTopics(next)).unread, [])
      assert.lengthOf(fetched.filter((name) => name === controlTopicName("one")), count)
    }))
)
