/** `onceover pause` and `onceover resume`. */
import type { PauseReport, PauseRequest, PauseResult } from "../commands/operate/pause.ts"
import { ALL_OPTION, FLOW_OPTION, JSON_OPTION, TOPICS_OPTION } from "./arguments.ts"
import { defineReportCommand } from "./command.ts"
import { type Detail, shortenLines } from "./detail.ts"
import { renderAdvice } from "./findingLines.ts"
import { describeProcesses, joinLines, listShownTopics, SHOWN_ITEMS } from "./operateLines.ts"
import { indent } from "./table.ts"

const describePause = (command: PauseReport["command"], result: PauseResult, detail: Detail): ReadonlyArray<string> => {
  const { flow, noteDetails, promotedTopics, topics } = result
  const pausedTopics = result.pausedTopics.filter((topic) => !promotedTopics.includes(topic))
  return [
    `flow ${flow}: ${command}d ${topics === null ? "every topic" : listShownTopics(topics, detail)}`,
    ...describeProcesses(result),
    ...(topics === null || pausedTopics.length === 0 ? [] : [`  paused now: ${listShownTopics(pausedTopics, detail)}`]),
    ...shortenLines(noteDetails.map((note) => `note: ${renderAdvice(note)}`), detail, SHOWN_ITEMS).map(indent)
  ]
}

const renderPause = ({ command, flows }: PauseReport, detail: Detail): string =>
  joinLines(flows.flatMap((result) => describePause(command, result, detail)))

const load = async () => ({ setPaused: (await import("../commands/operate/pause.ts")).setPaused })

export const pauseCommand = defineReportCommand({
  argument: "FILE",
  text: "stop mirroring in every process, until resume",
  options: { flow: FLOW_OPTION, topic: TOPICS_OPTION, all: ALL_OPTION, json: JSON_OPTION },
  parseRequest: ({ text, topics }): PauseRequest => ({ flow: text("flow"), topics }),
  load,
  execute: ({ setPaused }, config, request) => setPaused(config, "pause", request),
  render: renderPause,
  isOk: () => true
})

export const resumeCommand = defineReportCommand({
  argument: "FILE",
  text: "continue mirroring after pause or promote",
  options: {
    flow: FLOW_OPTION,
    topic: TOPICS_OPTION,
    "pass-over": {
      value: null,
      text: "take the target topics although others have written to them, and let groups pass those records"
    },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: ({ has, text, topics }): PauseRequest => ({
    flow: text("flow"),
    topics,
    ...has("pass-over") ? { passOver: true } : {}
  }),
  load,
  execute: ({ setPaused }, config, request) => setPaused(config, "resume", request),
  render: renderPause,
  isOk: () => true
})
