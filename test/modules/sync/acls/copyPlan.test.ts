/** MirrorMaker 2's ACL rules, and where onceover departs from them. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import {
  type Acl,
  aclKey,
  aclOfKey,
  describeAcl,
  ALLOW,
  DENY,
  LITERAL,
  OPERATIONS,
  TOPIC_RESOURCE
} from "../../../../src/sync/acls/acl.ts"
import { planCopies } from "../../../../src/sync/acls/copyPlan.ts"
import { fetchAcls } from "../../../../src/sync/acls/aclRequests.ts"
import type { TopicVerdict } from "../../../../src/topics/naming.ts"

const PREFIXED = 4
const GROUP = 3

const acl = (permission: "ALLOW" | "DENY", op: string, topic = "t", more: Partial<Acl> = {}): Acl => ({
  resourceType: TOPIC_RESOURCE,
  resourceName: topic,
  patternType: LITERAL,
  principal: "User:alice",
  host: "*",
  operation: OPERATIONS.indexOf(op),
  permissionType: permission === "ALLOW" ? ALLOW : DENY,
  ...more
})

const naming = {
  verdict: (topic: string): TopicVerdict =>
    topic.startsWith("private") || topic === "*"
      ? { mirrored: false, loop: false, reason: "" }
      : { mirrored: true, target: `east.${topic}` }
}

const plan = (
  source: ReadonlyArray<Acl>,
  target: ReadonlyArray<Acl> = [],
  more: Partial<Parameters<typeof planCopies>[0]> = {}
) =>
  planCopies({
    source,
    target,
    naming,
    topics: [{ source: "t", target: "east.t" }, { source: "u", target: "east.u" }],
    mirror: ["User:mirror"],
    closed: new Set(),
    own: ["User:mirror"],
    movedGroups: [],
    handedOver: [],
    targetOwn: [],
    isRevoking: true,
    full: null,
    copied: new Set(),
    earlierTopics: [],
    outlivingTopics: [],
    mayBeOpen: false,
    dialect: { hasRanges: true, hasTwoPhaseCommit: true },
    ...more
  })

const created = (...args: Parameters<typeof plan>): ReadonlyArray<string> => plan(...args).missing.map(describeAcl)

describe("ACL sync", () => {
  it("copies ALLOW ALL as ALLOW READ, skips ALLOW WRITE, and copies every other ALLOW unchanged", () => {
    const ops = ["READ", "DESCRIBE", "DELETE", "ALTER", "ALTER_CONFIGS", "DESCRIBE_CONFIGS", "CREATE"]
    for (const op of ops) {
      assert.deepStrictEqual(created([acl("ALLOW", op)]), [`ALLOW User:alice from * to ${op} topic east.t`])
    }
    assert.deepStrictEqual(created([acl("ALLOW", "ALL")]), ["ALLOW User:alice from * to READ topic east.t"])
    assert.deepStrictEqual(created([acl("ALLOW", "WRITE")]), [])
  })

  it("copies every DENY of another principal unchanged, including ALL and WRITE", () => {
    for (const op of ["ALL", "WRITE", "READ"]) {
      assert.deepStrictEqual(created([acl("DENY", op)]), [`DENY User:alice from * to ${op} topic east.t`])
    }
  })

  it("keeps principal and host, and creates each missing ACL once", () => {
    const there = acl("ALLOW", "READ", "east.t")
    const given = [acl("ALLOW", "READ"), acl("ALLOW", "ALL"), acl("ALLOW", "READ", "t", { host: "10.0.0.1" })]
    assert.deepStrictEqual(created(given, [there]), ["ALLOW User:alice from 10.0.0.1 to READ topic east.t"])
    assert.lengthOf(created([acl("ALLOW", "READ"), acl("ALLOW", "ALL")]), 1)
  })

  it("skips prefixed patterns, other resource types, and topics that are not mirrored", () => {
    assert.deepStrictEqual(
      created([
        acl("ALLOW", "READ", "t", { patternType: PREFIXED }),
        acl("ALLOW", "READ", "t", { resourceType: GROUP }),
        acl("ALLOW", "READ", "private.t")
      ]),
      []
    )
  })

  it("copies the ACL of a topic that does not exist if its name would be mirrored", () => {
    assert.deepStrictEqual(created([acl("ALLOW", "READ", "later")]), [
      "ALLOW User:alice from * to READ topic east.later"
    ])
  })

  it("uses the target topic's name", () => {
    const topics = [{ source: "t", target: "east.t.2" }]
    assert.deepStrictEqual(created([acl("ALLOW", "READ")], [], { topics }), [
      "ALLOW User:alice from * to READ topic east.t.2"
    ])
  })
})

describe("unlike in MirrorMaker 2", () => {
  it("an ACL on * becomes one per mirrored topic, never one on *", () => {
    const everything = { verdict: (topic: string): TopicVerdict => ({ mirrored: true, target: topic }) }
    assert.deepStrictEqual(created([acl("ALLOW", "READ", "*")], [], { naming: everything }), [
      "ALLOW User:alice from * to READ topic east.t",
      "ALLOW User:alice from * to READ topic east.u"
    ])
  })

  it("a DENY that applies to the mirror is narrowed to READ or skipped, and reported", () => {
    for (const principal of ["User:*", "User:mirror"]) {
      const all = plan([acl("DENY", "ALL", "t", { principal })])
      assert.deepStrictEqual(all.missing.map(describeAcl), [`DENY ${principal} from * to READ topic east.t`])
      assert.match(all.notes.join(), /would lock the mirror out: it is copied as DENY READ/)
      for (const op of ["WRITE", "DESCRIBE", "ALTER_CONFIGS"]) {
        const left = plan([acl("DENY", op, "t", { principal })])
        assert.deepStrictEqual(left.missing, [])
        assert.match(left.notes.join(), new RegExp(`to ${op} topic east.t would lock the mirror out: it is not copied`))
      }
      assert.lengthOf(created([acl("DENY", "READ", "t", { principal })]), 1)
      assert.lengthOf(created([acl("DENY", "DELETE", "t", { principal })]), 1)
    }
  })

  it("a DENY is created before any ALLOW", () => {
    assert.deepStrictEqual(created([acl("ALLOW", "READ"), acl("DENY", "DESCRIBE")]), [
      "DENY User:alice from * to DESCRIBE topic east.t",
      "ALLOW User:alice from * to READ topic east.t"
    ])
  })
})

describe("a DENY on a prefix", () => {
  const source = [acl("ALLOW", "READ", "*"), acl("DENY", "READ", "t", { patternType: PREFIXED })]
  const earlier = [acl("ALLOW", "READ", "east.t"), acl("ALLOW", "READ", "east.u")]
  const copied = new Set(earlier.map(aclKey))

  it("is copied to each topic where it limits a copied ALLOW, and nowhere else", () => {
    assert.deepStrictEqual(plan(source).missing, [acl("DENY", "READ", "east.t"), ...earlier])
    assert.deepStrictEqual(created(source.slice(1)), [])
  })

  it("limits the ALLOW of a topic that does not exist yet", () => {
    assert.deepStrictEqual(created([acl("ALLOW", "READ", "t2"), ...source.slice(1)]), [
      "DENY User:alice from * to READ topic east.t2",
      "ALLOW User:alice from * to READ topic east.t2"
    ])
  })

  it("limits an earlier release's copy, even after the source has revoked the ALLOW", () => {
    for (const acls of [source, source.slice(1)]) {
      assert.deepStrictEqual(plan(acls, earlier, { copied, isRevoking: false }).missing, [
        acl("DENY", "READ", "east.t")
      ])
    }
  })

  it("is reported for an earlier copy on a topic that is no longer mirrored", () => {
    const earlierTopics = [{ source: "t", target: "east.t" }]
    const { missing, notes } = plan(source, earlier, { copied, topics: [], earlierTopics })
    assert.deepStrictEqual(missing, [])
    assert.match(notes.join(), /READ topic east.t allows what the source denies with DENY .* topic prefix t/)
  })

  it("withholds the ALLOW if it would lock the mirror out", () => {
    const acls = [acl("ALLOW", "READ", "*"), acl("DENY", "ALL", "t", { patternType: PREFIXED })]
    const { missing, notes } = plan(acls, [], { mirror: ["User:alice"] })
    assert.deepStrictEqual(missing, [acl("ALLOW", "READ", "east.u")])
    assert.match(notes.join(), /READ topic east.t is not copied/)
    assert.deepStrictEqual(plan(acls, earlier, { mirror: ["User:alice"], copied }).missing, [
      acl("DENY", "READ", "east.t")
    ])
  })
})

describe("revoked ACLs", () => {
  const read = acl("ALLOW", "READ", "east.t")
  const other = acl("ALLOW", "READ", "east.t", { principal: "User:bob" })
  const denied = acl("DENY", "DESCRIBE", "east.t")

  it("include only this flow's copies, with every ALLOW before every DENY", () => {
    const { revoked } = plan([], [denied, read, other], { copied: new Set([aclKey(denied), aclKey(read)]) })
    assert.deepStrictEqual(revoked, [read, denied])
  })

  it("exclude those that the source still has", () => {
    assert.deepStrictEqual(plan([acl("ALLOW", "ALL")], [read], { copied: new Set([aclKey(read)]) }).revoked, [])
  })

  it("exclude those of topics that are excluded, paused or renamed", () => {
    const given = [acl("ALLOW", "READ")]
    for (const topics of [[], [{ source: "t", target: "t" }]]) {
      const naming = { verdict: (): TopicVerdict => ({ mirrored: false, loop: false, reason: "" }) }
      const { forgotten, revoked } = plan(given, [read], { topics, naming, copied: new Set([aclKey(read)]) })
      assert.deepStrictEqual([revoked, forgotten], [[], []])
    }
  })

  it("are forgotten once the target no longer has them", () => {
    const { forgotten, revoked } = plan([], [], { copied: new Set([aclKey(read), "not a key"]) })
    assert.deepStrictEqual([forgotten, revoked], [[aclKey(read), "not a key"], []])
  })

  it("are decoded from their keys, and a malformed key gives null", () => {
    assert.deepStrictEqual(aclOfKey(aclKey(other)), other)
    for (const wrong of ["", "{}", "[1,2]", "[1,3,\"t\",\"p\",\"h\",\"x\",3]"]) assert.isNull(aclOfKey(wrong))
  })
})

it.effect("a cluster without the ACL API has no ACLs to sync, and causes no error", () =>
  Effect.scoped(Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    const fiber = yield* Effect.forkChild(fetchAcls(yield* embedded.cluster("flow")))
    for (let i = 0; i < 100 && fiber.pollUnsafe() === undefined; i++) yield* TestClock.adjust(50)
    assert.isNull(yield* Fiber.join(fiber))
  })))
