/** What the commands that change a flow's work print alike. */
import type { SendResult } from "../flow/commands/sender.ts"
import { type Detail, listNames } from "./detail.ts"

export const SHOWN_ITEMS = 10
export const listShownTopics = (topics: ReadonlyArray<string>, detail: Detail): string =>
  listNames(topics, detail, SHOWN_ITEMS)

export const describeProcesses = (
  { processes, warnings }: SendResult,
  ifNone = "no process is running; this applies when one starts"
): ReadonlyArray<string> =>
  warnings.length > 0
    ? warnings.map((warning) => `  warning: ${warning}`)
    : processes.length === 0
    ? [`  ${ifNone}`]
    : processes.map((who) => `  confirmed by the process on ${who}`)

export const joinLines = (lines: ReadonlyArray<string>): string => `${lines.join("\n")}\n`
