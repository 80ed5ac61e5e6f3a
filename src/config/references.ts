/**
 * Replaces `${env:NAME}`, `${file:PATH:KEY}` and `${directory:PATH:FILE}` in values, using the syntax of Kafka's config providers.
 *
 * - The first colon ends the provider and the second ends the path, so a key may contain colons but a path may not.
 * - A relative path starts from the directory of the configuration file.
 * - Substituted text is not scanned again.
 * - `java` and `librdkafka` are like `file`, but give the value that such a client would use. Java trims it and replaces
 *   the references in it. librdkafka's files have no escapes.
 * - `directory` gives a whole file. Unlike Kafka, it drops the final line break, which editors and `echo` add to a password.
 * - `$${` is a literal `${`. `${name}` without a colon is left alone, because RegexRouter uses it.
 * - Unlike in Kafka, an unresolved reference is an error and never becomes literal text.
 * - A value with bytes that could not be decoded is an error, because it would be another value, such as a wrong password.
 */
import { join } from "node:path"
import { isSecretSetting } from "../kafka/wire/settings.ts"
import { MAX_CHARACTERS, TOO_MUCH_TEXT } from "./limits.ts"
import type { ConfigProblem } from "./problems.ts"
import { problem } from "./problems.ts"
import { type PropertiesFile, readLibrdkafkaFile } from "./properties.ts"
import { UNDECODABLE } from "./readText.ts"
import { type Path, renderPath, type Tree } from "./tree.ts"

/** Also matches an unclosed reference, to the end of the text: searching on inside it would take quadratic time. */
const REFERENCE = /\$?\$\{([^}:]{0,100}):(?:([^}:]*):)?([^}]*)\}?/g

const FILE_PROVIDERS: ReadonlySet<string | undefined> = new Set(["file", "java", "librdkafka", "directory"])

const locateFile = (provider: string | undefined, path: string, key: string): string =>
  provider === "directory" ? join(path, key) : path

export type Environment = Readonly<Record<string, string | undefined>>
/** A parsed properties file, or the reason why it cannot be read. */
export type LoadedFile = { readonly ok: true; readonly file: PropertiesFile; readonly text: string } | {
  readonly ok: false
  readonly why: string
}

export interface ReferenceSources {
  readonly env: Environment
  /** Keyed by the paths that `referencedFiles` returns. */
  readonly files: ReadonlyMap<string, LoadedFile>
}

const strings = (tree: Tree): ReadonlyArray<string> => {
  if (typeof tree === "string") return [tree]
  if (typeof tree !== "object" || tree === null) return []
  return Object.values(tree).flatMap(strings)
}

/** Paths of the files that a tree refers to. A relative path stays relative. */
export const referencedFiles = (tree: Tree): ReadonlySet<string> => {
  const paths = new Set<string>()
  for (const text of strings(tree)) {
    for (const [all, provider, path, key = ""] of text.matchAll(REFERENCE)) {
      if (!all.endsWith("}") || all.startsWith("$$")) continue
      if (FILE_PROVIDERS.has(provider) && path) paths.add(locateFile(provider, path, key))
    }
  }
  return paths
}

/** The values of a tree's `java` references, which may refer to further files. */
export const listJavaValues = (tree: Tree, files: ReferenceSources["files"]): ReadonlyArray<string> =>
  strings(tree).flatMap((text) => [...text.matchAll(REFERENCE)]).flatMap(([, provider, path = "", key = ""]) => {
    const loaded = files.get(path)
    return provider === "java" && loaded?.ok ? loaded.file.entries.get(key) ?? [] : []
  })

