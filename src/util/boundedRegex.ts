/**
 * Matches a user's regular expression (JavaScript syntax) against whole names in bounded time. A backtracking engine
 * needs exponential time for a pattern such as `([a-z]+-?)+`, and would block the event loop.
 *
 * The first engine that is safe for the pattern and the name is used:
 * 1. JavaScript's, if even its worst case is cheap. This covers ordinary patterns, so RE2 is rarely loaded.
 * 2. RE2, which takes linear time but has no lookarounds or backreferences.
 * 3. JavaScript's under a CPU time limit. Exceeding it throws, because a guess would mirror the wrong topics.
 */
import { createContext, Script } from "node:vm"
import type * as Re2 from "re2js"
import { lazyRequire } from "./lazyRequire.ts"

export interface NameMatcher {
  readonly test: (name: string) => boolean
}

export interface Captures {
  /** Index 0 is the whole name. */
  readonly numbered: ReadonlyArray<string | undefined>
  readonly named: Readonly<Record<string, string | undefined>>
}

export interface BoundedRegex extends NameMatcher {
  readonly exec: (name: string) => Captures | null
}

export const MATCH_LIMIT_MS = 250
const MAX_CHEAP_STEPS = 2 ** 20
const MAX_CACHED_NAMES = 50_000
/** Enough for any topic's name. The text of a record's field can be far longer. */
const MAX_CACHED_LENGTH = 256

export class PatternTimeout extends Error {
  constructor(source: string, name: string) {
    super(
      `The pattern ${JSON.stringify(source)} took more than ${MATCH_LIMIT_MS} ms to match ${
        JSON.stringify(name.slice(0, 249))
      }. Remove its nested repetition, or its lookarounds and backreferences.`
    )
  }
}

/**
 * The longest name that backtracking matches cheaply; -1 if a group is repeated. Each repetition multiplies the steps by
 * at most the name's length, each choice by 2. Counting escaped characters too errs on the safe side.
 */
const maxCheapLength = (source: string): number => {
  if (/\)[*+{]/.test(source)) return -1
  const repetitions = source.match(/[*+{]/g)?.length ?? 0
  const choices = source.match(/[?|]/g)?.length ?? 0
  return (MAX_CHEAP_STEPS / 2 ** choices) ** (1 / Math.max(1, repetitions)) - 1
}

/** Syntax that both engines accept with different meanings: POSIX classes, `[]`, `[^]` and the rarer escapes. */
const DIFFERS_IN_RE2 = /\[:|\[\^?\]|\\(?![dDwWsSbB])[A-Za-z0-9]|\{(?:\d+,)?0\d/
/** The engines agree on `.`, `\s` and case folding for these names, which include all legal topic names. */
const PRINTABLE_ASCII = /^[ -~]*$/

const loadRe2 = lazyRequire<typeof Re2>("re2js")

const compileRe2 = (source: string): Re2.RE2JS | null => {
  if (DIFFERS_IN_RE2.test(source.replaceAll("\\\\", ""))) return null
  const { RE2JS } = loadRe2()
  try {
    return RE2JS.compile(source)
  } catch {
    return null
  }
}

const execRe2 = (regex: Re2.RE2JS, name: string): Captures | null => {
  const matcher = regex.matcher(name)
  if (!matcher.matches()) return null
  const numbered = Array.from({ length: regex.groupCount() + 1 }, (_, i) => matcher.group(i) ?? undefined)
  const named = Object.entries(regex.namedGroups()).map(([group, i]) => [group, numbered[i]] as const)
  return { numbered, named: Object.fromEntries(named) }
}

const toCaptures = (match: RegExpExecArray | null): Captures | null =>
  match === null ? null : { numbered: [...match], named: { ...match.groups } }

/** Only a script's timeout can interrupt a running match. */
let sandbox: { readonly script: Script; readonly context: Record<string, unknown> } | null = null

const execWithLimit = (regex: RegExp, name: string): Captures | null | "timeout" => {
  const { context, script } = sandbox ??= { script: new Script("regex.exec(name)"), context: createContext({}) }
  Object.assign(context, { regex, name })
  const start = process.cpuUsage()
  for (;;) {
    try {
      return toCaptures(script.runInContext(context, { timeout: MATCH_LIMIT_MS }) as RegExpExecArray | null)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error
      // The timeout is wall-clock time. If the process was paused or starved, the pattern is not at fault: retry.
      if (process.cpuUsage(start).user / 1_000 >= MATCH_LIMIT_MS / 2) return "timeout"
    }
  }
}

/** Throws a SyntaxError if `source` is invalid. `test` and `exec` may throw PatternTimeout. */
export const boundedRegex = (source: string, flags: "u" | "" = ""): BoundedRegex => {
  const native = new RegExp(`^(?:${source})$`, flags)
  const cheapLength = maxCheapLength(source)
  let re2: Re2.RE2JS | null | undefined
  // The same names come back at every refresh, and with every record.
  const results = new Map<string, Captures | null | "timeout">()
  const execGuarded = (name: string): Captures | null => {
    let result = results.get(name)
    if (result === undefined) {
      if (re2 === undefined) re2 = compileRe2(source)
      result = re2 !== null && PRINTABLE_ASCII.test(name) ? execRe2(re2, name) : execWithLimit(native, name)
      if (results.size >= MAX_CACHED_NAMES) results.clear()
      if (name.length <= MAX_CACHED_LENGTH) results.set(name, result)
    }
    if (result === "timeout") throw new PatternTimeout(source, name)
    return result
  }
  return {
    test: (name) => name.length <= cheapLength ? native.test(name) : execGuarded(name) !== null,
    exec: (name) => name.length <= cheapLength ? toCaptures(native.exec(name)) : execGuarded(name)
  }
}
