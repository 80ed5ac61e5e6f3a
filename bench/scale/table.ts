/** The rows of `npm run bench -- scale`, as a Markdown table with a column for each size. */

export const ROWS = {
  exact: "offsets that translate exactly, at lags from minutes to a week",
  syncAge: "age of a group's synced offset around a compaction, 99th percentile",
  idle1: "idle, 1 process",
  idle4: "idle, 4 processes",
  busy1: "busy, 1 process",
  busy4: "busy, 4 processes",
  window: "each of those four rows is the mean of",
  ratio: "CPU time of 4 processes, over that of 1",
  control: "control topic, 4 busy processes",
  leaderMemory: "peak memory of the leader",
  otherMemory: "peak memory of another process, busy",
  block: "longest block of a service's event loop",
  metrics: "`/metrics`",
  topicMetrics: "`/metrics` with `metrics.level: topic`",
  cutover: "planned cutover, from the stop of the clients",
  forced: "`promote --force`"
} as const

export type Row = keyof typeof ROWS

export interface SizeResult {
  readonly title: string
  readonly cells: Map<string, string>
}

export const formatSizes = (sizes: ReadonlyArray<SizeResult>): string => {
  const header = ["", ...sizes.map(({ title }) => title)]
  const body = Object.entries(ROWS).map(([row, title]) => [
    title,
    ...sizes.map(({ cells }) => cells.get(row) ?? "not measured")
  ])
  return [header, header.map(() => "---"), ...body].map((cells) => `| ${cells.join(" | ")} |`).join("\n")
}
