import { escapeControls } from "./escapeControls.ts"

const toOctalEscapes = (text: string): string =>
  [...Buffer.from(text)].map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("")

/**
 * Quotes for a POSIX shell. The default flow name, `east->west`, would redirect the output. A group's name may even have a
 * newline, which only $'...' keeps on one line. That form has no quote inside, so a shell that lacks it still reads one word.
 */
export const quoteWord = (word: string): string => {
  if (/^[\w./=-]+$/.test(word)) return word
  if (escapeControls(word) === word) return `'${word.replaceAll("'", `'\\''`)}'`
  return `$'${word.replaceAll(/[^\w ./=:-]/gu, toOctalEscapes)}'`
}
