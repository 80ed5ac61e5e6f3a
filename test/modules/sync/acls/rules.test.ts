/** What ACLs allow, and how two clusters differ in that, from plain data. */
import { assert, it } from "vitest"
import {
  type Acl,
  aclKey,
  ALLOW,
  DENY,
  GROUP_RESOURCE,
  LITERAL,
  nameOperation,
  PREFIXED,
  READ,
  toOperation,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE,
  WRITE
} from "../../../../src/sync/acls/acl.ts"
import { AclIndex, coversPattern } from "../../../../src/sync/acls/authorizer.ts"
import { AccessComparison } from "../../../../src/sync/acls/compareAccess.ts"
import { listDeletedCopies, planRestore } from "../../../../src/sync/acls/restorePlan.ts"
import { listSurplusAllows } from "../../../../src/sync/acls/surplusAccess.ts"
import { CopiedAclRecord, RevokedAclRecord } from "../../../../src/flow/state/acls.ts"

const TYPES = { app: GROUP_RESOURCE, txn: TRANSACTIONAL_ID_RESOURCE }

/**
 * "+ann READ orders" is an ALLOW, and "-ann READ ord... 10.0.0.1" is a DENY on a prefix for one host. "app" is a group, "txn"
 * is a transactional id, and other names are topics.
 */
const parseAcl = (text: string): Acl => {
  const [user, operation, name, host = "*"] = text.slice(1).split(" ")
  return {
    permissionType: text.startsWith("+") ? ALLOW : DENY,
    principal: `User:${user}`,
    operation: toOperation(operation),
    resourceType: TYPES[name] ?? TOPIC_RESOURCE,
    resourceName: name.replace("...", ""),
    patternType: name.endsWith("...") ? PREFIXED : LITERAL,
    host
  }
}
const parseAcls = (text: string): Array<Acl> => text === "" ? [] : text.split(", ").map(parseAcl)
const ROUTES = [{ source: "orders", target: "copy" }]

it.each([
  ["", "READ", false, true],
  ["+ann READ orders", "READ", true, true],
  ["+ann READ orders", "WRITE", false, false],
  ["+ann READ orders", "DESCRIBE", true, true],
  ["+ann ALTER_CONFIGS orders", "DESCRIBE_CONFIGS", true, true],
  ["+ann ALL orders, -ann READ orders", "DESCRIBE", true, true],
  ["+ann READ orders, -* ALL ord...", "READ", false, false],
  ["+* READ *", "READ", true, true],
  ["+ann READ orders...", "READ", true, true],
  ["+ann READ ord", "READ", false, true],
  ["+bob READ orders", "READ", false, false],
  ["+ann READ orders 10.0.0.1", "READ", true, true],
  ["+ann READ orders 10.0.0.2", "READ", false, false]
])("%j allows ann to %s orders: %s, and on open brokers: %s", (acls, operation, ifClosed, ifOpen) => {
  const [index, request] = [new AclIndex(parseAcls(acls)), parseAcl(`+ann ${operation} orders 10.0.0.1`)]
  assert.deepStrictEqual([index.allows(request), index.allows(request, true)], [ifClosed, ifOpen])
})

it.each([
  ["+ann READ orders", "+ann READ co...", []],
  ["+ann READ orders", "", ["READ copy: add 1, remove 0"]],
  ["+ann READ orders", "+ann DESCRIBE copy", ["READ copy: add 1, remove 0"]],
  ["+ann ALL orders", "", ["ALL copy: add 1, remove 0"]],
  ["+ann ALL orders", "+ann ALL copy, -ann WRITE copy, -bob ALL copy", ["WRITE copy: add 0, remove 1"]],
  ["+ann READ orders", "+ann READ copy, -ann DESCRIBE copy", ["DESCRIBE copy: add 0, remove 1"]],
  ["+ann READ orders, -ann READ orders", "", []],
  ["+* READ orders, -bob READ orders", "", ["READ copy: add 2, remove 0"]],
  ["+ann READ orders, +ann READ app", "+ann READ copy", ["READ app: add 1, remove 0"]],
  ["+ann WRITE orders, +ann WRITE txn", "+ann WRITE copy", ["WRITE txn: add 1, remove 0"]],
  ["+ann WRITE orders, +ann WRITE txn", "+ann WRITE copy, +ann ALL txn", []],
  ["+ann READ orders, +ann READ other, +bob READ app, -bob READ orders", "+ann READ copy", []],
  ["+* READ orders, +bob READ app", "+* READ copy", ["READ app: add 1, remove 0"]],
  ["+* READ app", "", ["READ app: add 1, remove 0"]]
])("with %j on the source and %j on the target, applications lack %j", (source, target, expected) => {
  const gaps = new AccessComparison(parseAcls(source), parseAcls(target), ROUTES).listGaps()
  const found = gaps.map(({ acl, operations, toAdd, toRemove }) =>
    `${operations.map(nameOperation)} ${acl.resourceName}: add ${toAdd.length}, remove ${toRemove.length}`
  )
  assert.deepStrictEqual(found, expected)
})

