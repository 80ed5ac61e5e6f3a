/**
 * Records in scrapes.json what real processes export during outages of embedded clusters. It takes about five minutes:
 *
 *   node test/deploy/outages/capture.ts
 */
import { Effect, Exit, Scope } from "effect"
import { writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import { mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { until } from "../../kit/until.ts"
import { parseScrape, type Scrape, SCRAPES_FILE } from "./scrapes.ts"

/** Long enough for the findings about stalled syncs and partitions. */
const OUTAGE_MS = 150_000

const scrapes = new Map<string, Scrape>()

const record = async (name: string, process: Onceover): Promise<void> => {
  scrapes.set(name, parseScrape((await process.get("/metrics")).body))
  console.log(`recorded "${name}"`)
}

const untilExported = (process: Onceover, pattern: RegExp) =>
  until(async () => pattern.test((await process.get("/metrics")).body), {
    what: () => `${pattern} in the metrics; the log ends with\n${process.output().slice(-2_000)}`,
    everyMs: 1_000,
    timeoutMs: OUTAGE_MS
  })

const startSite = async (name: string, seed: number) => {
  const scope = Scope.makeUnsafe()
  const made = makeEmbedded({ clusterId: `outage-${name}`, seed, brokers: 3 })
  const embedded = await Effect.runPromise(Scope.provide(made, scope))
  const { bootstrap } = await Effect.runPromise(Scope.provide(serve(embedded), scope))
  return { ...embedded, bootstrap, stop: () => Effect.runPromise(Scope.close(scope, Exit.void)) }
}

const startStandby = async () => {
  const [east, west] = [await startSite("east", 1), await startSite("west", 2)]
  east.createTopic("orders")
  const write = () => east.append("orders", 0, [{ value: "order" }])
  write()
  const config = mirrorConfig(east, west, { name: "f", topics: ["orders"], "replication.policy": "identity" })
  const start = async () => {
    const process = await startOnceover({ config, args: ["run", "--wait-for-clusters"] })
    await until(process.status, { what: "the process to serve its status" })
    return process
  }
  const command = async (...args: ReadonlyArray<string>) => {
    const { code, output } = await runOnceover({ config, args })
    if (code !== 0) throw new Error(output)
  }
  const leader = await start()
  await untilExported(leader, /^onceover_failover_ready\S+ 1/m)
  return { east, west, write, start, command, leader }
}

const captureOutage = async (end: "source" | "target") => {
  const { command, east, leader, start, west, write } = await startStandby()
  const follower = await start()
  await untilExported(follower, /^onceover_failover_ready\S+ 1/m)
  if (end === "source") await record("healthy", leader)
  await (end === "source" ? east : west).stop()
  if (end === "target") write()
  await sleep(10_000)
  await record(`${end} failing`, leader)
  await sleep(OUTAGE_MS)
  await record(`${end} down`, leader)
  await record(`${end} down, follower`, follower)
  for (const process of [leader, follower]) await process.dispose()

  const restarted = await start()
  if (end === "source") await record("starting", restarted)
  await untilExported(restarted, /^onceover_failover_ready/m)
  await record(`${end} down, restarted`, restarted)
  if (end === "source") {
    await command("promote", "--flow", "f", "--to", "west", "--force")
    await untilExported(restarted, /primary-unprotected/)
    await record("promoted", restarted)
  }
  await restarted.dispose()
}

/** East is then the source of the promoted flow, and the target of the one that mirrors. */
const captureReversed = async () => {
  const { command, east, leader, start } = await startStandby()
  await command("promote", "--force")
  await command("reverse")
  await untilExported(leader, /^onceover_failover_ready\{flow="f.reverse"\} 1/m)
  await record("reversed", leader)
  // The dashboard's command must also work for a reverse flow.
  await command("promote", "--flow", "f.reverse", "--to", "east", "--force", "--dry-run")
  await east.stop()
  await sleep(OUTAGE_MS)
  await record("reversed, east down", leader)
  await leader.dispose()
  const restarted = await start()
  await untilExported(restarted, /^onceover_failover_ready\{flow="f.reverse"\}/m)
  await record("reversed, east down, restarted", restarted)
  await restarted.dispose()
}

await Promise.all([captureOutage("source"), captureOutage("target"), captureReversed()])
const sorted = [...scrapes].sort(([a], [b]) => a < b ? -1 : 1)
writeFileSync(SCRAPES_FILE, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`)
// The clusters that are still up would keep the process alive.
process.exit(0)
