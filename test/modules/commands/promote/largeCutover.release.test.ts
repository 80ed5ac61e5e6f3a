/** A cutover saves requests, and still finds what has changed in a partition or group while it waited. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { promoteService } from "../../../../src/commands/promote/promote.ts"
import { openFlow } from "../../../../src/commands/session/offsets/openFlow.ts"
import { SMALL_FETCH_BYTES } from "../../../../src/commands/verify/smallFetches.ts"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { listLogs } from "../../../../src/integrity/truncation/intactLogs.ts"
import { describeGroups } from "../../../../src/kafka/wire/messages/describeGroups.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import type { RequestOf } from "../../../../src/kafka/wire/protocol/schema.ts"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import type { Passing } from "../../../kit/embedded/faults.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"

const DESCRIBE_ONLY = 1 << 8
const WAIT = { flow: null, topics: null, force: false, dryRun: false, waitMs: 170_000 }

/** Each topic has three mirrored records, and a synced group that has read the first. */
const makeWorld = Effect.fnUntraced(function*(count: number, { isStopped = false } = {}) {
  const world = yield* makeLifecycleWorld({ topics: ["t[0-9]+"], "group.protocol": "consumer" })
  const topics = Array.from({ length: count }, (_, n) => `t${n}`)
  for (const topic of topics) {
    world.east.createTopic(topic)
    world.append(topic, 0, "a", "b", "c")
    yield* hasRead(world, `of-${topic}`, topic, 1)
  }
  const mirror = Effect.andThen(
    world.run,
    world.until("the groups", () => topics.every((topic) => onTarget(world, `of-${topic}`, topic) === 1))
  )
  yield* isStopped ? Effect.scoped(mirror) : mirror
  /** Runs `promote --wait`, and calls `act` when it first announces the step. */
  const promoteWith = (step: string, act: () => void) => {
    let hasActed = false
    return promoteService(world.loaded, WAIT, (line) => {
      if (hasActed || !line.includes(step)) return
      hasActed = true
      act()
    })
  }
  return { ...world, promoteWith }
})

type World = Effect.Success<ReturnType<typeof makeWorld>>

const isComparing = ({ apiName, purpose }: Passing): boolean => apiName === "Fetch" && purpose.startsWith("verify-")

const listFetchedIds = ({ request }: Passing): ReadonlyArray<string> =>
  (request as RequestOf<typeof fetch>).topics.map(({ topicId }) => topicId!)

itVirtual("compares only the partitions that have changed while it waited", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(4)
    const fetched = new Set<string>()
    const { flows: [flow], ok } = yield* world.promoteWith("waiting for the clients", () => {
      world.append("t2", 0, "d")
      world.west.faults((request) => {
        if (isComparing(request)) { for (const id of listFetchedIds(request)) fetched.add(id) }
        return null
      })
    })
    assert.isTrue(ok)
    assert.deepStrictEqual([...fetched], [world.west.state.topics.get("t2")!.id])
    const totals = flow!.verified!.partitions.map(({ earlier, source }) => (earlier?.records ?? 0) + source.records)
    assert.deepStrictEqual(totals, [3, 3, 4, 3])
  }))

itVirtual(
  "reads a copy that has had a foreign config in full only while the clients run",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(1)
      world.west.configure("topic", "t0", { "cleanup.policy": "compact" })
      yield* Effect.sleep("11 minutes")
      let fullReads = 0
      // A dry run stores no result, so the change counts as not compared throughout.
      const { ok } = yield* promoteService(world.loaded, { ...WAIT, dryRun: true }, (line) => {
        if (!line.includes("waiting for the clients") || line.includes("still")) return
        world.append("t0", 0, "d")
        world.west.faults((one) => {
          const first = isComparing(one) ? one.request.topics[0].partitions[0] : undefined
          if (first?.fetchOffset === 0 && first.partitionMaxBytes > SMALL_FETCH_BYTES) fullReads++
          return null
        })
      })
      assert.isTrue(ok)
      assert.strictEqual(fullReads, 0)
    })
)

