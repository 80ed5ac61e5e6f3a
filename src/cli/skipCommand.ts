/** `onceover skip`. */
import type { SkipReport, SkipRequest } from "../commands/operate/skip.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { ALL_OPTION, FLOW_OPTION, JSON_OPTION, type Options, reject } from "./arguments.ts"
import { defineReportCommand } from "./command.ts"
import { describeProcesses, joinLines } from "./operateLines.ts"

const parseSkip = ({ number, text }: Options): SkipRequest => ({
  command: "skip",
  flow: text("flow"),
  topic: text("topic") ?? reject("skip needs --topic TOPIC"),
  partition: number("partition") ?? reject("skip needs --partition N"),
  offset: number("offset") ?? reject("skip needs --offset N")
})

const NOT_RUNNING = "the flow is not running; it leaves the record out when it starts"

const describeSkip = ({ flows, offset, partition, topic }: SkipReport): ReadonlyArray<string> =>
  flows.flatMap((result) => [
    `flow ${result.flow}: skipped offset ${offset} of ${partitionName(topic, partition)}`,
    ...describeProcesses(result, NOT_RUNNING)
  ])

export const skipCommand = defineReportCommand({
  argument: "FILE",
  text: "leave out one record, to unblock its partition",
  options: {
    flow: FLOW_OPTION,
    topic: { value: "TOPIC", text: "the record's source topic", instead: "run once for each record" },
    partition: { value: "N", text: "its partition", instead: "run once for each record" },
    offset: { value: "N", text: "its source offset", instead: "run once for each record" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: parseSkip,
  load: async () => ({ skipRecord: (await import("../commands/operate/skip.ts")).skipRecord }),
  execute: ({ skipRecord }, config, request) => skipRecord(config, request),
  render: (report) => joinLines(describeSkip(report)),
  isOk: () => true
})
