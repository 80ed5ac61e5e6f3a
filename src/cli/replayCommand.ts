/** `onceover replay`, also with `--cancel` and `--dead-letters`. */
import type { Effect } from "effect"
import type { CancelReplayReport, CancelReplayRequest } from "../commands/operate/cancelReplay.ts"
import type { ReplayedPartition, ReplayReport, ReplayRequest, ReplayResult } from "../commands/operate/replay.ts"
import type { DeadLettersReport, DeadLettersRequest, DeadLettersResult } from "../commands/operate/replayDeadLetters.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { ALL_OPTION, BOUND_ALLOWED, FLOW_OPTION, JSON_OPTION, type Options, parseBound, reject } from "./arguments.ts"
import { type CliFailure, defineReportCommand } from "./command.ts"
import { type Detail, shortenLines } from "./detail.ts"
import { describeProcesses, joinLines, listShownTopics, SHOWN_ITEMS } from "./operateLines.ts"
import { indent } from "./table.ts"
import type { DeadLetterPartition } from "../commands/session/deadLetters/planReplay.ts"
import { format, size } from "../util/offsetRanges.ts"
import { pluralize } from "../util/plural.ts"
import { sum } from "../util/sum.ts"
import { listFirst } from "../util/text.ts"
import { renderAdvice } from "./findingLines.ts"

// The report of --dead-letters.

const MAX_RANGES = 20
const SHOWN_LINES = 20

const LABELS = [
  ["pending", "to mirror"],
  ["mirrored", "mirrored"],
  ["filtered", "dropped by a transform"],
  ["replayedEarlier", "mirrored or replayed earlier"],
  ["deleted", "no longer on the source"],
  ["outdated", "left out, from before a reverse, a new target topic, a new ledger or an older release's replay"],
  ["failed", "failed again"]
] as const

const count = (flows: ReadonlyArray<DeadLettersResult>, outcome: typeof LABELS[number][0]): number =>
  sum(flows.flatMap(({ partitions }) => partitions.map((one) => size(one[outcome]))))

const describePartition = (topic: string, one: DeadLetterPartition): ReadonlyArray<string> => [
  ...LABELS.filter(([outcome]) => one[outcome].length > 0).map(([outcome, label]) => {
    const records = size(one[outcome])
    const offsets = listFirst(one[outcome].map((range) => format([range])), MAX_RANGES, ", ")
    return `${partitionName(topic, one.partition)}: ${records} ${label}: ${
      records === 1 ? "offset" : "offsets"
    } ${offsets}`
  }),
  ...one.failures.map(({ offset, reason }) => `  offset ${offset}: ${reason}`)
]

const describeFlow = (
  { requested, topic }: DeadLettersReport,
  result: DeadLettersResult,
  detail: Detail
): ReadonlyArray<string> => {
  const records = pluralize(count([result], requested ? "mirrored" : "pending"), "dead-lettered record")
  return [
    `flow ${result.flow}: ${requested ? "mirrored" : "would mirror"} ${records} of ${topic} to ${result.targetTopic}`,
    ...shortenLines(result.partitions.flatMap((one) => describePartition(topic, one)), detail, SHOWN_LINES).map(indent),
    ...result.notes.map((note) => indent(`note: ${renderAdvice(note)}`))
  ]
}

const describeDeadLetters = (report: DeadLettersReport, detail: Detail): ReadonlyArray<string> => {
  const { flows, requested } = report
  const lines = flows.flatMap((result) => describeFlow(report, result, detail))
  if (count(flows, "failed") > 0) lines.push("Fix the cause of the failures, and run this command again.")
  if (count(flows, "deleted") + count(flows, "outdated") > 0) {
    lines.push("If you need a record that this command cannot mirror, have an application produce it again.")
  }
  if (count(flows, "pending") > 0) {
    lines.push("The records will arrive out of order, after newer ones. Add --yes to mirror them.")
  }
  return requested ? lines : [...lines, "Nothing was changed."]
}

/** True if no dead-lettered record is left. */
const areAllReplayed = ({ flows, requested }: DeadLettersReport): boolean =>
  requested && flows.every(({ ofDeletedTopic, unidentified }) => ofDeletedTopic + unidentified === 0) &&
  count(flows, "failed") + count(flows, "deleted") + count(flows, "outdated") === 0

// The options, and the other reports.

