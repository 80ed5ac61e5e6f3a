/**
 * The built-in transforms. Those that Kafka Connect has too take Connect's parameter names, so a
 * MirrorMaker 2 configuration works unchanged.
 */
import type { MaskSpec } from "../../config/maskTable.ts"
import { expandReplacement } from "../../config/replacement.ts"
import { MaskCounts } from "../../metrics/maskCounts.ts"
import { splitList } from "../../util/text.ts"
import { boundedRegex } from "../../util/boundedRegex.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { makeMask } from "./mask.ts"
import { makeMaskJson } from "./maskJson.ts"
import { type Parameters, readParameters } from "./parameters.ts"
import type { Envelope, Header, OnEnvelope, TransformStep } from "./transform.ts"

const withHeaders = <R extends Envelope>(record: R, headers: ReadonlyArray<Header>): R => ({ ...record, headers })

/** Connect's InsertHeader: adds a header with a literal value, and keeps any existing header with that key. */
const insertHeader = ({ required }: Parameters): OnEnvelope => {
  const key = Buffer.from(required("header"))
  const added: Header = { key, value: Buffer.from(required("value.literal")) }
  // Records without headers share this array, so the batch writer encodes it once and copies the bytes.
  const onlyAdded = [added]
  return (record) => withHeaders(record, record.headers.length === 0 ? onlyAdded : [...record.headers, added])
}

/** Connect's DropHeaders: removes every header with one of the keys. */
const dropHeaders = ({ optional }: Parameters): OnEnvelope => {
  const keys = splitList(optional("headers")).map((key) => Buffer.from(key))
  return (record) => withHeaders(record, record.headers.filter((h) => !keys.some((key) => key.equals(h.key))))
}

/** Renames headers and preserves their order. Takes `from` and `to`, or `renames` as "old:new,old2:new2". */
const renameHeader = ({ optional }: Parameters): OnEnvelope => {
  const pairs = splitList(optional("renames")).map((pair) => pair.split(":"))
  const from = optional("from")
  const to = optional("to")
  if (from !== undefined && to !== undefined) pairs.push([from, to])
  const renames = pairs.map(([old = "", key = ""]) => ({ old: Buffer.from(old), key: Buffer.from(key) }))
  const rename = (header: Header): Header => {
    const key = renames.find(({ old }) => old.equals(header.key))?.key
    return key === undefined ? header : { key, value: header.value }
  }
  return (record) => withHeaders(record, record.headers.map(rename))
}

/** Connect's RegexRouter: the topic is renamed when the whole name matches. */
const regexRouter = ({ required }: Parameters): OnEnvelope => {
  const regex = boundedRegex(required("regex"))
  const replacement = required("replacement")
  // The result is cached per topic, so the pattern does not run for every record.
  const renamed = new Map<string, string>()
  return (record) => {
    let topic = renamed.get(record.topic)
    if (topic === undefined) {
      const captures = regex.exec(record.topic)
      topic = (captures === null ? null : expandReplacement(replacement, captures)) ?? record.topic
      renamed.set(record.topic, topic)
    }
    return topic === record.topic ? record : { ...record, topic }
  }
}

type Factory = (
  spec: MaskSpec,
  masks: MaskCounts,
  schemas: SourceSchemas | null
) => Omit<TransformStep, "name">

const fromEnvelope = (make: (parameters: Parameters) => OnEnvelope): Factory => (spec) => {
  const onEnvelope = make(readParameters(spec))
  return { apply: onEnvelope, onEnvelope, route: onEnvelope }
}

const factories: Readonly<Record<string, Factory>> = {
  InsertHeader: fromEnvelope(insertHeader),
  DropHeaders: fromEnvelope(dropHeaders),
  RenameHeader: fromEnvelope(renameHeader),
  RegexRouter: fromEnvelope(regexRouter),
  // Drops every record or, with a predicate, only the matching ones.
  Filter: fromEnvelope(() => () => null),
  Mask: makeMask,
  MaskJson: (spec, masks) => ({
    apply: makeMaskJson(readParameters(spec), spec.name, masks),
    route: (record) => record
  })
}

export const builtinTypes: ReadonlyArray<string> = Object.keys(factories)

export const makeBuiltin = (
  spec: MaskSpec,
  masks = new MaskCounts(),
  schemas: SourceSchemas | null = null
): TransformStep => {
  const make = factories[spec.type]
  if (make === undefined) throw new Error(`${spec.type} is not a built-in transform`)
  return { name: spec.name, ...make(spec, masks, schemas) }
}
