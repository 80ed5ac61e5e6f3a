/** `onceover promote`: its options and its report. */
import type { PromotedFlow, PromoteReport, PromoteRequest } from "../commands/promote/report.ts"
import type { RecoveryPoint } from "../commands/session/read/recoveryPoints.ts"
import type { VerifiedFlow } from "../commands/verify/report.ts"
import { parsePattern } from "../config/pattern.ts"
import { ACCEPTABLE_CODES, CATALOG } from "../catalog/catalog.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { pluralize } from "../util/plural.ts"
import { sum } from "../util/sum.ts"
import { listFirst } from "../util/text.ts"
import { ALL_OPTION, ALLOW_OPTION, FLOW_OPTION, JSON_OPTION, type Options, reject, TOPICS_OPTION } from "./arguments.ts"
import { defineReportCommand, printError } from "./command.ts"
import { type Detail, layOutReport, listNames, takeShown } from "./detail.ts"
import { countBySeverity } from "../flow/findings/policy.ts"
import { countStopping, nameProblems, pointToReference, renderFindings, type ShownFinding } from "./findingLines.ts"
import { indent, table } from "./table.ts"
import { renderVerify } from "./verifyCommand.ts"
import { listStopping } from "../flow/findings/policy.ts"

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000 }

const parseDuration = (text: string): number | null => {
  const [, count, unit = ""] = /^([1-9]\d{0,5})([smh])$/.exec(text) ?? []
  return count === undefined ? null : Number(count) * (UNIT_MS[unit] ?? 0)
}

const readPattern = ({ text }: Options, name: string): string => {
  const pattern = parsePattern(text(name) ?? "")
  return pattern.ok ? pattern.source : reject(`--${name} ${JSON.stringify(text(name))} ${pattern.why}`)
}

const parsePromote = (options: Options): PromoteRequest => {
  const { all, choices, forbid, has, read, text, topics } = options
  if (has("force")) forbid(["wait", "group", "groups"], "cannot be combined with --force")
  return {
    flow: text("flow"),
    topics,
    ...has("topics") ? { topicPattern: readPattern(options, "topics") } : {},
    ...has("group") ? { groups: all("group") } : {},
    ...has("groups") ? { groupPattern: readPattern(options, "groups") } : {},
    to: text("to") ?? undefined,
    allow: choices("allow", ACCEPTABLE_CODES),
    waitMs: read("wait", "a duration such as 90s, 10m or 2h", parseDuration) ?? undefined,
    force: has("force"),
    dryRun: has("dry-run")
  }
}

/** Only `verify`'s last line if the content is equal. */
const formatVerified = (flow: VerifiedFlow, detail: Detail): string => {
  const equal = flow.equal && flow.partitions.every(({ backlog }) => backlog === 0)
  const isQuiet = equal && flow.warnings.length === 0
  const text = renderVerify({ equal, flows: [flow] }, isQuiet ? "full" : detail).trimEnd()
  // Its advice about a backlog does not apply here.
  if (flow.equal && !equal) return "verify: what is mirrored so far is equal"
  return isQuiet ? `verify: ${text.split("\n").at(-1)}` : `verify:\n${indent(text)}`
}

const formatGroups = (
  { groups, groupsMoved, leftBehind, target }: PromotedFlow,
  { force }: PromoteReport,
  detail: Detail
): string => {
  const left = new Set(leftBehind.map(({ id }) => id))
  const listed = groups.flatMap(({ id }) => left.has(id) ? [] : [id])
  // After a forced failover, a group that is not listed has no offsets.
  const names = listed.length === 0 ? "" : `: ${listNames(listed, force ? "full" : detail)}`
  const count = pluralize(listed.length, "group")
  if (force) return `${count} with synced offsets on "${target}"${names}`
  return `${count} ${groupsMoved ? "moved" : "to move"} to "${target}"${names}`
}

const toPartitionRow = (
  { lag, lagAt, lastOffset, lastTimestamp, partition, topic }: RecoveryPoint
): ReadonlyArray<string> => [
  partitionName(topic, partition),
  String(lastOffset ?? (lastTimestamp === null ? "none" : "unknown")),
  lastTimestamp ?? "",
  String(lag ?? "unknown"),
  lagAt ?? ""
]

