/** Makes a text that a regular expression is likely to match. It ignores lookarounds and references, so the caller tests the result. */

const ESCAPE = String.raw`\\(?:[pPu]\{[^}]*\}|u[\da-fA-F]{4}|x[\da-fA-F]{2}|.)`
const CHARACTER_CLASS = String.raw`\[(?:\\.|[^\]\\])*\]`
const GROUP_START = String.raw`\((?:\?(?:[:=!]|<[=!]|<\w+>))?`
const QUANTIFIER = String.raw`(?:[*+?]|\{\d+(?:,\d*)?\})\??`
const TOKEN = new RegExp([ESCAPE, CHARACTER_CLASS, GROUP_START, QUANTIFIER, "."].join("|"), "gs")
const IS_QUANTIFIER = new RegExp(`^${QUANTIFIER}$`)
const MATCHES_NO_TEXT = /^(\^|\$|\\[bB]|\(\?<?[=!])$/

const PRINTABLE = Array.from({ length: 95 }, (_, n) => String.fromCharCode(0x20 + n))
const CHARACTERS = [...new Set([..."ABCDEFGHIJ0123456789abcdefghij", ...PRINTABLE])]
const MAX_LENGTH = 10_000

const chooseCharacter = (token: string, variant: number): string => {
  if (token.length === 1 && token !== ".") return token
  const regex = new RegExp(token, /\\[pPu]\{/.test(token) ? "u" : "")
  const matching = CHARACTERS.filter((character) => regex.test(character))
  return matching[variant % matching.length] ?? ""
}

const countRepeats = (quantifier: string, extra: number): number => {
  const [min = "0", max = min] = quantifier[0] === "{"
    ? quantifier.replace(/[{}?]/g, "").split(",")
    : [quantifier[0] === "+" ? "1" : "0", quantifier[0] === "?" ? "1" : ""]
  return Math.min(Number(min) + extra, max === "" ? Infinity : Number(max))
}

/** Each repetition goes on for `extra` times more than it must, if it may. `variant` chooses other characters. */
export const makePatternSample = (pattern: string, extra: number, variant: number): string => {
  const tokens: ReadonlyArray<string> = pattern.match(TOKEN) ?? []
  let at = 0

  /** Reads up to the end of a group, and returns the text of its first alternative. */
  const readGroup = (): string => {
    let text = ""
    let isFirst = true
    for (let token = tokens[at++]; token !== undefined && token !== ")"; token = tokens[at++]) {
      if (token === "|") isFirst = false
      const atom = token[0] === "(" ? readGroup() : chooseCharacter(token, variant)
      const count = IS_QUANTIFIER.test(tokens[at] ?? "") ? countRepeats(tokens[at++] as string, extra) : 1
      const isWritten = isFirst && !MATCHES_NO_TEXT.test(token) && text.length + count * atom.length <= MAX_LENGTH
      if (isWritten) text += atom.repeat(count)
    }
    return text
  }

  try {
    return readGroup()
  } catch (error) {
    if (error instanceof SyntaxError) return ""
    throw error
  }
}
