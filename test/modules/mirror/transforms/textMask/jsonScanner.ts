/** Reads text that is known to be valid JSON, so that parts of it can be replaced while all others stay as they are. */

const SPACE = /\s*/y
const LITERAL = /[^\s,\]}]*/y

/** Decodes a JSON string. Most have no escapes. */
export const decodeString = (json: string): string =>
  json.includes("\\") ? JSON.parse(json) as string : json.slice(1, -1)

/** Each `take` method returns the text that it has passed. */
export class JsonScanner {
  readonly #text: string
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  /** The next character. */
  get next(): string {
    return this.#text.charAt(this.#at)
  }

  get isAtContainer(): boolean {
    return this.next === "{" || this.next === "["
  }

  /** True at a value that is not an object, and has no object or array inside it. */
  get isAtPlainOrList(): boolean {
    if (!this.isAt("[")) return !this.isAt("{")
    const start = this.#at++
    while (!this.isAtContainer && this.next !== "]") if (this.takeCharacter() === "\"") this.#passRestOfString()
    const isFlat = !this.isAtContainer
    this.#at = start
    return isFlat
  }

  isAt(text: string): boolean {
    return this.#text.startsWith(text, this.#at)
  }

  takeCharacter(): string {
    return this.#text.charAt(this.#at++)
  }

  takeSpace(): string {
    return this.#take(SPACE)
  }

  takeValue(): string {
    const start = this.#at
    if (!this.isAtContainer && this.next !== "\"") return this.#take(LITERAL)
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
