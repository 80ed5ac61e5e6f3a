/** The ACLs that a flow has created. */
import { assert, it } from "vitest"
import { planAclCopy, planRevocation, planWriteBlock, readStoredAcls } from "../../../../src/flow/state/acls.ts"
import { store } from "./records.ts"

it.each(
  [
    ["created", ["key"], true],
    ["deleted", [], true],
    ["forgotten", [], false]
  ] as const
)(
  "after a copy was %s, the target should have %j, and a late request may bring it back: %s",
  (change, copies, mayReturn) => {
    const acls = readStoredAcls(store(planAclCopy("key", "created"), planAclCopy("key", change)))
    assert.deepStrictEqual(acls.listCopies(), copies)
    assert.strictEqual(acls.isCopy("key"), change === "created")
    assert.strictEqual(acls.listEverCopied().has("key"), mayReturn)
  }
)

it("a revoked ACL is not taken for a copy", () => {
  const acls = readStoredAcls(store(planRevocation("key", "revoked")))
  assert.deepStrictEqual([[...acls.listRevoked()], [...acls.listEverCopied()]], [["key"], []])
})

it("each cluster has its own write blocks", () => {
  const block = { topic: "orders", principal: "User:shop" }
  const { listBlocks } = readStoredAcls(
    store(
      planWriteBlock("source", block, "created"),
      planWriteBlock("target", block, "created"),
      planWriteBlock("target", block, "forgotten")
    )
  )
  assert.deepStrictEqual([listBlocks("source"), listBlocks("target")], [[block], []])
})