const findEarliest = (times: ReadonlyArray<string | null>): string | undefined =>
  times.filter((time) => time !== null).sort((a, b) => Date.parse(a) - Date.parse(b))[0]

/** The earliest of the partitions' times, because any record after its own partition's time may be missing. */
const describeLastMirrored = (partitions: ReadonlyArray<RecoveryPoint>): string => {
  const untimed = partitions.filter(({ lastTimestamp }) => lastTimestamp === null)
  if (untimed.some(({ lastOffset }) => lastOffset !== null)) return "unknown"
  const earliest = findEarliest(partitions.map(({ lastTimestamp }) => lastTimestamp))
  if (earliest === undefined) return "no records"
  return untimed.length === 0 ? earliest : `${earliest}; no records in ${pluralize(untimed.length, "partition")}`
}

const toTopicRow = (topic: string, partitions: ReadonlyArray<RecoveryPoint>): ReadonlyArray<string> => {
  const lags = partitions.flatMap(({ lag }) => lag ?? [])
  const isKnown = lags.length === partitions.length
  return [
    topic,
    describeLastMirrored(partitions),
    isKnown ? String(sum(lags)) : "unknown",
    isKnown ? findEarliest(partitions.map(({ lagAt }) => lagAt)) ?? "" : ""
  ]
}

/** The producers' owners need every topic, whatever its lag, so a long table has a row for each topic in place of each partition. */
const formatPartitions = (partitions: ReadonlyArray<RecoveryPoint>, detail: Detail): string =>
  takeShown(partitions, detail).length === partitions.length
    ? table(
      ["partition", "last mirrored offset", "its timestamp", "last known lag", "as of"],
      partitions.map(toPartitionRow),
      new Set([1, 3])
    )
    : table(
      ["topic", "mirrored up to", "last known lag", "as of"],
      [...Map.groupBy(partitions, ({ topic }) => topic)].map(([topic, ofTopic]) => toTopicRow(topic, ofTopic)),
      new Set([2])
    )

/** Whether all that the command names in this flow has moved. */
const isDone = ({ groupMove, promoted, topics }: PromotedFlow): boolean =>
  groupMove === null ? promoted : groupMove.isDone && (promoted || topics.length === 0)

/** The cluster that takes the clients. */
const destinationOf = ({ groupMove, source, target }: PromotedFlow): string =>
  groupMove?.isBack === true ? source : target

const formatVerdict = (flow: PromotedFlow, { dryRun }: PromoteReport): string => {
  const isOk = listStopping(flow.findingDetails).length === 0
  const [subject, is, done] = flow.groupMove !== null && flow.topics.length === 0
    ? ["the groups ", "are", "moved"]
    : ["", "is", "promoted"]
  if (isDone(flow)) return `${subject}${is} ${done}${isOk ? "" : ", with problems"}`
  return dryRun ? `${subject}can ${isOk ? "" : "NOT "}be ${done}` : `${subject}${is} NOT ${done}`
}

const formatGroupMove = (flow: PromotedFlow, detail: Detail): ReadonlyArray<string> => {
  const { alreadyMoved, groupMove, groupsMoved } = flow
  const describe = (ids: ReadonlyArray<string>, what: string) =>
    ids.length === 0
      ? []
      : [`${pluralize(ids.length, "group")} ${what} "${destinationOf(flow)}": ${listNames(ids, detail)}`]
  return [
    ...describe(groupMove?.isBack === true ? groupMove.groups : [], groupsMoved ? "moved back to" : "to move back to"),
    ...describe([...new Set([...alreadyMoved, ...groupMove?.earlier ?? []])], "already on")
  ]
}

const formatLastReport = ({ lastReport }: PromotedFlow): string => {
  if (lastReport === null) return "the service has stored no findings, so nothing is known of the standby's readiness"
  const { ageSeconds, at, groupsSyncedAt } = lastReport
  const age = ageSeconds === null ? "" : ` (${ageSeconds} s ago)`
  const synced = groupsSyncedAt === null
    ? "groups were last synced at an unknown time"
    : `every group was synced at ${groupsSyncedAt} or later`
  return `the service last reported at ${at}${age}; ${synced}`
}

