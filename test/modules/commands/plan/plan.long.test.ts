/** `plan` leads through a move, and every command that it prints succeeds. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { ALL, ALLOW, DENY, PREFIXED, READ, toLiteral, TOPIC_RESOURCE, WRITE } from "../../../../src/sync/acls/acl.ts"
import { AclIndex } from "../../../../src/sync/acls/authorizer.ts"
import { listWritingPrincipals } from "../../../../src/commands/plan/plan.ts"
import type { PlanReport, PlanStep } from "../../../../src/commands/plan/report.ts"
import { hasRead } from "../../service/worldGroups.ts"
import { makeOperatedWorld, runWords, succeed } from "../operator.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const readPlan = ({ toWords }: Effect.Success<ReturnType<typeof makeOperatedWorld>>, line = "plan --json") =>
  Effect.map(succeed(toWords(line)), (out) => (JSON.parse(out) as PlanReport).flows[0]!)

const describeStep = ({ groups, heldBy, kind, topics }: PlanStep) => [kind, ...groups, ...topics, ...heldBy].join(" ")

describe("plan", () => {
  itVirtual(
    "moves a Streams application with its state, then its input, and ends with the way back",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOperatedWorld()
        world.east.createTopic("app-sums-changelog")
        world.append("orders", 0, "d")
        assert.deepStrictEqual((yield* readPlan(world)).steps.map(describeStep), ["run"])
        yield* world.catchUp
        for (const expected of ["group app app-sums-changelog", "topic orders", "finish", "reverse"]) {
          const { steps } = yield* readPlan(world)
          assert.deepStrictEqual(steps.map(describeStep), [expected])
          yield* succeed(steps[0]!.command)
        }
        assert.deepStrictEqual(world.unread("app"), ["d"])
        assert.include(yield* succeed(world.toWords("plan")), "needed only to return to \"east\"")
      })
  )

  itVirtual("advises --allow for promote, as check does, because neither takes it", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld({ "failover.strict": true, "topics.exclude": ["clicks"] })
      world.east.createTopic("clicks")
      yield* hasRead(world, "app", "clicks", 0)
      yield* world.catchUp
      const print = (line: string) => Effect.map(runWords(world.toWords(line)), ({ out }) => out.replace(/\s+/g, " "))
      for (const line of ["plan", "check"]) assert.include(yield* print(line), "run promote with --allow group-split")
      assert.include(yield* print("promote"), "add --allow group-split")
      yield* succeed(world.toWords("promote --allow group-split"))
    }))

  itVirtual(
    "fits 150 topics and 30 groups on a terminal, and names what holds up a command",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOperatedWorld()
        for (let n = 1; n < 150; n++) world.east.createTopic(`events-${n}`)
        for (let n = 1; n < 30; n++) yield* hasRead(world, `team-${n}`, `events-${n}`, 0)
        yield* world.catchUp
        world.produceOnTarget("x")
        const brief = yield* succeed(world.toWords("plan"), true)
        assert.match(brief, /^flow +moved to "west": 0 of 150 topics, 0 of 30 groups\n\n +problem: .*orders-0/)
        assert.include(
          yield* succeed(world.toWords("plan --all"), true),
          "--group app --to west --wait  # first resolve records-on-standby"
        )
        for (const line of ["plan", "check", "verify", "promote --dry-run"]) {
          const { out } = yield* runWords(world.toWords(line), true)
          assert.isAtMost(out.split("\n").length, 40, out)
        }

        const { groups, steps, topics } = yield* readPlan(world, "plan --topic orders --json")
        assert.deepStrictEqual(groups, [{
          group: "app",
          moved: false,
          topics: ["orders"],
          cluster: "east",
          members: [],
          findings: []
        }])
        assert.deepInclude(topics[0], {
          readers: ["app"],
          isEmpty: false,
          transactionalIds: [],
          findings: ["records-on-standby"]
        })
        assert.deepStrictEqual(steps.map(describeStep), ["group app records-on-standby"])
        assert.include(
          (yield* runWords(world.toWords("plan --topic odrers"))).err,
          "does not mirror a topic \"odrers\""
        )
      })
  )

  it("lists the principals that may write, after prefixes and DENYs", () => {
    const grant = { ...toLiteral(TOPIC_RESOURCE, "orders"), host: "*", operation: WRITE, permissionType: ALLOW }
    const acls = new AclIndex([
      { ...grant, principal: "User:shop", host: "10.0.0.7" },
      { ...grant, principal: "User:admin", resourceName: "ord", patternType: PREFIXED, operation: ALL },
      { ...grant, principal: "User:reader", operation: READ },
      { ...grant, principal: "User:former" },
      { ...grant, principal: "User:former", resourceName: "*", permissionType: DENY }
    ])
    assert.deepStrictEqual(listWritingPrincipals(acls, "orders"), ["User:admin", "User:shop"])
  })
})
