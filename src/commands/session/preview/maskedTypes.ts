/**
 * Collects two warnings about the types of the fields that `check` has masked:
 * - Two fields seem to hold the same id, because their names or values match, but their hashes are of different kinds. If
 *   `customer_id` is a string in one topic and a number in another, the copies can no longer be joined on it.
 * - A field has a type that onceover does not know, so a consumer may reject its masked value.
 */
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import type { FieldReports, MaskedField } from "../../../metrics/maskCounts.ts"

interface HashedField {
  readonly label: string
  /** The form that the field's type gives its hash, such as "string" or "64-bit". */
  readonly kind: string
  readonly isPlainKey: boolean
}

/** Shorter values, such as small numbers, are equal in unrelated fields by chance. */
const MIN_DISTINCTIVE_LENGTH = 8

const describeField = ({ part, path, topic }: MaskedField): string =>
  path === "" ? `the ${part} of ${topic}` : `${path} in ${part === "key" ? "the key of " : ""}${topic}`

/** `customer`, `customer_id` and the `id` of `shop.customers` all become "customer". Empty for a plain key, which may be any id. */
const nameId = ({ path, topic }: MaskedField): string => {
  const name = path.split(".").at(-1) ?? ""
  const owner = name.toLowerCase() === "id"
    ? topic.split(".").at(-1)?.replace(/s$/i, "") ?? ""
    : name.replace(/(_id|_ID|Id)$/, "")
  return owner.toLowerCase()
}

export class MaskedTypes implements FieldReports {
  /** The first field with each id's name, and with each distinctive value. No finding shows a value. */
  readonly #byName = new Map<string, HashedField>()
  readonly #byValue = new Map<string, HashedField>()
  /** By their messages. */
  readonly #findings = new Map<string, Finding>()
  readonly #flow: string

  constructor(flow: string) {
    this.#flow = flow
  }

  /** `text` is the value before it was hashed. */
  addHashed(field: MaskedField, kind: string, text: string): void {
    const hashed = { label: describeField(field), kind, isPlainKey: field.part === "key" && field.path === "" }
    const name = nameId(field)
    if (name !== "" && name !== "*") this.#compare(this.#byName.getOrInsert(name, hashed), hashed)
    if (text.length >= MIN_DISTINCTIVE_LENGTH) this.#compare(this.#byValue.getOrInsert(text, hashed), hashed)
  }

  addUnknownType(field: MaskedField, typeName: string): void {
    const message = `${
      describeField(field)
    } has the type ${typeName}, whose valid values onceover does not know, so a reader may reject its masked value`
    const remedies = [{ text: "Try the copy with its readers. If the field has nothing to hide, list it in keep" }]
    this.#findings.set(message, makeFinding("mask-type-doubtful", aboutTopic(field.topic), message, { remedies }))
  }

  listFindings(): ReadonlyArray<Finding> {
    return [...this.#findings.values()]
  }

  #compare(first: HashedField, second: HashedField): void {
    // A union's branches may have different types.
    if (first.kind === second.kind || first.label === second.label) return
    const [one, other] = [first, second].map(({ kind, label }) => `${label} (${kind})`).toSorted()
    const message =
      `${one} and ${other} seem to hold the same id, but their types give it different hashes, which do not join`
    const text = first.isPlainKey || second.isPlainKey
      ? "If they must join, set the key.format that matches the field's type, before the first run"
      : "If they must join, give both the same type in their schemas"
    this.#findings.set(
      message,
      makeFinding("mask-type-doubtful", aboutFlow(this.#flow), message, { remedies: [{ text }] })
    )
  }
}