/** What the service could not do without the source. `source-not-read` covers it, and the report has its times. */
const listOutageSymptoms = ({ findingDetails }: PromotedFlow): ReadonlyArray<ShownFinding> =>
  findingDetails.filter(({ cause }) => cause?.followsOutage === true)

/** Once the clients have left a cluster, its own topics can no longer be added to the flow, so the note about them does not apply. */
const listApplicable = ({ findingDetails, promoted }: PromotedFlow): ReadonlyArray<ShownFinding> =>
  findingDetails.filter(({ code }) => !promoted || CATALOG[code].isTooLateAfter !== "promote")

const formatFindings = (flow: PromotedFlow, detail: Detail): ReadonlyArray<string> => {
  const symptoms = detail === "full" ? [] : listOutageSymptoms(flow)
  return [
    ...renderFindings(listApplicable(flow).filter((one) => !symptoms.includes(one)), detail, "own", flow),
    ...symptoms.length === 0 ? [] : [
      `${pluralize(symptoms.length, "more note")} only because "${flow.source}" is unreachable (--all lists them)`
    ]
  ]
}

const formatFlow = (flow: PromotedFlow, report: PromoteReport, detail: Detail): string => {
  const { alreadyPromoted, endedTransactions: ended, groups, partitions, topics, verified } = flow
  const others = topics.filter((topic) => !alreadyPromoted.includes(topic))
  const unchanged = report.dryRun ? "to promote" : "not promoted"
  const state = flow.promoted ? "promoted" : flow.paused ? "paused" : unchanged
  const facts = [
    ...(report.force && others.length > 0 ? [formatLastReport(flow)] : []),
    ...(flow.drained ? ["this command ran the flow to drain it"] : []),
    ...(verified === null ? [] : [formatVerified(verified, detail)]),
    ...(ended.length === 0 ? [] : [
      `${pluralize(ended.length, "open transaction")} ${report.dryRun ? "to end" : "ended"}: ${listFirst(ended)}`
    ]),
    ...(groups.length > 0 || (report.ok && others.length > 0) ? [formatGroups(flow, report, detail)] : []),
    ...formatGroupMove(flow, detail),
    ...[...Map.groupBy(flow.leftBehind, ({ reason }) => reason)].map(([reason, left]) =>
      `${pluralize(left.length, "group")} left behind (${reason}): ${listNames(left.map(({ id }) => id), detail)}`
    ),
    ...(others.length === 0 ? [] : [`${state}: ${listNames(others, detail)}`]),
    ...(alreadyPromoted.length === 0
      ? []
      : [`promoted earlier, so no group was moved: ${listNames(alreadyPromoted, detail)}`]),
    ...[...Map.groupBy(flow.leftOut, ({ reason }) => reason)].map(([reason, left]) =>
      `${pluralize(left.length, "topic")} left out (${reason}): ${listNames(left.map(({ topic }) => topic), detail)}`
    ),
    ...(partitions.length === 0 ? [] : ["", formatPartitions(partitions, detail), ""])
  ]
  const findings = formatFindings(flow, detail)
  const lines = detail === "full" ? [...facts, ...findings] : [...findings, ...facts]
  return `${flow.name}  ${flow.source} -> ${flow.target}  ${formatVerdict(flow, report)}\n${
    indent(lines.join("\n").trimEnd())
  }`
}

