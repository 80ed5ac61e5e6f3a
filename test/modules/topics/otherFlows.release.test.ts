/** A flow among the flows of other files, whose control topics may be slow, denied or left behind. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { metadata } from "../../../src/kafka/wire/messages/metadata.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../commands/recoveryWorld.ts"
import { denyTopics } from "../../kit/embedded/denyTopics.ts"
import type { Fault } from "../../kit/embedded/faults.ts"
import { editResponses } from "../../kit/embedded/intercept.ts"
import { inVirtualTime, itVirtual } from "../../kit/virtualTime.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"

const named = (name: string, settings = {}) => ({ name, "group.id": `onceover-${name}`, ...settings })
const controlTopic = (flow: string) => `__onceover_control_${flow}`

const DENIED: Fault = { kind: "answer", response: { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] } }
const UNAVAILABLE: Fault = { kind: "loseRequest", then: "close" }
const SLOW: Fault = { kind: "delay", requestMs: 0, responseMs: 8_000 }

/** The fault hits the fetches of every flow but the topic's own. Returns the function that ends it. */
const disturbReaders = (cluster: World["west"], flow: string, fault: Fault) => {
  const { id } = cluster.state.topics.get(controlTopic(flow))!
  cluster.faults(({ apiName, purpose, request }) =>
    apiName === "Fetch" && !purpose.startsWith("control-log") && request.topics[0]?.topicId === id ? fault : null
  )
  return () => cluster.faults(() => null)
}

describe("a file with swapped clusters, on a topic that is still empty", () => {
  const makeWorld = Effect.fnUntraced(function*(fault: Fault) {
    const world = yield* makeRecoveryWorld([], named("real", { topics: ["quotes"] }))
    world.east.createTopic("quotes")
    yield* world.start
    yield* world.until(() => world.west.has("quotes"))
    const end = disturbReaders(world.west, "real", fault)
    yield* world.configure(named("swapped", { source: "west", target: "east" }))
    return { ...world, end }
  })

  const assertMirroredOnce = Effect.fnUntraced(function*({ east, until, west }: World, letter: string) {
    const expected = east.read("quotes") + letter
    east.write("quotes", letter)
    yield* until(() => west.read("quotes") === expected)
    yield* Effect.sleep("10 seconds")
    assert.deepStrictEqual([east.read("quotes"), west.read("quotes")], [expected, expected])
  })

  itVirtual("fails check if the real flow's control topic is only slow", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(SLOW)
      const { flows: [{ runFindings }] } = yield* world.run("check", 1)
      assert.include(listCodes({ findings: runFindings }), "target-in-use")
    }))

  it.each([["unavailable", UNAVAILABLE], ["denied", DENIED]] as const)(
    "takes nothing from the real flow while that one's control topic is %s",
    (_, fault) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeWorld(fault)
        const { flows: [{ runFindings }] } = yield* world.run("check", 1)
        assert.include(runFindings.map(({ message }) => message).join(), controlTopic("real"))
        const { status } = yield* world.start
        yield* Effect.sleep("70 seconds")
        assert.include(JSON.stringify(yield* status), controlTopic("real"))
        yield* assertMirroredOnce(world, "x")
        world.end()
        yield* Effect.sleep("40 seconds")
        yield* assertMirroredOnce(world, "y")
      }))
  )
})

itVirtual(
  "the deletion of a damaged copy is advised only while every other control topic can be read",
  () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["fees"], named("other", { topics: ["fees"] }))
      yield* world.catchUp
      yield* world.configure(named("own", { topics: ["orders"] }))
      yield* world.catchUp
      world.west.expireBefore("orders", "b")
      const advisesDeletion = Effect.map(
        world.run("check"),
        ({ find }) => find("copies-deleted", "orders").remedies.some(({ text }) => text.includes("delete orders"))
      )
      assert.isTrue(yield* advisesDeletion)
      for (const fault of [UNAVAILABLE, DENIED]) {
        disturbReaders(world.west, "other", fault)
        assert.isFalse(yield* advisesDeletion)
      }
    })
)

