/** `onceover retire`. */
import type { RetireReport, RetireRequest } from "../commands/operate/retire.ts"
import type { RemainingBlocks } from "../commands/session/send/retirement.ts"
import { formatWords } from "../flow/findings/commandText.ts"
import { CATALOG } from "../catalog/catalog.ts"
import { listStopping } from "../flow/findings/policy.ts"
import { ALL_OPTION, FLOW_OPTION, JSON_OPTION } from "./arguments.ts"
import { defineReportCommand } from "./command.ts"
import type { Detail } from "./detail.ts"
import { pointToReference, renderFindings } from "./findingLines.ts"
import { joinLines, listShownTopics } from "./operateLines.ts"
import { indent } from "./table.ts"

const adviseOnRetire = (findings: RetireReport["findingDetails"]): string => {
  const stopping = listStopping(findings)
  if (stopping.length === 0) return "Nothing was changed. Add --yes to retire the flow."
  return stopping.some(({ code }) => CATALOG[code].kind === "stranded")
    ? "Nothing was changed, because records are stranded. Resolve the problems above, or abandon the records with --yes --force."
    : "Nothing was changed, because a check could not be made. Fix its cause. If you cannot, make sure that the flow has stopped, and abandon any stranded records with --yes --force."
}

const describeRetire = (
  { deleted, findingDetails, flow, problems, resources }: RetireReport,
  detail: Detail
): ReadonlyArray<string> => [
  `flow ${flow}: ${resources.length === 0 ? "nothing to delete" : deleted ? "deleted" : "would delete"}`,
  ...resources.map(({ cluster, kind, name }) => `  ${kind} ${name} on "${cluster}"`),
  ...problems.map((problem) => `  ${problem}`),
  ...renderFindings(findingDetails, detail, "own", null).map(indent),
  ...pointToReference(findingDetails),
  "Mirrored topics are kept. If the flow is started again, it starts as a new flow and may duplicate their records.",
  ...(deleted ? [] : [adviseOnRetire(findingDetails)])
]

const describeBlocks = ({ cluster, commands, topics }: RemainingBlocks, detail: Detail): ReadonlyArray<string> => [
  `Writes to ${
    listShownTopics(topics, detail)
  } stay blocked on "${cluster}". A retired flow forgets its blocks, so keep these commands, which remove them:`,
  ...commands.map((command) => `  ${formatWords(command)}`)
]

export const retireCommand = defineReportCommand({
  argument: "FILE",
  text: "delete a flow's internal topics and groups",
  options: {
    flow: { ...FLOW_OPTION, text: "the flow (required if the file has several)" },
    yes: { value: null, text: "delete; without it, only list what would be deleted" },
    force: { value: null, text: "delete although records are stranded, or a check could not be made" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parseRequest: ({ has, text }): RetireRequest => ({
    command: "retire",
    flow: text("flow"),
    yes: has("yes"),
    ...has("force") ? { force: true } : {}
  }),
  load: async () => ({ retireFlow: (await import("../commands/operate/retire.ts")).retireFlow }),
  takesOneFlow: true,
  execute: ({ retireFlow }, config, request) => retireFlow(config, request),
  render: (report, detail) =>
    joinLines([
      ...describeRetire(report, detail),
      ...report.writeBlocks.flatMap((blocks) => describeBlocks(blocks, detail))
    ]),
  // No later command could print what removes a retired flow's write blocks.
  chooseAudience: (usual, { deleted, writeBlocks }) => deleted && writeBlocks.length > 0 ? "all" : usual,
  isOk: ({ deleted, problems }) => deleted && problems.length === 0
})
