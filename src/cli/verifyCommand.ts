/** `onceover verify`: its options and its report. */
import { Effect } from "effect"
import { inStep, openStepDetail } from "../commands/progress.ts"
import { ABSENT_ALLOWED, findConflict, type VerifyOptions } from "../commands/verify/options.ts"
import { isDottedPath } from "../config/transformParams.ts"
import {
  type Difference,
  type VerifiedFlow,
  type VerifiedPartition,
  type VerifyReport,
  WHOLE_TOPIC
} from "../commands/verify/report.ts"
import { compilePatterns, parsePattern } from "../config/pattern.ts"
import { listTopics, pluralize } from "../util/plural.ts"
import { sum } from "../util/sum.ts"
import { splitList } from "../util/text.ts"
import { formatAbsence, formatAbsenceDetails } from "./absenceLines.ts"
import { ALL_OPTION, BOUND_ALLOWED, JSON_OPTION, type Options, parseBound, reject, TOPICS_OPTION } from "./arguments.ts"
import { defineReportCommand } from "./command.ts"
import { type Detail, layOutReport, renderTable, shortenLines } from "./detail.ts"
import { indent } from "./table.ts"

const parseSample = (text: string): number | null => /^[1-9]\d{0,8}$/.test(text) ? Number(text) : null

const parsePaths = (text: string): ReadonlyArray<string> | null => {
  const paths = splitList(text)
  return paths.length > 0 && paths.every(isDottedPath) ? paths : null
}

const parseVerifyOptions = ({ has, read, text, topics: topicNames }: Options): VerifyOptions => {
  const topics = text("topics")
  const pattern = topics === null ? null : parsePattern(topics)
  if (pattern !== null && !pattern.ok) return reject(`--topics ${JSON.stringify(topics)} ${pattern.why}`)
  const absent = read("absent", ABSENT_ALLOWED, parsePaths)
  const options: VerifyOptions = {
    flow: text("flow"),
    topics: pattern === null ? null : compilePatterns([pattern.source]),
    ...topicNames === null ? {} : { topicNames },
    from: read("from", BOUND_ALLOWED, parseBound),
    to: read("to", BOUND_ALLOWED, parseBound),
    sample: read("sample", "a number of partitions of each topic, 1 or more", parseSample),
    ...absent === null ? {} : { absent },
    ...has("incremental") ? { incremental: { stores: true } } : {}
  }
  const conflict = findConflict(options, (option) => `--${option}`)
  return conflict === null ? options : reject(conflict)
}

// The report.

const formatNumber = (n: number): string => n.toLocaleString("en-US")

/** The most lines of one kind that are printed for a partition. */
const SHOWN = 10

/** One line of output. Lost or foreign records at consecutive offsets share a line. */
interface Line {
  readonly first: Difference
  readonly last: Difference
  readonly count: number
}

const isAdjacent = ({ first, last }: Line, next: Difference): boolean =>
  next.sourcePartition === last.sourcePartition && next.targetPartition === last.targetPartition && (
    (first.kind === "lost" && next.sourceOffset === (last.sourceOffset ?? 0) + 1) ||
    (first.kind === "foreign" && next.targetOffset === (last.targetOffset ?? 0) + 1)
  )

const mergeAdjacent = (all: ReadonlyArray<Difference>): ReadonlyArray<Line> => {
  const lines: Array<Line> = []
  for (const next of all) {
    const line = lines.at(-1)
    if (line !== undefined && isAdjacent(line, next)) {
      lines.splice(-1, 1, { ...line, last: next, count: line.count + 1 })
    } else lines.push({ first: next, last: next, count: 1 })
  }
  return lines
}

const formatOffsets = (first: number | null, last: number | null): string =>
  first === last ? `offset ${first}` : `offsets ${first} to ${last}`

const formatSide = (side: "source" | "target", partition: number | undefined): string =>
  partition === undefined ? side : `${side} partition ${partition}`