const openLogCheck = ({ loaded }: World) =>
  Effect.map(openFlow(loaded, loaded.flows[0]!), ({ findIntact, topics }) => findIntact(listLogs(topics)))

const PROOF_ENDS: ReadonlyArray<readonly [name: string, change: (world: World) => void, checked: number]> = [
  ["nothing", () => {}, 0],
  ["an election", ({ east }) => [-1, 1].forEach((leader) => east.moveLeader("t2", 0, leader)), 1],
  ["lost connections", ({ east }) => east.driver.engine.closeAll(() => true, "reset", 0), 4]
]

for (const [name, change, checked] of PROOF_ENDS) {
  itVirtual(`looks for the last batches of ${checked} source logs again after ${name}`, () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(4, { isStopped: true })
      const findIntact = yield* openLogCheck(world)
      assert.strictEqual((yield* findIntact).size, 4)
      change(world)
      const topics = new Set<string>()
      world.east.faults(({ apiName, request }) => {
        for (const { name: topic, partitions } of apiName === "ListOffsets" ? request.topics : []) {
          if (partitions[0].timestamp > 0) topics.add(topic)
        }
        return null
      })
      assert.strictEqual((yield* findIntact).size, 4)
      assert.strictEqual(topics.size, checked)
    }))
}

itVirtual(
  "does not trust an earlier check of a log that was restored with the same epoch and end",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(4, { isStopped: true })
      const backup = world.east.backUp()
      world.append("t2", 0, "d")
      yield* world.catchUp
      const findIntact = yield* openLogCheck(world)
      assert.strictEqual((yield* findIntact).size, 4)
      world.east.restore(backup)
      world.append("t2", 0, "other")
      assert.sameMembers([...yield* findIntact], ["t0-0", "t1-0", "t3-0"])
    })
)

itVirtual("compares small partitions without a request for each", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(100)
    const requests: Array<Passing> = []
    world.west.faults((request) => {
      requests.push(request)
      return null
    })
    // The second comparison continues from the first.
    for (const _ of [1, 2]) {
      requests.length = 0
      const { ok, text } = yield* world.promote()
      assert.isTrue(ok, text)
      assert.isAbove(requests.filter(isComparing).length, 0)
      assert.isBelow(requests.filter(isComparing).length, 25)
      yield* world.command("resume")
    }
  }))

itVirtual(
  "fetches a partition alone if its batch is too large to share a Fetch, or that has failed",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(4)
      world.append("t2", 0, "x".repeat(100_000))
      let fetches = 0
      world.west.faults((one) => isComparing(one) && fetches++ === 0 ? { kind: "loseAnswer", then: "close" } : null)
      const { flows: [flow], ok } = yield* world.promote()
      assert.isTrue(ok)
      assert.deepStrictEqual(flow?.verified?.partitions.map(({ source }) => source.records), [3, 3, 4, 3])
    })
)

itVirtual(
  "lets a slow early comparison finish only the partitions that it has begun, and continues from there",
  () =>
    Effect.gen(function*() {
      const count = 100
      const world = yield* makeWorld(count)
      let isWaiting = false
      const fetched = { early: new Set<string>(), final: new Set<string>() }
      world.west.faults((request) => {
        if (!isComparing(request)) return null
        if (isWaiting || fetched.early.size > 0) {
          for (const id of listFetchedIds(request)) fetched[isWaiting ? "early" : "final"].add(id)
        }
        return isWaiting ? { kind: "delay", requestMs: 0, responseMs: 1_500 } : null
      })
      const { flows: [flow], ok } = yield* promoteService(world.loaded, WAIT, (line) => {
        const wasWaiting = isWaiting
        isWaiting = line.includes("waiting for the clients")
        if (!isWaiting || wasWaiting) return
        for (let n = 0; n < count; n++) world.append(`t${n}`, 0, "d")
      })
      assert.isTrue(ok)
      const partitions = flow!.verified!.partitions
      assert.lengthOf(partitions, count)
      assert.isTrue(partitions.every(({ earlier, source }) => earlier?.records === 3 && source.records === 1))
      assert.isAbove(fetched.early.size, 0)
      assert.isAbove(fetched.final.size, 0)
      assert.strictEqual(fetched.early.size + fetched.final.size, count)
    })
)

