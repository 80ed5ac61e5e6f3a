/**
 * Parses Java's properties format like java.util.Properties.load, for `${file:PATH:KEY}` and MirrorMaker 2 files.
 *
 * - "#" and "!" start a comment only at the beginning of a line, so a JAAS line may contain them.
 * - "=", ":" or whitespace ends a key. If a key is repeated, the last value wins.
 * - A line that ends in an odd number of backslashes continues on the next, without its leading whitespace.
 * - \t, \n, \r, \f and \uXXXX are escapes. Any other escaped character is literal.
 * - The text is already decoded (see readText), whereas Java's InputStream variant assumes Latin-1.
 */

export interface PropertiesFile {
  readonly entries: ReadonlyMap<string, string>
  /** 1-based line of each key's last appearance. */
  readonly lines: ReadonlyMap<string, number>
  /** Lines whose \u escape is malformed (Java throws there). */
  readonly malformed: ReadonlyArray<number>
}

const BLANK = /^[ \t\f]+/
const PEM_LINE = /^\s*([A-Za-z0-9+/]+={0,2}|-----END [A-Z ]+-----)\s*$/

/** Drops comments and empty lines, and joins continuation lines. */
const logicalLines = (text: string): ReadonlyArray<{ readonly line: number; readonly text: string }> => {
  const natural = text.replace(/^\uFEFF/, "").split(/\r\n|\n|\r/)
  const logical: Array<{ readonly line: number; readonly text: string }> = []
  for (let i = 0; i < natural.length; i++) {
    const line = i + 1
    let current = (natural[i] as string).replace(BLANK, "")
    if (current === "" || current.startsWith("#") || current.startsWith("!")) continue
    let joined = ""
    while (endsInContinuation(current)) {
      joined += current.slice(0, -1)
      i += 1
      current = (natural[i] ?? "").replace(BLANK, "")
    }
    // Java reads the lines of a pasted private key as further keys, which messages would then print.
    while (/-BEGIN [A-Z ]*PRIVATE KEY-+\s*$/.test(natural[line - 1] as string) && PEM_LINE.test(natural[i + 1] ?? "")) {
      current += `\n${natural[++i]?.trim()}`
    }
    logical.push({ line, text: joined + current })
  }
  return logical
}

const endsInContinuation = (line: string): boolean => {
  let backslashes = 0
  while (line[line.length - 1 - backslashes] === "\\") backslashes++
  return backslashes % 2 === 1
}

const SIMPLE_ESCAPES: Readonly<Record<string, string>> = { t: "\t", n: "\n", r: "\r", f: "\f" }

/** Returns null if a \u escape does not have four hexadecimal digits. */
const unescape = (text: string): string | null => {
  let isMalformed = false
  const plain = text.replace(/\\(u[0-9a-fA-F]{4}|[^]?)/g, (_, escape: string) => {
    isMalformed ||= escape === "u"
    return escape.length > 1
      ? String.fromCharCode(Number.parseInt(escape.slice(1), 16))
      : SIMPLE_ESCAPES[escape] ?? escape
  })
  return isMalformed ? null : plain
}

/** Splits a logical line into its key and value, both still escaped. */
const splitEntry = (line: string): { readonly key: string; readonly value: string } => {
  let end = 0
  while (end < line.length && !/[=: \t\f]/.test(line[end] as string)) end += line[end] === "\\" ? 2 : 1
  end = Math.min(end, line.length)
  const rest = line.slice(end).replace(/^[ \t\f]*[=:]?[ \t\f]*/, "")
  return { key: line.slice(0, end), value: rest }
}

/** Reads a properties file. Never throws. */
export const readProperties = (text: string): PropertiesFile => {
  const entries = new Map<string, string>()
  const lines = new Map<string, number>()
  const malformed: Array<number> = []
  for (const logical of logicalLines(text)) {
    const split = splitEntry(logical.text)
    const key = unescape(split.key)
    const value = unescape(split.value)
    if (key === null || value === null) {
      malformed.push(logical.line)
      continue
    }
    entries.set(key, value)
    lines.set(key, logical.line)
  }
  return { entries, lines, malformed }
}

/** Reads `key=value` lines as librdkafka's tools do: a backslash is an ordinary character. */
export const readLibrdkafkaFile = (text: string): ReadonlyMap<string, string> =>
  new Map(
    text.split(/\r\n|\n|\r/).flatMap((line) => {
      const at = line.indexOf("=")
      const key = line.slice(0, Math.max(at, 0)).trim()
      return key === "" || key.startsWith("#") ? [] : [[key, line.slice(at + 1).trim()] as const]
    })
  )

/**
 * Distinguishes a properties file from YAML: by its extension, or else by whether the first non-comment line is `key =
 * value`.
 */
export const looksLikeProperties = (path: string, text: string): boolean => {
  if (/\.(ya?ml|json)$/i.test(path)) return false
  if (/\.properties$/i.test(path)) return true
  const first = text.split(/\r\n|\n|\r/).find((line) => !/^\s*([#!].*)?$/.test(line)) ?? ""
  return /^\s*[A-Za-z0-9_.>-]+\s*=/.test(first)
}
