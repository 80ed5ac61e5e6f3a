/** Generates docs/reference/metrics.md from the table of instruments. scripts/docs.ts writes it. */
import { type Instrument, INSTRUMENTS } from "../../src/metrics/instruments.ts"

const row = ([name, i]: readonly [string, Instrument]): string =>
  `| \`${name}\` | ${i.kind} | ${["flow", ...i.labels].map((label) => `\`${label}\``).join(", ")} | ${
    i.only === null ? "both" : i.only
  } | ${i.help} |`

/** The whole page. */
export const metricsReference = (): string =>
  `# Metrics

<!-- Generated from src/metrics by npm run docs. Do not edit. -->

\`GET /metrics\` returns the Prometheus text format.

- Counters end in \`_total\` and start at 0 when the process starts. Times are in seconds.
- The \`topic\` label is the target topic name, as in MirrorMaker 2.
- A metric that is specific to share mode or consumer mode is not registered for flows in the other mode.
- Every process reports the lag of the whole flow, not its own share. To combine the values of several processes, use max, never
  sum. A process reports no lag for a flow that is not running.
- The histograms of latency and age do not read each record's timestamp. They count half of a batch's records at the batch's oldest
  timestamp, and half at its newest. Their counts are therefore exact, and their quantiles are accurate to the time span of one batch.
- The histogram of acknowledgement times has one observation for each record.
- [Concepts](../design/concepts.md) explains terms such as flow and leader.

| metric | kind | labels | mode | meaning |
|---|---|---|---|---|
${Object.entries<Instrument>(INSTRUMENTS).map(row).join("\n")}

Process metrics:

| metric | kind | meaning |
|---|---|---|
| \`onceover_build_info\` | gauge | always 1; the \`version\` label is onceover's version |
| \`process_resident_memory_bytes\` | gauge | resident memory |
| \`process_cpu_seconds_total\` | counter | user and system CPU time |
| \`nodejs_eventloop_delay_seconds\` | gauge | 99th percentile of event loop delay since the last scrape |
`
