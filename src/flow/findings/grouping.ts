/** Groups the findings of one cause, so that a text has one explanation and one command for all their subjects. Pure. */
import { findDefinition } from "../../catalog/catalog.ts"
import type { CauseFacts, HeadlineFacts } from "../../catalog/definition.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { type CommandWords, toOptionWords } from "./commandText.ts"
import { type Finding, type FindingSubject, nameSubject, type Remedy } from "./finding.ts"
import { listAlternatives } from "./remedy.ts"
import { listFirst } from "../../util/text.ts"
import { groupBy } from "../../util/groupBy.ts"

/** The code is any string, because a status may come from a later release. */
export interface GroupedFinding extends Omit<Finding, "code" | "severity"> {
  readonly code: string
  /** In the status of a running flow: what has reported it. */
  readonly owner?: { readonly name: string }
  /** The instance id of the process that has reported it, if that is another one. */
  readonly instance?: string
  /** How many more findings like it that process has left unnamed. */
  readonly omitted?: number
}

/** Findings of one code, whose remedies differ only in the topic or group that their commands name. */
export type FindingGroup<F extends GroupedFinding = GroupedFinding> = readonly [F, ...ReadonlyArray<F>]

/** The clusters of the direction that a report is about. */
export type ClusterAliases = Pick<CauseFacts, "source" | "target">

/** How many subjects of a cause a short text names. */
export const NAMED_SUBJECTS = 30

/** These commands take `--topic` more than once. */
const TAKING_TOPICS: ReadonlySet<string> = new Set(["pause", "promote", "resume", "reverse"])

/** Whether the command could name other subjects too. To override a group's finding is a decision about that one application. */
const takesSeveral = (command: CommandWords, { kind }: FindingSubject): boolean =>
  command[0] === "onceover" &&
  (kind === "group"
    ? command[1] === "promote" && !command.includes("--allow")
    : kind === "topic" && TAKING_TOPICS.has(command[1] ?? ""))

/** Replaces the option that names the subject. Without `names`, it gets a placeholder. */
const replaceSubject = (
  command: CommandWords,
  subject: FindingSubject,
  names?: ReadonlyArray<string>
): CommandWords => {
  if (!takesSeveral(command, subject)) return command
  const { kind, name } = subject
  const option = toOptionWords({ [kind]: name })
  const start = command.findIndex((_, n) => option.every((word, m) => command[n + m] === word))
  return start === -1
    ? command
    : command.toSpliced(start, option.length, ...toOptionWords({ [kind]: names ?? kind.toUpperCase() }))
}

/** Findings have one cause if this is equal. */
export const identifyCause = ({ code, remedies, subject }: GroupedFinding): string =>
  JSON.stringify([
    code,
    subject.kind,
    remedies.map(({ command, entry, text }) =>
      entry === undefined ? [text, command && replaceSubject(command, subject)] : "accept"
    )
  ])

type Sized = Partial<Pick<Finding, "records">>

/** A count is unknown if there were too many records to count, among other reasons. */
const rankSize = ({ records }: Sized): number => records ?? Number.MAX_SAFE_INTEGER

/** Unknown counts first, and then the most records. */
export const compareSize = (a: Sized, b: Sized): number => rankSize(b) - rankSize(a)

/** Keeps the order of each cause's first finding. */
export const groupFindings = <F extends GroupedFinding>(findings: ReadonlyArray<F>): ReadonlyArray<FindingGroup<F>> =>
  groupBy(findings, identifyCause)

const listNames = (findings: ReadonlyArray<GroupedFinding>): ReadonlyArray<string> => [
  ...new Set(findings.map(({ subject }) => subject.name))
]

/** Only the first alternative, which is the safest, covers all topics. The others may lose records, so the operator names each topic. */
export const mergeRemedies = (group: FindingGroup): ReadonlyArray<Remedy> => {
  const [{ remedies, subject }] = group
  const names = listNames(group)
  if (names.length === 1) return remedies
  const entries = new Set(group.flatMap((finding) => finding.remedies.flatMap(({ entry }) => entry ?? [])))
  return listAlternatives(remedies).flatMap((steps, n) =>
    steps.map(({ entry, ...step }) => {
      if (entry !== undefined) return { ...step, text: step.text.replace(entry, () => [...entries].join(", ")) }
      if (step.command === undefined) return step
      return { ...step, command: replaceSubject(step.command, subject, n === 0 ? names : undefined) }
    })
  )
}

