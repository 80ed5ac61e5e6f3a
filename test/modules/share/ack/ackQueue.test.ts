import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { AckQueue, type AckResult, makeTicket, completeTicketIfDone } from "../../../../src/share/ack/ackQueue.ts"
import { Hold } from "../../../../src/share/acquiredRecords.ts"
import * as Code from "../../../../src/kafka/wire/protocol/errorCodes.ts"

const hold = (partition = 0): Hold =>
  new Hold({
    topic: "t",
    topicId: "id",
    partition,
    ranges: [{ first: 0, last: 99, deliveryCount: 1 }],
    records: Buffer.alloc(0),
    broker: 1,
    requestedAtMs: 0,
    acquiredAtMs: 0,
    lockTimeoutMs: 10_000,
    generation: 0,
    lease: null
  })

/** Acknowledges a range. The results are filled in as responses arrive. */
const acknowledge = (
  queue: AckQueue,
  of: Hold,
  first: number,
  last: number
): { results: ReadonlyArray<AckResult> | null } => {
  const told: { results: ReadonlyArray<AckResult> | null } = { results: null }
  const ticket = makeTicket((results) => told.results = results)
  queue.push(of, of.take([{ first, last, type: "accept" }]).taken, ticket)
  completeTicketIfDone(ticket)
  return told
}

describe("the acknowledgement queue", () => {
  it("drops a queued release of redelivered offsets, which would release their new lock", () => {
    const [queue, earlier, redelivered] = [new AckQueue(), hold(), hold()]
    let results: ReadonlyArray<AckResult> = []
    const parts = [{ first: 0, last: 9, type: "release" }, { first: 10, last: 19, type: "accept" }] as const
    queue.push(earlier, earlier.take(parts).taken, makeTicket((reported) => results = reported))
    redelivered.take([{ first: 0, last: 4, type: "accept" }])
    queue.supersede(redelivered)
    while (!queue.isEmpty) {
      for (const units of queue.next().values()) queue.applyResult(units, "ShareAcknowledge", Code.NONE, null)
    }
    const listRanges = (isLost: boolean) =>
      results.filter(({ outcome }) => (outcome === "lost") === isLost).map(({ first, last }) => [first, last])
    assert.deepStrictEqual(listRanges(true), [[5, 9]])
    assert.sameDeepMembers(listRanges(false), [[0, 4], [10, 19]])
  })

  it("a lost lock fails only its own range, however many ranges share the request", async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(fc.integer({ min: 0, max: 99 }), { maxLength: 8 }),
        fc.integer({ min: 1, max: 25 }),
        (lost, length) => {
          const queue = new AckQueue()
          const held = hold()
          const told = []
          for (let first = 0; first < 100; first += length) {
            const last = Math.min(99, first + length - 1)
            told.push({ first, last, outcome: acknowledge(queue, held, first, last) })
          }
          let requests = 0
          while (!queue.isEmpty) {
            // All of a partition's ranges in a request are applied, or none.
            for (const units of queue.next().values()) {
              const refused = units.some((u) => lost.some((o) => o >= u.part.first && o <= u.part.last))
              queue.applyResult(units, "ShareAcknowledge", refused ? Code.INVALID_RECORD_STATE : Code.NONE, null)
            }
            assert.isBelow(++requests, 500)
          }
          for (const { first, last, outcome } of told) {
            const gone = lost.some((o) => o >= first && o <= last)
            assert.deepStrictEqual(outcome.results?.map((r) => r.outcome), [gone ? "refused" : "done"])
          }
          assert.strictEqual(held.taken, 0)
        }
      )
    )
  })

  it("partitions share a request and get independent results", () => {
    const queue = new AckQueue()
    const [a, b] = [acknowledge(queue, hold(0), 0, 9), acknowledge(queue, hold(1), 0, 9)]
    const batches = queue.next()
    assert.strictEqual(batches.size, 2)
    for (const [key, units] of batches) {
      queue.applyResult(units, "ShareAcknowledge", key === "id:0" ? Code.TOPIC_AUTHORIZATION_FAILED : Code.NONE, null)
    }
    assert.deepStrictEqual([a.results?.[0]?.outcome, b.results?.[0]?.outcome], ["refused", "done"])
  })

  it("a rejected range whose lock is intact can be acknowledged again", () => {
    const queue = new AckQueue()
    const held = hold()
    const told = acknowledge(queue, held, 0, 9)
    for (const units of queue.next().values()) {
      queue.applyResult(units, "ShareAcknowledge", Code.TOPIC_AUTHORIZATION_FAILED, "no")
    }
    assert.deepStrictEqual(told.results?.map((r) => [r.outcome, r.held, r.error?.code]), [[
      "refused",
      true,
      Code.TOPIC_AUTHORIZATION_FAILED
    ]])
    assert.deepStrictEqual(held.held, [{ first: 0, last: 99 }])
  })

  it("a failed state write is retried, and the range is held again if it keeps failing", () => {
    const queue = new AckQueue()
    const held = hold()
    const told = acknowledge(queue, held, 0, 99)
    let tries = 0
    while (!queue.isEmpty) {
      for (const units of queue.next().values()) {
        tries++
        const said = queue.applyResult(units, "ShareAcknowledge", Code.COORDINATOR_NOT_AVAILABLE, null)
        if (told.results === null) assert.strictEqual(said, "again")
      }
    }
    assert.isAbove(tries, 1)
    assert.deepStrictEqual(told.results?.map((r) => [r.outcome, r.held]), [["refused", true]])
  })

  it("a leader change fails the acknowledgement permanently and is reported for the whole partition", () => {
    const queue = new AckQueue()
    const held = hold()
    const told = acknowledge(queue, held, 0, 9)
    for (const units of queue.next().values()) {
      assert.strictEqual(queue.applyResult(units, "ShareFetch", Code.NOT_LEADER_OR_FOLLOWER, null), "moved")
    }
    assert.deepStrictEqual(told.results?.map((r) => [r.outcome, r.held]), [["refused", false]])
    assert.isTrue(held.lost)
  })

  it("ranges without a response are unknown, and unsent ranges are lost", () => {
    const queue = new AckQueue()
    const held = hold()
    const sent = acknowledge(queue, held, 0, 9)
    const batches = queue.next()
    const waiting = acknowledge(queue, held, 10, 19)
    queue.resolveWithoutResult(batches, "unknown", "connection lost")
    queue.lose("session lost")
    assert.deepStrictEqual([sent.results?.[0]?.outcome, waiting.results?.[0]?.outcome], ["unknown", "lost"])
    assert.isTrue(queue.isEmpty)
    assert.strictEqual(held.taken, 0)
  })
})
