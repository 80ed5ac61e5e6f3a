/** Declares and reads a command's options. Invalid ones throw a UsageError, which `parseCommandLine` catches and returns. */
import type { Bound } from "../commands/verify/options.ts"
import { nearest } from "../config/nearest.ts"
import { parseTime } from "../util/parseTime.ts"
import { plainError } from "../util/plainError.ts"

export interface OptionInfo {
  /** The placeholder for the option's value, or null if it takes none. */
  readonly value: string | null
  readonly text: string
  /** What to do instead of repeating the option. */
  readonly instead?: string
  readonly repeatable?: true
  /** Makes the value optional. The option then takes the next argument only if that looks like a number, with or without a unit. */
  readonly implied?: string
}

export const JSON_OPTION: OptionInfo = { value: null, text: "print one JSON document" }
export const ALL_OPTION: OptionInfo = { value: null, text: "do not shorten the report" }
export const FLOW_OPTION: OptionInfo = {
  value: "NAME",
  text: "only this flow (default: every enabled flow)",
  instead: "run once for each flow"
}
export const ALLOW_OPTION = {
  value: "FINDING",
  text: "go on despite the findings with this code, which the report names; may be repeated",
  repeatable: true
} as const
export const TOPICS_OPTION: OptionInfo = {
  value: "TOPIC",
  text: "only this source topic; may be repeated (default: every topic)",
  repeatable: true
}

export class UsageError extends plainError("UsageError") {}

export const reject = (what: string): never => {
  throw new UsageError({ what })
}

const parseWholeNumber = (text: string): number | null =>
  /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null

/** `given`: the values of each option that is present, without repetitions. */
export const makeOptions = (given: ReadonlyMap<string, ReadonlyArray<string>>) => {
  const all = (name: string): ReadonlyArray<string> => given.get(name) ?? []
  const text = (name: string): string | null => all(name)[0] ?? null
  /** `parse` returns null or undefined for a value that is not `allowed`. */
  const readAll = <A>(name: string, allowed: string, parse: (text: string) => A): ReadonlyArray<NonNullable<A>> =>
    all(name).map((value) => parse(value) ?? reject(`--${name} is "${value}"; allowed: ${allowed}`))
  const read = <A>(name: string, allowed: string, parse: (text: string) => A) =>
    readAll(name, allowed, parse)[0] ?? null
  return {
    all,
    text,
    read,
    has: (name: string): boolean => given.has(name),
    topics: given.get("topic") ?? null,
    number: (name: string): number | null => read(name, "a whole number from 0", parseWholeNumber),
    choices: <A extends string>(name: string, allowed: ReadonlyArray<A>): ReadonlyArray<A> =>
      readAll(name, allowed.join(", "), (value) => allowed.find((one) => one === value)),
    forbid: (names: ReadonlyArray<string>, reason: string): void => {
      for (const name of names) if (given.has(name)) reject(`--${name} ${reason}`)
    }
  }
}

export type Options = ReturnType<typeof makeOptions>

export const suggest = (word: string, known: ReadonlyArray<string>, prefix = ""): string => {
  const found = nearest(word, known)
  return found === null ? "" : `; did you mean "${prefix}${found}"?`
}

/** The one argument of a command that takes a configuration file. */
export const parseFile = (command: string, [file = "", extra]: ReadonlyArray<string>): string => {
  if (file === "") reject(`${command} needs the path of a configuration file: onceover ${command} FILE`)
  if (extra !== undefined) reject(`${command} takes one configuration file, but got "${extra}" too`)
  return file
}

export const BOUND_ALLOWED = "a source offset, or a time such as 2026-01-31 or 2026-01-31T12:00:00Z"

/** Returns null if the text is neither an offset nor a time. A time without a zone is UTC. */
export const parseBound = (text: string): Bound | null => {
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) }
  const time = parseTime(text)
  return time === null ? null : { timeMs: time.timeMs }
}