const formatLine = ({ first, last }: Line): string => {
  const { kind, parts, sourceOffset, targetOffset } = first
  const [source, target] = [formatSide("source", first.sourcePartition), formatSide("target", first.targetPartition)]
  switch (kind) {
    case "lost":
      return `lost        ${source} ${formatOffsets(sourceOffset, last.sourceOffset)}`
    case "doubled":
      return `duplicated  ${target} offset ${targetOffset}`
    case "altered":
      return `altered     ${source} offset ${sourceOffset}, ${target} offset ${targetOffset}: ${parts.join(", ")}`
    case "foreign":
      return `foreign     ${target} ${formatOffsets(targetOffset, last.targetOffset)}`
    case "misplaced":
      return `misplaced   ${target} offset ${targetOffset}: its key belongs to another partition`
  }
}

const formatDifferences = (partition: VerifiedPartition): ReadonlyArray<string> => {
  const shown = (["lost", "doubled", "altered", "foreign", "misplaced"] as const).flatMap((kind) =>
    mergeAdjacent(partition.differences.filter((difference) => difference.kind === kind)).slice(0, SHOWN)
  )
  const covered = shown.reduce((sum, { count }) => sum + count, 0)
  const all = partition.lost + partition.doubled + partition.altered + partition.foreign + (partition.misplaced ?? 0)
  return [
    ...shown.map(formatLine),
    ...(all > covered ? [`and ${formatNumber(all - covered)} more (--json lists up to 100 of each kind)`] : [])
  ]
}

const formatStaleKeys = ({ stale, staleKeys }: VerifiedPartition): ReadonlyArray<string> => {
  const at = (side: string, offset: number | null) =>
    offset === null ? `not on the ${side}` : `${side} offset ${offset}`
  const lines = staleKeys.slice(0, SHOWN).map(({ key, sourceOffset, targetOffset, targetPartition }) =>
    sourceOffset === null && targetOffset === null
      ? `stale       key "${key}" is only on the target`
      : `stale       key "${key}" has a different last value: ${at("source", sourceOffset)}, ${
        at(formatSide("target", targetPartition), targetOffset)
      }`
  )
  return stale > lines.length
    ? [...lines, `and ${pluralize(formatNumber(stale - lines.length), "more stale key")}`]
    : lines
}

const EXPLAINED = {
  removedOnSource: ["record", "on the target only (deleted or compacted on the source)"],
  removedOnTarget: ["record", "on the source only (deleted or compacted on the target)"],
  filtered: ["record", "dropped by transforms"],
  otherWriters: ["record", "from other writers"],
  deadLettered: ["record", "in the dead-letter topic"],
  skipped: ["record", "skipped (by an operator, after a transform failed, or because the target has the original)"],
  beforeTargetStart: ["source offset", "before the target's first record"]
} as const

type Cause = keyof typeof EXPLAINED

const formatCause = (cause: Cause, count: number): string =>
  `${pluralize(formatNumber(count), EXPLAINED[cause][0])} ${EXPLAINED[cause][1]}`

const formatExplained = ({ diverted, explained, sourceTopics }: VerifiedPartition): ReadonlyArray<string> =>
  (Object.keys(EXPLAINED) as ReadonlyArray<Cause>).filter((cause) => explained[cause] > 0).map((cause) => {
    const offsets = diverted.filter(({ kind }) => kind === cause).slice(0, SHOWN)
      .map(({ sourceOffset, sourcePartition, sourceTopic }) => {
        if (sourcePartition !== undefined) return `${sourceOffset} of ${sourceTopic}-${sourcePartition}`
        return sourceTopics.length > 1 ? `${sourceOffset} of ${sourceTopic}` : sourceOffset
      })
    const line = formatCause(cause, explained[cause])
    if (offsets.length === 0) return line
    const more = explained[cause] > offsets.length ? ", ..." : ""
    return `${line}: source offset${offsets.length > 1 ? "s" : ""} ${offsets.join(", ")}${more}`
  })

const addUp = (counts: Readonly<Record<string, number>> = {}): number => sum(Object.values(counts))

