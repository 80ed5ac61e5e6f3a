/** `onceover reverse`: its options and its report. */
import {
  type ReversedFlow,
  type ReverseReport,
  type ReverseRequest,
  STRANDED_POLICIES
} from "../commands/reverse/report.ts"
import { CATALOG, ACCEPTABLE_CODES } from "../catalog/catalog.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { sum } from "../util/sum.ts"
import { ALL_OPTION, ALLOW_OPTION, FLOW_OPTION, JSON_OPTION, TOPICS_OPTION } from "./arguments.ts"
import { defineReportCommand, printError } from "./command.ts"
import { type Detail, layOutReport, listNames, takeShown } from "./detail.ts"
import {
  countStopping,
  nameProblems,
  pointToReference,
  renderAdvice,
  renderFindings,
  type ShownFinding
} from "./findingLines.ts"
import { indent, table } from "./table.ts"
import { listStopping } from "../flow/findings/policy.ts"

/** The operator chooses for each topic, so a long table has a row for each topic in place of each partition, and loses none. */
const tabulateStranded = (stranded: ReversedFlow["stranded"], detail: Detail): string =>
  takeShown(stranded, detail).length === stranded.length
    ? table(
      ["partition", "from offset", "records"],
      stranded.map((
        { offset, partition, records, topic }
      ) => [partitionName(topic, partition), String(offset), String(records)]),
      new Set([1, 2])
    )
    : table(
      ["topic", "partitions", "records"],
      [...Map.groupBy(stranded, ({ topic }) => topic)].map(([topic, partitions]) => [
        topic,
        String(partitions.length),
        String(sum(partitions.map(({ records }) => records)))
      ]),
      new Set([1, 2])
    )

const formatStranded = (
  { reversed, source, stranded, target }: ReversedFlow,
  report: ReverseReport,
  detail: Detail
): ReadonlyArray<string> =>
  stranded.length === 0 ? [] : [
    !reversed
      ? `stranded on "${target}":`
      : report.stranded === "mirror"
      ? `stranded, and copied to "${source}" after its newer records:`
      : `stranded, and left on "${target}" only:`,
    indent(tabulateStranded(stranded, detail))
  ]

/** The verdict of a reversal that has succeeded has this finding, with its remedy. */
const isInVerdict = ({ dryRun, ok }: ReverseReport, { code }: ShownFinding): boolean =>
  ok && !dryRun && code === "flow-partly-reversed"

/** Once the stranded records are copied, it is too late for the question which of them to leave. */
const listShown = ({ findingDetails, reversed }: ReversedFlow, report: ReverseReport): ReadonlyArray<ShownFinding> =>
  findingDetails.filter((one) =>
    !isInVerdict(report, one) && !(reversed && CATALOG[one.code].isTooLateAfter === "reverse")
  )

const formatFlow = (flow: ReversedFlow, report: ReverseReport, detail: Detail): string => {
  const { adoptedTopics, name, processes, repeated, reversed, source, target, topics } = flow
  const verdict = reversed
    ? repeated ? "was reversed already" : "is reversed"
    : report.dryRun
    ? listStopping(flow.findingDetails).length === 0 ? "can be reversed" : "can NOT be reversed"
    : "is NOT reversed"
  const lines = [
    `topics: ${listNames(topics, detail) || "none"}`,
    ...adoptedTopics.length === 0 ? [] : [`new topics on "${source}": ${listNames(adoptedTopics, detail)}`],
    ...formatStranded(flow, report, detail),
    ...processes.map((who) => `confirmed by the process on ${who}`),
    ...reversed && !repeated && processes.length === 0
      ? ["no process is running; mirroring begins when one starts"]
      : [],
    ...renderFindings(listShown(flow, report), detail, "own", flow)
  ]
  return `${name}  ${source} -> ${target}  ${verdict}\n${indent(lines.join("\n"))}`
}

const formatSummary = (report: ReverseReport): string => {
  const { dryRun, flows, next, ok } = report
  const forecast = ok ? "would reverse" : `would stop for ${countStopping(flows)}`
  if (dryRun) return `Dry run: nothing was changed. The command ${forecast}.`
  if (!ok) return "NOT reversed. The clients stay where they are. Follow the remedies, and run reverse again."
  const done = flows.every(({ repeated, reversed }) => repeated || !reversed) ? "Nothing was changed." : "Reversed."
  const rest = flows.flatMap(({ findingDetails }) => findingDetails).filter((one) => isInVerdict(report, one))
  if (rest.length > 0) {
    const advice = rest.map(({ message, remedies }) => renderAdvice({ message, remedies }))
    return `${done} The clients stay where they are. However, ${advice.join("\n")}`
  }
  if (next.length === 0) return done
  const commands = next.map((command) => indent(`${command} --wait`)).join("\n")
  const standbys = [...new Set(flows.filter(({ topics }) => topics.length > 0).map(({ target }) => `"${target}"`))]
    .join(", ")
  // A group that has not read the copies would resume at their originals, and read all newer records again.
  const hasCopied = report.stranded === "mirror" && flows.some(({ stranded }) => stranded.length > 0)
  const run = hasCopied ? "first let every group read the copies of the stranded records. Then run" : "run"
  return `${done} The clients stay where they are, and ${standbys} is their standby.\n` +
    `If you want to move the clients there, ${run} the following, and stop them when it waits for them:\n${commands}`
}

/** What a terminal shows below the verdict, so that the first lines say why, and what to do. */
const explainVerdict = ({ dryRun, flows, ok }: ReverseReport): ReadonlyArray<string> => {
  if (ok) return dryRun ? ["To reverse, run the command without --dry-run."] : []
  const needsChoice = flows.some(({ findingDetails }) =>
    findingDetails.some(({ code }) => CATALOG[code].needsStrandedChoice === true)
  )
  const advice = needsChoice
    ? "Decide what becomes of these stranded records: read the notes below, and then resolve the problems in their order."
    : "Follow the remedies below."
  return [...nameProblems(flows), advice]
}

export const renderReverse = (report: ReverseReport, detail: Detail = "full"): string => {
  const flows = report.flows.map((flow) => formatFlow(flow, report, detail))
  const hint = pointToReference(report.flows.flatMap((flow) => listShown(flow, report)))
  const verdict = [formatSummary(report), ...detail === "brief" ? explainVerdict(report) : []]
  return layOutReport(verdict.join("\n"), [...flows, ...hint], detail)
}

export const reverseCommand = defineReportCommand({
  argument: "FILE",
  text: "mirror promoted topics back, for a failback",
  options: {
    flow: FLOW_OPTION,
    topic: { ...TOPICS_OPTION, text: "only this topic; may be repeated (default: every promoted topic)" },
    stranded: { value: "mirror|leave", text: "copy the records that only the old source has, or leave them there" },
    allow: ALLOW_OPTION,
    "dry-run": { value: null, text: "perform the checks, and change nothing" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: ({ choices, has, text, topics }): ReverseRequest => ({
    flow: text("flow"),
    topics,
    dryRun: has("dry-run"),
    stranded: choices("stranded", STRANDED_POLICIES)[0] ?? null,
    allow: choices("allow", ACCEPTABLE_CODES)
  }),
  load: async () => ({ reverseService: (await import("../commands/reverse/reverse.ts")).reverseService }),
  mayRunFlow: true,
  execute: ({ reverseService }, config, request, io) => reverseService(config, request, (step) => printError(io, step)),
  render: renderReverse,
  isReadWhole: ({ flows }) => flows.some(({ stranded }) => stranded.length > 0),
  isOk: ({ ok }) => ok
})
