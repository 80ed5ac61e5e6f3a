/** The transform Mask: an allow-list for the key, the headers and the value of a record, in any format. */
import { findMaskEntries, listMaskParams, type MaskSpec, nameMaskEntry } from "../../config/maskTable.ts"
import type { MaskEntry, MaskParams } from "../../config/types.ts"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { splitList } from "../../util/text.ts"
import { type Document, findDocument, readDocument } from "./fields/documents.ts"
import { makeHash, makePermutation } from "./fields/hashes.ts"
import { parseKeptPath, parsePath } from "./fields/paths.ts"
import { FieldRules, NO_OBSERVER, type RuleOptions } from "./fields/rules.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { findPrefixHeader } from "./fields/wireFormat.ts"
import { FieldWatcher } from "./fieldWatcher.ts"
import { makeKeyMask } from "./maskKey.ts"
import { readParameters } from "./parameters.ts"
import type { Header, MirrorRecord, OnEnvelope, TransformStep } from "./transform.ts"
import { countMatches, listPaths, waitForSchemas, withContent } from "./withFields.ts"

type MaskRecord = (record: MirrorRecord) => MirrorRecord

/** What the entries of one mask share. */
interface MaskContext {
  /** A permutation has a megabyte of tables. */
  readonly hashes: Pick<RuleOptions, "hash" | "permute">
  readonly hasTable: boolean
  readonly counts: MaskCounts
  readonly schemas: SourceSchemas | null
}

const makeHeaderTest = (lists: ReadonlyArray<MaskParams>): (header: Header) => boolean => {
  const keys = lists.flatMap((params) => splitList(params.get("headers"))).map((key) => Buffer.from(key))
  return ({ key }) => keys.some((listed) => key.equals(listed))
}

const makeEntryMask = (
  name: string,
  params: MaskParams,
  { counts, hashes, hasTable, schemas }: MaskContext
): MaskRecord => {
  const parameters = readParameters({ name, params })
  const hashed = listPaths(parameters, "hash.fields")
  const kept = listPaths(parameters, "keep").filter((path) => !hashed.includes(path))
  const options: RuleOptions = {
    paths: [...kept.map(parseKeptPath), ...hashed.map((path, n) => parsePath(path, kept.length + n, "hash"))],
    unlisted: "blank",
    hidesUndeclared: true,
    ...hashes
  }
  const watcher = counts.fields && new FieldWatcher(counts.fields)
  const rules = new FieldRules(watcher?.watch(options, "value") ?? options)
  const maskKey = makeKeyMask(params, watcher?.watch(options, "key") ?? options, schemas)
  const setting = hashed.length === 0 ? "keep" : kept.length === 0 ? "hash.fields" : "keep or hash.fields"
  const findMatches = counts.open({ transform: name, isEntry: hasTable, setting, paths: [...kept, ...hashed] })
  const isListed = makeHeaderTest([params])

  /** A header with a schema id is a part of the key or the value. */
  const maskHeaders = ({ headers, key }: MirrorRecord, value: Document | null): ReadonlyArray<Header> => {
    if (headers.length === 0) return headers
    const ofKey = key === null ? -1 : findPrefixHeader(headers, "key")
    return headers.filter((header, n) => n === ofKey || n === value?.header || isListed(header))
  }

  const maskWithValue = countMatches(rules, findMatches, (record, value) => {
    const document = findDocument(record, "value", value, schemas)
    const key = record.key && maskKey(record, record.key, rules.observer)
    return withContent(record, key, readDocument(rules, document), maskHeaders(record, document))
  })
  return (record) => {
    const { key, value } = record
    if (watcher !== undefined) watcher.topic = record.sourceTopic
    if (value !== null) return maskWithValue(record, value)
    return withContent(record, key && maskKey(record, key, NO_OBSERVER), null, maskHeaders(record, null))
  }
}

const pass: MaskRecord = (record) => record

/** Returns the function for a source topic. An entry is built when its first record arrives. */
const makeEntryFinder = (spec: MaskSpec, context: MaskContext): (sourceTopic: string) => MaskRecord => {
  const build = (entry: MaskEntry): MaskRecord =>
    entry.params === "public" ? pass : makeEntryMask(nameMaskEntry(spec, entry), entry.params, context)
  const byPattern = new Map<string, MaskRecord>()
  const find = (sourceTopic: string): MaskRecord => {
    const [entry, rival] = findMaskEntries(spec, sourceTopic)
    // closedChain.ts fails the record, unless another mask handles it.
    if (entry === undefined) return pass
    if (rival !== undefined) {
      throw new Error(`both ${entry.pattern} and ${rival.pattern} match the topic ${sourceTopic}`)
    }
    return byPattern.getOrInsertComputed(entry.pattern, () => build(entry))
  }
  const byTopic = new Map<string, MaskRecord>()
  return (sourceTopic) => byTopic.getOrInsertComputed(sourceTopic, find)
}

/** For predictions, which do not know the source topic: a header passes if any topic's may. */
const makeRoute = (spec: MaskSpec): OnEnvelope => {
  if (spec.table?.some(({ params }) => params === "public") === true) return (record) => record
  const isListed = makeHeaderTest(listMaskParams(spec).map(({ params }) => params))
  return (record) => ({ ...record, headers: record.headers.filter(isListed) })
}

export const makeMask = (
  spec: MaskSpec,
  counts: MaskCounts,
  schemas: SourceSchemas | null
): Omit<TransformStep, "name"> => {
  const secret = spec.params.get("hash.secret")
  const hashes = secret === undefined ? {} : { hash: makeHash(secret), permute: makePermutation(secret) }
  const findMask = makeEntryFinder(spec, { hashes, hasTable: spec.table !== undefined, counts, schemas })
  return { apply: waitForSchemas((record) => findMask(record.sourceTopic)(record)), route: makeRoute(spec) }
}
