/** A real Prometheus on loopback that evaluates the shipped rules, with their durations shortened. */
import { spawn } from "node:child_process"
import { openSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../kit/paths.ts"
import { portLock, takePorts } from "../kit/ports.ts"
import { startReaper } from "../kit/reaper.ts"
import { until } from "../kit/until.ts"

export type Labels = Readonly<Record<string, string>>

interface Alert {
  readonly labels: Labels
  readonly state: "pending" | "firing"
}

const SPEEDUP = 30
const SCRAPE_SECONDS = 2
/** A range must hold several samples. */
const MIN_SECONDS = 4 * SCRAPE_SECONDS

const shortenDurations = (rules: string): string =>
  rules.replaceAll(/(?<=for: |\[|offset )(\d+)([mh])\b/g, (_, count: string, unit: string) => {
    const seconds = Number(count) * (unit === "h" ? 3_600 : 60)
    return `${Math.max(MIN_SECONDS, Math.round(seconds / SPEEDUP))}s`
  })

export const describeAlert = ({ alertname, flow: _flow, severity: _severity, ...others }: Labels): string =>
  `${alertname}(${Object.values(others).join()})`

/** It ends with this process. */
export const startPrometheus = async (program: string, folder: string, urls: ReadonlyArray<string>) => {
  const [port] = await takePorts(1) as [number]
  const address = `127.0.0.1:${port}`
  const rules = readFileSync(join(projectRoot, "deploy/prometheus/rules.yaml"), "utf8")
  writeFileSync(join(folder, "rules.yaml"), shortenDurations(rules))
  const config = {
    global: { scrape_interval: `${SCRAPE_SECONDS}s`, evaluation_interval: `${SCRAPE_SECONDS}s` },
    rule_files: ["rules.yaml"],
    scrape_configs: [{ job_name: "onceover", static_configs: [{ targets: urls.map((url) => new URL(url).host) }] }]
  }
  writeFileSync(join(folder, "prometheus.yaml"), JSON.stringify(config))
  const log = openSync(join(folder, "prometheus.log"), "a")
  const args = ["--config.file=prometheus.yaml", "--storage.tsdb.path=samples", `--web.listen-address=${address}`]
  const { pid } = spawn(program, args, { cwd: folder, stdio: ["ignore", log, log] })
  startReaper([portLock(port)]).watch(pid === undefined ? [] : [pid])

  const get = async <A>(path: string): Promise<A> => {
    const response = await fetch(`http://${address}/api/v1/${path}`, { signal: AbortSignal.timeout(10_000) })
    return (await response.json() as { data: A }).data
  }
  const query = async (expression: string): Promise<ReadonlyArray<Labels>> => {
    const found = await get<{ result: Array<{ metric: Labels }> }>(`query?query=${encodeURIComponent(expression)}`)
    return found.result.map(({ metric }) => metric)
  }
  await until(async () => (await query("up == 1")).length === urls.length, {
    what: "Prometheus to scrape every process",
    everyMs: 1_000
  })
  return {
    listAlerts: async () => (await get<{ alerts: ReadonlyArray<Alert> }>("alerts")).alerts,
    listFiredSince: async (sinceMs: number) => {
      const fired = `count_over_time(ALERTS{alertstate="firing"}[${Date.now() - sinceMs}ms])`
      return (await query(`sum without (alertstate) (${fired})`)).map(describeAlert)
    }
  }
}

export type Prometheus = Awaited<ReturnType<typeof startPrometheus>>