it.each([
  ["+ann READ orders", "+ann READ copy", ""],
  ["+ann READ orders", "+ann ALL copy, +ann READ copy", "+ann ALL copy"],
  ["+ann READ orders", "+bob READ co..., +bob READ other", "+bob READ co..."],
  ["+ann READ orders", "+* READ copy", "+* READ copy"],
  ["+ann READ orders 10.0.0.1", "+ann READ copy 10.0.0.2", ""],
  ["+* READ orders, -bob READ orders", "+* READ copy", "+* READ copy"],
  ["+* READ orders, -bob READ orders", "+* READ copy, -bob READ copy", ""]
])("with %j on the source and %j on the target, %j allows too much", (source, target, expected) => {
  const found = listSurplusAllows({ acls: parseAcls(source), mayBeOpen: false }, parseAcls(target), ROUTES, [
    READ,
    WRITE
  ])
  assert.deepStrictEqual(found, parseAcls(expected))
})

it.each([
  ["+ann ALL copy, -ann WRITE copy", {}, "-ann WRITE copy, +ann ALL copy"],
  ["+ann READ copy, +ann READ app, +ann READ other", { listed: "+ann READ copy" }, "+ann READ app"],
  ["+ann READ copy", { revoked: "+ann READ copy" }, ""],
  ["+ann READ copy, +ann READ promoted, +ann READ app, +bob READ app", {}, "+ann READ copy, +bob READ app"],
  ["+ann READ copy, +bob READ copy, -ann READ *, -eve READ *", {}, "+bob READ copy"],
  ["+ann READ copy, +ann READ co..., +ann READ app", { mayBeOpen: true }, "+ann READ copy"],
  ["+ann READ copy", { mayBeOpen: true, mirror: null }, ""]
])("of the copies %j, with %j, a forced promotion restores %j", (copied, options, expected) => {
  const { listed = "", mayBeOpen = false, mirror = ["User:mirror"], revoked = "" } = options
  const records = new Map([
    ...parseAcls(copied).map((acl) => CopiedAclRecord.make([aclKey(acl)], true)),
    ...parseAcls(revoked).map((acl) => RevokedAclRecord.make([aclKey(acl)], true))
  ])
  const target = { acls: parseAcls(listed), mayBeOpen }
  const deleted = listDeletedCopies(records, target.acls, ROUTES)
  const steps = planRestore({
    records,
    target,
    mirror,
    deleted,
    promoted: [{ source: "promoted", target: "promoted" }]
  })
  const listCreated = (role: string) => steps.filter((step) => step.role === role).flatMap(({ acls }) => acls)
  assert.deepStrictEqual(listCreated("copy"), parseAcls(expected))
  assert.strictEqual(listCreated("mirror").length > 0, mayBeOpen && mirror !== null)
})

const onPattern = (name: string): Acl => parseAcl(`+ann READ ${name}`)

it.each([
  ["orders", "orders", "* ord... orders orders..."],
  ["ord...", "orders-eu ord... orders orders...", "* orders-eu ord... orders orders..."],
  ["a...", "audit", "* audit"],
  ["z...", "zones", "zones *"]
])("the pattern %s covers %j, and overlaps %j", (name, covered, overlapping) => {
  const parse = (names: string) => names.split(" ").map(onPattern)
  const all = parse("zones * orders-eu audit ord... app orders orders...")
  assert.sameDeepMembers(all.filter((acl) => coversPattern(onPattern(name), acl)), parse(covered))
  assert.sameDeepMembers(new AclIndex(all).listOverlapping(onPattern(name)), parse(overlapping))
})
