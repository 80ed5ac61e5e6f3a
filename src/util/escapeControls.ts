/**
 * Makes text from files, brokers and records safe to print: it cannot send commands to a terminal, forge a line or
 * reverse the text around it. The escapes are JSON's, so they are also valid inside a JSON or double-quoted YAML string.
 */

/** Control characters, line and paragraph separators, and bidirectional overrides. */
const UNSAFE_IN_VALUE = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu
const UNSAFE_IN_DOCUMENT = /(?![\n\t])\p{Cc}/gu

const SHORT_ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" }

const escape = (char: string): string => SHORT_ESCAPES[char] ?? `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`

/** The result is always one line. */
export const escapeControls = (text: string): string => text.replace(UNSAFE_IN_VALUE, escape)

/** For finished output, whose newlines and tabs are layout. */
export const escapeDocument = (text: string): string => text.replace(UNSAFE_IN_DOCUMENT, escape)

/** `formatWords` escapes the words of a command for a shell. JSON's escapes would make the command act on another name. */
const isCommand = (key: string, value: unknown): boolean => key === "command" && Array.isArray(value)

/** Copies plain data with every string and key escaped, so that a renderer need not escape each field. */
export const escapeStrings = <A>(value: A): A => {
  if (typeof value === "string") return escapeControls(value) as A
  if (Array.isArray(value)) return value.map(escapeStrings) as A
  if (typeof value !== "object" || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [
      escapeControls(key),
      isCommand(key, inner) ? inner : escapeStrings<unknown>(inner)
    ])
  ) as A
}