describe("a flow that may not read other control topics", () => {
  const denyRead = ({ west }: World) => {
    disturbReaders(west, "other", DENIED)
    editResponses(west, metadata, (response) => ({
      ...response,
      topics: response.topics.map((topic) =>
        topic.name === controlTopic("other") ? { ...topic, topicAuthorizedOperations: 1 << 8 } : topic
      )
    }))
  }
  const denyDescribe = ({ west }: World) => {
    const denied = denyTopics(west)
    for (const flow of ["other", "any-other-flow"]) denied.add(controlTopic(flow))
  }

  itVirtual("is told which ACL gets it the steps that replace a damaged copy", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.catchUp
      world.west.expireBefore("orders", "b")
      const denied = denyTopics(world.west).add(controlTopic("any-other-flow"))
      const readAdvice = Effect.map(
        world.run("check"),
        ({ find }) => find("copies-deleted", "orders").remedies.map(({ text }) => text).join("\n")
      )
      const advice = yield* readAdvice
      assert.include(advice, "lacks READ on the topics __onceover_control_* on \"west\"")
      assert.notInclude(advice, "delete orders")
      denied.clear()
      assert.include(yield* readAdvice, "delete orders")
    }))

  itVirtual("gets the usual findings about a late topic, but no advice to delete it", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["fees"], named("other", { topics: ["fees"] }))
      const { east, run, until, west } = world
      yield* world.catchUp
      yield* world.configure(named("own", { topics: ["orders", "twice", "missed"] }))
      yield* world.start
      yield* until(() => west.read("orders") === "abc" && west.unread("app", "orders") === "")
      yield* run("promote --force")
      west.write("twice", "w")
      for (const topic of ["twice", "missed"]) east.write(topic, "e")
      yield* until(() => west.has("missed"))
      denyRead(world)
      const reversal = yield* run("reverse --allow topic-stranded --allow topic-on-both-sides")
      const failback = yield* run("promote --to east --allow topic-on-both-sides")
      assert.strictEqual(failback.find("standby-only-topic", "missed").severity, "note")
      for (const { find } of [reversal, failback]) {
        const advice = find("topic-on-both-sides", "twice").remedies.map(({ text }) => text).join("\n")
        assert.include(advice, controlTopic("other"))
        assert.notInclude(advice, "delete twice")
      }
    }))

  it.each([["READ", denyRead], ["DESCRIBE", denyDescribe], ["nothing", null]] as const)(
    "mirrors, moves and returns without a further step, and says once what it cannot check (it lacks %s)",
    (_, deny) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["fees"], named("other", { topics: ["fees"] }))
        const { east, log, run, until, west } = world
        yield* world.catchUp
        deny?.(world)
        west.createTopic("orders")
        yield* world.configure(named("own", { topics: ["orders"] }))
        const { flows: [{ runFindings }] } = yield* run("check")
        assert.strictEqual(listCodes({ findings: runFindings }).includes("other-flows-not-checked"), deny !== null)
        const awaitVerdict = yield* watchVerdict(world)
        yield* until(() => west.read("orders") === "abc")
        assert.notInclude(JSON.stringify(yield* awaitVerdict(true)), "__onceover_control_*")
        yield* Effect.sleep("30 seconds")
        assert.lengthOf(log.filter((line) => line.includes("__onceover_control_*")), deny === null ? 0 : 1)
        yield* run("promote")
        yield* run("reverse")
        west.write("orders", "d")
        yield* until(() => east.read("orders") === "abcd")
      }))
  )
})

