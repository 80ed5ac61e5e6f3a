/** A file for `promtool test rules`, which evaluates the query that deploy/README.md gives for the autoscaler's metric. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { parse, stringify } from "yaml"
import { selectSection } from "../../scripts/docs/runbooks/page.ts"
import { projectRoot } from "../kit/paths.ts"

interface AdapterRule {
  readonly name: { readonly as: string }
  readonly metricsQuery: string
}

export const readAdapterRule = (): AdapterRule => {
  const section = selectSection(readFileSync(join(projectRoot, "deploy/README.md"), "utf8"), "Scaling by lag")
  const [, yaml = ""] = /^```yaml\n([^]*?)^```/m.exec(section) ?? []
  return (parse(yaml) as { readonly rules: { readonly external: readonly [AdapterRule] } }).rules.external[0]
}

/** Each value is in promtool's notation, with a sample every 30 seconds. Only pod "a" mirrors, but both report the lag. */
const makeTopic = (
  topic: string,
  seconds: string,
  ...partitions: ReadonlyArray<readonly [lag: string, mirrored?: string]>
) => {
  const toSeries = (name: string, pod: string, values: string, more = "") => (
    { series: `${name}{namespace="kafka",flow="f",topic="${topic}",pod="${pod}"${more}}`, values }
  )
  return [
    ...["a", "b"].map((pod) => toSeries("onceover_lag_seconds", pod, seconds)),
    ...partitions.flatMap(([lag, mirrored], n) => [
      ...["a", "b"].map((pod) => toSeries("onceover_lag_records", pod, lag, `,partition="${n}"`)),
      ...mirrored === undefined ? [] : [toSeries("onceover_records_mirrored_total", "a", mirrored, `,partition="${n}"`)]
    ])
  ]
}

const SLOW = makeTopic("orders", "120x10", ["1200x10", "0+300x10"])
/** Nothing has been mirrored for the last two and a half minutes. */
const STALLED = makeTopic("payments", "0x5 30+30x4", ["0x5 300+300x4", "0+300x5 1500x4"])

/** The metric after five minutes. Null: it is absent. */
const CASES = [
  ["a slow transform counts, although few records wait", SLOW, 120],
  ["a flow that keeps up does not", makeTopic("orders", "1x10", ["200000x10", "0+6000000x10"]), 1],
  ["an idle flow lets the pods go", makeTopic("orders", "0x10", ["0x10", "50x10"]), 0],
  ["a lookup that is down adds no pods", STALLED, 0],
  ["nor does it hide another topic's lag", [...STALLED, ...SLOW], 120],
  [
    "a partition that is blocked from the start adds none",
    makeTopic("orders", "900x10", ["5x10", "0+300x10"], ["80x10"]),
    0
  ],
  [
    "a quiet partition's new record hides no lag",
    makeTopic("orders", "120x10", ["1200x10", "0+300x10"], ["0x9 1", "7x10"]),
    120
  ],
  ["without a running flow, the number of pods stays", [], null]
] as const

export const renderScalingTests = (): string => {
  const expr = readAdapterRule().metricsQuery.replaceAll("<<.LabelMatchers>>", `namespace="kafka"`)
  const tests = CASES.map(([name, series, value]) => ({
    name,
    interval: "30s",
    input_series: series,
    promql_expr_test: [{ expr, eval_time: "5m", exp_samples: value === null ? [] : [{ labels: "{}", value }] }]
  }))
  return stringify({ tests }, { aliasDuplicateObjects: false })
}
