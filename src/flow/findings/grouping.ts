/** Groups the findings of one cause, so that a text has one explanation and one command for all their subjects. Pure. */
import { findDefinition } from "../../catalog/catalog.ts"
import type { CauseFacts } from "../../catalog/definition.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { type CommandWords, toOptionWords } from "../commands/commandText.ts"
import type { Finding, FindingSubject, Remedy } from "./finding.ts"
import { listAlternatives } from "./remedy.ts"

/** The code is any string, because a status may come from a later release. */
export interface GroupedFinding extends Pick<Finding, "message" | "records" | "remedies" | "subject"> {
  readonly code: string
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
    remedies.map(({ command, text }) => [text, command && replaceSubject(command, subject)])
  ])

/** Keeps the order of each cause's first finding. */
export const groupFindings = <F extends GroupedFinding>(findings: ReadonlyArray<F>): ReadonlyArray<FindingGroup<F>> =>
  [...Map.groupBy(findings, identifyCause).values()].flatMap(([first, ...rest]) =>
    first === undefined ? [] : [[first, ...rest] as const]
  )

const listNames = (findings: ReadonlyArray<GroupedFinding>): ReadonlyArray<string> => [
  ...new Set(findings.map(({ subject }) => subject.name))
]

/** Only the first alternative, which is the safest, covers all topics. The others may lose records, so the operator names each topic. */
export const mergeRemedies = (group: FindingGroup): ReadonlyArray<Remedy> => {
  const [{ remedies, subject }] = group
  const names = listNames(group)
  if (names.length === 1) return remedies
  return listAlternatives(remedies).flatMap((steps, n) =>
    steps.map((step) =>
      step.command === undefined
        ? step
        : { ...step, command: replaceSubject(step.command, subject, n === 0 ? names : undefined) }
    )
  )
}

const countSubjects = (group: FindingGroup): string =>
  pluralize(listNames(group).length.toLocaleString("en-US"), group[0].subject.kind)

/** The sentences that replace the findings' messages. Null if their code has none. */
export const explainGroup = (group: FindingGroup, { source, target }: ClusterAliases): ReadonlyArray<string> | null => {
  const [{ code, subject }] = group
  const summarize = findDefinition(code)?.summarize
  if (summarize === undefined || subject.kind === "flow") return null
  const counts = group.flatMap(({ records }) => records ?? [])
  const records = counts.length < group.length ? "records" : pluralize(sum(counts).toLocaleString("en-US"), "record")
  return summarize({ subjects: countSubjects(group), records, source, target })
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

/** Says in words what findings of one code and one kind of subject have in common. */
export const makeHeadline = (group: FindingGroup, aliases: ClusterAliases): string => {
  const [{ code, message, subject }] = group
  const [summary] = explainGroup(group, aliases) ?? []
  if (summary !== undefined) return summary
  const about = findDefinition(code)?.about
  const what = about === undefined ? message : toClause(about)
  return subject.kind === "flow" ? what : `${what} (${countSubjects(group)})`
}
