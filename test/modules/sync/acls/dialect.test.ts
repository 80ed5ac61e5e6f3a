/** ACLs that one cluster's Kafka version reads differently from the other's. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { coversHost } from "../../../../src/sync/acls/hosts.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeAccessWorld, runAclCommand } from "./accessWorld.ts"

const READS = "ALLOW billing READ topic orders"
const DENIES_RANGE = "DENY billing READ topic orders 10.1.0.0/16"
const [INSIDE, OUTSIDE] = ["10.1.2.3", "10.2.0.1"]

type Version = "3.9" | "4.4"

const makeWorld = Effect.fnUntraced(
  function*(mode: string, from: Version, to: Version, ...acls: ReadonlyArray<string>) {
    const world = yield* makeAccessWorld({ "sync.acls": mode }, ...acls)
    world.east.setKafkaVersion(from)
    world.west.setKafkaVersion(to)
    const listHosts = () => [INSIDE, OUTSIDE].filter((host) => world.west.allows(`billing READ topic orders ${host}`))
    return { ...world, listHosts }
  }
)

it.each([
  ["10.1.0.0/16", "10.1.255.255", true],
  ["10.1.0.0/16", "10.2.0.0", false],
  ["10.1.2.3/16", "10.1.9.0/24", true],
  ["10.1.0.0/24", "10.1.0.0/16", false],
  ["0.0.0.0/0", "*", false],
  ["2001:db8::/32", "2001:db8:0:0:0:0:0:1", true],
  ["::/0", "10.1.2.3", false],
  ["10.1.0.0/99", "10.1.0.0", false],
  ["office/8", "10.1.0.0", false]
])("the host %s covers %s: %s", (outer, inner, expected) => assert.strictEqual(coversHost(outer, inner), expected))

describe.each(["topics", "all"])("with sync.acls: %s", (mode) => {
  itVirtual("a DENY for a range is copied to a target that has ranges", () =>
    Effect.gen(function*() {
      const { assess, listHosts, sync } = yield* makeWorld(mode, "4.4", "4.4", READS, DENIES_RANGE)
      yield* sync()
      assert.deepStrictEqual([listHosts(), yield* assess()], [[OUTSIDE], []])
    }))

  itVirtual(
    "an older target gets no ALLOW that such a DENY limits, by the sync or by a remedy",
    () =>
      Effect.gen(function*() {
        const { assess, east, listHosts, sync, west } = yield* makeWorld(mode, "4.4", "3.9", READS)
        yield* sync()
        assert.deepStrictEqual(listHosts(), [INSIDE, OUTSIDE])
        east.add(DENIES_RANGE, "ALLOW audit READ topic orders")
        assert.match(
          (yield* sync()).notes.map(describeFinding).join(),
          /billing.* is not copied: DENY.*no address ranges/
        )
        const findings = yield* assess()
        assert.deepStrictEqual(findings.map(({ code, subject }) => [code, subject.name]), [[
          "access-lost",
          "User:billing"
        ]])
        for (const { command } of findings[0]!.remedies) if (command) runAclCommand({ west }, command)
        assert.deepStrictEqual([listHosts(), west.allows("audit READ topic orders")], [[], true])

        west.setKafkaVersion("4.4")
        yield* sync()
        assert.deepStrictEqual([listHosts(), yield* assess()], [[OUTSIDE], []])
      })
  )

  itVirtual("such a DENY does not count where the target lists it but ignores it", () =>
    Effect.gen(function*() {
      const { listHosts, sync, west } = yield* makeWorld(mode, "4.4", "4.4", READS, DENIES_RANGE)
      yield* sync()
      west.setKafkaVersion("3.9")
      yield* sync()
      assert.deepStrictEqual([listHosts(), west.list()], [[], []])
    }))

  itVirtual(
    "an ALLOW for an address outside the denied range is copied to an older target",
    () =>
      Effect.gen(function*() {
        const allows = [INSIDE, OUTSIDE].map((host) => `${READS} ${host}`)
        const { assess, listHosts, sync } = yield* makeWorld(mode, "4.4", "3.9", ...allows, DENIES_RANGE)
        yield* sync()
        assert.deepStrictEqual([listHosts(), yield* assess()], [[OUTSIDE], []])
      })
  )

  itVirtual("an ALLOW for a range is reported as lost on an older target", () =>
    Effect.gen(function*() {
      const { assess, sync } = yield* makeWorld(mode, "4.4", "3.9", `${READS} 10.1.0.0/16`)
      yield* sync()
      assert.match(
        (yield* assess()).map(({ message }) => message).join(),
        /billing would lose access.*no address ranges/
      )
    }))

  itVirtual.each(
    [
      ["ALLOW", [`${READS} 10.1.0.0/16`], []],
      ["DENY", [READS, DENIES_RANGE], [INSIDE, OUTSIDE]]
    ] as const
  )(
    "a range that an older source ignores has no effect on the target either (%s)",
    ([, acls, hosts]) =>
      Effect.gen(function*() {
        const { assess, listHosts, sync } = yield* makeWorld(mode, "3.9", "4.4", ...acls)
        yield* sync()
        assert.deepStrictEqual([listHosts(), yield* assess()], [hosts, []])
      })
  )
})

itVirtual.each(["3.9", "4.4"] as const)(
  "TWO_PHASE_COMMIT is copied only if the target knows it (%s)",
  (version) =>
    Effect.gen(function*() {
      const onId = ["WRITE", "TWO_PHASE_COMMIT"].map((operation) => `ALLOW billing ${operation} transactional-id pay`)
      const { assess, sync, west } = yield* makeWorld("all", "4.4", version, READS, ...onId)
      yield* sync()
      assert.deepStrictEqual([onId.map((acl) => west.has(acl)), yield* assess()], [[true, version === "4.4"], []])
    })
)