const MAP = offsetsTopicName("flow")

itVirtual.each([false, true])(
  "reads the whole offset map again only if it has a new leader epoch (%s)",
  (hasElection) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(4)
      // A comparison needs the map only for a log that has lost its first records.
      world.east.deleteRecords("t3", 0, 1)
      let readsFromStart = 0
      const { ok } = yield* world.promoteWith("waiting for the clients", () => {
        world.append("t2", 0, "d")
        world.west.deleteRecords("t3", 0, 1)
        for (const leader of hasElection ? [-1, 1] : []) world.west.moveLeader(MAP, 0, leader)
        world.west.control(fetch, ({ purpose, request }) => {
          const [topic] = (request as RequestOf<typeof fetch>).topics
          if (purpose === "offsets" && topic?.partitions[0]?.fetchOffset === 0) readsFromStart++
          return null
        })
      })
      assert.isTrue(ok)
      assert.strictEqual(readsFromStart, hasElection ? 3 : 0)
      assert.deepStrictEqual(world.unread("of-t2", "t2"), ["b", "c", "d"])
      // A cut from an outdated map would precede the last copy, which resume would refuse as a client's record.
      yield* world.command("resume")
    })
)

itVirtual("reads no control topic from its start once the clients may stop", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(4, { isStopped: true })
    const purposes: Array<string> = []
    const { ok } = yield* world.promoteWith("waiting for the clients", () => {
      const { id } = world.west.state.topics.get(controlTopicName("flow"))!
      world.west.control(fetch, ({ purpose, request }) => {
        const [topic] = (request as RequestOf<typeof fetch>).topics
        if (topic?.topicId === id && topic.partitions[0]?.fetchOffset === 0) purposes.push(purpose)
        return null
      })
    })
    assert.isTrue(ok)
    assert.deepStrictEqual(purposes, [])
  }))

const denyGroup = ({ west }: World) =>
  editResponses(west, describeGroups, ({ groups }) => ({
    groups: groups.map((one) => one.groupId === "of-t2" ? { ...one, authorizedOperations: DESCRIBE_ONLY } : one)
  }))

const denyTopic = ({ west }: World) =>
  editResponses(west, metadata, (response) => ({
    ...response,
    topics: response.topics.map((one) => one.name === "t2" ? { ...one, topicAuthorizedOperations: DESCRIBE_ONLY } : one)
  }))

const compactCopy = ({ west }: World) => {
  west.configure("topic", "t2", { "cleanup.policy": "compact" })
  west.punchHole("t2", 0, 0, 2)
}

const replaceLeader = ({ west }: World) => {
  west.punchHole("t2", 0, 0, 2)
  for (const leader of [-1, 1]) west.moveLeader("t2", 0, leader)
}

const CHANGES: ReadonlyArray<readonly [name: string, change: (world: World) => void, code: string, subject: string]> = [
  ["a foreign record", ({ west }) => west.append("t2", 0, [{ value: "foreign" }]), "differences", "t2"],
  ["a compacted copy", compactCopy, "differences", "t2"],
  ["a copy with a gap and a new leader", replaceLeader, "differences", "t2"],
  ["a deleted copy", ({ west }) => west.deleteRecords("t2", 0, 2), "copies-deleted", "t2"],
  ["a denied group", denyGroup, "group-not-movable", "of-t2"],
  ["a denied topic", denyTopic, "group-not-movable", "of-t2"]
]

for (const step of ["waiting for the clients", "checking that the clients"]) {
  for (const [name, change, code, subject] of CHANGES) {
    itVirtual(`refuses ${name} that appears at the step "${step}"`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(4)
        const { flows: [flow] } = yield* world.promoteWith(step, () => change(world))
        assert.deepInclude(flow, { promoted: false, groupsMoved: false })
        const found = flow?.findingDetails.filter((one) => one.code === code).map((one) => one.subject.name)
        assert.deepStrictEqual(found, [subject])
      }))
  }
}
