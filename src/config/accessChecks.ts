/** Checks `sync.acls`, `acls.principal.mapping` and `standby.read.only` against the rest of the file. */
import { PatternTimeout } from "../util/boundedRegex.ts"
import { compilePatterns } from "./pattern.ts"
import { formatValue, type Problem, problem } from "./problems.ts"
import type { ResolvedFlow } from "./types.ts"

interface FlowEntry {
  /** The flow's path in the file. */
  readonly at: string
  readonly flow: ResolvedFlow
}

const findScopeConflict = ({ control, replicationPolicy, topicMapping }: ResolvedFlow): string | null => {
  if (!control.syncAcls) return "but sync.topic.acls.enabled is false; remove one of them"
  const needs = "which needs the same topic names on both clusters"
  if (replicationPolicy !== "identity") return `${needs}; set replication.policy: identity`
  return topicMapping.entries().some(([from, to]) => from !== to) ? `${needs}; remove topic.mapping` : null
}

const checkScope = ({ at, flow }: FlowEntry): ReadonlyArray<Problem> => {
  const conflict = flow.control.aclScope === "all" ? findScopeConflict(flow) : null
  return conflict === null ? [] : [problem(`${at}.sync.acls`, `is "all", ${conflict}`)]
}

const checkPrincipals = ({ at, flow }: FlowEntry): ReadonlyArray<Problem> =>
  [...Map.groupBy(flow.control.principalMapping, ([, to]) => to)].filter(([, same]) => same.length > 1).map(([to]) =>
    problem(
      `${at}.acls.principal.mapping`,
      `maps several principals to ${formatValue(to)}, which would get the access of all; give each its own name`
    )
  )

/** The flow reports a slow pattern when it selects its topics. */
const selectByFlow = (flow: ResolvedFlow, names: ReadonlyArray<string>): ReadonlyArray<string> => {
  const [include, exclude] = [compilePatterns(flow.topics), compilePatterns(flow.topicsExclude)]
  try {
    return names.filter((name) => include?.test(name) && !exclude?.test(name) && !flow.topicMapping.has(name))
  } catch (error) {
    if (error instanceof PatternTimeout) return []
    throw error
  }
}

/** Tries one name for each pattern. The running flow reports the two-way topics that this misses. */
const shareTopics = (a: ResolvedFlow, b: ResolvedFlow): boolean => {
  const samples = [...a.topics, ...b.topics].map((pattern) => pattern.replaceAll(/\.[*+]/g, "x").replaceAll("\\", ""))
  return selectByFlow(a, selectByFlow(b, samples)).length > 0
}

const checkReadOnly = ({ at, flow }: FlowEntry, all: ReadonlyArray<FlowEntry>): ReadonlyArray<Problem> => {
  if (!flow.control.isStandbyReadOnly || flow.replicationPolicy !== "identity") return []
  const back = all.find(({ flow: other }) =>
    other.source === flow.target && other.target === flow.source && other.replicationPolicy === "identity" &&
    shareTopics(flow, other)
  )
  if (back === undefined) return []
  const what =
    `is true, but ${back.at} mirrors the same topics back, so neither cluster is a standby; remove the setting`
  return [problem(`${at}.standby.read.only`, what)]
}

export const checkAccessSettings = (all: ReadonlyArray<FlowEntry>): ReadonlyArray<Problem> =>
  all.flatMap((entry) => [...checkScope(entry), ...checkPrincipals(entry), ...checkReadOnly(entry, all)])