/** What only one cluster has without that being a difference, by the words that describe it. */
const countLeftOut = ({ explained, lacksKeys, onlyOnSource, onlyOnTarget }: VerifiedPartition) => {
  const { expired: expiredOnSource = 0, ...excused } = onlyOnSource ?? {}
  const { expired: expiredOnTarget = 0, kept = 0 } = onlyOnTarget ?? {}
  // With --from or --to, the records before the target's first one are not judged.
  const older = onlyOnSource === undefined ? explained.beforeTargetStart : addUp(excused)
  return Object.entries({
    "that only the source has, from before the target's first record": lacksKeys ? 0 : older,
    "that only the source has, so the target may lack keys": lacksKeys ? older : 0,
    "that the source has deleted, and the target still has": kept,
    "that have expired, and that only one cluster has deleted yet": expiredOnSource + expiredOnTarget,
    "that only one cluster has deleted or compacted": explained.removedOnSource + explained.removedOnTarget,
    "from other writers": explained.otherWriters,
    "in the dead-letter topic": explained.deadLettered,
    "that were skipped": explained.skipped
  }).filter(([, count]) => count > 0)
}

const isWhole = (partition: VerifiedPartition): boolean => countLeftOut(partition).length === 0

/** The records that only one cluster has, without those that have expired. */
const countUnexpired = ({ onlyOnSource, onlyOnTarget }: VerifiedPartition): number =>
  addUp({ ...onlyOnSource, expired: 0 }) + (onlyOnTarget?.kept ?? 0)

/** "40 records of orders, payments that ...", for each kind that `countLeftOut` has. The topic with the most comes first. */
const formatLeftOut = (partitions: ReadonlyArray<VerifiedPartition>): ReadonlyArray<string> => {
  const all = partitions.flatMap((one) => countLeftOut(one).map(([kind, count]) => ({ kind, count, one })))
  return [...Map.groupBy(all, ({ kind }) => kind)].map(([kind, ofKind]) => {
    const total = (some: typeof all): number => sum(some.map(({ count }) => count))
    const topics = [...Map.groupBy(ofKind, ({ one }) => one.targetTopic).values()].sort((a, b) => total(b) - total(a))
      .flat().flatMap(({ one }) => one.sourceTopics)
    return `${pluralize(formatNumber(total(ofKind)), "record")} of ${listTopics([...new Set(topics)])} ${kind}`
  })
}

const formatBacklog = (records: number): string =>
  `${pluralize(formatNumber(records), "record is", "records are")} not mirrored yet`

const formatSources = ({ partition, sourceTopics }: VerifiedPartition): string =>
  `${sourceTopics.join("+")}-${partition === WHOLE_TOPIC ? "*" : partition}`

const formatDetails = (p: VerifiedPartition, detail: Detail): string => {
  const lines = [
    ...(p.problem === null ? [] : [p.problem]),
    ...formatDifferences(p),
    ...formatStaleKeys(p),
    ...(p.backlog > 0 ? [formatBacklog(p.backlog)] : []),
    ...p.notes,
    ...formatExplained(p)
  ]
  return lines.length === 0
    ? ""
    : `${formatSources(p)} -> ${p.targetTopic}\n${indent(shortenLines(lines, detail).join("\n"))}`
}

const formatOutcome = (p: VerifiedPartition): string => {
  if (p.problem !== null) return "not compared"
  if (!p.equal) return "DIFFERENT"
  if (p.backlog > 0) return "BEHIND"
  return isWhole(p) ? "equal" : "matches"
}

/** An incomplete comparison may have missed differences, so its count is a lower bound. */
const formatFound = (count: number, isComplete: boolean): string =>
  isComplete ? formatNumber(count) : count === 0 ? "?" : `${formatNumber(count)}+`

const formatRow = (p: VerifiedPartition): ReadonlyArray<string> => [
  formatSources(p),
  p.targetTopic,
  ...[p.source.records, p.target.records].map(formatNumber),
  ...[p.lost, p.doubled, p.altered, p.foreign].map((count) => formatFound(count, p.problem === null)),
  formatOutcome(p)
]

const HEAD = ["partition", "target topic", "source", "target", "lost", "duplicated", "altered", "foreign", ""]

