/** A team that keeps its customers in a topic on east, as Debezium does, and the oracles for invariants 34 and 35. */
import type { Rec } from "../../../src/kafka/wire/batch/records.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import { lastStableOffset, type Log } from "../../kit/embedded/model/partitionLog.ts"
import type { Dice } from "../../simulation/dice.ts"
import type { Side } from "../clusters.ts"
import { readCommitted } from "../healthy/records.ts"
import { rewriteLog } from "../healthy/storage.ts"
import type { Violation } from "../oracle/violation.ts"
import { markValue } from "./leaks.ts"
import { isMasked, type StoredSite } from "./table.ts"
import type { NamedTopics } from "./transforms.ts"

export const CUSTOMERS = "customers"
export const TOMBSTONE_MS = 6 * 3_600_000
/** The oracle recognizes a record by this header. */
const SERIAL = "serial"
const KEYS = 6

export const NAMED_CUSTOMERS: NamedTopics = {
  pattern: CUSTOMERS,
  keep: ["schema.*", "payload.country"],
  headers: [SERIAL],
  hashed: ["payload.id"]
}

/** A field of an envelope's schema, as JsonConverter writes it. */
interface Field {
  readonly field: string
  readonly type: "int32" | "string"
  readonly name?: string
}

const ZONED_TIMESTAMP = "io.debezium.time.ZonedTimestamp"

/** The first schema has three of these, and each new field is the next one. */
const FIELDS: ReadonlyArray<Field> = [
  { field: "id", type: "int32" },
  { field: "country", type: "string" },
  { field: "email", type: "string" },
  { field: "born", type: "string", name: ZONED_TIMESTAMP },
  { field: "phone", type: "string" },
  { field: "points", type: "int32" }
]

const MERGE_FIELDS: ReadonlyArray<Field> = [...FIELDS.slice(0, 2), { field: "into", type: "string" }]

const fits = ({ name, type }: Field, value: unknown): boolean =>
  type === "int32"
    ? value === (Number(value) | 0)
    : typeof value === "string" && (name !== ZONED_TIMESTAMP || /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(value))

/** Returns the first field that a reader of the envelope would reject. */
const findUnreadable = (text: string): Field | undefined => {
  const { payload, schema } = JSON.parse(text) as {
    schema: { fields: Array<Field> }
    payload?: Record<string, unknown>
  }
  return schema.fields.find((field) => !fits(field, payload?.[field.field]))
}

const readSerial = ({ headers }: Rec): number => Number(String(headers.find(({ key }) => `${key}` === SERIAL)?.value))

interface Images {
  offset: number
  readonly byKey: Map<string, string>
  readonly byImage: Map<string, string>
}

export class Customers {
  readonly #site: StoredSite
  readonly #clusters: Readonly<Record<Side, Embedded>>
  readonly #dice: Dice
  /** Each record's key, by its serial number. */
  readonly #keys: Array<string> = []
  readonly #deleted = new Set<string>()
  /** By the log of a copy. A new copy may have new images. */
  readonly #images = new WeakMap<Log, Images>()
  #fields = 3
  #hasMerges = false

  constructor(site: StoredSite, clusters: Readonly<Record<Side, Embedded>>, dice: Dice) {
    this.#site = site
    this.#clusters = clusters
    this.#dice = dice
  }

  addField(): void {
    this.#fields++
  }

  addEventType(): void {
    this.#hasMerges = true
  }

  #hide(value: string): string {
    return isMasked(this.#site) ? markValue("east", value) : value
  }

  #makeValue(id: number): string {
    const fields = this.#hasMerges && this.#dice.chance(0.5) ? MERGE_FIELDS : FIELDS.slice(0, this.#fields)
    const toValue = ({ field, name, type }: Field) => {
      if (type === "int32") return id
      if (name === ZONED_TIMESTAMP) return "1984-02-03T04:05:06Z"
      return field === "country" ? "NL" : this.#hide(field)
    }
    const payload = Object.fromEntries(fields.map((one) => [one.field, toValue(one)]))
    // A theme's own MaskJson holds back a topic in which it would hide nothing.
    const forThemes = isMasked(this.#site) ? {} : { secret: "s" }
    return JSON.stringify({ schema: { type: "struct", fields }, payload, ...forThemes })
  }

  /** Writes each customer or, with `deletes`, changes some and deletes others. */
  write(topic: string, deletes: boolean): void {
    for (let id = 1; id <= KEYS; id++) {
      if (deletes && this.#dice.chance(0.4)) continue
      const key = this.#site.transform === "hash" ? this.#hide(`customer-${id}`) : `customer-${id}`
      const value = deletes && this.#dice.chance(0.5) ? null : this.#makeValue(id)
      const headers = [
        [SERIAL, `${this.#keys.push(key) - 1}`],
        ...value === null ? [] : [["trace", this.#hide("trace")]]
      ]
        .map(([name, text]) => ({ key: Buffer.from(name!), value: Buffer.from(text!) }))
      this.#clusters.east.append(topic, 0, [{ key, value, headers }])
      if (topic === CUSTOMERS) this.#deleted[value === null ? "add" : "delete"](key)
    }
  }

  /** Call it when every tombstone is older than delete.retention.ms. */
  cleanLog(): void {
    const log = this.#clusters.east.log(CUSTOMERS, 0)
    const latest = new Map(readCommitted(log).map(({ key, offset }) => [String(key), offset]))
    const isKept = ({ key, offset, value }: Rec): boolean =>
      offset === log.endOffset - 1 || (value !== null && latest.get(String(key)) === offset)
    rewriteLog(log, (record) => isKept(record) ? record : null)
  }

  #findLog(copy: string): Log | undefined {
    return this.#clusters.west.state.topics.get(copy)?.partitions[0]?.log
  }

  /** Judges the records that the copy has gained. */
  *judge(copy: string): Generator<Violation> {
    const log = this.#findLog(copy)
    if (log === undefined) return
    const images = this.#images.getOrInsertComputed(log, () => ({ offset: 0, byKey: new Map(), byImage: new Map() }))
    for (const record of readCommitted(log, images.offset)) {
      const [serial, image] = [readSerial(record), String(record.key)]
      const key = this.#keys[serial]
      // Padding has no serial number, and nor has a tombstone of the command `keys`.
      if (key === undefined) continue
      const detail = `record ${serial}, at offset ${record.offset} of ${copy}`
      if (images.byKey.getOrInsert(key, image) !== image) yield { invariant: 34, rule: "a key has two images", detail }
      if (images.byImage.getOrInsert(image, key) !== key) {
        yield { invariant: 34, rule: "two keys have one image", detail }
      }
      const unreadable = record.value === null ? undefined : findUnreadable(String(record.value))
      if (unreadable === undefined) continue
      yield { invariant: 35, rule: "a masked copy cannot be read", detail: `${unreadable.field} of ${detail}` }
    }
    images.offset = lastStableOffset(log)
  }

  hasDuplicates(copy: string): boolean {
    const log = this.#findLog(copy)
    const serials = (log === undefined ? [] : readCommitted(log)).map(readSerial).filter((serial) =>
      serial in this.#keys
    )
    return new Set(serials).size < serials.length
  }

  /** The number of deleted customers that the copy still has. */
  countUndeleted(copy: string): number {
    const log = this.#findLog(copy)
    const latest = new Map(log === undefined ? [] : readCommitted(log).map((record) => [String(record.key), record]))
    return [...latest.values()]
      .filter((record) => record.value !== null && this.#deleted.has(this.#keys[readSerial(record)]!)).length
  }
}
