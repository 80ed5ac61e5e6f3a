/**
 * A broker leaves a topic out of its listing if the mirror may not describe it, so the flow would never learn of a new one. The
 * source's ACLs show under which names to expect such topics. Pure.
 */
import { compilePatterns } from "../../config/pattern.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { isInternal, makeFileFilter } from "../../topics/naming.ts"
import {
  type Acl,
  isOneName,
  isOnTopics,
  isWildcard,
  PREFIXED,
  type ResourcePattern,
  toLiteral,
  TOPIC_RESOURCE,
  WILDCARD
} from "./acl.ts"
import { coversPattern } from "./authorizer.ts"
import { toSampleName } from "./mirrorDenials.ts"
import { type NamePattern, toNamePatterns } from "./namePatterns.ts"

const TOPIC_NAME = /^[\w.-]{1,249}$/

const toTopicPattern = ({ isPrefix, name }: NamePattern): ResourcePattern => {
  if (!isPrefix) return toLiteral(TOPIC_RESOURCE, name)
  return name === ""
    ? toLiteral(TOPIC_RESOURCE, WILDCARD)
    : { resourceType: TOPIC_RESOURCE, resourceName: name, patternType: PREFIXED }
}

/** "orders", "hr.*" for the prefix "hr.", or "*" */
export const namePattern = ({ patternType, resourceName }: ResourcePattern): string =>
  patternType === PREFIXED ? `${resourceName}*` : resourceName

/** The entry of `topics.exclude` that matches the same names. */
export const toExclusion = (pattern: ResourcePattern): string => {
  const escaped = isWildcard(pattern) ? "" : pattern.resourceName.replaceAll(".", "\\.")
  return isOneName(pattern) ? escaped : `${escaped}.*`
}

const dedupePatterns = (patterns: ReadonlyArray<ResourcePattern>): ReadonlyArray<ResourcePattern> => [
  ...new Map(patterns.map((one) => [namePattern(one), one])).values()
]

/** The names and prefixes that both an ACL and the file match, without the topics that are `known`. */
export const listUnseenPatterns = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  acls: ReadonlyArray<Acl>,
  known: ReadonlySet<string>
): ReadonlyArray<ResourcePattern> => {
  const isInFile = makeFileFilter(config, flow)
  const exclude = compilePatterns(flow.topicsExclude)
  const isExcluded = (name: string): boolean =>
    isInternal(name, flow.replicationPolicySeparator) || exclude?.test(name) === true
  const selected = flow.topics.flatMap(toNamePatterns).map(toTopicPattern)
    .filter((pattern) => !isOneName(pattern) || !known.has(pattern.resourceName))
  const narrow = (pattern: ResourcePattern): ReadonlyArray<ResourcePattern> =>
    isOneName(pattern) || selected.some((one) => coversPattern(one, pattern))
      ? [pattern]
      : selected.filter((one) => coversPattern(pattern, one))
  const mayBeUnseen = (pattern: ResourcePattern): boolean => {
    const sample = toSampleName(pattern)
    if (!TOPIC_NAME.test(sample)) return false
    return isOneName(pattern) ? !known.has(sample) && isInFile(sample) : !isExcluded(sample)
  }
  const named = acls.filter(isOnTopics).map(({ patternType, resourceName, resourceType }) => (
    { patternType, resourceName, resourceType }
  ))
  return dedupePatterns(dedupePatterns(named).flatMap(narrow)).filter(mayBeUnseen)
}