const countRecords = (group: FindingGroup): string => {
  const counts = group.flatMap(({ records }) => records ?? [])
  return counts.length < group.length ? "records" : pluralize(sum(counts).toLocaleString("en-US"), "record")
}

const countSubjects = (group: FindingGroup): string =>
  pluralize(listNames(group).length.toLocaleString("en-US"), group[0].subject.kind)

/** The sentences that replace the findings' messages. Null if their code has none. */
export const explainGroup = (group: FindingGroup, { source, target }: ClusterAliases): ReadonlyArray<string> | null => {
  const [{ code, subject }] = group
  const summarize = findDefinition(code)?.summarize
  if (summarize === undefined || subject.kind === "flow") return null
  return summarize({ subjects: countSubjects(group), records: countRecords(group), source, target })
}

/** Each group has its own owner, who needs its count of records. */
export const listSubjects = (group: FindingGroup): ReadonlyArray<string> => [
  ...new Set(
    group.map(({ records, subject: { kind, name } }) =>
      kind === "group" && records !== null ? `${name} (${pluralize(records, "record")})` : name
    )
  )
]

/** "The source is down. It ..." becomes "the source is down". A name such as MirrorMaker keeps its capital. */
const toClause = (about: string): string =>
  about.replace(/\.(?: [^]*)?$/, "").replaceAll("`", "").replace(
    /^[A-Z](?=[a-z]*[ ,'])/,
    (letter) => letter.toLowerCase()
  )

type HeadlineFlow = ClusterAliases & { readonly state?: string }

const gatherHeadlineFacts = (group: FindingGroup, flow: HeadlineFlow): HeadlineFacts => {
  const { source, state = "not running", target } = flow
  const [{ cause, instance, owner, subject }] = group
  const names = listNames(group)
  const isOne = names.length === 1 && subject.kind !== "flow"
  const listed = names.length === 2 ? names.join(" and ") : listFirst(names, 2)
  const name = (kind: FindingSubject["kind"]): string => {
    if (kind !== subject.kind) return `some ${kind}s`
    return isOne ? `${kind} ${listed}` : `${kind}s ${listed}`
  }
  const affected = [...new Set(group.flatMap((one) => one.topics ?? nameSubject(one) ?? []))]
  const count = new Set(group.map((one) => nameSubject(one) ?? one.cause?.process)).size +
    sum(group.map(({ omitted = 0 }) => omitted))
  const findShared = (key: "groupState" | "process") =>
    group.every((one) => one.cause?.[key] === cause?.[key]) ? cause?.[key] : undefined
  return {
    source,
    target,
    records: countRecords(group),
    subjectKind: subject.kind,
    topics: name("topic"),
    groups: name("group"),
    principals: name("principal"),
    is: isOne ? "is" : "are",
    has: isOne ? "has" : "have",
    names: affected.length === 0 ? "" : ` (${listFirst(affected, 2)})`,
    countAs: (one, several) => pluralize(count.toLocaleString("en-US"), one, several),
    state,
    process: instance === undefined ? "this process" : `instance ${instance}`,
    reporter: cause?.task ?? owner?.name ?? "",
    cause: { groupState: findShared("groupState"), process: findShared("process") }
  }
}

/** Says in words what findings of one code and one kind of subject have in common. */
export const makeHeadline = (group: FindingGroup, aliases: HeadlineFlow): string => {
  const [{ code, message, subject }] = group
  const { about, headline } = findDefinition(code) ?? {}
  if (headline !== undefined) return headline(gatherHeadlineFacts(group, aliases))
  const [summary] = explainGroup(group, aliases) ?? []
  if (summary !== undefined) return summary
  const what = about === undefined ? message : toClause(about)
  return subject.kind === "flow" ? what : `${what} (${countSubjects(group)})`
}
