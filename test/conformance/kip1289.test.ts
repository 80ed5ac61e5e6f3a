/**
 * KIP-1289 on the embedded cluster: its authors' test cases, and what a broker must reject. No released
 * broker implements it, so these cases run here only.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type Embedded, makeEmbedded } from "../kit/embedded/embedded.ts"
import { txnShareAcknowledge } from "../../src/kafka/wire/protocol/kip1289.ts"
import { type Bench, type Identity, makeBench, nameOf } from "./bench.ts"
import { ack, heartbeat, shareGroup, type ShareMember, shareMember } from "./shareBench.ts"

const is = (actual: unknown, expected: unknown) => assert.deepStrictEqual(actual, expected)

interface Given {
  readonly embedded: Embedded
  readonly b: Bench
  readonly out: string
  readonly txn: string
  readonly id: Identity
  readonly m: ShareMember
  /** Stages one acknowledgement. Returns the top-level error code, or else the partition's. */
  readonly stage: (first: number, last: number, type: number, o?: StageOptions) => Effect.Effect<string, unknown>
}
interface StageOptions {
  readonly topicId?: string
  readonly partition?: number
  readonly memberEpoch?: number
  readonly memberId?: string
  readonly txn?: string | null
  readonly id?: Identity
}

const stageWith =
  (b: Bench, m: ShareMember, txn: string, id: Identity): Given["stage"] => (first, last, type, o = {}) =>
    Effect.gen(function*() {
      const partitionIndex = o.partition ?? 0
      const to = yield* b.leaderOf(m.topic, 0)
      const who = o.id ?? id
      const head = {
        transactionalId: o.txn === undefined ? txn : o.txn,
        groupId: m.groupId,
        producerId: who.pid,
        producerEpoch: who.epoch,
        memberId: o.memberId ?? m.memberId,
        memberEpoch: o.memberEpoch ?? m.memberEpoch
      }
      const acknowledgementBatches = [{ firstOffset: first, lastOffset: last, acknowledgeTypes: [type] }]
      const topics = [{ topicId: o.topicId ?? m.topicId, partitions: [{ partitionIndex, acknowledgementBatches }] }]
      const answer = yield* b.cluster.request(to, txnShareAcknowledge, { ...head, topics })
      return nameOf(answer.errorCode || (answer.responses[0]?.partitions[0]?.errorCode ?? 0))
    })

const COUNT = 4

/** A member that holds four records, and a producer with an output in an open transaction. */
const given = (o: { readonly limit?: string; readonly timeoutMs?: number } = {}) =>
  Effect.gen(function*() {
    const embedded = yield* makeEmbedded({ kip1289: true, brokers: 2 })
    const b = makeBench(yield* embedded.cluster("bench"))
    for (const name of ["in", "out"]) embedded.createTopic(name, { replication: 2 })
    for (let n = 0; n < COUNT; n++) embedded.append("in", 0, [{ value: `${n}` }])
    const m = yield* shareMember(
      yield* shareGroup(b, "in", o.limit === undefined ? {} : { "share.delivery.count.limit": o.limit })
    )
    const id = yield* b.initDone("txn", { timeoutMs: o.timeoutMs ?? 60_000 })
    yield* m.take()
    yield* b.sendIn("txn", id, "out", ["output"])
    return { embedded, b, out: "out", txn: "txn", id, m, stage: stageWith(b, m, "txn", id) } satisfies Given
  })

const states = (g: Given) =>
  (g.embedded.sharePartition(g.m.groupId, "in", 0)?.records ?? []).map((r) => `${r.offset} ${r.state} ${r.deliveries}`)
const startOf = (g: Given) => g.embedded.sharePartition(g.m.groupId, "in", 0)!.start
const ended = (g: Given, committed: boolean) =>
  Effect.gen(function*() {
    is((yield* g.b.end(g.txn, g.id, committed)).code, "NONE")
    yield* g.b.settled(g.out)
    g.embedded.releaseMarkers()
  })

const claim = (name: string, run: (g: Given) => Effect.Effect<void, unknown>, o?: Parameters<typeof given>[0]) =>
  it.live(name, () => Effect.scoped(Effect.flatMap(given(o), run)))

