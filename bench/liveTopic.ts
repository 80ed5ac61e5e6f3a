/**
 * `npm run bench -- liveTopic`: how long the records of a live topic wait while the flow mirrors another topic's backlog, over TLS and
 * into three replicas. A producer that writes straight to the target shows how much of that delay is the brokers'.
 *
 *   --gb 1                  the backlog's values
 *   --modes share,consumer  the flow's group.protocol in each run
 *   --checkout FOLDER       measures another checkout
 */
import { execFileSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join, resolve } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { type Bootstrap, openLoader } from "../test/kit/loader.ts"
import { projectRoot } from "../test/kit/paths.ts"
import { until } from "../test/kit/until.ts"
import { makeFill } from "./fill.ts"
import { runInit } from "./peers/onceover.ts"
import { VALUE_BYTES } from "./records.ts"
import { openSession, type Session } from "./session.ts"
import type { Workload } from "./shapes.ts"
import { createTopics, deleteNamed, sumEndOffsets, withAdmin } from "./topics.ts"

const PROBE_PAUSE_MS = 100
const POLL_MS = 50
const TIMEOUT_MS = 600_000

const { values } = parseArgs({
  options: {
    checkout: { type: "string", default: projectRoot },
    gb: { type: "string", default: "1" },
    modes: { type: "string", default: "share,consumer" }
  }
})
const checkout = resolve(values.checkout)
const records = Math.round(Number(values.gb) * 1e9 / VALUE_BYTES)
const modes = values.modes.split(",")
if (!(records > 0)) throw new Error("--gb must be a number above 0")
if (!modes.every((mode) => mode === "share" || mode === "consumer")) throw new Error("--modes takes share and consumer")

const load = { kind: "backlog", records, batchSize: 16_384 } as const
const BACKLOG: Workload = { name: "backlog", codec: "lz4", topics: 1, partitions: 12, load }
const LIVE: Workload = { ...BACKLOG, name: "live", partitions: 1 }

/** Sends one record at a time until `isOver`, and returns the longest time until the target had committed one. */
const probe = (from: Bootstrap, target: Bootstrap, prefix: string, isOver: () => boolean): Promise<number> =>
  withAdmin(target, async (admin) => {
    const producer = await openLoader(from)
    const readEnd = () => sumEndOffsets(admin, prefix, LIVE, true)
    let longestMs = 0
    do {
      const [before, startMs] = [await readEnd(), performance.now()]
      await producer.send([{ topic: `${prefix}0`, partition: 0, value: Buffer.alloc(VALUE_BYTES) }])
      await until(async () => await readEnd() > before, { everyMs: POLL_MS, timeoutMs: TIMEOUT_MS, what: "a record" })
      longestMs = Math.max(longestMs, performance.now() - startMs)
      await sleep(PROBE_PAUSE_MS)
    } while (!isOver())
    await producer.close()
    return longestMs
  })

const measure = async (session: Session, mode: "share" | "consumer"): Promise<void> => {
  const { route, source, target } = session
  const name = session.uniqueName()
  const [backlog, live, direct] = [`${name}-backlog`, `${name}-live`, `${name}-direct`]
  await createTopics(source, backlog, BACKLOG)
  await createTopics(source, live, LIVE)
  await createTopics(target, direct, LIVE)
  const job = { ...route, name, sourcePrefix: live }
  const { clusters, flows: [flow] } = await runInit(session, { checkout, peer: mode }, job)
  const flows = [{ ...flow, topics: [`${live}0`, `${backlog}0`], "group.protocol": mode }]
  const file = join(session.folder, `${name}.json`)
  writeFileSync(file, JSON.stringify({ clusters, flows, http: { listen: false } }))
  const program = join(checkout, "bin/onceover")
  const command = (...args: ReadonlyArray<string>) => execFileSync(program, [...args, file], { stdio: "pipe" })
  command("run", "--until-caught-up")
  const service = session.spawn(program, ["run", file])
  await probe(source, target, live, () => true)
  command("pause", "--topic", `${backlog}0`)
  await fill(backlog, BACKLOG, load)
  let isOver = false
  const probes = Promise.all([probe(source, target, live, () => isOver), probe(target, target, direct, () => isOver)])
  const startMs = performance.now()
  session.spawn(program, ["resume", "--topic", `${backlog}0`, file])
  await withAdmin(target, (admin) =>
    until(async () => await sumEndOffsets(admin, backlog, BACKLOG, true) >= records, {
      everyMs: 500,
      timeoutMs: TIMEOUT_MS,
      what: service.output
    }))
  isOver = true
  const [total, mirrored, written] = [performance.now() - startMs, ...await probes].map((ms) => (ms / 1000).toFixed(1))
  console.log(
    `${mode} mode: the backlog took ${total} s. The longest delay was ${mirrored} s, and ${written} s without the mirror`
  )
  await service.stop("SIGTERM")
  for (const cluster of [source, target]) await deleteNamed(cluster, [name])
}

execFileSync(process.execPath, [join(checkout, "scripts/bundle.ts")])
const plain = await openSession()
const fill = makeFill(plain)
try {
  const session = await plain.withReplicatedTarget()
  try {
    for (const mode of modes) await measure(session, mode)
  } finally {
    await session.close()
  }
} catch (error) {
  console.error(error)
  process.exitCode = 1
}
await plain.close()
process.exit()
