/** A key's "image" is what a flow's masks make of it. This file takes the fingerprint of those masks, and rebuilds them from one. Pure. */
import { randomUUID } from "node:crypto"
import { changesKey } from "../config/maskTable.ts"
import type { MaskParams, ResolvedFlow, TransformSpec } from "../config/types.ts"
import type { KeyFingerprint, StoredKeyMask } from "../flow/state/keyFingerprints.ts"
import type { Rec } from "../kafka/wire/batch/records.ts"
import { makeBuiltin } from "../mirror/transforms/builtin.ts"
import { makeChain } from "../mirror/transforms/chain.ts"
import { makeHash } from "../mirror/transforms/fields/hashes.ts"
import type { SourceSchemas } from "../mirror/transforms/fields/sourceSchemas.ts"
import { nameBeforeRouting } from "../mirror/transforms/routed.ts"
import { listPartialKeyMasks, listTopicMasks } from "../mirror/transforms/topicTransforms.ts"
import type { TransformOutcome } from "../mirror/transforms/transform.ts"
import { splitList } from "../util/text.ts"
import type { MirroredTopic } from "./selectTopics.ts"

type MaskingFlow = Pick<ResolvedFlow, "transforms">

/** It is a part of a stored format. */
const SECRET_PROBE = "onceover key fingerprint"
const SECRET_DIGITS = 32

const digestSecret = (secret: string): string => makeHash(secret)(SECRET_PROBE).slice(0, SECRET_DIGITS)

/** Without `key.format`, a key either fails or gets the image that this format gives it. */
export const UNSTATED_FORMAT = "bytes"

const toStoredMask = (params: MaskParams): StoredKeyMask => {
  const listSorted = (setting: string) => [...new Set(splitList(params.get(setting)))].toSorted()
  const secret = digestSecret(params.get("hash.secret") ?? "")
  if (params.get("key") === "hash") return { key: "hash", format: params.get("key.format") ?? UNSTATED_FORMAT, secret }
  const hashed = listSorted("hash.fields")
  return { key: "fields", keep: listSorted("keep"), hashed, secret: hashed.length > 0 ? secret : null }
}

/** Of the masks that each select some of the records, only one changes a key, and the first stands in for them. */
export const takeKeyFingerprint = (flow: MaskingFlow, topic: MirroredTopic): KeyFingerprint => {
  const masks = listTopicMasks(flow, topic.source, nameBeforeRouting(topic))
  const alternatives = listPartialKeyMasks(masks).slice(1)
  return masks.flatMap((mask): KeyFingerprint => {
    const { params } = mask
    if (params === "public") return []
    if (changesKey(params) && !alternatives.includes(mask)) return [toStoredMask(params)]
    const hashesFields = params.has("hash.fields") || params.get("replace.with") === "hash"
    return hashesFields ? [{ key: "keep", secret: digestSecret(params.get("hash.secret") ?? "") }] : []
  })
}

/** Empty if the copy has the source's keys. */
export const listKeyMasks = (fingerprint: KeyFingerprint): ReadonlyArray<StoredKeyMask> =>
  fingerprint.filter((mask) => mask.key !== "keep")

/** The digests of its secrets. */
export const listSecrets = (fingerprint: KeyFingerprint): ReadonlySet<string> =>
  new Set(fingerprint.flatMap(({ secret }) => secret ?? []))

/** Adding or removing a mask does not count. */
export const isSecretReplaced = (earlier: KeyFingerprint, own: KeyFingerprint): boolean => {
  const [before, now] = [listSecrets(earlier), listSecrets(own)]
  return !before.isSubsetOf(now) && !now.isSubsetOf(before)
}

const findSecret = ({ transforms }: MaskingFlow, digest: string | null): string | undefined =>
  transforms.flatMap(({ params }) => params.get("hash.secret") ?? []).find((secret) => digestSecret(secret) === digest)

export const hasSecretsOf = (flow: MaskingFlow, fingerprint: KeyFingerprint): boolean =>
  listKeyMasks(fingerprint).every(({ secret }) => secret === null || findSecret(flow, secret) !== undefined)

/** A secret that the flow lacks is replaced by a random one, so only the images that do not depend on it are right. */
const toSpec = (flow: MaskingFlow, mask: StoredKeyMask): TransformSpec => {
  const own = mask.key === "hash"
    ? { "key.format": mask.format }
    : { keep: mask.keep.join(), "hash.fields": mask.hashed.join() }
  const secret = findSecret(flow, mask.secret) ?? randomUUID()
  const params = new Map(Object.entries({ ...own, key: mask.key, "hash.secret": secret }))
  return { name: "key", type: "Mask", params, predicate: null, negate: false }
}

/** The outcome of a kept record has the image as its key. */
export type FindImage = (record: Rec) => TransformOutcome | Promise<TransformOutcome>

/** The masks get each record as a tombstone, so its value does not matter. */
export const makeImageFinder = (
  flow: MaskingFlow,
  { source, target }: MirroredTopic,
  fingerprint: KeyFingerprint,
  schemas: SourceSchemas | null
): FindImage => {
  const { apply } = makeChain(
    listKeyMasks(fingerprint).map((mask) => makeBuiltin(toSpec(flow, mask), undefined, schemas))
  )
  return (record) => apply({ ...record, value: null, partition: 0, sourceTopic: source, topic: target })
}
