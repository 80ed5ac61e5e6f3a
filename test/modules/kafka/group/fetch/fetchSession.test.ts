/** Incremental fetch requests (KIP-227) and the session state they produce on the broker. */
import { assert, describe, it } from "vitest"
import * as fc from "fast-check"
import {
  type RequestedPartition,
  FetchSession,
  type SessionPart
} from "../../../../../src/kafka/group/fetch/fetchSession.ts"
import { newPartition, type ConsumedPartition } from "../../../../../src/kafka/group/partitionState.ts"

const IDS = ["AAAAAAAAAAAAAAAAAAAAAQ", "AAAAAAAAAAAAAAAAAAAAAg", "AAAAAAAAAAAAAAAAAAAAAw"] as const

const partition = (n: number, position = 0): ConsumedPartition => {
  const state = newPartition({ topic: `t${n % 2}`, partition: n >> 1 }, 1)
  state.topicId = IDS[n % 2] as string
  state.position = position
  return state
}
const asking = (states: ReadonlyArray<ConsumedPartition>): ReadonlyArray<RequestedPartition> =>
  states.map((state) => ({ state, token: state.token }))

/** The broker's side of the session: the fetch offset of each partition. */
class Broker {
  #held = new Map<string, string>()
  #id = 0
  #epoch = 0
  #last = 0

  /** Returns null if the broker rejects the request. */
  takes(request: SessionPart): ReadonlyArray<string> | null {
    if (request.sessionEpoch === 0) {
      this.#held = new Map()
      this.#id = ++this.#last
      this.#epoch = 0
    } else if (request.sessionId !== this.#id || request.sessionEpoch !== this.#epoch) return null
    this.#epoch++
    for (const { partitions, topicId } of request.forgottenTopicsData ?? []) {
      for (const at of partitions) assert.isTrue(this.#held.delete(`${topicId}-${at}`), "forgets what it never had")
    }
    for (const { partitions, topicId } of request.topics) {
      for (const { currentLeaderEpoch, fetchOffset, partition: at } of partitions) {
        this.#held.set(`${topicId}-${at}`, `${fetchOffset}/${currentLeaderEpoch}`)
      }
    }
    return [...this.#held].map(([key, at]) => `${key}@${at}`).toSorted()
  }

  get id(): number {
    return this.#id
  }
  restart(): void {
    this.#id = -1
  }
}

const wanted = (states: ReadonlyArray<ConsumedPartition>): ReadonlyArray<string> =>
  states.map((state) => `${state.topicId}-${state.partition}@${state.position}/${state.leaderEpoch}`).toSorted()

describe("a fetch session", () => {
  it("lists only changed partitions after the first request, and matches responses by topic name or id", () => {
    const session = new FetchSession(1_000)
    const states = [0, 1, 2, 3].map((n) => partition(n))
    assert.lengthOf(session.request(asking(states)).topics.flatMap(({ partitions }) => partitions), 4)
    assert.isTrue(session.onResponse({ errorCode: 0, sessionId: 7 }))
    const [first, second] = states as [ConsumedPartition, ConsumedPartition]
    first.position = 5
    assert.deepStrictEqual(session.request(asking(states.slice(0, 3))), {
      sessionId: 7,
      sessionEpoch: 1,
      topics: [{
        topic: "t0",
        topicId: IDS[0],
        partitions: [{ partition: 0, currentLeaderEpoch: first.leaderEpoch, fetchOffset: 5, partitionMaxBytes: 1_000 }]
      }],
      forgottenTopicsData: [{ topic: "t1", topicId: IDS[1], partitions: [1] }]
    })
    assert.strictEqual(session.findRequested("t1", "", 0)?.state, second)
    assert.strictEqual(session.findRequested("", IDS[1], 0)?.state, second)
    assert.isNull(session.findRequested("", IDS[1], 1))
    assert.isNull(session.findRequested("", IDS[2], 0))
  })

  it("lists partitions in fetch order and groups adjacent ones by topic", () => {
    const states = [0, 1, 2, 3].map((n) => partition(n))
    for (const [n, state] of states.entries()) state.fetchOrder = [0, 1, 3, 2][n] as number
    const { topics } = new FetchSession(1_000).request(asking(states))
    assert.deepStrictEqual(
      topics.map(({ partitions, topic }) => [topic, partitions.map((part) => part.partition)]),
      [["t0", [0]], ["t1", [0, 1]], ["t0", [1]]]
    )
  })

  it("sends full requests to a broker without sessions", () => {
    const session = new FetchSession(1_000)
    const states = [partition(0), partition(1)]
    for (let n = 0; n < 3; n++) {
      const { sessionEpoch, topics } = session.request(asking(states))
      assert.deepStrictEqual([sessionEpoch, topics.length], [0, 2])
      assert.isTrue(session.onResponse({ errorCode: 0, sessionId: 0 }))
    }
  })

  it("reports a lost session once and then sends a full request", () => {
    const session = new FetchSession(1_000)
    const states = [partition(0)]
    session.request(asking(states))
    session.onResponse({ errorCode: 0, sessionId: 3 })
    session.request(asking(states))
    assert.isFalse(session.onResponse({ errorCode: 70, sessionId: 0 }))
    assert.lengthOf(session.request(asking(states)).topics, 1)
    // On a full request, this code is an ordinary error.
    assert.isTrue(session.onResponse({ errorCode: 70, sessionId: 0 }))
  })

  it("keeps the broker's session equal to the last request through changes, losses and recreated topics", async () => {
    const step = fc.record({
      asked: fc.subarray([0, 1, 2, 3, 4, 5]),
      moved: fc.subarray([0, 1, 2, 3, 4, 5]),
      recreated: fc.constantFrom(null, null, 0, 1),
      fate: fc.constantFrom("answered", "answered", "answered", "lost", "unheard", "restart")
    })
    await fc.assert(fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const session = new FetchSession(1_000)
      const broker = new Broker()
      const states = [0, 1, 2, 3, 4, 5].map((n) => partition(n))
      // The same objects from request to request, as the fetcher gives them.
      const all = asking(states)
      let made = 0
      for (const { recreated, asked, fate, moved } of steps) {
        for (const n of moved) (states[n] as ConsumedPartition).position++
        if (recreated !== null) {
          made++
          for (const n of [recreated, recreated + 2, recreated + 4]) {
            ;(states[n] as ConsumedPartition).topicId = `topic ${made}`
          }
        }
        const now = asked.map((n) => states[n] as ConsumedPartition)
        const request = session.request(asked.map((n) => all[n] as RequestedPartition))
        if (fate === "lost") {
          session.failed()
          continue
        }
        const held = broker.takes(request)
        if (held !== null) assert.deepStrictEqual(held, wanted(now))
        if (fate === "unheard") session.failed()
        else {
          const understood = session.onResponse(
            held === null ? { errorCode: 70, sessionId: 0 } : { errorCode: 0, sessionId: broker.id }
          )
          assert.strictEqual(understood, held !== null)
        }
        if (fate === "restart") broker.restart()
      }
    }))
  })
})
