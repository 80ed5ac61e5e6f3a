/** Reads a command's options. Invalid ones throw a UsageError, which `parseCommandLine` catches and returns. */
import { plainError } from "../util/plainError.ts"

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
