/** `check --print-acls`, from files alone. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { stringify } from "yaml"
import { parseConfig } from "../../../../src/config/load.ts"
import { toNamePatterns } from "../../../../src/sync/acls/namePatterns.ts"
import { type GrantsReport, planGrants, renderGrants } from "../../../../src/commands/check/printAcls.ts"

const login = (user: string) => ({
  "bootstrap.servers": "127.0.0.1:1",
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "SCRAM-SHA-256",
  "sasl.username": user,
  "sasl.password": "hunter2"
})

const plan = (flow: object, west: object = login("writer")) => {
  const file = { clusters: { east: login("reader"), west }, flows: [{ source: "east", target: "west", ...flow }] }
  return Effect.map(parseConfig(stringify(file), {}, "onceover.yaml"), (config) => planGrants(config))
}

const listOperations = ({ grants }: GrantsReport, user: string, name: string): string =>
  grants.filter(({ names, principal }) => principal === `User:${user}` && names.includes(name))
    .flatMap(({ operations }) => operations).join(" ")

describe("the names that a pattern needs ACLs on", () => {
  it.each([
    [".*", "*"],
    ["orders", "orders"],
    ["orders.v1", "orders.v1"],
    ["^orders\\.v1$", "orders.v1"],
    ["shop\\..*", "shop.*"],
    ["orders?", "order*"],
    ["log-\\d+", "log-*"],
    ["a|b[|c]", "a b*"],
    ["(eu|us)\\.(?:orders|pay.+)", "eu.orders eu.pay* us.orders us.pay*"],
    ["(eu-)?orders", "*"],
    ["(?i:orders)", "*"],
    ["(?!test).*", "*"]
  ])("%s: %s", (regex, wanted) => {
    assert.strictEqual(toNamePatterns(regex).map((one) => one.name + (one.isPrefix ? "*" : "")).join(" "), wanted)
  })
})

describe("the printed ACLs", () => {
  it.effect("allow writing to the source only if the flow can be reversed", () =>
    Effect.gen(function*() {
      const prefixed = yield* plan({ topics: ["orders"] })
      assert.strictEqual(listOperations(prefixed, "reader", "orders"), "DESCRIBE_CONFIGS READ")
      assert.strictEqual(listOperations(prefixed, "writer", "east.orders"), "ALTER ALTER_CONFIGS CREATE READ WRITE")
      const kept = yield* plan({
        topics: ["orders"],
        name: "f",
        "group.id": "g",
        groups: ["app"],
        "replication.policy": "identity"
      })
      assert.strictEqual(listOperations(kept, "reader", "orders"), "ALTER ALTER_CONFIGS CREATE READ WRITE")
      assert.strictEqual(listOperations(kept, "writer", "g.reverse"), "DELETE READ")
      assert.include(listOperations(kept, "reader", "__onceover_control_f_2Ereverse"), "DELETE")
    }))

  it.effect("omit what a wider ACL implies, and never allow deleting the applications' topics or groups", () =>
    Effect.gen(function*() {
      const report = yield* plan({ topics: [".*", "orders"], name: "f", "replication.policy": "identity" })
      assert.strictEqual(listOperations(report, "writer", "orders"), "")
      assert.strictEqual(listOperations(report, "writer", "__onceover_ledger_f"), "DELETE")
      assert.notInclude(listOperations(report, "writer", "*"), "DELETE")
    }))

  it.effect("go to the principal that makes the request", () =>
    Effect.gen(function*() {
      const report = yield* plan({ topics: ["orders"], "admin.override.sasl.username": "admin" })
      assert.strictEqual(listOperations(report, "admin", "east.orders"), "ALTER ALTER_CONFIGS CREATE")
      assert.strictEqual(listOperations(report, "writer", "east.orders"), "DESCRIBE_CONFIGS READ WRITE")
    }))

  it.effect("are a quoted script without secrets, with a placeholder for a certificate's principal", () =>
    Effect.gen(function*() {
      const script = renderGrants(
        yield* plan({ topics: [".*"] }, { "bootstrap.servers": "127.0.0.1:2", "security.protocol": "SSL" })
      )
      assert.include(script, "--transactional-id 'onceover.east->west' --resource-pattern-type prefixed")
      assert.include(script, "--operation DescribeConfigs --operation Read --topic '*'\n")
      assert.include(script, "on \"west\". Replace User:PRINCIPAL")
      assert.notInclude(script, "hunter2")
    }))

  it.effect("warn that a transform in code may write to other topics", () =>
    Effect.gen(function*() {
      const report = yield* plan({ topics: ["orders"], transforms: "route", "transforms.route.type": "provided" })
      assert.include(renderGrants(report), "may write to other topics on \"west\"")
    }))
})
