/** Finds what a mask's file says about a source topic. A mask without a table has one entry, for all topics. */
import { type BoundedRegex, boundedRegex } from "../util/boundedRegex.ts"
import { listNames } from "./nameIndex.ts"
import { translatePattern } from "./pattern.ts"
import type { MaskEntry, MaskParams, PredicateSpec, TransformSpec } from "./types.ts"

export type MaskSpec = PredicateSpec & Pick<TransformSpec, "table">

interface TableIndex {
  readonly byName: ReadonlyMap<string, ReadonlyArray<MaskEntry>>
  readonly patterns: ReadonlyArray<{ readonly entry: MaskEntry; readonly regex: BoundedRegex }>
}

/** A dot in a name is only a dot here. Otherwise `shop.orders: public` would let a new topic `shop-orders` pass. */
const makeIndex = (table: ReadonlyArray<MaskEntry>): TableIndex => {
  const byName = new Map<string, Array<MaskEntry>>()
  const patterns: Array<TableIndex["patterns"][number]> = []
  for (const entry of table) {
    const names = new Set(listNames(entry.pattern))
    for (const name of names) byName.getOrInsertComputed(name, () => []).push(entry)
    if (names.size === 0) patterns.push({ entry, regex: boundedRegex(translatePattern(entry.pattern)) })
  }
  return { byName, patterns }
}

const indexes = new WeakMap<ReadonlyArray<MaskEntry>, TableIndex>()

/** An entry that spells out the topic's name wins over every pattern. If several entries remain, none applies. */
export const findMaskEntries = ({ params, table }: MaskSpec, sourceTopic: string): ReadonlyArray<MaskEntry> => {
  if (table === undefined) return [{ pattern: ".*", params }]
  const { byName, patterns } = indexes.getOrInsertComputed(table, makeIndex)
  return byName.get(sourceTopic) ?? patterns.filter(({ regex }) => regex.test(sourceTopic)).map(({ entry }) => entry)
}

/** The name of an entry in messages and metrics. Its parameters are under `transforms.` and this name. */
export const nameMaskEntry = ({ name, table }: MaskSpec, { pattern }: MaskEntry): string =>
  table === undefined ? name : `${name}.topics.${pattern}`

/** The parameters of each entry that is not public, and their path in the flow. */
export const listMaskParams = (spec: MaskSpec): ReadonlyArray<{ readonly path: string; readonly params: MaskParams }> =>
  (spec.table ?? findMaskEntries(spec, "")).flatMap((entry) =>
    entry.params === "public" ? [] : [{ path: `transforms.${nameMaskEntry(spec, entry)}`, params: entry.params }]
  )

export const changesKey = (params: MaskEntry["params"]): boolean =>
  params !== "public" && (params.get("key") ?? "keep") !== "keep"
