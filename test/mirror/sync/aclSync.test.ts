/** ACL sync, pass by pass. The clusters are fakes, because the in-memory broker has no ACLs. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type Acl, aclKey, ALLOW, LITERAL, OPERATIONS, TOPIC_RESOURCE } from "../../../src/mirror/access/acl.ts"
import { syncAcls } from "../../../src/mirror/sync/aclSync.ts"
import type { ControlLog } from "../../../src/mirror/control/controlLog.ts"
import { makeNaming } from "../../../src/mirror/topics/naming.ts"
import type { Cluster } from "../../../src/wire/cluster.ts"
import { createAcls } from "../../../src/wire/messages/createAcls.ts"
import { deleteAcls } from "../../../src/wire/messages/deleteAcls.ts"
import type { Decoded } from "../../../src/wire/protocol/schema.ts"

const REQUEST_TIMED_OUT = 7
const POLICY_VIOLATION = 44

const read = (topic: string): Acl => ({
  resourceType: TOPIC_RESOURCE,
  resourceName: topic,
  patternType: LITERAL,
  principal: "User:alice",
  host: "*",
  operation: OPERATIONS.indexOf("READ"),
  permissionType: ALLOW
})

/** `refuses` sets the error code of the next CreateAcls, and whether it takes effect anyway. */
const clusterWith = (...given: ReadonlyArray<Acl>) => {
  const acls = new Map(given.map((acl) => [aclKey(acl), acl]))
  const next: { refuses: { readonly code: number; readonly done: boolean } | null } = { refuses: null }
  const answer = (key: number, value: unknown) => {
    if (key === createAcls.key) {
      const { creations } = value as Decoded<typeof createAcls.request.fields>
      const { code, done } = next.refuses ?? { code: 0, done: true }
      next.refuses = null
      for (const { resourcePatternType: patternType, ...acl } of done ? creations : []) {
        acls.set(aclKey({ ...acl, patternType }), { ...acl, patternType })
      }
      return { results: creations.map(() => ({ errorCode: code, errorMessage: null })) }
    }
    if (key === deleteAcls.key) {
      const { filters } = value as Decoded<typeof deleteAcls.request.fields>
      for (const { resourceNameFilter } of filters) acls.delete(aclKey(read(resourceNameFilter ?? "")))
      return { filterResults: filters.map(() => ({ errorCode: 0, errorMessage: null })) }
    }
    const resources = [...acls.values()].map((acl) => ({ ...acl, acls: [acl] }))
    return { errorCode: 0, errorMessage: null, resources }
  }
  const request = (_to: unknown, api: { readonly key: number }, value: unknown) =>
    Effect.sync(() => answer(api.key, value))
  const cluster = { name: "fake", request, retrying: (effect: unknown) => effect } as unknown as Cluster
  return { acls, next, cluster }
}

const notes = (): ControlLog => {
  const kept = new Map<string, string>()
  return {
    cached: () => kept,
    read: Effect.sync(() => new Map(kept)),
    write: (entries) =>
      Effect.sync(() => {
        for (const [key, value] of entries) {
          if (value === null) kept.delete(key)
          else kept.set(key, value)
        }
      }),
    problem: () => null
  }
}

const world = () => {
  const source = clusterWith(read("t"))
  const target = clusterWith()
  const pass = syncAcls({
    source: source.cluster,
    targetAdmin: target.cluster,
    naming: makeNaming({
      sourceAlias: "east",
      targetAlias: "west",
      aliases: new Set(["east", "west"]),
      policy: "default",
      separator: ".",
      mapping: new Map(),
      include: [".*"],
      exclude: []
    }),
    topics: () => [{ source: "t", sourceId: "", target: "east.t", partitions: 1 }],
    controlLog: notes(),
    principal: "User:mirror",
    strict: true,
    dryRun: false,
    onChange: () => undefined
  })
  return { source, target, pass }
}

describe("a copied ACL", () => {
  it.effect("is deleted when the source revokes it, even if its CreateAcls timed out", () =>
    Effect.gen(function*() {
      const { pass, source, target } = world()
      target.next.refuses = { code: REQUEST_TIMED_OUT, done: true }
      assert.lengthOf((yield* pass).problems, 1)
      assert.deepStrictEqual([...target.acls.keys()], [aclKey(read("east.t"))])
      yield* pass
      source.acls.clear()
      assert.strictEqual((yield* pass).changed, 1)
      assert.deepStrictEqual([...target.acls.keys()], [])
    }))

  it.effect("is not treated as the flow's if the target rejected it and an operator then created it", () =>
    Effect.gen(function*() {
      const { pass, source, target } = world()
      target.next.refuses = { code: POLICY_VIOLATION, done: false }
      assert.lengthOf((yield* pass).problems, 1)
      target.acls.set(aclKey(read("east.t")), read("east.t"))
      yield* pass
      source.acls.clear()
      assert.strictEqual((yield* pass).changed, 0)
      assert.deepStrictEqual([...target.acls.keys()], [aclKey(read("east.t"))])
    }))
})
