/**
 * `npm run bench -- regions`: what group sync costs the leader in topics that are mirrored both ways, beside one direction. The clusters
 * are in memory, in this process. The flows are paused, and the benchmark writes their offset maps, so the leader mirrors no record.
 *
 *   --partitions 500
 *   --groups 50        each reads every partition, and commits before every pass
 *   --runs 1000000     in each offset map
 *   --passes 12
 */
import { Effect } from "effect"
import { execFile, spawn } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parseArgs, promisify } from "node:util"
import { openOffsetsTopic } from "../src/offsets/offsetsTopic.ts"
import { exactRun } from "../src/offsets/run.ts"
import { between } from "../src/util/offsetRanges.ts"
import { makeEmbedded } from "../test/kit/embedded/embedded.ts"
import { groupOf } from "../test/kit/embedded/model/group.ts"
import { commitOffset, offsetKey } from "../test/kit/embedded/model/groupOffsets.ts"
import { serve } from "../test/kit/embedded/server.ts"
import { makeWorkFolder, projectRoot } from "../test/kit/paths.ts"
import { until } from "../test/kit/until.ts"
import { cpuSeconds, peakMb } from "./proc.ts"

const { values } = parseArgs({
  options: {
    partitions: { type: "string", default: "500" },
    groups: { type: "string", default: "50" },
    runs: { type: "string", default: "1000000" },
    passes: { type: "string", default: "12" }
  }
})

const PROGRAM = join(projectRoot, "bin/onceover")
const TOPIC = "payouts"
/** Each log repeats an original, a copy and a marker. */
const PERIOD = 3
const WARM_UP_PASSES = 2
const TIMEOUT_MS = 120_000

const numbers = (count: number): ReadonlyArray<number> => Array.from({ length: count }, (_, n) => n)
const partitions = numbers(Number(values.partitions))
const groups = numbers(Number(values.groups)).map((n) => `readers-${n}`)

const startRegion = Effect.fnUntraced(function*(name: string, seed: number) {
  const embedded = yield* makeEmbedded({ clusterId: `${name}-cluster-0000000000`, kip848: true, seed })
  const { id } = embedded.createTopic(TOPIC, { partitions: partitions.length })
  return { ...embedded, name, topicId: id, bootstrap: (yield* serve(embedded)).bootstrap }
})

type Region = Effect.Success<ReturnType<typeof startRegion>>

const runCommand = (...args: ReadonlyArray<string>) => Effect.promise(() => promisify(execFile)(PROGRAM, args))

/** Runs the flow once, and pauses it. `extendMap` then lists the copies of the periods [from, to). */
const prepareFlow = Effect.fnUntraced(function*(folder: string, source: Region, target: Region) {
  const name = `from-${source.name}`
  const file = join(folder, `${name}.yaml`)
  writeFileSync(
    file,
    JSON.stringify({
      clusters: Object.fromEntries([source, target].map((one) => [one.name, { "bootstrap.servers": one.bootstrap }])),
      http: { listen: false },
      flows: [{
        name,
        source: source.name,
        target: target.name,
        topics: [TOPIC],
        "group.protocol": "consumer",
        "replication.policy": "identity",
        "on.target.in.use": "continue",
        "refresh.groups.interval.seconds": 1,
        "sync.group.offsets.interval.seconds": 1
      }]
    })
  )
  yield* runCommand("run", file, "--until-caught-up")
  yield* runCommand("pause", file)
  const { clusterId } = source.state
  const map = yield* openOffsetsTopic(yield* target.cluster("bench"), name, clusterId)
  const extendMap = (from: number, to: number) =>
    map.append(
      partitions.values().map((partition) => {
        const runs = numbers(to - from).map((n) => exactRun(PERIOD * (from + n), 1, PERIOD * (from + n) + 1))
        const targets = [{ topic: TOPIC, partition, runs }]
        return { clusterId, sources: [{ topicId: source.topicId, partition, done: between(0, PERIOD * to), targets }] }
      })
    )
  return { file, extendMap }
})

const measure = Effect.fnUntraced(function*(isTwoWay: boolean) {
  const folder = yield* Effect.acquireRelease(
    Effect.sync(() => makeWorkFolder("regions")),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  const [east, west] = [yield* startRegion("east", 1), yield* startRegion("west", 2)]
  const flow = yield* prepareFlow(folder, east, west)
  const flows = isTwoWay ? [flow, yield* prepareFlow(folder, west, east)] : [flow]
  let periods = 0
  /** The logs have only their last record, which is not mirrored yet. Nothing else is fetched. */
  const advance = Effect.fnUntraced(function*(by: number) {
    for (const partition of partitions) {
      for (const region of [east, west]) region.log(TOPIC, partition).endOffset = PERIOD * (periods + by)
      for (const region of isTwoWay ? [east, west] : [east]) region.append(TOPIC, partition, [{ value: "x" }])
    }
    yield* Effect.forEach(flows, ({ extendMap }) => extendMap(periods, periods + by))
    periods += by
    for (const [lag, id] of groups.entries()) {
      const at = { topic: TOPIC, offset: PERIOD * Math.max(0, periods - lag - 1), leaderEpoch: -1, metadata: "" }
      for (const partition of partitions) commitOffset(groupOf(east.state, id), { ...at, partition })
    }
  })
  const isSynced = (): boolean =>
    groups.every((id, lag) =>
      (west.state.groups.get(id)?.offsets.get(offsetKey(TOPIC, partitions.length - 1))?.offset ?? -1) >=
      PERIOD * (periods - lag - 1)
    )
  const pass = Effect.andThen(
    advance(1),
    Effect.promise(() => until(isSynced, { timeoutMs: TIMEOUT_MS, what: "a pass" }))
  )

  yield* advance(Math.ceil(Number(values.runs) / partitions.length))
  const { pid = 0 } = yield* Effect.acquireRelease(
    Effect.sync(() => spawn(PROGRAM, ["run", flow.file], { stdio: ["ignore", "ignore", "inherit"] })),
    (child) => Effect.sync(() => child.kill("SIGKILL"))
  )
  yield* Effect.replicateEffect(pass, WARM_UP_PASSES)
  const before = cpuSeconds(pid)
  yield* Effect.replicateEffect(pass, Number(values.passes))
  const seconds = (cpuSeconds(pid) - before) / Number(values.passes)
  const mib = peakMb(pid) * 1e6 / 2 ** 20
  console.log(
    `${isTwoWay ? "both ways" : "one way  "}  ${seconds.toFixed(2)} CPU seconds per pass, at most ${mib.toFixed(0)} MiB`
  )
  return seconds
}, Effect.scoped)

const [oneWay, bothWays] = [await Effect.runPromise(measure(false)), await Effect.runPromise(measure(true))]
console.log(`ratio      ${(bothWays / oneWay).toFixed(2)}`)
