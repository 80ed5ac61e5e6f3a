/**
 * Finds the values that a topic's masks hash, and that the same record's copy also has in the clear. One such pair shows whose
 * hash it is, in every topic that has it.
 *
 * A short number may equal another field by chance, as an id equals a quantity. So it counts only where it recurs in more than half of
 * the records that have that field. Any other value counts wherever it is found.
 */
import { isUtf8 } from "node:buffer"
import type { MaskParams } from "../../config/types.ts"
import type { Document } from "../../mirror/transforms/fields/documents.ts"
import { parseKeptPath, parsePath } from "../../mirror/transforms/fields/paths.ts"
import type { SourceSchemas } from "../../mirror/transforms/fields/sourceSchemas.ts"
import type { TopicMask } from "../../mirror/transforms/topicTransforms.ts"
import type { MirrorRecord } from "../../mirror/transforms/transform.ts"
import { splitList } from "../../util/text.ts"
import { type FoundValue, listAll, listInKey, listInValue, listNamed, makeLister } from "./fieldValues.ts"
import { type Copy, type CopyPart, findOccurrence, isBoolean, isDistinctive } from "./occurrences.ts"

/** One place in a topic's copies that has a hashed value in the clear. */
export interface Recurrence {
  /** The path of the hashed field. Null for the source's key. */
  readonly hashed: string | null
  readonly part: CopyPart
  /** The path in the value. Null for another part, or if no one field has it. */
  readonly path: string | null
  /** The first record in which it was found. */
  readonly partition: number
  readonly offset: number
  /** It is a short value that recurs there in at most half of the records. */
  readonly isChance: boolean
}

type Place = Pick<Recurrence, "part" | "path">

interface PlacedText extends Place {
  readonly names: ReadonlyArray<string>
  readonly text: string
}

interface Tally extends Place {
  /** The records that have a short value, and a field at this place. */
  records: number
  recurrences: number
  isCertain: boolean
  first: Pick<MirrorRecord, "offset" | "partition"> | null
}

interface HashedOrigin {
  readonly hashed: string | null
  readonly list: (source: MirrorRecord, copy: MirrorRecord, schemas: SourceSchemas | null) => ReadonlyArray<FoundValue>
  /** By place. */
  readonly tallies: Map<string, Tally>
}

/** From this length on, a value is no number that another field equals by chance, and no part of a field's name. */
const UNIQUE_LENGTH = 10
/** The keys of a kept map are paths too. */
const MAX_PLACES = 2_000
const ANY_NAME = "*"

const listPayload = makeLister([parsePath("payload", 0, "report")])

/** The schema in an envelope of JsonConverter is not hashed. */
const listKeyFields = (document: Document): ReadonlyArray<FoundValue> => {
  const isEnvelope = document.format === "json" && document.type !== null && document.header < 0 &&
    document.bytes[0] !== 0
  return isEnvelope ? listPayload(document) : listAll(document)
}

const toValue = (text: string, bytes: Buffer): FoundValue => ({ text, bytes, isBlank: text === "" || text === "0" })

/** Kafka's IntegerSerializer and LongSerializer write these. */
const readNumber = (key: Buffer): string | null =>
  key.length === 4 ? String(key.readInt32BE()) : key.length === 8 ? String(key.readBigInt64BE()) : null

const listKeyValues = (format: string | undefined): HashedOrigin["list"] => (source, _copy, schemas) => {
  const { key } = source
  if (key === null) return []
  const isNumber = format === "int" || format === "long"
  const fields = isNumber ? [] : listInKey(source, schemas, listKeyFields)
  if (fields.length > 0) return fields
  const isText = !isNumber && key[0] !== 0 && isUtf8(key)
  return [toValue(isText ? key.toString() : readNumber(key) ?? key.toString("hex"), key)]
}

const listHashedPaths = (params: MaskParams): ReadonlyArray<string> =>
  splitList(params.get(params.get("replace.with") === "hash" ? "fields" : "hash.fields"))

const listFieldValues = (params: MaskParams, path: string, isPartial: boolean): HashedOrigin["list"] => {
  // A longer path in `keep` passes a part of a hashed object on purpose.
  const kept = splitList(params.get("keep")).filter((one) => one.startsWith(`${path}.`)).map(parseKeptPath)
  const list = makeLister([...kept, parsePath(path, kept.length, "report")])
  const listAt = (record: MirrorRecord, schemas: SourceSchemas | null) => [
    ...listInValue(record, schemas, list),
    ...params.get("key") === "fields" ? listInKey(record, schemas, list) : []
  ]
  return (source, copy, schemas) => {
    // A mask does not hash the records that its predicate passes by.
    const unchanged = new Set(isPartial ? listAt(copy, schemas).map(({ text }) => text) : [])
    return listAt(source, schemas).filter(({ text }) => !unchanged.has(text))
  }
}