const isSeenToDiffer = ({ equal, problem }: VerifiedPartition): boolean => !equal && problem === null

const formatFlowVerdict = ({ equal, partitions, problem, unseen }: VerifiedFlow): string => {
  if (problem !== null) return partitions.length === 0 ? "could not be compared" : "could not be compared in full"
  if (!equal) return partitions.some(isSeenToDiffer) ? "is different" : "could not be compared in full"
  if (partitions.some(({ backlog }) => backlog > 0)) return "is behind"
  return partitions.every(isWhole) && unseen === undefined ? "is equal" : "matches, except for what was left out"
}

const rateUrgency = ({ backlog, equal, problem }: VerifiedPartition): number =>
  problem !== null ? 2 : !equal ? 3 : backlog > 0 ? 1 : 0

const formatTable = (partitions: ReadonlyArray<VerifiedPartition>, detail: Detail): string => {
  const noun = partitions[0]?.partition === WHOLE_TOPIC ? "topic" : "partition"
  return renderTable(partitions, detail, {
    head: HEAD,
    toRow: formatRow,
    right: [2, 3, 4, 5, 6, 7],
    urgency: rateUrgency,
    describeHealthy: (count) =>
      partitions.every(isWhole)
        ? `${pluralize(formatNumber(count), `${noun} is`, `${noun}s are`)} equal`
        : pluralize(formatNumber(count), `${noun} matches`, `${noun}s match`)
  })
}

/** How many partitions a brief report explains. */
const BRIEF_DETAILS = 3

const formatFlow = (flow: VerifiedFlow, detail: Detail): string => {
  const { partitions } = flow
  const ordered = detail === "full"
    ? partitions
    : partitions.toSorted((a, b) => rateUrgency(b) - rateUrgency(a) || countUnexpired(b) - countUnexpired(a))
  const details = ordered.map((partition) => formatDetails(partition, detail)).filter((text) => text !== "")
  const lines = [
    ...(flow.problem === null ? [] : [flow.problem]),
    ...shortenLines(flow.warnings.map((warning) => `warning: ${warning}`), detail),
    ...shortenLines(flow.notes, detail),
    ...(partitions.length === 0 ? [] : ["", formatTable(partitions, detail)]),
    ...shortenLines(details, detail, BRIEF_DETAILS).flatMap((text) => ["", text])
  ]
  return `${flow.name}  ${flow.source} -> ${flow.target}  ${formatFlowVerdict(flow)}\n${indent(lines.join("\n"))}`
}

const formatEarlier = (partitions: ReadonlyArray<VerifiedPartition>): ReadonlyArray<string> => {
  const all = partitions.flatMap(({ earlier }) => earlier ?? [])
  const times = all.flatMap(({ since, until }) => [since, until]).map((time) => time.replace(/\.\d+/, "")).sort()
  const records = pluralize(formatNumber(all.reduce((sum, { records }) => sum + records, 0)), "earlier record")
  const when = times[0] === times.at(-1) ? `at ${times[0]}` : `between ${times[0]} and ${times.at(-1)}`
  return all.length === 0 ? [] : [`Also equal: ${records}, compared ${when}.`]
}