describe("a flow whose source was replaced by an empty cluster", () => {
  /** The old flow has mirrored a, b and c. A new one has moved them to the new east, whose clients have added d. */
  const makeWorld = Effect.fnUntraced(function*(isPromoted: boolean) {
    const world = yield* makeRecoveryWorld([], named("old"))
    const { east, run, until } = world
    yield* world.catchUp
    if (isPromoted) yield* run("promote --force")
    east.remove("orders")
    east.state.groups.clear()
    east.state.shareGroups.clear()
    Object.assign(east.state, { clusterId: "recovery-rebuilt" })
    yield* world.configure(NEW)
    yield* world.start
    yield* until(() => east.read("orders") === "abc")
    yield* run("promote")
    east.write("orders", "d")
    return world
  })
  const NEW = named("new", { source: "west", target: "east" })
  const OLD = named("old", { source: "east", target: "west" })

  itVirtual(
    "does not keep the new flow from reverse, and retires without stranded records",
    () =>
      Effect.gen(function*() {
        const { configure, run, until, west } = yield* makeWorld(true)
        yield* run("reverse")
        yield* until(() => west.read("orders") === "abcd")
        yield* configure(OLD)
        // The address could also be a wrong one, and the earlier cluster may have stranded records.
        assert.isFalse((yield* run("retire --yes", 1)).json.deleted)
        const { json } = yield* run("retire --yes --force")
        assert.notInclude(listCodes({ findings: json.findingDetails }), "records-past-cut")
        assert.isFalse(west.has(controlTopic("old")))
      })
  )

  itVirtual(
    "must be retired first if it has not promoted the topic, and reverse says so",
    () =>
      Effect.gen(function*() {
        const { configure, run, until, west } = yield* makeWorld(false)
        const { remedies } = (yield* run("reverse", 1)).find("topic-irreversible", "orders")
        assert.match(remedies[0]!.text, /flow old .* retire .*--force/)
        yield* configure(OLD)
        yield* run("retire --yes --force")
        yield* configure(NEW)
        yield* run("reverse")
        yield* until(() => west.read("orders") === "abcd")
      })
  )
})

itVirtual("one file with the provenance header mirrors a new topic both ways", () =>
  Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { "provenance.header.enabled": true })
    const { east, until, west } = world
    yield* world.addOppositeFlow
    yield* world.start
    west.write("bids", "p")
    yield* until(() => east.read("bids") === "p" && west.read("orders") === "abc")
    east.write("bids", "q")
    west.write("orders", "d")
    yield* until(() => west.read("bids") === "pq" && east.read("orders") === "abcd")
    yield* Effect.sleep("10 seconds")
    assert.deepStrictEqual([east.read("bids"), west.read("orders")], ["pq", "abcd"])
  }))

itVirtual(
  "a start beside 20 other flows opens no connection for each, and fetches each control topic once",
  () =>
    Effect.gen(function*() {
      const names = Array.from({ length: 20 }, (_, n) => `n${n}`)
      const world = yield* makeRecoveryWorld()
      const { east, west } = world
      // The others have the control records of two flows that have run, one in each direction.
      for (const [n, [source, target]] of ([["east", "west"], ["west", "east"]] as const).entries()) {
        const name = names[n]!
        world[source].write(name, "a")
        yield* world.configure(named(name, { source, target, topics: [name] }))
        yield* world.catchUp
        const { batches } = world[target].state.topics.get(controlTopic(name))!.partitions[0]!.log
        const records = batches.flatMap(({ view }) => decodeRecords(view))
          .map(({ key, value }) => ({ key: String(key), value: value?.toString() ?? null }))
        for (const other of names.filter((_, index) => index > 1 && index % 2 === n)) {
          world[target].createTopic(controlTopic(other))
          world[target].append(controlTopic(other), 0, records)
        }
      }
      west.createTopic("orders")
      yield* world.configure(named("own", { source: "east", target: "west", topics: ["orders"] }))
      const count = { connections: 0, requests: 0, fetches: 0 }
      for (const cluster of [east, west]) {
        const { engine } = cluster.driver
        const connect = engine.connect.bind(engine)
        engine.connect = (...args) => (count.connections++, connect(...args))
        const ids = new Set(names.map((name) => cluster.state.topics.get(controlTopic(name))?.id))
        cluster.faults(({ apiName, request }) => {
          count.requests++
          if (apiName === "Fetch" && ids.has(request.topics[0]?.topicId)) count.fetches++
          return null
        })
      }
      yield* world.catchUp
      assert.strictEqual(west.read("orders"), "abc")
      assert.strictEqual(count.fetches, names.length)
      assert.isBelow(count.connections, 25)
      assert.isBelow(count.requests, 550)
    })
)
