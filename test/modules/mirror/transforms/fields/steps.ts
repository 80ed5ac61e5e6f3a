/** Builds a mask or a predicate whose registry is a list of schemas. */
import { createHmac } from "node:crypto"
import { MaskCounts } from "../../../../../src/metrics/maskCounts.ts"
import { makeBuiltin } from "../../../../../src/mirror/transforms/builtin.ts"
import { makePermutation } from "../../../../../src/mirror/transforms/fields/hashes.ts"
import type { SchemaText } from "../../../../../src/mirror/transforms/fields/schemaText.ts"
import { parseSchema, type SourceSchemas } from "../../../../../src/mirror/transforms/fields/sourceSchemas.ts"
import { addPredicate } from "../../../../../src/mirror/transforms/predicates.ts"
import type { MirrorRecord } from "../../../../../src/mirror/transforms/transform.ts"

export const SECRET = "sixteen-or-more-characters"

export const hashText = (data: string | Buffer): string => createHmac("sha256", SECRET).update(data).digest("hex")

export const hashNumber = (value: number | bigint): number => Number.parseInt(hashText(String(value)).slice(0, 13), 16)

const permute = makePermutation(SECRET)

/** mask.test.ts tests the permutation itself. */
export const hashInt32 = (value: number): number => Number.parseInt(permute(value), 16) | 0

type Params = Readonly<Record<string, string>>

/** The ids count from 1. */
export const toSchemas = (
  texts: ReadonlyArray<SchemaText | null>,
  keyIds: ReadonlyArray<number> = []
): SourceSchemas => {
  const parsed = texts.map((text) => text && parseSchema(text))
  return { find: (id) => parsed[Number(id) - 1] ?? null, isForKeys: (id) => keyIds.includes(id) }
}

export const toRecord = (content: Partial<MirrorRecord>): MirrorRecord => ({
  topic: "t",
  sourceTopic: "t",
  partition: 0,
  offset: 0,
  timestamp: 0n,
  key: null,
  value: null,
  headers: [],
  ...content
})

const toSpec = (type: string, params: Params) => ({ name: "it", type, params: new Map(Object.entries(params)) })

export const openMask = (params: Params, schemas: SourceSchemas | null = null) => {
  const counts = new MaskCounts()
  const { apply } = makeBuiltin(toSpec("Mask", { key: "keep", "hash.secret": SECRET, ...params }), counts, schemas)
  const mask = (content: Partial<MirrorRecord>) => apply(toRecord(content)) as MirrorRecord
  return {
    mask,
    maskValue: (value: Buffer) => mask({ value }).value as Buffer,
    /** By path, `matched/missed`. */
    readCounts: () =>
      Object.fromEntries(counts.list()[0]?.paths.map((one) => [one.path, `${one.matched}/${one.missed}`]) ?? [])
  }
}

/** Returns whether a `Filter` with the predicate drops a record. */
export const openFilter = (type: string, params: Params, schemas: SourceSchemas | null = null, negate = false) => {
  const spec = { ...toSpec("Filter", {}), predicate: toSpec(type, params), negate }
  const { apply } = addPredicate(makeBuiltin(spec), spec, schemas)
  return (content: Partial<MirrorRecord>): boolean => apply(toRecord(content)) === null
}
