/** Only the target has an authorizer, and group "billing" reads "orders". */
import { assert, it } from "vitest"
import { findOpenResources, type OpenResourceFacts } from "../../../../src/checks/failover/openResources.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"

const WRITER = "ALLOW shop WRITE topic ord*"
const READER = ["ALLOW billing READ topic orders", "ALLOW billing READ group billing"]

const assess = (onTarget: ReadonlyArray<string>, onSource: ReadonlyArray<string> = [], mayBeOpen = false) =>
  findOpenResources({
    flow: { name: "flow", source: "east", target: "west" } as OpenResourceFacts["flow"],
    topics: [{ source: "orders", target: "orders" }],
    groups: [{ id: "billing", topics: new Set(["orders", "unmirrored"]) }],
    source: { acls: onSource.map(parseAcl), mayBeOpen: true },
    target: { acls: onTarget.map(parseAcl), mayBeOpen },
    mirrors: new Set(["User:mirror"])
  }).map(({ code, message }) => code === "not-checked" ? /billing|orders/.exec(message)![0] : code)

it.each([
  [
    "a monitor may describe",
    ["ALLOW monitor DESCRIBE topic ord*", "ALLOW monitor DESCRIBE group *"],
    ["orders", "billing"]
  ],
  ["the mirror may do all", ["ALLOW mirror ALL topic ord*", "ALLOW mirror ALL group *"], ["orders", "billing"]],
  ["an administrator may do all", ["ALLOW admin ALL topic *", "ALLOW admin ALL group *"], ["orders", "billing"]],
  ["only the producer has a grant", [WRITER], ["billing", "clients-unknown"]],
  ["only the consumer has grants", READER, ["orders"]],
  ["the consumer lacks its group", [WRITER, READER[0]!, "ALLOW other READ group *"], ["billing", "clients-unknown"]],
  ["a DENY overrides the grants", [WRITER, ...READER, "DENY * ALL topic o*"], ["orders", "billing"]],
  ["both have grants", [WRITER, ...READER], ["clients-unknown"]],
  ["both have grants for their hosts", [WRITER, ...READER].map((acl) => `${acl} 10.0.0.1`), ["clients-unknown"]],
  ["everyone may do all", ["ALLOW * ALL topic *", "ALLOW * READ group *"], ["clients-unknown"]]
])("if %s, the findings name who is locked out", (_, acls, expected) => {
  assert.deepStrictEqual(assess(acls), expected)
})

it("a group that needs no ACL on the source needs one on the target, even if its topic has ACLs on both", () => {
  const onTopic = [WRITER, READER[0]!]
  assert.deepStrictEqual(assess(onTopic, onTopic), ["billing"])
  assert.deepStrictEqual(assess([WRITER, ...READER], onTopic), [])
})

it("a target that is open by default locks nobody out until a resource has an ACL", () => {
  assert.deepStrictEqual(assess([], [], true), [])
  assert.deepStrictEqual(assess(["ALLOW monitor DESCRIBE topic ord*"], [], true), ["orders", "billing"])
})
