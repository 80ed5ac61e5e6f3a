/**
 * `npm run bench -- blocks`: the longest time for which a process blocks its event loop, at sizes that take real brokers too long to
 * set up. The clusters are in memory, in this process. The mirror runs as users run it, on the file that `init` writes.
 *
 *   --cases groups,partitions,replay
 *   --mode share       or consumer
 *   --seconds 40       how long the service runs while its clients are busy
 *   --program PATH     another bin/onceover
 *   --profile FOLDER   writes a CPU profile of each process
 */
import { Effect } from "effect"
import { execFile, execFileSync } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs, promisify } from "node:util"
import { parse } from "yaml"
import { type Embedded, makeEmbedded } from "../test/kit/embedded/embedded.ts"
import { groupOf } from "../test/kit/embedded/model/group.ts"
import { commitOffset } from "../test/kit/embedded/model/groupOffsets.ts"
import { serve } from "../test/kit/embedded/server.ts"
import { type Config, runOnceover, startOnceover } from "../test/kit/onceover.ts"
import { makeWorkFolder, projectRoot } from "../test/kit/paths.ts"
import { until } from "../test/kit/until.ts"
import { meterBlocks } from "./scale/blocks.ts"

const { values } = parseArgs({
  options: {
    cases: { type: "string", default: "groups,partitions,replay" },
    mode: { type: "string", default: "share" },
    seconds: { type: "string", default: "40" },
    program: { type: "string", default: join(projectRoot, "bin/onceover") },
    profile: { type: "string" }
  }
})

const TIMEOUT_MS = 600_000
const ROUND_MS = 10_000
const PARTITIONS_PER_TOPIC = 10
const REPLAYED = 100_000
const RECORDS_PER_BATCH = 1_000
/** Fails on every other record if FAILS is set. */
const MODULE = `export default (record) => {
  if (record.offset % 2 === 1 && process.env.FAILS !== undefined) throw new Error("odd")
  return record
}`

interface Site {
  readonly east: Embedded
  readonly west: Embedded
  readonly folder: string
  /** Changes the flow's settings. */
  readonly configure: (settings: Config) => void
  /** Runs a command, and prints its longest block. */
  readonly run: (line: string, env?: Readonly<Record<string, string>>) => Promise<void>
  /** Runs the service, and prints its longest block. `act` is what the clients do every ten seconds. */
  readonly serve: (act: () => void) => Promise<void>
}

const numbers = (count: number): ReadonlyArray<number> => Array.from({ length: count }, (_, n) => n)

/** Each group reads one topic. Returns a function that writes to every partition, and commits for every group. */
const addClients = ({ east }: Site, partitions: number, groups: number, partitionsPerGroup: number) => {
  const topics = numbers(partitions / PARTITIONS_PER_TOPIC).map((n) => `events-${n}`)
  for (const topic of topics) east.createTopic(topic, { partitions: PARTITIONS_PER_TOPIC })
  let offset = 0
  return (): void => {
    for (const topic of topics) for (const n of numbers(PARTITIONS_PER_TOPIC)) east.append(topic, n, [{ value: "x" }])
    for (const n of numbers(groups)) {
      const at = { topic: topics[n % topics.length] as string, offset, leaderEpoch: -1, metadata: "" }
      const group = groupOf(east.state, `readers-${n}`)
      for (const partition of numbers(partitionsPerGroup)) commitOffset(group, { ...at, partition })
    }
    offset++
  }
}

const serveAndPromote = async (site: Site, act: () => void): Promise<void> => {
  act()
  await site.serve(act)
  await site.run("promote --dry-run")
}