const listOrigins = ({ params, selects }: TopicMask): ReadonlyArray<HashedOrigin> => {
  if (params === "public") return []
  const ofFields = listHashedPaths(params).map((path) => ({
    hashed: path,
    list: listFieldValues(params, path, selects === "some")
  }))
  const ofKey = params.get("key") === "hash" ? [{ hashed: null, list: listKeyValues(params.get("key.format")) }] : []
  return [...ofKey, ...ofFields].map((origin) => ({ ...origin, tallies: new Map() }))
}

const listPlacedTexts = (
  copy: MirrorRecord,
  decoded: Copy,
  schemas: SourceSchemas | null
): ReadonlyArray<PlacedText> => {
  const inPart = (part: CopyPart) => (text: string): PlacedText => ({ part, path: null, names: [], text })
  const { headers, key } = copy
  const wholeKey = key === null ? [] : [key.toString(), ...key[0] === 0 ? [readNumber(key) ?? ""] : []]
  return [
    ...listInValue(copy, schemas, listNamed).map(({ names, text }): PlacedText => (
      { part: "value", path: names.join(".") || null, names, text }
    )),
    ...[...decoded.keyTexts.size > 0 ? decoded.keyTexts : wholeKey].map(inPart("key")),
    ...headers.flatMap(({ value }) => value?.toString() ?? []).map(inPart("headers"))
  ]
}

const isShortNumber = (text: string): boolean => text.length < UNIQUE_LENGTH && /^-?[\d.]+$/.test(text)

const mayRecurByChance = ({ text }: FoundValue): boolean => isShortNumber(text) || !isDistinctive(text)

/** "customer-17" has 17, and "170" does not. */
const hasWord = (text: string, word: string): boolean => {
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + 1)) {
    if (!/[\da-z]/i.test(text.charAt(at - 1) + text.charAt(at + word.length))) return true
  }
  return false
}

/** No path that is reported may show a value. */
const hideValues = ({ names, part }: PlacedText, values: ReadonlyArray<FoundValue>): Place => {
  const shown = names.map((name) => values.some(({ text }) => hasWord(name, text)) ? ANY_NAME : name)
  return { part, path: shown.join(".") || null }
}

const findCertain = (values: ReadonlyArray<FoundValue>, decoded: Copy, texts: ReadonlyArray<PlacedText>) => {
  const part = values.length === 0 ? null : findOccurrence(values, decoded)
  if (part === null) return []
  const fields = texts.filter(({ names, text }) =>
    values.some((value) => text.includes(value.text) || names.includes(value.text))
  )
  if (fields.length > 0) return fields.map((field) => hideValues(field, values))
  const mayBeInName = part === "value" && values.every(({ text }) => text.length < UNIQUE_LENGTH)
  return mayBeInName && decoded.valueTexts.size > 0 ? [] : [{ part, path: null }]
}

const findTally = ({ tallies }: HashedOrigin, { part, path }: Place): Tally => {
  const place = tallies.size < MAX_PLACES || tallies.has(`${part} ${path}`) ? { part, path } : { part, path: null }
  return tallies.getOrInsertComputed(
    `${place.part} ${place.path}`,
    () => ({ ...place, records: 0, recurrences: 0, isCertain: false, first: null })
  )
}

export class HashedValues {
  readonly #origins: ReadonlyArray<HashedOrigin>
  /** Whether any record has had a hashed value. */
  hasValues = false

  /** `masks` are those of one topic. */
  constructor(masks: ReadonlyArray<TopicMask>) {
    this.#origins = masks.flatMap(listOrigins)
  }

  /** Throws what `schemas` throws, before it has counted anything. */
  search(source: MirrorRecord, copy: MirrorRecord, decoded: Copy, schemas: SourceSchemas | null): void {
    const found = this.#origins.map((origin) => ({
      origin,
      values: origin.list(source, copy, schemas).filter(({ isBlank, text }) => !isBlank && !isBoolean(text))
    })).filter(({ values }) => values.length > 0)
    if (found.length === 0) return
    const texts = listPlacedTexts(copy, decoded, schemas)
    const first = { offset: source.offset, partition: source.partition }
    this.hasValues = true
    for (const { origin, values } of found) {
      for (const place of findCertain(values.filter((value) => !mayRecurByChance(value)), decoded, texts)) {
        const tally = findTally(origin, place)
        if (!tally.isCertain) Object.assign(tally, { isCertain: true, first })
      }
      const short = values.filter(mayRecurByChance)
      if (short.length === 0) continue
      for (const [tally, own] of Map.groupBy(texts, (text) => findTally(origin, hideValues(text, short)))) {
        tally.records++
        if (!own.some(({ text }) => short.some((value) => hasWord(text, value.text)))) continue
        tally.recurrences++
        tally.first ??= first
      }
    }
  }

  list(): ReadonlyArray<Recurrence> {
    return this.#origins.flatMap(({ hashed, tallies }) =>
      [...tallies.values()].flatMap(({ first, isCertain, part, path, records, recurrences }) =>
        first === null ? [] : [{ hashed, part, path, ...first, isChance: !isCertain && 2 * recurrences <= records }]
      )
    )
  }
}
