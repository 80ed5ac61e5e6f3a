/** The bytes that a flow stores about the masks of a topic's keys. Never change the expected bytes. */
import { assert, it } from "vitest"
import type { TransformSpec } from "../../src/config/types.ts"
import { listKeyFingerprints, planKeyFingerprints } from "../../src/flow/state/keyFingerprints.ts"
import { takeKeyFingerprint } from "../../src/topics/keyImages.ts"

const TOPIC = { source: "users", sourceId: "id", target: "east.users", partitions: 1 }
const STORED = [
  `["key-fingerprints","east.users","users"]`,
  `[[{"key":"hash","format":"bytes","secret":"1c21ad89447b357b8ec39a642a061b8b"}],` +
  `[{"key":"fields","keep":["a.*","b"],"hashed":["id"],"secret":"1c21ad89447b357b8ec39a642a061b8b"}],` +
  `[{"key":"fields","keep":["id"],"hashed":[],"secret":null}],` +
  `[{"key":"keep","secret":"1c21ad89447b357b8ec39a642a061b8b"}]]`
] as const

const takeFingerprint = (parameters: Readonly<Record<string, string>>) => {
  const params = new Map(Object.entries({ ...parameters, "hash.secret": "0123456789abcdef" }))
  const mask: TransformSpec = { name: "mask", type: "Mask", params, predicate: null, negate: false }
  return takeKeyFingerprint({ transforms: [mask] }, TOPIC)
}

it("keeps the bytes of a topic's key fingerprints", () => {
  const fingerprints = [
    takeFingerprint({ key: "hash", keep: "id" }),
    takeFingerprint({ key: "fields", keep: "b, a.*", "hash.fields": "id" }),
    takeFingerprint({ key: "fields", keep: "id" }),
    takeFingerprint({ key: "keep", "hash.fields": "id" })
  ]
  assert.deepStrictEqual(planKeyFingerprints(TOPIC, fingerprints), STORED)
  assert.deepStrictEqual(listKeyFingerprints(new Map([STORED]), TOPIC), fingerprints)
  assert.deepStrictEqual(planKeyFingerprints(TOPIC, [takeFingerprint({ key: "keep", keep: "id" })]), [
    STORED[0],
    "[[]]"
  ])
})
