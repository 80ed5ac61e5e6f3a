/** A cutover saves requests, and still checks every partition and group after the clients have stopped. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { promoteService } from "../../../src/commands/promote/promote.ts"
import { describeGroups } from "../../../src/kafka/wire/messages/describeGroups.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import type { RequestOf } from "../../../src/kafka/wire/protocol/schema.ts"
import { offsetsTopicName } from "../../../src/offsets/map/offsetsTopic.ts"
import { metadata } from "../../../src/kafka/wire/messages/metadata.ts"
import type { Passing } from "../../kit/embedded/faults.ts"
import { editResponses } from "../../kit/embedded/intercept.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "./world.ts"

const DESCRIBE_ONLY = 1 << 8
const WAIT = { flow: null, topics: null, force: false, dryRun: false, waitMs: 170_000 }

/** Each topic has three mirrored records, and a synced group that has read the first. */
const makeWorld = Effect.fnUntraced(function*(count: number) {
  const world = yield* makeLifecycleWorld({ topics: ["t[0-9]+"], "group.protocol": "consumer" })
  const topics = Array.from({ length: count }, (_, n) => `t${n}`)
  for (const topic of topics) {
    world.east.createTopic(topic)
    world.append(topic, 0, "a", "b", "c")
    yield* hasRead(world, `of-${topic}`, topic, 1)
  }
  yield* world.run
  yield* world.until("the groups", () => topics.every((topic) => onTarget(world, `of-${topic}`, topic) === 1))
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
      world.west.faults((request) =>
        isWaiting && isComparing(request) ? { kind: "delay", requestMs: 0, responseMs: 1_500 } : null
      )
      const { flows: [flow], ok } = yield* promoteService(world.loaded, WAIT, (line) => {
        const wasWaiting = isWaiting
        isWaiting = line.includes("waiting for the clients")
        if (!isWaiting || wasWaiting) return
        for (let n = 0; n < count; n++) world.append(`t${n}`, 0, "d")
      })
      assert.isTrue(ok)
      const partitions = flow!.verified!.partitions
      assert.lengthOf(partitions, count)
      const counts = partitions.map(({ earlier, source }) => `${earlier?.records} early, ${source.records} final`)
      assert.sameMembers([...new Set(counts)], ["4 early, 0 final", "3 early, 1 final"])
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

const denyGroup = ({ west }: World) =>
  editResponses(west, describeGroups, ({ groups }) => ({
    groups: groups.map((one) => one.groupId === "of-t2" ? { ...one, authorizedOperations: DESCRIBE_ONLY } : one)
  }))

const denyTopic = ({ west }: World) =>
  editResponses(west, metadata, (response) => ({
    ...response,
    topics: response.topics.map((one) => one.name === "t2" ? { ...one, topicAuthorizedOperations: DESCRIBE_ONLY } : one)
  }))

const CHANGES: ReadonlyArray<readonly [name: string, change: (world: World) => void, code: string, subject: string]> = [
  ["a foreign record", ({ west }) => west.append("t2", 0, [{ value: "foreign" }]), "differences", "t2"],
  ["a compacted copy", ({ west }) => west.punchHole("t2", 0, 0, 2), "differences", "t2"],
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
