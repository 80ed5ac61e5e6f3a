/**
 * Matches the patterns that only list names, such as `orders` or `shop\.orders|shop.clicks`, by lookup. A flow may name thousands of
 * topics, and trying every pattern on every topic would take quadratic time.
 *
 * Most users do not escape the dots in a name, so those match any character. Names are therefore grouped by their length and the
 * positions of such dots, and each group is looked up with those positions left out.
 */

const OTHER_SYNTAX = /[^\w.|:@/, -]/
const ESCAPED = /\\[.-]/g
/** A dot matches none of these. */
const LINE_BREAK = /[\n\r\u2028\u2029]/

interface NameGroup {
  readonly dots: ReadonlyArray<number>
  /** The index of the first pattern, by the name without the dots' positions. */
  readonly indexes: Map<string, number>
}

const omitPositions = (name: string, positions: ReadonlyArray<number>): string => {
  let [rest, from] = ["", 0]
  for (const position of positions) {
    rest += name.slice(from, position)
    from = position + 1
  }
  return rest + name.slice(from)
}

const hasOnlyNames = (pattern: string): boolean => !OTHER_SYNTAX.test(pattern.replaceAll(ESCAPED, ""))

/** The names that a pattern spells out. It has none if it uses any other syntax. */
export const listNames = (pattern: string): ReadonlyArray<string> =>
  hasOnlyNames(pattern) ? pattern.replaceAll("\\", "").split("|") : []

export class NameIndex {
  /** By the names' length, and then by the positions of their dots. */
  readonly #groups = new Map<number, Map<string, NameGroup>>()

  /** Returns false, and adds nothing, if the pattern has any other syntax. Call it in the order of the indexes. */
  add(pattern: string, index: number): boolean {
    if (!hasOnlyNames(pattern)) return false
    for (const written of pattern.split("|")) {
      const name = written.replaceAll("\\", "")
      const dots = Array.from(written.replaceAll(ESCAPED, "_").matchAll(/\./g), (dot) => dot.index)
      const groups = this.#groups.get(name.length) ?? new Map<string, NameGroup>()
      const group = groups.get(dots.join()) ?? { dots, indexes: new Map<string, number>() }
      this.#groups.set(name.length, groups.set(dots.join(), group))
      const key = omitPositions(name, dots)
      if (!group.indexes.has(key)) group.indexes.set(key, index)
    }
    return true
  }

  /** The index of the first pattern that matches, or -1. */
  find(name: string): number {
    const groups = this.#groups.get(name.length)
    if (groups === undefined || LINE_BREAK.test(name)) return -1
    let first = -1
    for (const { dots, indexes } of groups.values()) {
      const index = indexes.get(omitPositions(name, dots))
      if (index !== undefined && (first < 0 || index < first)) first = index
    }
    return first
  }
}