const parseReplay = (
  { has, number, read, text }: Options
): ReplayRequest | CancelReplayRequest | DeadLettersRequest => {
  const [flow, topic] = [text("flow"), text("topic") ?? reject("replay needs --topic TOPIC")]
  const [partition, generation] = [number("partition"), number("generation")]
  if (has("dead-letters")) {
    if (has("from") || has("generation") || has("cancel")) {
      reject("--dead-letters cannot be combined with --from, --generation or --cancel")
    }
    return { command: "replay", deadLetters: true, flow, topic, partition, yes: has("yes") }
  }
  if (has("cancel")) {
    if (has("from") || has("generation")) reject("--cancel cannot be combined with --from or --generation")
    return { command: "replay", cancel: true, flow, topic, partition }
  }
  const from = read("from", `earliest, ${BOUND_ALLOWED}`, (at) => at === "earliest" ? at : parseBound(at)) ??
    reject("replay needs --from earliest, --from OFFSET or --from TIMESTAMP")
  return { command: "replay", flow, topic, partition, from, generation, yes: has("yes") }
}

const describeReplayed = (topic: string, { from, generation, partition, repeated, to }: ReplayedPartition): string =>
  `${partitionName(topic, partition)}: ${
    from < to ? `offsets ${from} to ${to - 1}` : "no records to replay"
  } (generation ${generation}${repeated ? ", requested earlier" : ""})`

const describeFlowReplay = (
  { requested, topic }: ReplayReport,
  result: ReplayResult,
  detail: Detail
): ReadonlyArray<string> => {
  const { flow, nextGeneration, notes, partitions, started, targetTopic } = result
  if (result.nothingToReplay === true) {
    const what = `flow ${flow}: nothing to replay, because ${topic} is not mirrored up to --from yet`
    return [what, ...notes.map((note) => `  note: ${note}`)]
  }
  const isRepeat = partitions.every(({ repeated }) => repeated)
  const describeWaiting = result.processes.length > 0 ? ["  the replay has not started yet"] : describeProcesses(result)
  const verb = isRepeat ? "already replays" : requested ? "replays" : "would replay"
  return [
    `flow ${flow}: ${verb} ${topic} to ${targetTopic}`,
    ...shortenLines(partitions.map((one) => describeReplayed(topic, one)), detail, SHOWN_ITEMS).map(indent),
    ...notes.map((note) => `  note: ${note}`),
    ...started
      ? [isRepeat ? "  the replay started earlier; this command changed nothing" : "  the replay has started"]
      : requested
      ? describeWaiting
      : [],
    ...nextGeneration > 0 && partitions.some(({ repeated }) => repeated)
      ? [`  to replay it once more, add --generation ${nextGeneration}`]
      : []
  ]
}

const describeReplay = (report: ReplayReport, detail: Detail): ReadonlyArray<string> => [
  ...report.flows.flatMap((result) => describeFlowReplay(report, result, detail)),
  ...report.requested ? [] : ["Nothing was changed. Add --yes to replay the topic."]
]

const describeCancel = ({ flows, topic }: CancelReplayReport, detail: Detail): ReadonlyArray<string> =>
  flows.flatMap((result) => [
    `flow ${result.flow}: cancelled the replay of ${
      listShownTopics(result.partitions.map((n) => partitionName(topic, n)), detail)
    }`,
    ...describeProcesses(result)
  ])

type AnyReplayReport = ReplayReport | CancelReplayReport | DeadLettersReport

const describe = (report: AnyReplayReport, detail: Detail): ReadonlyArray<string> => {
  if ("deadLetters" in report) return describeDeadLetters(report, detail)
  return "cancel" in report ? describeCancel(report, detail) : describeReplay(report, detail)
}

export const replayCommand = defineReportCommand({
  argument: "FILE",
  text: "mirror a topic again",
  options: {
    flow: FLOW_OPTION,
    topic: { value: "TOPIC", text: "the source topic", instead: "run once for each topic" },
    partition: { value: "N", text: "only this partition", instead: "run once for each partition" },
    from: { value: "AT", text: "earliest, a source offset, or a time (2026-01-31T12:00:00Z)" },
    generation: { value: "N", text: "the number of this replay; needed to do the same replay again" },
    "dead-letters": { value: null, text: "instead of --from: mirror only the records that were dead-lettered" },
    cancel: { value: null, text: "withdraw a replay that has not started" },
    yes: { value: null, text: "replay; without it, only show what would be replayed" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: parseReplay,
  load: async () => ({
    replayTopic: (await import("../commands/operate/replay.ts")).replayTopic,
    cancelReplay: (await import("../commands/operate/cancelReplay.ts")).cancelReplay,
    runDeadLetterReplay: (await import("../commands/operate/replayDeadLetters.ts")).runDeadLetterReplay
  }),
  execute: (code, config, request): Effect.Effect<AnyReplayReport, CliFailure> => {
    if ("deadLetters" in request) return code.runDeadLetterReplay(config, request)
    return "cancel" in request ? code.cancelReplay(config, request) : code.replayTopic(config, request)
  },
  render: (report, detail) => joinLines(describe(report, detail)),
  isOk: (report) => "deadLetters" in report ? areAllReplayed(report) : "cancel" in report || report.requested
})
