/** What real processes have exported, by the name of their situation. capture.ts records it. */
import { readFileSync } from "node:fs"

/** Values by series, such as `onceover_flow_running{flow="f"}`. */
export type Scrape = Readonly<Record<string, number>>

export const SCRAPES_FILE = new URL("scrapes.json", import.meta.url)

/** The metrics of the flows that the alerts on outages and the dashboard's first row read. */
const KEPT =
  /^onceover_(?:blocked|broker|cluster|control_problems|failover|flow|lag|records_mirrored|topic_state|transactions)/

/** Takes the body of /metrics. */
export const parseScrape = (text: string): Scrape => {
  const lines = text.split("\n").filter((line) => KEPT.test(line)).sort()
  const samples = lines.map((line) => line.split(/ (?=\S+$)/)).map(([series = "", value]) => [series, Number(value)])
  return Object.fromEntries(samples)
}

export const readScrape = (name: string): Scrape => {
  const scrape = (JSON.parse(readFileSync(SCRAPES_FILE, "utf8")) as Readonly<Record<string, Scrape>>)[name]
  if (scrape === undefined) throw new Error(`scrapes.json has no scrape "${name}"`)
  return scrape
}
