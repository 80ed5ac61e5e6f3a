/**
 * The limits of a configuration, which docs/reference/guarantees.md states. They are far above any real file, and turn a generated or
 * wrong one into a short refusal. Below them, loading takes linear time and memory (bench/growth.ts).
 */
import { type ConfigProblem, problem } from "./problems.ts"

export const MAX_FILE_BYTES = 10_000_000
/** Of a whole configuration, with every YAML alias expanded. */
export const MAX_VALUES = 100_000
export const MAX_DEPTH = 50
/** Of all values together. An alias or a reference can repeat a long text. */
export const MAX_CHARACTERS = 100_000_000
export const MAX_FLOWS = 1_000
/** Enough for every flow to have a source and a target of its own. */
export const MAX_CLUSTERS = 2 * MAX_FLOWS
/** Of a flow. The same number of predicates is allowed. */
export const MAX_TRANSFORMS = 1_000
/** Of a list that is written as one string. The entries of any other list count as values. */
export const MAX_LIST_ENTRIES = MAX_VALUES
export const MAX_PATTERN_LENGTH = 1_000_000
/** Groups within groups. RE2 has the same limit. */
export const MAX_PATTERN_DEPTH = 1_000

export const describeLength = (length: number, max: number): string | null =>
  length > max ? `has ${length} entries, above the limit of ${max}` : null

export const TOO_MANY_VALUES = problem("", `has more than the limit of ${MAX_VALUES} values`)
export const TOO_DEEP = problem("", `is nested deeper than the limit of ${MAX_DEPTH} levels, or contains itself`)
export const TOO_MUCH_TEXT = problem("", `expands to more than the limit of ${MAX_CHARACTERS} characters`)

/** Counts the values of a tree while it is built, and reports the first limit that it exceeds. */
export class TreeSize {
  readonly #problems: Array<ConfigProblem>
  #values = 0
  #characters = 0
  #isExceeded = false

  constructor(problems: Array<ConfigProblem>) {
    this.#problems = problems
  }

  /** Returns false from the value on that exceeds a limit. */
  count(depth: number, value?: unknown): boolean {
    if (this.#isExceeded) return false
    if (typeof value === "string") this.#characters += value.length
    if (depth > MAX_DEPTH) return this.#exceed(TOO_DEEP)
    if (++this.#values > MAX_VALUES) return this.#exceed(TOO_MANY_VALUES)
    return this.#characters <= MAX_CHARACTERS || this.#exceed(TOO_MUCH_TEXT)
  }

  #exceed(limit: ConfigProblem): false {
    this.#isExceeded = true
    this.#problems.push(limit)
    return false
  }
}