/** An operator decides on a failover by this line, so it says "Equal" only if nothing was left out, and otherwise what was. */
const formatSummary = ({ equal, flows, limitedBy = [] }: VerifyReport, detail: Detail): string => {
  const partitions = flows.flatMap((flow) => flow.partitions)
  const total = (count: (p: VerifiedPartition) => number) => sum(partitions.map(count))
  const uncompared = partitions.filter(({ problem }) => problem !== null).length
  const [stale, backlog] = [total((p) => p.stale), total((p) => p.backlog)]
  const unseen = flows.flatMap((flow) => flow.unseen ?? [])
  const leftOut = [
    ...formatLeftOut(partitions),
    ...unseen.length > 0 ? [`any topics that the source hides under ${listTopics(unseen)}`] : []
  ]
  const warnings = flows.flatMap((flow) => flow.warnings).length
  const isDifferent = partitions.some(isSeenToDiffer)
  const isBehind = backlog > 0 && flows.every((flow) => flow.equal)
  const success = leftOut.length === 0 ? "Equal" : "The compared records match"
  const verdict = equal ? success : isDifferent ? "NOT equal" : isBehind ? "NOT caught up" : "Not all could be compared"
  const found = {
    lost: total((p) => p.lost),
    duplicated: total((p) => p.doubled),
    altered: total((p) => p.altered),
    foreign: total((p) => p.foreign),
    ...partitions.some((p) => p.misplaced !== undefined) && { misplaced: total((p) => p.misplaced ?? 0) }
  }
  const counts = [
    // A zero would claim too much for the partitions that were not compared.
    ...Object.entries(found).filter(([, count]) => count > 0 || uncompared === 0)
      .map(([kind, count]) => `${formatNumber(count)} ${kind}`),
    ...(stale > 0 ? [pluralize(formatNumber(stale), "stale key")] : []),
    ...(uncompared > 0 ? [`${pluralize(formatNumber(uncompared), "partition")} not compared`] : [])
  ]
  const earlier = formatEarlier(partitions)
  const noun = earlier.length === 0 ? "record" : "new record"
  return [
    `${verdict}. ${pluralize(formatNumber(total((p) => p.source.records)), noun)}: ${counts.join(", ")}.`,
    ...earlier,
    ...(flows.some((flow) => flow.contentsCompared === false)
      ? ["Values and headers were not compared, because a transform is not deterministic."]
      : []),
    ...(backlog > 0
      ? [
        `${
          formatBacklog(backlog)
        }; run the flow until it has caught up, unless its status shows that topic as promoted or blocked.`
      ]
      : []),
    ...(leftOut.length > 0 ? [`Left out: ${leftOut.join("; ")}.`] : []),
    ...(limitedBy.length > 0 ? [`Limited by ${limitedBy.join(", ")}.`] : []),
    ...(warnings > 0 ? [`See ${pluralize(warnings, "warning")} ${detail === "brief" ? "below" : "above"}.`] : [])
  ].join(" ")
}

export const renderVerify = (report: VerifyReport, detail: Detail = "full"): string => {
  const { absent } = report
  const sections = report.flows.map((flow) => formatFlow(flow, detail))
  if (absent === undefined) return layOutReport(formatSummary(report, detail), sections, detail)
  const summary = `${formatAbsence(absent)} ${formatSummary({ ...report, equal: absent.isCopyEqual }, detail)}`
  return layOutReport(summary, [...formatAbsenceDetails(absent, detail), ...sections], detail)
}

export const verifyCommand = defineReportCommand({
  argument: "FILE",
  text: "compare source and target by content",
  options: {
    flow: { value: "NAME", text: "only this flow, even if it is disabled", instead: "run once for each flow" },
    topic: TOPICS_OPTION,
    topics: {
      value: "RE",
      text: "only source topics whose whole name matches this pattern",
      instead: "join the patterns with |"
    },
    from: { value: "AT", text: "start at a source offset or a time (2026-01-31T12:00:00Z)" },
    to: { value: "AT", text: "stop before a source offset or a time" },
    sample: { value: "N", text: "only N random partitions of each topic" },
    absent: {
      value: "PATH,...",
      text: "also prove that no record's value at these paths is in its copy",
      instead: "join the paths with commas"
    },
    incremental: {
      value: null,
      text: "compare only what no earlier comparison has covered, and store how far it got"
    },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: parseVerifyOptions,
  load: async () => ({
    verifyService: (await import("../commands/verify/verify.ts")).verifyService,
    describeVerifyProgress: (await import("../commands/verify/progress.ts")).describeVerifyProgress
  }),
  usesLogLevel: true,
  execute: ({ describeVerifyProgress, verifyService }, config, request) =>
    Effect.flatMap(
      openStepDetail,
      (setDetail) =>
        verifyService(
          config,
          request,
          (progress, flow) => setDetail(`flow ${flow}: ${describeVerifyProgress(progress)}`)
        )
    ).pipe(inStep("comparing source and target")),
  render: renderVerify,
  isOk: ({ equal }) => equal
})
