/** Converts the file's regular expressions to the names and prefixes that ACLs take. Pure. */

/** The empty prefix is Kafka's `*`. */
export interface NamePattern {
  readonly name: string
  readonly isPrefix: boolean
}

export const toLiteralName = (name: string): NamePattern => ({ name, isPrefix: false })
export const toPrefix = (name: string): NamePattern => ({ name, isPrefix: true })

export const coversNames = (wide: NamePattern, narrow: NamePattern): boolean =>
  wide.isPrefix ? narrow.name.startsWith(wide.name) : !narrow.isPrefix && narrow.name === wide.name

/** An escape, a character class, or any other character. */
const TOKEN = /\\.|\[(?:\\.|[^\\\]])*\]|./gs

const splitAlternatives = (regex: string): ReadonlyArray<string> => {
  const alternatives = [""]
  let depth = 0
  for (const [token] of regex.matchAll(TOKEN)) {
    if (token === "(") depth++
    if (token === ")") depth--
    if (token === "|" && depth === 0) alternatives.push("")
    else alternatives[alternatives.length - 1] += token
  }
  return alternatives
}

/** Characters that match themselves and have no quantifier. A lone dot counts, because users write `orders.v1` for that name. */
const FIXED_START = /^(?:(?:\\\W|[^\\[\](){}|?*+^$])(?![?*+{]))*/
/** A group that has no flags, no nested group and no quantifier. */
const PLAIN_GROUP = /^\((?:\?:|(?!\?))([^()[]*[^()[\\])\)(?![?*+{])/
/** Limits how many groups are expanded, because their alternatives multiply. */
const MAX_GROUPS = 3

const expand = (regex: string, groupsLeft: number): ReadonlyArray<NamePattern> => {
  const start = FIXED_START.exec(regex)?.[0] ?? ""
  const rest = regex.slice(start.length)
  const [group = "", inner] = PLAIN_GROUP.exec(rest) ?? []
  if (inner !== undefined && groupsLeft > 0) {
    return splitAlternatives(inner).flatMap((one) => expand(start + one + rest.slice(group.length), groupsLeft - 1))
  }
  return [{ name: start.replaceAll(/\\(.)/g, "$1"), isPrefix: rest !== "" && rest !== "$" }]
}

/** Names and prefixes that together cover what the expression matches. They may cover more. */
export const toNamePatterns = (regex: string): ReadonlyArray<NamePattern> =>
  splitAlternatives(regex)
    .flatMap((alternative) => expand(alternative.replace(/^\^/, ""), MAX_GROUPS))
    .filter(({ isPrefix, name }) => isPrefix || name !== "")
