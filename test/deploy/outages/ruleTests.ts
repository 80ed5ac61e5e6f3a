/** Turns the scenarios into a file for `promtool test rules`, which evaluates the shipped rules and the dashboard's own queries. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { stringify } from "yaml"
import { projectRoot } from "../../kit/paths.ts"
import { type Phase, type Scenario, SCENARIOS } from "./scenarios.ts"

interface Query {
  readonly expr: string
  readonly legendFormat: string
}

interface Panel {
  readonly type: string
  readonly targets: ReadonlyArray<Query>
}

const readFirstRow = (): ReadonlyArray<Panel> => {
  const text = readFileSync(join(projectRoot, "deploy/grafana/onceover.json"), "utf8")
  const panels = (JSON.parse(text) as { panels: ReadonlyArray<Panel> }).panels.slice(1)
  return panels.slice(0, panels.findIndex(({ type }) => type === "row"))
}

/** Gives each series the label "text", which is its legend as Grafana fills it in. */
const withLegend = ({ expr, legendFormat }: Query): string => {
  const labels: Array<string> = []
  const template = legendFormat.replaceAll(/\{\{(\w+)\}\}/g, (_, label: string) => `\${${labels.push(label)}}`)
  const joined = `label_join(${expr.replaceAll("$flow", ".*")}, "text", ";", "${labels.join("\", \"") || "none"}")`
  return `max by (text) (label_replace(${joined}, "text", "${template}", "text", "${
    labels.map(() => "(.*)").join(";")
  }"))`
}

/** The labels that Prometheus gives to a pod, besides job and instance. */
type TargetLabels = (pod: string) => Readonly<Record<string, string>>

const SETUPS: Readonly<Record<string, TargetLabels>> = {
  "plain targets": () => ({}),
  "targets with labels that the metrics have too": (pod) => ({
    cluster: pod === "b" ? "dr" : "prod",
    role: "mirror",
    target: pod,
    task: pod,
    group: "platform"
  })
}

/** Adds a target's labels as Prometheus does without honor_labels. */
const addLabels = (series: string, labels: Readonly<Record<string, string>>): string =>
  series.replaceAll(/(?<=[{,])\w+(?==")/g, (name) => name in labels ? `exported_${name}` : name)
    .replace("{", `{${Object.entries(labels).map(([name, value]) => `${name}="${value}",`).join("")}`)

const toInputSeries = (phases: ReadonlyArray<Phase>, labelsOf: TargetLabels) => {
  const minutes = phases.flatMap(({ minutes: length, pods }) => {
    const samples = Object.entries(pods).flatMap(([pod, scrape]) =>
      Object.entries({ "onceover_build_info{}": 1, ...scrape })
        .map(([series, value]) =>
          [addLabels(series, { job: "onceover", instance: pod, ...labelsOf(pod) }), value] as const
        )
    )
    return Array.from({ length }, () => new Map(samples))
  })
  return [...new Set(minutes.flatMap((samples) => [...samples.keys()]))].map((series) => ({
    series,
    values: minutes.map((samples, n) => samples.get(series) ?? (minutes[n - 1]?.has(series) ? "stale" : "_")).join(" ")
  }))
}

const toSamples = (label: string, values: Readonly<Record<string, number>>) =>
  Object.entries(values).map(([text, value]) => ({ labels: `{${label}="${text}"}`, value }))

const toTest = ({ fired, name, phases }: Scenario, firstRow: ReadonlyArray<Panel>, labelsOf: TargetLabels) => {
  const checks = []
  let lastMinute = -1
  for (const { firing, minutes, shows } of phases) {
    lastMinute += minutes
    const check = (expr: string, exp_samples: unknown) => ({ expr, eval_time: `${lastMinute}m`, exp_samples })
    if (firing !== undefined) {
      const once = Object.fromEntries(firing.map((alert) => [alert, 1]))
      checks.push(check("count by (alertname) (ALERTS{alertstate=\"firing\"})", toSamples("alertname", once)))
    }
    for (const [n, lines] of (shows ?? []).entries()) {
      checks.push(check(firstRow[n]?.targets.map(withLegend).join(" or ") ?? "", toSamples("text", lines)))
    }
  }
  // An alert that fires again has another start time.
  const starts = "count_values by (alertname) (\"start\", ALERTS_FOR_STATE and ignoring (alertstate) " +
    "ALERTS{alertstate=\"firing\"})"
  const expr = `sum by (alertname) (max_over_time(${starts}[1d:1m]))`
  checks.push({ expr, eval_time: `${lastMinute}m`, exp_samples: toSamples("alertname", fired) })
  return { name, interval: "1m", input_series: toInputSeries(phases, labelsOf), promql_expr_test: checks }
}

export const renderRuleTests = (scenarios: ReadonlyArray<Scenario> = SCENARIOS): string => {
  const firstRow = readFirstRow()
  return stringify(
    {
      rule_files: [join(projectRoot, "deploy/prometheus/rules.yaml")],
      evaluation_interval: "1m",
      tests: Object.entries(SETUPS).flatMap(([setup, labelsOf]) =>
        scenarios.map((scenario) => toTest({ ...scenario, name: `${scenario.name} (${setup})` }, firstRow, labelsOf))
      )
    },
    { lineWidth: 0, aliasDuplicateObjects: false }
  )
}
