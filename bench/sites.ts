/**
 * `npm run bench -- sites`: what idle sites cost the service that collects from them. bench/README.md has the method. Needs Linux.
 *
 *   --sites 4,40,100   the numbers of sites
 *   --mirror onceover  or mm2
 *   --processes 1      how many processes run the file. Memory, cores and starts are those of the first
 *   --kafka real       or embedded: what the centre and the first site run. The other sites are always embedded
 *   --flow KEY=VALUE   a setting for onceover's flows, such as group.protocol=consumer
 *   --settle 90        the seconds between the last record and the window
 *   --seconds 120      the window
 *   --details          also prints the traffic of each API
 */
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { createTopic, endOffsets } from "../test/kit/admin.ts"
import { makeHandlers } from "../test/kit/embedded/handlers/all.ts"
import { load, makeRecords } from "../test/kit/loader.ts"
import { projectRoot } from "../test/kit/paths.ts"
import { until } from "../test/kit/until.ts"
import { cpuSeconds, peakMb, resetPeak } from "./proc.ts"
import { describeConditions } from "./results.ts"
import { type Site, startSite } from "./sites/clusters.ts"
import { type Chain, type ChainMirror, MIRRORS, PRICES, SALES, START_TIMEOUT_MS } from "./sites/mirrors.ts"

const PARTITIONS = 3
const MIRROR_TITLES = { onceover: "onceover", mm2: "MirrorMaker 2" }
const COLUMNS = [
  "mirror",
  "sites",
  "processes",
  "one site's link",
  "requests/s to the centre for each site",
  "their traffic",
  "memory",
  "cores",
  "first start",
  "restart"
]
const API_NAMES = new Map(makeHandlers(true, true).values().map(({ api }) => [api.key, api.name]))

const { values } = parseArgs({
  options: {
    sites: { type: "string", default: "4,40,100" },
    mirror: { type: "string", default: "onceover" },
    processes: { type: "string", default: "1" },
    kafka: { type: "string", default: "real" },
    flow: { type: "string", multiple: true, default: [] },
    settle: { type: "string", default: "90" },
    seconds: { type: "string", default: "120" },
    details: { type: "boolean", default: false }
  }
})
const counts = values.sites.split(",").map(Number)
const [processes, settleSeconds, seconds] = [Number(values.processes), Number(values.settle), Number(values.seconds)]
const { mirror: mirrorName } = values
if (![...counts, processes, settleSeconds, seconds].every((value) => Number.isInteger(value) && value > 0)) {
  throw new Error("--sites, --processes, --settle and --seconds take whole numbers above 0")
}
if (mirrorName !== "onceover" && mirrorName !== "mm2") throw new Error("--mirror must be onceover or mm2")
if (!["real", "embedded"].includes(values.kafka)) throw new Error("--kafka must be real or embedded")

/** Standard output has only the table. */
const log = (message: string): void => console.error(`${process.uptime().toFixed(0).padStart(5)} s  ${message}`)

const fill = async (site: Site, topic: string): Promise<void> => {
  await createTopic(site, topic, { partitions: PARTITIONS })
  await load(site, makeRecords({ topic, count: PARTITIONS, partitions: PARTITIONS }))
}

/** An idle mirror that has never worked would be cheap too. */
const awaitCopies = async ({ centre, sites }: Chain, mirror: ChainMirror): Promise<void> => {
  const copies = sites.flatMap((site) =>
    [[centre, `${site.alias}.${SALES}`], [site, `${centre.alias}.${PRICES}`]] as const
  )
  for (const [cluster, topic] of copies) {
    await until(async () => (await endOffsets(cluster, topic)).filter((end) => end > 0).length === PARTITIONS, {
      what: () => `${topic} on ${cluster.alias}; the mirror's output ends with\n${mirror.output().slice(-3_000)}`,
      timeoutMs: START_TIMEOUT_MS,
      everyMs: 1_000
    })
    log(`${topic} is on ${cluster.alias}`)
  }
}