const CASES: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  groups: (site) => serveAndPromote(site, addClients(site, 100, 20_000, 2)),
  partitions: (site) => serveAndPromote(site, addClients(site, 5_000, 500, PARTITIONS_PER_TOPIC)),
  replay: async (site) => {
    const act = addClients(site, PARTITIONS_PER_TOPIC, 10, 1)
    const batch = numbers(RECORDS_PER_BATCH).map(() => ({ value: "x" }))
    for (let n = 0; n < 2 * REPLAYED; n += batch.length) site.east.append("events-0", 0, batch)
    const path = join(site.folder, "odd.mjs")
    writeFileSync(path, MODULE)
    site.configure({
      transforms: "odd",
      "transforms.odd.type": "module",
      "transforms.odd.path": path,
      "errors.deadletterqueue.topic.name": "dead"
    })
    await site.run("run --until-caught-up", { FAILS: "1" })
    await site.run("replay --dead-letters --topic events-0 --yes")
    await serveAndPromote(site, act)
  }
}

const makeSite = Effect.fnUntraced(function*(name: string, folder: string) {
  const { mode, profile, program } = values
  const east = yield* makeEmbedded({ clusterId: "east-cluster-0000000000", kip848: true })
  const west = yield* makeEmbedded({ clusterId: "west-cluster-0000000000", kip848: true, seed: 2 })
  const file = join(folder, "onceover.yaml")
  const clusters = [`--source=${(yield* serve(east)).bootstrap}`, `--target=${(yield* serve(west)).bootstrap}`]
  yield* Effect.promise(() => promisify(execFile)(program, ["init", "--for=recovery", ...clusters, `--out=${file}`]))
  const { http: _, ...config } = parse(readFileSync(file, "utf8")) as { http: unknown; flows: [Config] }
  const configure: Site["configure"] = (settings) => void Object.assign(config.flows[0], settings)
  configure({ "group.protocol": mode })
  const startMeter = (step: string) => {
    const profiling = `--cpu-prof --cpu-prof-dir=${profile} --cpu-prof-name=${name}-${step}.cpuprofile`
    return meterBlocks(join(folder, "blocks"), profile === undefined ? "" : profiling)
  }
  return {
    east,
    west,
    folder,
    configure,
    run: async (line, more = {}) => {
      const args = line.split(" ")
      const { describeLongest, env } = startMeter(args[0] as string)
      const { code } = await runOnceover({ config, program, args, env: { ...env, ...more }, timeoutMs: TIMEOUT_MS })
      console.log(`| ${name} | ${line} (exit code ${code}) | ${describeLongest()} |`)
    },
    serve: async (act) => {
      const { describeLongest, env } = startMeter("service")
      const service = await startOnceover({ config, program, env })
      const isSynced = () => (west.state.groups.get("readers-9")?.offsets.size ?? 0) > 0
      try {
        await until(isSynced, { timeoutMs: TIMEOUT_MS, what: () => `a sync:\n${service.output().slice(-2_000)}` })
        for (let ms = 0; ms < Number(values.seconds) * 1000; ms += ROUND_MS) {
          act()
          // A request that times out must not end the measurement of the block that has delayed it.
          await Promise.allSettled([sleep(ROUND_MS), service.get("/metrics"), service.get("/status")])
        }
        await service.kill("SIGTERM")
        await service.exit(TIMEOUT_MS)
        console.log(`| ${name} | run | ${describeLongest()} |`)
      } finally {
        await service.dispose()
      }
    }
  } satisfies Site
})

// Loading the sources would be the longest block.
execFileSync(process.execPath, [join(projectRoot, "scripts/bundle.ts")])
console.log("| case | command | longest block |\n| --- | --- | --- |")
for (const name of values.cases.split(",")) {
  const measure = CASES[name]
  if (measure === undefined) throw new Error(`--cases takes a list of ${Object.keys(CASES).join(", ")}`)
  const folder = makeWorkFolder("blocks")
  const measured = Effect.flatMap(makeSite(name, folder), (site) => Effect.promise(() => measure(site)))
  await Effect.runPromise(Effect.scoped(measured)).finally(() => rmSync(folder, { recursive: true }))
}
