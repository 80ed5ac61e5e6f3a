/** Generates docs/reference/metrics.md from the table of instruments. scripts/docs.ts writes it. */
import { type Instrument, INSTRUMENTS } from "../../src/metrics/instruments.ts"

const row = ([name, i]: readonly [string, Instrument]): string =>
  `| \`${name}\` | ${i.kind} | ${["flow", ...i.labels].map((label) => `\`${label}\``).join(", ")} | ${
    i.only === null ? "both" : i.only
  } | ${i.help} |`

/** The whole page. */
export const metricsReference = (): string => `# Metrics

<!-- Generated from src/metrics by npm run docs. Do not edit. -->

Each onceover process serves these metrics in the Prometheus text format, at \`GET /metrics\`.

- Counters end in \`_total\` and start at 0 when the process starts. Times are in seconds.
- The \`topic\` label is the name of the target topic, as in MirrorMaker 2.
- The column "mode" says for which flows a metric exists: those in share mode, those in consumer mode, or both.
- If several processes run a flow, each of them reports the lag of the whole flow. To combine their lag metrics, take the maximum,
  never the sum. A process reports no lag for a flow that is not running.
- The histograms \`onceover_replication_latency_seconds\` and \`onceover_record_age_seconds\` have one observation for each record, but
  onceover does not read each record's own timestamp. It assumes that half of a batch's records have the batch's oldest timestamp, and
  the other half its newest. The histograms' counts are therefore exact, but their quantiles can be off by up to the time between
  a batch's oldest and newest record.
- The histogram \`onceover_acknowledge_seconds\` also has one observation for each record, not one for each acknowledgement request.
- [Design](../design/architecture.md#terms) explains terms such as flow and leader.

| metric | kind | labels | mode | meaning |
|---|---|---|---|---|
${Object.entries<Instrument>(INSTRUMENTS).map(row).join("\n")}

These metrics describe the process as a whole, and have no \`flow\` label:

| metric | kind | meaning |
|---|---|---|
| \`onceover_build_info\` | gauge | Always 1. The \`version\` label is onceover's version. |
| \`onceover_log_lines_dropped_total\` | counter | Log lines that the process has dropped, because standard output did not accept them and the buffer of 1 MiB was full. |
| \`process_resident_memory_bytes\` | gauge | Resident memory of the process, in bytes. |
| \`process_cpu_seconds_total\` | counter | CPU time that the process has used, in user and system mode together. |
| \`nodejs_eventloop_delay_seconds\` | gauge | 99th percentile of the delay of Node's event loop since the last scrape. The value includes the sampling interval of 20 ms, so an idle process reports about 0.02. |
`
