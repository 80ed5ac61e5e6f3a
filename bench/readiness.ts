/**
 * `npm run bench -- readiness`: the CPU time of an idle service with its failover check, and how `plan` and `check` scale with the
 * number of topics. The clusters are in memory, in this process, so only onceover's own work is measured. Needs Linux.
 */
import { Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { alterGroupOffsets } from "../src/kafka/admin/groups.ts"
import type { StatusInput } from "../src/metrics/status.ts"
import { makeEmbedded } from "../test/kit/embedded/embedded.ts"
import { serve } from "../test/kit/embedded/server.ts"
import { type Config, mirrorConfig, runOnceover, startOnceover } from "../test/kit/onceover.ts"
import { until } from "../test/kit/until.ts"
import { cpuSeconds } from "./proc.ts"

const TOPICS_PER_GROUP = 5
const WARM_UP_SECONDS = 20
const IDLE_SECONDS = 60

/** Returns the seconds that the command took. */
const timeCommand = async (config: Config, ...args: ReadonlyArray<string>): Promise<number> => {
  const startedAt = performance.now()
  const { code, output } = await runOnceover({ config, args, timeoutMs: 600_000 })
  if (code !== 0) throw new Error(output)
  return (performance.now() - startedAt) / 1000
}

/** Every partition has two mirrored records, of which its group has read one. */
const prepare = Effect.fnUntraced(function*(topics: number, partitions: number) {
  const east = yield* makeEmbedded({ clusterId: "bench-east", seed: 1, kip848: true })
  const west = yield* makeEmbedded({ clusterId: "bench-west", seed: 2 })
  const client = yield* east.cluster("application")
  for (let n = 0; n < topics; n++) {
    const topic = `events-${n}`
    east.createTopic(topic, { partitions })
    const offsets = Array.from(
      { length: partitions },
      (_, partition) => ({ topic, partition, offset: 1, metadata: "" })
    )
    for (const { partition } of offsets) east.append(topic, partition, [{ value: "a" }, { value: "b" }])
    yield* alterGroupOffsets(client, `team-${Math.floor(n / TOPICS_PER_GROUP)}`, "consumer", offsets)
  }
  const config = mirrorConfig(yield* serve(east), yield* serve(west), {
    // The default, which the test kit shortens.
    "refresh.topics.interval.seconds": 5,
    "group.protocol": "consumer",
    "replication.policy": "identity",
    "provenance.header.enabled": false
  })
  yield* Effect.promise(() => timeCommand(config, "run", "--until-caught-up"))
  return config
})

const measureIdle = async (config: Config): Promise<string> => {
  const service = await startOnceover({ config })
  const isReady = async () => {
    const status = await (await fetch(`${service.url}/status`)).json() as StatusInput
    return status.flows[0]?.failover?.ready === true
  }
  try {
    await until(isReady, { everyMs: 1_000, timeoutMs: 120_000, what: () => `the first check\n${service.output()}` })
    await sleep(WARM_UP_SECONDS * 1000)
    const before = cpuSeconds(service.pid)
    await sleep(IDLE_SECONDS * 1000)
    return `idle ${((cpuSeconds(service.pid) - before) / IDLE_SECONDS).toFixed(3)} cores`
  } finally {
    await service.dispose()
  }
}

const measureCommands = async (config: Config): Promise<string> => {
  const [plan, check] = [await timeCommand(config, "plan"), await timeCommand(config, "check")]
  return `plan ${plan.toFixed(1)} s, check ${check.toFixed(1)} s`
}

const SHAPES = [[500, 2, measureIdle], [150, 1, measureCommands], [1_500, 1, measureCommands]] as const

for (const [topics, partitions, measure] of SHAPES) {
  const run = Effect.flatMap(prepare(topics, partitions), (config) => Effect.promise(() => measure(config)))
  const shape = `${topics} topics, ${topics * partitions} partitions, ${topics / TOPICS_PER_GROUP} groups`
  console.log(`${shape}: ${await Effect.runPromise(Effect.scoped(run))}`)
}
