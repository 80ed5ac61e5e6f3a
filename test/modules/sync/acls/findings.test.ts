/** What an operator is told about the applications' access, and that the printed commands fix it. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { describeFinding, type Finding } from "../../../../src/flow/findings/finding.ts"
import { makeAccessWorld, runAclCommand } from "./accessWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ALL = { "sync.acls": "all" }

const name = (findings: ReadonlyArray<Finding>) =>
  findings.map(({ code, subject }) => `${code} ${subject.name}`).toSorted()

/** Asserts the findings, runs their commands, and asserts that none is left. */
const expectAndFix = Effect.fnUntraced(
  function*(
    { assess, east, sync, west }: Effect.Success<ReturnType<typeof makeAccessWorld>>,
    ...expected: ReadonlyArray<string>
  ) {
    const findings = yield* assess()
    assert.deepStrictEqual(name(findings), expected)
    for (const { command } of findings.flatMap(({ remedies }) => remedies)) runAclCommand({ east, west }, command!)
    yield* sync()
    assert.deepStrictEqual(name(yield* assess()), [])
  }
)

describe("access findings", () => {
  itVirtual(
    "name each principal that the default mode leaves without access, under the target's topic names",
    () =>
      Effect.gen(function*() {
        const world = yield* makeAccessWorld(
          { "replication.policy": "default" },
          "ALLOW shop ALL topic ord*",
          "DENY shop DELETE topic *",
          "ALLOW shop WRITE transactional-id shop-* 10.0.0.1",
          "ALLOW billing READ topic orders",
          "ALLOW billing READ group *",
          "DENY billing READ group audit",
          "ALLOW reader READ topic orders",
          "ALLOW elsewhere READ group other"
        )
        yield* expectAndFix(world, "access-lost User:billing", "access-lost User:shop")
        const requests = [
          "shop WRITE topic east.orders",
          "billing READ group b",
          "shop DELETE topic east.orders",
          "billing READ group audit"
        ]
        assert.deepStrictEqual(requests.map((one) => world.west.allows(one)), [true, true, false, false])
      })
  )

  itVirtual("name a DENY that only the target has", () =>
    Effect.gen(function*() {
      const world = yield* makeAccessWorld(ALL, "ALLOW shop WRITE topic orders")
      world.west.add("DENY shop ALL topic o*")
      yield* expectAndFix(world, "access-lost User:shop")
    }))

  itVirtual(
    "name the patterns that would open the target's own resources, and the ACLs on the cluster",
    () =>
      Effect.gen(function*() {
        const world = yield* makeAccessWorld(
          ALL,
          "ALLOW shop ALL topic ord*",
          "ALLOW billing READ topic orders*",
          "ALLOW billing READ group *",
          "ALLOW ops DESCRIBE topic *",
          "ALLOW ops DESCRIBE cluster kafka-cluster"
        )
        world.clusters.west.createTopic("ordnance")
        yield* world.sync()
        const requests = ["shop WRITE topic orders", "billing READ topic orders-new", "shop READ topic ordnance"]
        assert.deepStrictEqual(requests.map((one) => world.west.allows(one)), [true, true, false])
        yield* expectAndFix(
          world,
          "access-narrowed User:billing",
          "access-narrowed User:shop",
          "acl-not-copied User:ops"
        )
      })
  )

  itVirtual("name a copy whose new DENY would lock the mirror out", () =>
    Effect.gen(function*() {
      const world = yield* makeAccessWorld({}, "ALLOW * DESCRIBE topic orders")
      yield* world.sync()
      world.east.add("DENY * DESCRIBE topic o*")
      yield* expectAndFix(world, "access-too-wide User:*")
      assert.isFalse(world.west.allows("eve DESCRIBE topic orders"))
    }))

  itVirtual(
    "name the ALLOWs that an earlier flow has left, once the source has revoked them",
    () =>
      Effect.gen(function*() {
        const world = yield* makeAccessWorld(ALL, "ALLOW shop READ topic orders 10.0.0.1")
        world.west.add(
          "ALLOW shop READ topic orders 10.9.9.9",
          "ALLOW gone READ topic ord*",
          "ALLOW old WRITE topic orders"
        )
        yield* expectAndFix(world, "access-too-wide User:gone", "access-too-wide User:old")
      })
  )

  itVirtual(
    "only note the target's administrators, and its own consumers in the default mode",
    () =>
      Effect.gen(function*() {
        const { assess, west } = yield* makeAccessWorld({})
        west.add("ALLOW admin ALL topic *", "ALLOW ANONYMOUS ALL topic orders", "ALLOW other READ topic other")
        assert.deepStrictEqual(name(yield* assess(ALL)), ["access-only-on-target User:admin"])
        west.add("ALLOW local READ topic orders")
        assert.include(name(yield* assess()), "access-only-on-target User:local")
      })
  )

  itVirtual(
    "name a principal whose name the mapping gives away, and copy none of its ACLs",
    () =>
      Effect.gen(function*() {
        const flow = { ...ALL, "acls.principal.mapping": { "User:a": "User:b" } }
        const { assess, sync, west } = yield* makeAccessWorld(
          flow,
          "ALLOW a READ topic orders",
          "ALLOW b ALL topic orders"
        )
        yield* sync()
        assert.deepStrictEqual([west.list().length, west.has("ALLOW b READ topic orders")], [1, true])
        assert.deepStrictEqual(name(yield* assess()), ["access-lost User:b"])
      })
  )

  itVirtual(
    "name missing users and differing quotas, but not those of other applications",
    () =>
      Effect.gen(function*() {
        const { assess, east } = yield* makeAccessWorld(ALL, "ALLOW shop READ topic orders", "ALLOW other READ group g")
        for (const user of ["shop", "other"]) {
          east.users.add(user)
          east.quotas.push({
            entity: [{ entityType: "user", entityName: user }],
            values: [{ key: "request_percentage", value: 12.5 }]
          })
        }
        const findings = yield* assess()
        assert.deepStrictEqual(name(findings), ["quota-differs User:shop", "user-missing User:shop"])
        assert.include(
          findings.map(describeFinding).join(),
          "--add-config request_percentage=12.5 --entity-type users --entity-name shop"
        )
      })
  )

  itVirtual("only note what a lag exporter could not describe", () =>
    Effect.gen(function*() {
      const grants = ["topic *", "group *", "cluster kafka-cluster"].map((name) => `ALLOW exporter DESCRIBE ${name}`)
      const world = yield* makeAccessWorld(ALL, ...grants)
      world.east.users.add("exporter")
      assert.deepStrictEqual(name(yield* world.assess({ "sync.acls": "topics" })), ["acl-not-copied User:exporter"])
      yield* expectAndFix(world, "acl-not-copied User:exporter")
      world.east.add("ALLOW exporter READ topic orders")
      assert.include(name(yield* world.assess()), "user-missing User:exporter")
    }))

  itVirtual.each([["*", false], ["other", true]] as const)(
    "take a user that may only describe topic %s for an application only if a mirrored topic is open to everyone",
    ([topic, isApplication]) =>
      Effect.gen(function*() {
        const world = yield* makeAccessWorld(
          ALL,
          `ALLOW exporter DESCRIBE topic ${topic}`,
          "ALLOW exporter DESCRIBE topic payments"
        )
        world.clusters.east.createTopic("payments")
        world.east.isOpenByDefault = true
        world.east.users.add("exporter")
        assert.strictEqual(name(yield* world.assess()).includes("user-missing User:exporter"), isApplication)
      })
  )

  itVirtual("say that writes cannot be blocked if everyone may write", () =>
    Effect.gen(function*() {
      const { assess, sync, west } = yield* makeAccessWorld(
        { ...ALL, "standby.read.only": true },
        "ALLOW * WRITE topic orders"
      )
      yield* sync()
      assert.lengthOf(west.list(), 1)
      assert.deepStrictEqual(name(yield* assess()), ["writes-not-blocked flow", "writes-not-blocked flow"])
    }))
})

itVirtual(
  "a topic that needs no ACL on the source is unchecked until an application has a grant on its copy",
  () =>
    Effect.gen(function*() {
      const { assess, east, west } = yield* makeAccessWorld(ALL)
      east.isOpenByDefault = true
      const listRisks = Effect.map(
        assess(),
        (all) => all.filter(({ severity }) => severity === "risk").map(({ code }) => code)
      )
      west.add("ALLOW admin ALL topic *")
      assert.deepStrictEqual(yield* listRisks, ["not-checked"])
      west.add("ALLOW shop WRITE topic ord*")
      assert.deepStrictEqual(yield* listRisks, ["clients-unknown"])
    })
)