/** What is true now, and what to do next. */
const formatSummary = ({ dryRun, flows, force, ok }: PromoteReport, detail: Detail): string => {
  if (dryRun) {
    const who = force ? "--force" : "The command"
    const open = countBySeverity(flows.flatMap(({ findingDetails }) => findingDetails))
    if (!ok) return `Dry run: nothing was changed. ${who} would stop for ${countStopping(flows)}.`
    return `Dry run: nothing was changed. ${who} would promote${open === "" ? "" : ` despite ${open}`}.`
  }
  const promoted = flows.filter(isDone)
  const targets = [...new Set(promoted.map((flow) => `"${destinationOf(flow)}"`))].join(", ")
  const next = `Follow the remedies ${detail === "brief" ? "below" : "above"}, and run promote again.`
  if (promoted.length === 0) {
    const moved = flows.some(({ groupsMoved }) => groupsMoved)
      ? "Only the listed groups were moved"
      : "No group was moved"
    return `NOT promoted. ${moved}, and every topic keeps its state. Do not start the clients on the target. ${next}`
  }
  if (promoted.every(({ topics }) => topics.length === 0)) {
    return ok
      ? `Moved. The topics are still mirrored. Start the groups' consumers on ${targets}.`
      : `Not finished. ${next}`
  }
  if (!ok) return `Not finished, but these flows are promoted: ${promoted.map(({ name }) => name).join(", ")}. ${next}`
  return [
    force
      ? "Promoted by force. Records after the last mirrored ones may be missing, and groups may read records again."
      : "Promoted.",
    `onceover no longer changes these topics or their groups' offsets on ${targets}.`,
    `Start the clients on ${targets}: the consumers first, and the producers once the consumers have their partitions.`
  ].join(" ")
}

/** What a terminal shows below the verdict, so that the first lines say why, and what to do. */
const explainVerdict = ({ dryRun, flows, force, ok }: PromoteReport): ReadonlyArray<string> => {
  if (!dryRun) {
    const hasTable = flows.some(({ partitions }) => partitions.length > 0)
    return ok && hasTable ? ["Give the table below to the producers' owners."] : nameProblems(flows)
  }
  if (ok) {
    const check = force ? "Check below that every group that you need is listed. " : ""
    return [`${check}To promote, stop the clients, and run the command without --dry-run.`]
  }
  const stopping = flows.flatMap(({ findingDetails }) => findingDetails).filter(({ outcome }) => outcome === "stops")
  const advice = stopping.every(({ code }) => CATALOG[code].kind === "active-client")
    ? "That is expected while the clients run. When you move them, use --wait, which waits until they have stopped."
    : "Follow the remedies below, and run the command again."
  return [...nameProblems(flows), advice]
}

/** Empty unless clients are to move. */
const formatChecklist = ({ dryRun, flows }: PromoteReport): string => {
  const items = new Set(flows.flatMap((flow) => dryRun || isDone(flow) ? flow.checklist : []))
  return items.size === 0 ? "" : `\nBefore the clients start:\n${[...items].map((item) => `  - ${item}\n`).join("")}`
}

export const renderPromote = (report: PromoteReport, detail: Detail = "full"): string => {
  const flows = report.flows.map((flow) => formatFlow(flow, report, detail))
  const hint = pointToReference(report.flows.flatMap(listApplicable))
  const verdict = [formatSummary(report, detail), ...detail === "brief" ? explainVerdict(report) : []]
  return layOutReport(verdict.join("\n"), [...flows, ...hint], detail) + formatChecklist(report)
}

export const promoteCommand = defineReportCommand({
  argument: "FILE",
  text: "fail over: drain, verify, move groups, stop mirroring",
  options: {
    flow: FLOW_OPTION,
    topic: TOPICS_OPTION,
    topics: { value: "RE", text: "the source topics whose whole name matches", instead: "join the patterns with |" },
    group: {
      value: "GROUP",
      text: "move this stopped group while its topics go on being mirrored; may be repeated",
      repeatable: true
    },
    groups: {
      value: "RE",
      text: "the same for the groups whose whole id matches",
      instead: "join the patterns with |"
    },
    to: { value: "CLUSTER", text: "the cluster that takes the clients; required once a topic was reversed" },
    wait: {
      value: "[DURATION]",
      implied: "1h",
      text: "compare while the clients run, then wait for them to stop (90s, 10m, 2h; default 1h)"
    },
    force: { value: null, text: "the source is down: promote, and report what may be missing" },
    allow: ALLOW_OPTION,
    "dry-run": { value: null, text: "perform the checks, and change nothing" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: parsePromote,
  load: async () => ({ promoteService: (await import("../commands/promote/promote.ts")).promoteService }),
  mayRunFlow: true,
  execute: ({ promoteService }, config, request, io) =>
    promoteService(config, request, (step, remedies) => printError(io, step, remedies)),
  render: renderPromote,
  isReadWhole: ({ force }) => force,
  isOk: ({ ok }) => ok
})