/** The referenced text, or why there is none. */
const find = (
  provider: string,
  path: string | undefined,
  key: string,
  { env, files }: ReferenceSources
): string | { readonly what: string; readonly allowed?: string } => {
  const incomplete = "contains an incomplete reference"
  if (provider === "env") {
    if (path !== undefined || key === "") return { what: incomplete, allowed: "${env:NAME}" }
    return (Object.hasOwn(env, key) ? env[key] : undefined) ??
      { what: `needs the environment variable ${key}, which is not set` }
  }
  if (!FILE_PROVIDERS.has(provider)) {
    const allowed = "${env:NAME}, ${file:PATH:KEY}, ${directory:PATH:FILE}, or $${ for a plain ${"
    return { what: `refers to a provider named ${JSON.stringify(provider)}`, allowed }
  }
  if (!path || key === "") {
    return { what: incomplete, allowed: "${file:PATH:KEY}, or ${directory:PATH:FILE} for a whole file" }
  }
  const name = locateFile(provider, path, key)
  const loaded = files.get(name)
  if (!loaded?.ok) return { what: `needs the file ${name}, which cannot be read${loaded ? ` (${loaded.why})` : ""}` }
  if (provider === "directory") return loaded.text.replace(/\r?\n$/, "")
  const { file } = loaded
  if (provider !== "librdkafka" && file.malformed.length > 0) {
    const why = `line ${file.malformed[0]} has a malformed \\u escape`
    return { what: `needs the file ${path}, which cannot be read (${why})` }
  }
  const entries = provider === "librdkafka" ? readLibrdkafkaFile(loaded.text) : file.entries
  return entries.get(key) ?? { what: `needs the key ${key} of ${path}, which has no such key` }
}

/** The state of a walk that replaces references. */
interface Replacing {
  readonly sources: ReferenceSources
  readonly problems: Array<ConfigProblem>
  readonly referenced: Map<string, string>
  characters: number
}

const replaceText = (text: string, at: Path, state: Replacing, isNested = false): string =>
  text.replace(REFERENCE, (all: string, provider: string, path: string | undefined, key: string) => {
    if (!all.endsWith("}") || state.characters > MAX_CHARACTERS) return all
    if (all.startsWith("$$")) return all.slice(1)
    const found = find(provider, path, key, state.sources)
    if (typeof found === "string" && found.includes(UNDECODABLE)) {
      const what = path === undefined
        ? `needs the environment variable ${key}, which is not UTF-8; set it again in UTF-8`
        : `needs a value of ${locateFile(provider, path, key)} that is not UTF-8; save that file as UTF-8`
      state.problems.push(problem(renderPath(at), what))
      return all
    }
    if (typeof found === "string") {
      state.characters += found.length
      state.referenced.set(renderPath(at), found)
      return provider === "java" && !isNested ? replaceText(found, at, state, true).trim() : found
    }
    // In a password, what looks like a reference may be part of the password.
    const isLiteral = found.allowed !== undefined && isSecretSetting(String(at.at(-1)))
    const what = isLiteral ? "has a ${...} that is not a valid reference" : found.what
    state.problems.push(problem(renderPath(at), what, { allowed: found.allowed }))
    return all
  })

const replaceAt = (tree: Tree, at: Path, state: Replacing): Tree => {
  if (typeof tree === "string") {
    if (tree.includes(UNDECODABLE)) state.problems.push(problem(renderPath(at), "is not UTF-8; save the file as UTF-8"))
    return replaceText(tree, at, state)
  }
  if (Array.isArray(tree)) return tree.map((item: Tree, i) => replaceAt(item, [...at, i], state))
  if (typeof tree !== "object" || tree === null) return tree
  return Object.fromEntries(
    Object.entries(tree).map(([key, value]) => [key, replaceAt(value as Tree, [...at, key], state)])
  )
}

export interface ReplacedTree {
  readonly tree: Tree
  readonly problems: ReadonlyArray<ConfigProblem>
  /** By path: the text of the value's last reference. It may be a secret. */
  readonly referenced: ReadonlyMap<string, string>
}

/** Replaces every reference. An unresolved one is reported as a problem and left as written. */
export const replaceReferences = (root: Tree, sources: ReferenceSources): ReplacedTree => {
  const state: Replacing = { sources, problems: [], referenced: new Map(), characters: 0 }
  const tree = replaceAt(root, [], state)
  const problems = state.characters > MAX_CHARACTERS ? [TOO_MUCH_TEXT] : state.problems
  return { tree, problems, referenced: state.referenced }
}