const describeStart = ({ pid }: ChainMirror, startedMs: number): string =>
  `${((performance.now() - startedMs) / 1_000).toFixed(0)} s, ${cpuSeconds(pid).toFixed(0)} CPU seconds, ` +
  `${peakMb(pid).toFixed(0)} MB`

const measureRestart = async ({ replace }: ChainMirror): Promise<string> => {
  if (replace === undefined) return "-"
  const next = await replace()
  const startedMs = performance.now()
  return await next.untilReady().then(() => describeStart(next, startedMs)).finally(next.stop)
}

const sumTraffic = ({ meter }: Site, field: "bytes" | "requests"): number =>
  meter.apis.values().reduce((sum, api) => sum + api[field], 0) / seconds

const printDetails = ({ alias, meter }: Site): void => {
  for (const [key, { bytes, requests }] of [...meter.apis].sort(([, a], [, b]) => b.bytes - a.bytes)) {
    const rates = `${(bytes / seconds).toFixed(0)} B/s, ${(requests / seconds).toFixed(2)} requests/s`
    console.log(`${alias}: ${API_NAMES.get(key) ?? key}: ${rates}`)
  }
}

const measureWindow = async ({ centre, sites }: Chain, site: Site, { pid }: ChainMirror): Promise<string> => {
  await sleep(settleSeconds * 1_000)
  for (const { meter } of [centre, site]) meter.reset()
  resetPeak(pid)
  const cpuBefore = cpuSeconds(pid)
  await sleep(seconds * 1_000)
  if (values.details) [site, centre].forEach(printDetails)
  return [
    MIRROR_TITLES[mirrorName],
    sites.length,
    processes,
    `${(sumTraffic(site, "bytes") / 1_000).toFixed(2)} kB/s, ${site.meter.connections} connections`,
    (sumTraffic(centre, "requests") / sites.length).toFixed(2),
    `${(sumTraffic(centre, "bytes") / sites.length / 1_000).toFixed(2)} kB/s`,
    `${peakMb(pid).toFixed(0)} MB`,
    ((cpuSeconds(pid) - cpuBefore) / seconds).toFixed(2)
  ].join(" | ")
}

const measure = Effect.fnUntraced(function*(count: number) {
  const isReal = values.kafka === "real"
  const [centre, first] = yield* Effect.all([startSite("centre", isReal), startSite("shop1", isReal)], {
    concurrency: 2
  })
  const others = yield* Effect.forEach(
    Array.from({ length: count - 1 }, (_, n) => `shop${n + 2}`),
    (alias) => startSite(alias, false)
  )
  const flow = Object.fromEntries(values.flow.map((setting) => setting.split("=")))
  const chain: Chain = { centre, sites: [first, ...others], flow }
  return yield* Effect.promise(async () => {
    await fill(centre, PRICES)
    for (const site of chain.sites) await fill(site, SALES)
    log(`starting ${mirrorName} for ${count} sites`)
    const startedMs = performance.now()
    const mirror = await MIRRORS[mirrorName](chain)
    const all = [mirror]
    try {
      await awaitCopies(chain, mirror)
      const start = describeStart(mirror, startedMs)
      while (all.length < processes) all.push(await MIRRORS[mirrorName](chain))
      return [await measureWindow(chain, first, mirror), start, await measureRestart(mirror)].join(" | ")
    } finally {
      await Promise.all(all.map(({ stop }) => stop()))
    }
  })
}, Effect.scoped)

// Users run the bundle, which needs less memory than the sources.
execFileSync(process.execPath, [join(projectRoot, "scripts/bundle.ts")])
console.log(`| ${COLUMNS.join(" | ")} |`)
console.log(`| ${COLUMNS.map(() => "---").join(" | ")} |`)
for (const count of counts) console.log(`| ${await Effect.runPromise(measure(count))} |`)
console.log(`\n${describeConditions(process.argv.slice(2), "npm run bench -- sites")}`)
// Connections through the meters may still be open.
process.exit(0)
