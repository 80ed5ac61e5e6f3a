/** ACL sync, pass by pass, when requests fail. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { isAllow, isDeny } from "../../../../src/sync/acls/acl.ts"
import { describeAcls } from "../../../../src/kafka/wire/messages/describeAcls.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeAccessWorld } from "./accessWorld.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const REQUEST_TIMED_OUT = 7
const POLICY_VIOLATION = 44
const READS = "ALLOW alice READ topic orders"
const STRICT = { "sync.topic.acls.strict": true }
const FULL = { "sync.acls": "all", "standby.read.only": true }

describe("a copied ACL", () => {
  itVirtual("is deleted when the source revokes it, even if its CreateAcls timed out", () =>
    Effect.gen(function*() {
      const { east, sync, west } = yield* makeAccessWorld(STRICT, READS)
      west.reject = () => REQUEST_TIMED_OUT
      assert.lengthOf((yield* sync()).problems, 1)
      west.reject = () => 0
      west.add(READS)
      yield* sync()
      east.remove(READS)
      assert.strictEqual((yield* sync()).changed, 1)
      assert.deepStrictEqual(west.list(), [])
    }))

  itVirtual(
    "is not treated as the flow's if the target rejected it and an operator then created it",
    () =>
      Effect.gen(function*() {
        const { east, sync, west } = yield* makeAccessWorld(STRICT, READS)
        west.reject = () => POLICY_VIOLATION
        assert.lengthOf((yield* sync()).problems, 1)
        west.reject = () => 0
        west.add(READS)
        yield* sync()
        east.remove(READS)
        assert.strictEqual((yield* sync()).changed, 0)
        assert.isTrue(west.has(READS))
      })
  )

  itVirtual("never takes effect without its DENY, whichever request is rejected", () =>
    Effect.gen(function*() {
      const acls = ["ALLOW alice READ topic *", "DENY alice READ topic ord*"]
      const { east, sync, west } = yield* makeAccessWorld(STRICT, ...acls, "ALLOW bob READ topic orders")
      west.reject = (acl) => isDeny(acl) ? POLICY_VIOLATION : 0
      yield* sync()
      assert.deepStrictEqual(
        [west.allows("alice READ topic orders"), west.allows("bob READ topic orders")],
        [false, true]
      )
      west.reject = () => 0
      yield* sync()
      east.remove(...acls)
      west.reject = (acl) => isAllow(acl) ? POLICY_VIOLATION : 0
      yield* sync()
      assert.isFalse(west.allows("alice READ topic orders"))
    }))

  itVirtual("stays if the source refuses to list its ACLs, and the findings say so", () =>
    Effect.gen(function*() {
      const { assess, clusters, sync, west } = yield* makeAccessWorld(FULL, READS)
      yield* sync()
      const response = { errorCode: CLUSTER_AUTHORIZATION_FAILED, errorMessage: null, resources: [] }
      clusters.east.faults(({ apiKey }) => apiKey === describeAcls.key ? { kind: "answer", response } : null)
      assert.match((yield* Effect.flip(sync())).message, /CLUSTER_AUTHORIZATION_FAILED/)
      assert.isTrue(west.has(READS))
      assert.deepStrictEqual((yield* assess()).map(({ code }) => code), ["not-checked"])
    }))
})

describe("a write block", () => {
  const WRITES = "ALLOW alice WRITE topic orders"
  const BLOCK = "DENY alice WRITE topic orders"

  itVirtual(
    "is listed with the copies by check and by the dry run, which change nothing",
    () =>
      Effect.gen(function*() {
        const { clusters, sync, west } = yield* makeAccessWorld(FULL, WRITES, "ALLOW alice READ group app*")
        const dry = (yield* sync({ "sync.topic.acls.dry.run": true })).notes.map(describeFinding).join()
        for (const text of [dry, JSON.stringify(yield* clusters.check({}))]) {
          assert.match(
            text,
            /write block.*DENY User:alice .* WRITE topic orders.*ALLOW .* WRITE topic orders.*group prefix app/
          )
        }
        assert.deepStrictEqual(west.list(), [])
      })
  )

  itVirtual("is removed with the setting, unless the source has the same DENY by then", () =>
    Effect.gen(function*() {
      const { east, sync, west } = yield* makeAccessWorld(FULL, WRITES, "ALLOW bob ALL topic orders")
      yield* sync()
      east.add(BLOCK)
      yield* sync({ "standby.read.only": false })
      assert.deepStrictEqual([west.has(BLOCK), west.allows("bob WRITE topic orders")], [true, true])
      east.remove(BLOCK)
      yield* sync()
      assert.isTrue(west.has(BLOCK))
      yield* sync({ "standby.read.only": false })
      assert.isFalse(west.has(BLOCK))
    }))
})
