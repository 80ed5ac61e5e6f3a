/** The replacement of a RegexRouter, which is in Java's syntax. */
import type { Captures } from "../util/boundedRegex.ts"

const REPLACEMENT_TOKEN = /\\([^])|\$\{([A-Za-z][A-Za-z0-9]*)\}|\$([0-9]+)|[$\\]/g

/**
 * Expands a replacement by Java's rules; null if Java would reject it. `$0` is the whole match and `${name}` a named group.
 * `$12` is group 1 followed by "2" if there is no group 12. A backslash makes the next character literal.
 */
export const expandReplacement = (replacement: string, { named, numbered }: Captures): string | null => {
  let isValid = true
  const reject = (): string => {
    isValid = false
    return ""
  }
  const expandNumber = (digits: string): string => {
    let length = 1
    while (length < digits.length && Number(digits.slice(0, length + 1)) < numbered.length) length++
    const group = Number(digits.slice(0, length))
    return group < numbered.length ? (numbered[group] ?? "") + digits.slice(length) : reject()
  }
  const expanded = replacement.replace(REPLACEMENT_TOKEN, (_all, escaped?: string, name?: string, digits?: string) => {
    if (escaped !== undefined) return escaped
    if (name !== undefined) return Object.hasOwn(named, name) ? named[name] ?? "" : reject()
    return digits === undefined ? reject() : expandNumber(digits)
  })
  return isValid ? expanded : null
}

/** Whether the replacement is well formed, and uses only groups that the pattern defines. */
export const isValidReplacement = (replacement: string, pattern: string): boolean => {
  // The empty alternative matches at once, so the pattern itself never runs.
  const match = new RegExp(`|(?:${pattern})`).exec("")
  return expandReplacement(replacement, { numbered: match ?? [], named: match?.groups ?? {} }) !== null
}
