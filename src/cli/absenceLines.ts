/** What `verify --absent` adds to the report. It names paths and offsets, and never a value. */
import type { AbsenceReport, Leak, TopicRecurrence } from "../commands/verify/absent.ts"
import { listFirst } from "../util/text.ts"
import { type Detail, shortenLines } from "./detail.ts"
import { indent } from "./table.ts"

const nameHashed = ({ hashed }: TopicRecurrence): string => hashed ?? "the key"

const listCaveats = (
  { hasHashedValues, unreadPublicTopics, unsearchedTopics }: AbsenceReport
): ReadonlyArray<string> => [
  ...hasHashedValues ? ["No hashed key or field is in the clear."] : [],
  ...unreadPublicTopics.length === 0
    ? []
    : [`Public topics with unreadable values were not searched: ${listFirst(unreadPublicTopics, 5)}.`],
  ...unsearchedTopics.length === 0 ? [] : [`Dead-letter topics were not searched: ${listFirst(unsearchedTopics, 5)}.`]
]

/** The start of the summary. */
export const formatAbsence = (report: AbsenceReport): string => {
  const { isCopyEqual, isProven, paths, recurrences } = report
  const named = listFirst(paths.map(({ path }) => path), 5)
  if (isProven) return [`Absent: ${named}.`, ...listCaveats(report)].join(" ")
  const leaking = new Set([
    ...paths.filter(({ leaks }) => leaks.length > 0).map(({ path }) => path),
    ...recurrences.filter(({ isChance }) => !isChance).map(nameHashed)
  ])
  if (leaking.size > 0) return `NOT absent: ${listFirst([...leaking], 5)}.`
  return `NOT proven absent: ${named}${isCopyEqual ? "" : ", because that needs an equal copy"}.`
}

const formatRecurrence = (recurrence: TopicRecurrence): string => {
  const { flow, isChance, offset, part, partition, path, topic } = recurrence
  const where = path === null ? `in the ${part}` : `at ${path} in the ${part}`
  const what = `${nameHashed(recurrence)} of ${topic}-${partition} offset ${offset}`
  return isChance
    ? `${what} recurs ${where} of its copy, which counts as chance, because it is short and most records differ there`
    : `${what} is hashed, but is in the clear ${where} of its copy (flow ${flow})`
}

const RECURRENCE_REMEDY =
  "Such a copy shows whose hash it is, in every topic. Move that path from keep to hash.fields, or leave it out. " +
  "Then change hash.secret, and replace the copies: docs/guides/staging.md"

const formatLeak = (path: string, { flow, offset, part, partition, topic }: Leak): string =>
  `${path} of ${topic}-${partition} offset ${offset} is in the ${part} of its copy (flow ${flow})`

const LEAK_REMEDY = "At most three records of each topic are listed. Correct the transforms, and replace the copy: " +
  "docs/guides/operating.md#replace-a-damaged-copy"

/** A section of the report, unless there is nothing to explain. */
export const formatAbsenceDetails = (
  { paths, problems, recurrences }: AbsenceReport,
  detail: Detail
): ReadonlyArray<string> => {
  const leaks = paths.flatMap(({ leaks, path }) => leaks.map((leak) => formatLeak(path, leak)))
  const unhashed = recurrences.filter(({ isChance }) => !isChance).map(formatRecurrence)
  const lines = [
    ...shortenLines(leaks, detail),
    ...leaks.length > 0 ? [LEAK_REMEDY] : [],
    ...shortenLines(unhashed, detail),
    ...unhashed.length > 0 ? [RECURRENCE_REMEDY] : [],
    ...shortenLines(recurrences.filter(({ isChance }) => isChance).map(formatRecurrence), detail),
    ...paths.filter(({ hasMatched }) => !hasMatched && problems.length === 0)
      .map(({ path }) => `no copied record has a value at ${path}; correct the path, or leave it out`),
    ...shortenLines(problems, detail),
    ...problems.length > 0 ? ["To leave a topic out, choose the others with --topic or --topics"] : []
  ]
  return lines.length === 0 ? [] : [`--absent\n${indent(lines.join("\n"))}`]
}
