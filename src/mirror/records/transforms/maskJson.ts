/**
 * The transform MaskJson. It edits the text of a value, because parsing and printing it would round large numbers and reorder
 * keys. No error quotes the input.
 */
import { isUtf8 } from "node:buffer"

class InvalidJson extends Error {
  override readonly name = "InvalidJson"
}

const isJson = (text: string): boolean => {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

const SPACE = /\s*/y
const LITERAL = /[^\s,\]}]*/y

/** Reads text that is known to be valid JSON. Each method returns the text that it has passed. */
class JsonScanner {
  readonly #text: string
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  get isAtContainer(): boolean {
    return "{[".includes(this.#text.charAt(this.#at))
  }

  get isAtContainerEnd(): boolean {
    return "}]".includes(this.#text.charAt(this.#at))
  }

  takeCharacter(): string {
    return this.#text.charAt(this.#at++)
  }

  takeSpace(): string {
    return this.#take(SPACE)
  }

  takeValue(): string {
    const start = this.#at
    if (!this.isAtContainer && this.#text[start] !== "\"") return this.#take(LITERAL)
    let depth = 0
    do {
      const character = this.takeCharacter()
      if (character === "\"") this.#passRestOfString()
      else if (character === "{" || character === "[") depth++
      else if (character === "}" || character === "]") depth--
    } while (depth > 0)
    return this.#text.slice(start, this.#at)
  }

  #take(pattern: RegExp): string {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0] ?? ""
    this.#at += found.length
    return found
  }

  #passRestOfString(): void {
    for (let character = this.takeCharacter(); character !== "\""; character = this.takeCharacter()) {
      if (character === "\\") this.#at++
    }
  }
}

interface FieldPath {
  readonly whole: string
  /** The part below the value that is being read. */
  readonly rest: string
}

interface Masking {
  /** JSON, or null to remove the members. */
  readonly replacement: string | null
  readonly onMatch: (path: string) => void
}

/** The rest of each path that leads through this member. The member's name may itself contain dots. */
const descend = (paths: ReadonlyArray<FieldPath>, name: string): ReadonlyArray<FieldPath> =>
  paths.filter(({ rest }) => rest.startsWith(`${name}.`))
    .map(({ rest, whole }) => ({ whole, rest: rest.slice(name.length + 1) }))

/** Reads one value and returns it masked. */
const maskValue = (scanner: JsonScanner, paths: ReadonlyArray<FieldPath>, masking: Masking): string => {
  if (paths.length === 0 || !scanner.isAtContainer) return scanner.takeValue()
  const opening = scanner.takeCharacter()
  const isArray = opening === "["
  const members: Array<string> = []
  for (let index = 0;; index++) {
    let head = scanner.takeSpace()
    if (scanner.isAtContainerEnd) return opening + head + scanner.takeCharacter()
    let name = String(index)
    if (!isArray) {
      const key = scanner.takeValue()
      name = JSON.parse(key) as string
      head += key + scanner.takeSpace() + scanner.takeCharacter() + scanner.takeSpace()
    }
    // A path that names no index applies to every element of an array.
    const inner = isArray ? [...paths, ...descend(paths, name)] : descend(paths, name)
    let value: string | null = maskValue(scanner, inner, masking)
    for (const { rest, whole } of paths) {
      if (rest !== name) continue
      value = masking.replacement
      masking.onMatch(whole)
    }
    const tail = scanner.takeSpace()
    if (value !== null) members.push(head + value + tail)
    const separator = scanner.takeCharacter()
    if (separator !== ",") return opening + members.join(",") + separator
  }
}

/** Replaces the fields at these dotted paths with a string, or removes them. Throws unless the value is a JSON object or array. */
export const maskJson = (
  value: Buffer,
  paths: ReadonlyArray<string>,
  replacement: string | undefined,
  onMatch: Masking["onMatch"] = () => {}
): Buffer => {
  const text = value.toString()
  if (!isUtf8(value) || !isJson(text)) throw new InvalidJson("the value is not valid JSON")
  const scanner = new JsonScanner(text)
  const head = scanner.takeSpace()
  // A string could be a document that was encoded twice, and its fields would pass unmasked.
  if (!scanner.isAtContainer) throw new InvalidJson("the value is not a JSON object or array")
  const masking = { replacement: replacement === undefined ? null : JSON.stringify(replacement), onMatch }
  const masked = maskValue(scanner, paths.map((whole) => ({ whole, rest: whole })), masking)
  return Buffer.from(head + masked + scanner.takeSpace())
}
