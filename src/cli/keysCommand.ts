/** `onceover keys`. */
import type { KeysReport, KeysRequest, KeysResult } from "../commands/operate/keys.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { pluralize } from "../util/plural.ts"
import { ALL_OPTION, FLOW_OPTION, JSON_OPTION } from "./arguments.ts"
import { defineReportCommand } from "./command.ts"
import { joinLines } from "./operateLines.ts"

const describeOutcome = (deletes: boolean, { count, derivedCopy, primary, standby }: KeysResult): string => {
  if (!deletes) {
    return `No key was deleted. To delete them, ${
      derivedCopy === undefined ? "stop the topic's producers" : "stop or pause the flow"
    } and add --delete.`
  }
  const wrote = `Wrote ${pluralize(count, "tombstone")}`
  return derivedCopy === undefined
    ? `${wrote} to "${primary}", for the flow to mirror to "${standby}".`
    : `${wrote} to ${derivedCopy} on "${standby}".`
}

const describeKeys = (deletes: boolean, result: KeysResult): ReadonlyArray<string> => {
  const { count, derivedCopy, flow, keys, primary, standby, topic } = result
  if (count === 0) return [`flow ${flow}: no tombstone of ${topic} was lost between "${primary}" and "${standby}"`]
  return [
    `flow ${flow}: ${topic} has ${pluralize(count, "key")} with a value on "${standby}" and none on "${primary}"`,
    ...keys.map(({ key, partition }) => `  ${partitionName(derivedCopy ?? topic, partition)}: ${key}`),
    ...count > keys.length ? [`  and ${count - keys.length} more`] : [],
    describeOutcome(deletes, result)
  ]
}

const renderKeys = ({ deletes, flows, problems }: KeysReport): string => {
  const lines = [...flows.flatMap((result) => describeKeys(deletes, result)), ...problems]
  return joinLines(lines.length > 0 ? lines : ["no compacted topic has a copy whose keys can be compared"])
}

export const keysCommand = defineReportCommand({
  argument: "FILE",
  text: "find deleted keys that a copy still has",
  options: {
    flow: FLOW_OPTION,
    topic: {
      value: "TOPIC",
      text: "only this compacted source topic",
      instead: "run once for each topic, or leave it out to compare all"
    },
    delete: {
      value: null,
      text: "write their tombstones again: to the primary, or to a copy with masked or placed keys"
    },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: ({ has, text }): KeysRequest => ({
    command: "keys",
    flow: text("flow"),
    topic: text("topic"),
    deletes: has("delete")
  }),
  load: async () => ({ checkKeys: (await import("../commands/operate/keys.ts")).checkKeys }),
  execute: ({ checkKeys }, config, request) => checkKeys(config, request),
  render: renderKeys,
  isOk: ({ deletes, flows, problems }) => problems.length === 0 && (deletes || flows.every(({ count }) => count === 0))
})