describe("KIP-1289", () => {
  claim("a commit accepts", (g) =>
    Effect.gen(function*() {
      is(yield* g.stage(0, 3, ack.accept), "NONE")
      is([startOf(g), states(g)[0]], [0, "0 pending 1"])
      yield* ended(g, true)
      is([startOf(g), states(g)], [4, []])
    }))

  claim(
    "an abort redelivers the records, keeps their delivery count, and aborts the output",
    (g) =>
      Effect.gen(function*() {
        yield* g.stage(0, 3, ack.accept)
        yield* ended(g, false)
        is((yield* g.b.read(g.out, 1)).aborted.length, 1)
        const again = (yield* g.m.take()).ranges
        is([countOf(again), again.every(([, , deliveries]) => deliveries === 2)], [4, true])
      })
  )

  claim("a commit of a REJECT archives", (g) =>
    Effect.gen(function*() {
      is(yield* g.stage(1, 1, ack.reject), "NONE")
      yield* ended(g, true)
      is(states(g), ["0 acquired 1", "1 archived 1", "2 acquired 1", "3 acquired 1"])
    }))

  claim("a commit of a subset leaves the rest acquired", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 1, ack.accept)
      yield* ended(g, true)
      is([startOf(g), states(g)], [2, ["2 acquired 1", "3 acquired 1"]])
    }))

  claim("several calls belong to one transaction, gaps too", (g) =>
    Effect.gen(function*() {
      is(
        [yield* g.stage(0, 0, ack.accept), yield* g.stage(1, 1, ack.gap), yield* g.stage(2, 3, ack.accept)],
        ["NONE", "NONE", "NONE"]
      )
      yield* ended(g, true)
      is(startOf(g), 4)
    }))

  claim(
    "a pending record is not delivered, cannot be acknowledged, and its lock does not expire",
    (g) =>
      Effect.gen(function*() {
        yield* g.stage(0, 3, ack.accept)
        is((yield* (yield* shareMember(g.m)).fetch({})).ranges, [])
        is(yield* g.m.acknowledge([[0, 0, ack.accept]]), "INVALID_RECORD_STATE")
        is((yield* g.m.fetch({ epoch: -1 })).top, "NONE")
        is(states(g)[0], "0 pending 1")
      })
  )

  claim(
    "a release may not be in a transaction",
    (g) => Effect.map(g.stage(0, 0, ack.release), (code) => is(code, "INVALID_REQUEST"))
  )

  claim("records that the member does not hold are rejected", (g) =>
    Effect.gen(function*() {
      yield* g.m.acknowledge([[2, 2, ack.accept]])
      is(
        [yield* g.stage(1, 2, ack.accept), yield* g.stage(9, 9, ack.accept)],
        ["INVALID_RECORD_STATE", "INVALID_RECORD_STATE"]
      )
      is(states(g), ["0 acquired 1", "1 acquired 1", "2 acknowledged 1", "3 acquired 1"])
    }))

  claim("offsets below the start offset are skipped without an error", (g) =>
    Effect.gen(function*() {
      yield* g.m.acknowledge([[0, 1, ack.accept]])
      is([yield* g.stage(0, 0, ack.accept), yield* g.stage(1, 2, ack.accept)], ["NONE", "NONE"])
      is(states(g), ["2 pending 1", "3 acquired 1"])
    }))

  claim("a pending acknowledgement may be repeated, but not changed", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 1, ack.accept)
      is([yield* g.stage(0, 2, ack.accept), yield* g.stage(0, 0, ack.gap)], ["NONE", "INVALID_RECORD_STATE"])
      is(yield* g.stage(3, 4, ack.accept), "INVALID_REQUEST")
      is(states(g), ["0 pending 1", "1 pending 1", "2 pending 1", "3 acquired 1"])
    }))

  claim("an unknown topic or partition is reported before the member is checked", (g) =>
    Effect.gen(function*() {
      const memberId = "stranger"
      is(yield* g.stage(0, 0, ack.accept, { memberId, topicId: "_____________________w" }), "UNKNOWN_TOPIC_ID")
      is(yield* g.stage(0, 0, ack.accept, { memberId, partition: 7 }), "UNKNOWN_TOPIC_OR_PARTITION")
    }))

  claim("a member id has at most 36 characters", (g) =>
    Effect.gen(function*() {
      is(yield* g.stage(0, 0, ack.accept, { memberId: "m".repeat(36) }), "UNKNOWN_MEMBER_ID")
      is(yield* g.stage(0, 0, ack.accept, { memberId: "m".repeat(37) }), "INVALID_REQUEST")
    }))

  claim("under transaction.version 1, a fenced producer's records stay pending", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 0, ack.accept)
      g.embedded.state.features.get("transaction.version")!.level = 1
      yield* g.b.initDone(g.txn)
      is(states(g)[0], "0 pending 1")
    }))

  claim(
    "a stale member epoch and an unknown member are rejected",
    (g) =>
      Effect.gen(function*() {
        is(yield* g.stage(0, 0, ack.accept, { memberEpoch: g.m.memberEpoch + 5 }), "STALE_MEMBER_EPOCH")
        is(yield* g.stage(0, 0, ack.accept, { memberId: "stranger" }), "UNKNOWN_MEMBER_ID")
      })
  )

  claim("the member's epoch is checked when staging, not when the transaction ends", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 3, ack.accept)
      yield* heartbeat(g.b, g.m.groupId, g.m.memberId, -1, null)
      yield* ended(g, true)
      is(startOf(g), 4)
    }))

  claim("the ids are required", (g) =>
    Effect.gen(function*() {
      is(
        [yield* g.stage(0, 0, ack.accept, { txn: null }), yield* g.stage(0, 0, ack.accept, { memberId: "" })],
        ["INVALID_REQUEST", "INVALID_REQUEST"]
      )
    }))

  claim("a broker whose feature was downgraded does not support it", (g) =>
    Effect.gen(function*() {
      g.embedded.state.features.get("share.version")!.level = 2
      is(yield* g.stage(0, 0, ack.accept), "UNSUPPORTED_VERSION")
    }))

  claim("acknowledgements of a fenced producer never take effect", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 1, ack.accept)
      yield* g.b.initDone(g.txn)
      is(states(g)[0], "0 available 1")
      is(yield* g.stage(2, 2, ack.accept), "INVALID_PRODUCER_EPOCH")
      is((yield* g.b.end(g.txn, g.id, true)).code, "PRODUCER_FENCED")
      is(startOf(g), 0)
    }))

  claim("a transaction that times out releases the records", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 3, ack.accept)
      is(countOf((yield* (yield* shareMember(g.m)).take({ maxWaitMs: 1_000 })).ranges), 4)
    }), { timeoutMs: 300 })

  claim(
    "the partition's leader stops before the abort: the new leader redelivers the records",
    (g) =>
      Effect.gen(function*() {
        yield* g.stage(0, 3, ack.accept)
        g.embedded.moveLeader("in", 0)
        is(states(g)[0], "0 pending 1")
        yield* ended(g, false)
        is(states(g)[0], "0 available 1")
      })
  )

  claim("the partition's leader stops after the abort: the records are redelivered", (g) =>
    Effect.gen(function*() {
      yield* g.stage(0, 3, ack.accept)
      yield* ended(g, false)
      g.embedded.moveLeader("in", 0)
      is(states(g)[0], "0 available 1")
    }))

  claim("a former leader rejects the request, and the transaction can be aborted", (g) =>
    Effect.gen(function*() {
      g.embedded.moveLeader("in", 0)
      is(yield* g.stage(0, 0, ack.accept), "NOT_LEADER_OR_FOLLOWER")
      yield* ended(g, false)
    }))

  it.live("records on partitions with different share coordinators are committed together", () =>
    Effect.scoped(Effect.gen(function*() {
      const g = yield* given()
      const other = yield* makeOther(g)
      yield* g.stage(0, 3, ack.accept)
      is(yield* stageWith(g.b, other, g.txn, g.id)(0, 0, ack.accept), "NONE")
      yield* ended(g, true)
      is([startOf(g), g.embedded.sharePartition(other.groupId, "in2", 0)!.start], [4, 1])
    })))
})

const countOf = (ranges: ReadonlyArray<ReadonlyArray<number>>): number =>
  ranges.reduce((sum, [first, last]) => sum + (last as number) - (first as number) + 1, 0)

/** A member of another group on another topic. */
const makeOther = (g: Given) =>
  Effect.gen(function*() {
    g.embedded.createTopic("in2", { replication: 2 })
    g.embedded.append("in2", 0, [{ value: "x" }])
    const other = yield* shareMember(yield* shareGroup(g.b, "in2"))
    yield* other.take()
    return other
  })
