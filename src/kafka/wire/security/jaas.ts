/**
 * Parses the Java client's `sasl.jaas.config`:
 *
 *   org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b\"c";
 *
 * The grammar is that of Kafka's JaasConfig class over java.io.StreamTokenizer: words of letters, digits, `.`, `-`,
 * `_`, `$`; strings in double or single quotes with C escapes (octal too); comments as in Java; `;` at the end.
 *
 * Errors describe the syntax problem and never quote a value.
 */
import { type SettingsError, invalidSetting } from "../settings.ts"

export interface JaasEntry {
  /** The class without its package: "PlainLoginModule". */
  readonly module: string
  readonly options: Readonly<Record<string, string>>
}

type Token = { readonly kind: "text" | "sign"; readonly text: string }

const KEY = "sasl.jaas.config"
const FORM = "LoginModuleClass required name=\"value\" ... ;"
const wrong = (why: string): SettingsError => invalidSetting(KEY, "", `${FORM} (${why})`)

const ESCAPES: Readonly<Record<string, string>> = { a: "\x07", b: "\b", f: "\f", n: "\n", r: "\r", t: "\t", v: "\v" }
/** Space or a comment, a quoted string, a word, or any other character. */
const TOKEN =
  /(\s+|\/\/[^\n]*|\/\*[\s\S]*?\*\/)|(["'])((?:\\[\s\S]|(?!\2)[^\\\n\r])*)\2|([\w.$\u0080-\uffff-]+)|[\s\S]/g

const unescape = (quoted: string): string =>
  quoted.replace(
    /\\([0-3][0-7]{0,2}|[4-7][0-7]?|[\s\S])/g,
    (_, escaped: string) =>
      /^[0-7]/.test(escaped) ? String.fromCharCode(Number.parseInt(escaped, 8)) : ESCAPES[escaped] ?? escaped
  )

const tokens = (line: string): ReadonlyArray<Token> =>
  line.matchAll(TOKEN).filter(([, skipped]) => skipped === undefined).map((match): Token => {
    const [text, , , quoted, word] = match
    if (quoted !== undefined || word !== undefined) return { kind: "text", text: word ?? unescape(quoted ?? "") }
    if (text === "\"" || text === "'") throw wrong("a quote is not closed on its line")
    if (text !== "=" && text !== ";") throw wrong(`character ${match.index + 1} is only allowed inside quotes`)
    return { kind: "sign", text }
  }).toArray()

const FLAGS = new Set(["required", "requisite", "sufficient", "optional"])

/** Parses a config with exactly one entry. Throws SettingsError. */
export const parseJaas = (line: string): JaasEntry => {
  const all = tokens(line)
  const [module, flag] = all
  if (module === undefined || module.kind === "sign") throw wrong("the login module is missing")
  if (flag === undefined || !FLAGS.has(flag.text.toLowerCase())) {
    throw wrong("the login module must be followed by the word required")
  }
  const options: Record<string, string> = {}
  let at = 2
  while (at < all.length && all[at]?.text !== ";") {
    const [key, equals, value] = all.slice(at, at + 3)
    if (key === undefined || key.kind === "sign") throw wrong(`option ${Object.keys(options).length + 1} has no name`)
    if (equals?.kind !== "sign" || equals.text !== "=" || value === undefined || value.kind === "sign") {
      throw wrong(`option ${Object.keys(options).length + 1} has no value`)
    }
    options[key.text] = value.text
    at += 3
  }
  if (at >= all.length) throw wrong("it does not end with a semicolon")
  if (at < all.length - 1) throw wrong("there is more than one entry")
  return { module: module.text.slice(module.text.lastIndexOf(".") + 1), options }
}
