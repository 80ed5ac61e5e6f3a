/** A refused flow leaves both clusters unchanged. Uses in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { ensureLedgerTopic, ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { deleteTopics } from "../../../../src/kafka/wire/messages/deleteTopics.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { offsetCommit } from "../../../../src/kafka/wire/messages/offsetCommit.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** The state of a cluster that an operator can see. */
const seen = ({ state }: Embedded) => ({
  topics: [...state.topics].map(([name, { partitions }]) => `${name} ${partitions.length}`).toSorted(),
  settings: [...state.settings].flatMap(([of, values]) => [...values].map(([key, value]) => `${of} ${key}=${value}`))
    .toSorted(),
  groups: [...state.groups.keys(), ...state.shareGroups.keys()].toSorted()
})

const LETTERS = { "on.record.refused": "deadletter", "errors.deadletterqueue.topic.name": "letters" }

interface Refusal {
  readonly why: string
  /** Flow settings for both runs, and for the refused run only. */
  readonly flow?: Plain
  readonly then?: Plain
  /** Runs between the two runs. */
  readonly happens?: (world: FlowWorld) => Effect.Effect<unknown, unknown>
  readonly says: RegExp
}

const deleteLedger = ({ west }: FlowWorld) =>
  Effect.scoped(
    Effect.flatMap(west.cluster("operator"), (cluster) =>
      cluster.request({ kind: "controller" }, deleteTopics, {
        topics: [{ name: ledgerTopicName("flow"), topicId: ZERO_UUID }],
        timeoutMs: 1_000
      }))
  )

const REFUSALS: ReadonlyArray<Refusal> = [
  {
    why: "another flow has mirrored the same topic",
    then: { name: "renamed", "group.id": "renamed", ...LETTERS },
    says: /flow flow has mirrored orders into east.orders already/
  },
  {
    why: "its ledger was deleted",
    happens: deleteLedger,
    says: /does not exist, but this flow has run with one before.*Set on.ledger.lost: adopt/
  },
  {
    why: "its ledger was deleted, and a failed start left an empty one",
    happens: (world) =>
      Effect.andThen(
        deleteLedger(world),
        Effect.scoped(
          Effect.flatMap(
            world.west.cluster("older"),
            (cluster) => ensureLedgerTopic({ cluster, flow: "flow", mode: "apply" })
          )
        )
      ),
    says: /is empty, but this flow has run with one before.*Set on.ledger.lost: adopt/
  },
  {
    why: "its group has offsets that the ledger does not cover",
    flow: { "group.protocol": "consumer" },
    then: { "group.id": "other" },
    happens: ({ east }) =>
      Effect.scoped(
        Effect.flatMap(
          east.cluster("operator"),
          (cluster) =>
            cluster.request(
              { kind: "group", key: "other" },
              offsetCommit,
              {
                groupId: "other",
                memberId: "",
                topics: [{
                  name: "orders",
                  partitions: [{ partitionIndex: 0, committedOffset: 4, committedMetadata: "" }]
                }]
              },
              { maxVersion: 9 }
            )
        )
      ),
    says: /belongs to group flow, but group.id is other now/
  },
  {
    why: "its dead-letter topic cannot be created",
    then: { name: "new", "group.id": "new", topics: ["new"], ...LETTERS },
    happens: ({ west }) =>
      Effect.sync(() =>
        west.faults(({ apiKey, request }) =>
          apiKey === createTopics.key && JSON.stringify(request).includes("letters")
            ? { kind: "answer", response: { topics: [{ name: "letters", errorCode: 44, errorMessage: "no" }] } }
            : null
        )
      ),
    says: /could not create the dead-letter topic letters/
  }
]

describe("check predicts the refusal, and run changes neither cluster", () => {
  for (const { flow = {}, happens, says, then = {}, why } of REFUSALS) {
    itVirtual(`when ${why}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "exactly.once.fallback": "fail", ...flow })
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b")
        yield* world.runAs({}, { untilCaughtUp: true })
        world.append("orders", 0, "c", "d", "e")
        // A flow that started would create this topic on the target.
        world.east.createTopic("new")
        if (happens !== undefined) yield* Effect.orDie(happens(world))
        const before = [seen(world.east), seen(world.west)]
        assert.match((yield* world.check(then)).flows[0]?.problems.join("\n") ?? "", says, "check")
        const lines = world.lines.length
        yield* world.runAs(then, { untilCaughtUp: true })
        assert.match(world.lines.slice(lines).join("\n"), says)
        assert.match(world.lines.at(-1) ?? "", /^failed: /)
        assert.deepStrictEqual([seen(world.east), seen(world.west)], before)
      })))
  }
})

for (const guarantee of ["exactly-once", "at-least-once"]) {
  itVirtual(
    `check predicts that a consumer group stops at deleted records (${guarantee})`,
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "consumer", "delivery.guarantee": guarantee })
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b")
        yield* world.runAs({}, { untilCaughtUp: true })
        world.append("orders", 0, "c", "d", "e")
        world.east.deleteRecords("orders", 0, 2)
        assert.isTrue((yield* world.check({ "on.source.gap": "fail" })).ok)
        world.east.deleteRecords("orders", 0, 4)
        const GAP = /orders-0: .*offsets 2 to 3/
        assert.match((yield* world.check({ "on.source.gap": "fail" })).flows[0]?.problems.join() ?? "", GAP)
        const accepted = yield* world.check({ "on.source.gap": "continue" })
        assert.isTrue(accepted.ok)
        assert.match(accepted.flows[0]?.warnings.join() ?? "", GAP)
        yield* world.runAs({ "on.source.gap": "fail" }, { untilCaughtUp: true })
        assert.match(world.lines.at(-1) ?? "", /^failed: .*orders-0/)
      })
  )
}

itVirtual(
  "a controller change or a quota during creation of the dead-letter topic does not stop the flow",
  () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld(LETTERS)
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      const NOT_CONTROLLER = 41
      let answers = 0
      const moving = () => {
        let moves = true
        world.west.faults(({ apiKey, request }) => {
          if (!moves || apiKey !== createTopics.key || !JSON.stringify(request).includes("letters")) return null
          moves = false
          answers++
          return {
            kind: "answer",
            response: { topics: [{ name: "letters", errorCode: NOT_CONTROLLER, errorMessage: null }] }
          }
        })
      }
      moving()
      assert.deepStrictEqual((yield* world.check({})).flows[0]?.problems, [])
      moving()
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.strictEqual(answers, 2)
      assert.deepStrictEqual(world.values("east.orders"), ["a"])
      assert.isTrue(world.west.state.topics.has("letters"))

      const THROTTLING_QUOTA_EXCEEDED = 89
      let refused = false
      let givenUp = false
      world.west.faults(({ apiKey, request }) => {
        if (!JSON.stringify(request).includes("\"others\"")) return null
        // A Metadata request after the rejection means that the first attempt has ended.
        if (apiKey === metadata.key) givenUp = refused
        if (apiKey !== createTopics.key || givenUp) return null
        refused = true
        return { kind: "answer", response: { topics: [{ name: "others", errorCode: THROTTLING_QUOTA_EXCEEDED }] } }
      })
      world.append("orders", 0, "b")
      yield* world.runAs({ "errors.deadletterqueue.topic.name": "others" }, { untilCaughtUp: true })
      assert.isTrue(givenUp)
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      assert.isTrue(world.west.state.topics.has("others"))
    }))
)
