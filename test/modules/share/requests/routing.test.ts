import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { applyRoutes, computeRoutes, runRouting } from "../../../../src/share/requests/routing.ts"
import { forgetUnassigned, reportUnrouted } from "../../../../src/share/requests/unreachable.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { makeTopic, NO_RESPONSE, UNSENT } from "../../../kit/scriptedCluster.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { KEY, makeMember, ORDERS, type ScriptedMember } from "../scriptedMember.ts"

const route = (leaders: ReadonlyArray<number>) =>
  computeRoutes(new Map([[ORDERS.topicId, [0, 1, 2]]]), new Map([[ORDERS.topicId, makeTopic("orders", leaders)]]))

const runForTenSeconds = ({ core }: ScriptedMember) => {
  core.assignment = new Map([[ORDERS.topicId, [0]]])
  core.routing.openUnsafe()
  return Effect.timeoutOption(runRouting(core, () => Effect.void), 10_000)
}

describe("routing share partitions", () => {
  it("leaves out those without a leader or without metadata", () => {
    const { byBroker, unresolved } = route([0, -1])
    assert.deepStrictEqual(byBroker, new Map([[0, new Map([[KEY, ORDERS]])]]))
    assert.deepStrictEqual(unresolved.map(({ partition }) => partition), [1, 2])
  })

  it.each([[1, true], [2, false]])("to broker %i keeps the backoff at broker 1: %s", (leader, isKept) => {
    const { core, link } = makeMember()
    link.paused.set(KEY, { times: 1, untilMs: 100 })
    assert.deepStrictEqual(applyRoutes(core, route([leader, 2])).map(({ broker }) => broker), [2])
    assert.strictEqual(link.paused.has(KEY), isKept)
  })

  itVirtual.each([
    { when: "has a leader", cluster: { topicById: () => Effect.succeed(makeTopic("orders", [1])) }, events: [] },
    { when: "was deleted", cluster: { topicById: () => Effect.succeed(null) }, events: [] },
    {
      when: "has no leader",
      cluster: { topicById: () => Effect.succeed(makeTopic("orders", [-1])) },
      events: [{ kind: "partitionProblem" }]
    },
    {
      when: "cannot be looked up",
      cluster: { topicById: () => Effect.fail(UNSENT) },
      events: [{ why: UNSENT.message }]
    },
    {
      when: "is unreachable",
      cluster: { leaders: () => Effect.fail(NO_RESPONSE) },
      events: [{ why: NO_RESPONSE.message }]
    }
  ])("reports $events.length problems for one that $when", ({ cluster, events }) =>
    Effect.gen(function*() {
      const member = makeMember({}, cluster)
      yield* runForTenSeconds(member)
      assertFields(member.events, events)
    }))

  itVirtual("takes the leader from a hint, and refreshes the metadata otherwise", () =>
    Effect.gen(function*() {
      const learned: Array<unknown> = []
      const member = makeMember(
        {},
        {
          topicById: () => Effect.succeed(makeTopic("orders", [1])),
          learnLeader: (...hint: Array<unknown>) => Effect.sync(() => learned.push(hint))
        }
      )
      const leader = { id: 2, epoch: 1 }
      const endpoint = { id: 2, host: "b", port: 2, rack: null }
      member.core.reroute({ topic: "a", partition: 0, leader, endpoint })
      member.core.reroute({ topic: "b", partition: 0, leader: null, endpoint: null })
      yield* runForTenSeconds(member)
      assert.deepStrictEqual(learned, [["a", 0, leader, endpoint]])
      assert.deepStrictEqual(member.invalidated, ["b"])
    }))

  it("forgets the problems of partitions that are no longer assigned", () => {
    const { core } = makeMember()
    reportUnrouted(core, [ORDERS, { ...ORDERS, partition: 1 }, { topicId: "other", partition: 0 }], new Map(), 6)
    core.assignment = new Map([[ORDERS.topicId, [0]]])
    forgetUnassigned(core)
    assert.deepStrictEqual([...core.unreachable.keys()], [KEY])
  })
})
