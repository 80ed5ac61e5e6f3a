/**
 * What failing records cost one process, exactly-once and in order. A running flow gets a burst of records in one source
 * transaction. The time runs from its commit until the flow has committed them all.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { createTopic } from "../../test/kit/admin.ts"
import { readTopics } from "../../test/kit/auditor.ts"
import { type LoadRecord, openLoader } from "../../test/kit/loader.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { until } from "../../test/kit/until.ts"
import { runInit } from "../peers/onceover.ts"
import type { Session } from "../session.ts"
import type { Workload } from "../shapes.ts"
import type { OutageCounts } from "./lookup.ts"

export const FAR_TARGET_MS = 10
const OUTAGE_MS = 60_000
const BURST_TIMEOUT_MS = 120_000
const MAX_MESSAGE_BYTES = 50_000

export interface FailureOptions {
  readonly checkout: string
  /** Extra flow settings. */
  readonly flow: Readonly<Record<string, string>>
}

interface Burst {
  readonly records: number
  /** The value of its n-th record. */
  readonly value: (n: number) => string
}

interface FlowSetup {
  readonly partitions?: number
  readonly isFar?: boolean
  readonly settings: object
  readonly bursts: ReadonlyArray<Burst>
}

interface BurstFigures {
  /** Records per second. */
  readonly rate: number
  readonly committed: number
  readonly aborted: number
}

const readCounters = async (port: number | undefined) => {
  const lines = (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).split("\n")
  const sum = (pattern: RegExp): number =>
    lines.filter((line) => pattern.test(line)).reduce((total, line) => total + Number(line.split(" ").at(-1)), 0)
  return {
    records: sum(/^onceover_(records_mirrored|dead_letters)_total/),
    committed: sum(/^onceover_transactions_total.*"committed"/),
    aborted: sum(/^onceover_transactions_total.*"aborted"/)
  }
}

/** Throws unless each record is once in the target topic, in order, or once in the dead-letter topic. */
const checkTarget = async (session: Session, topic: string, deadLetters: string, records: number): Promise<void> => {
  const copies = await readTopics(session.target, [topic])
  for (const own of Map.groupBy(copies, ({ partition }) => partition).values()) {
    const numbers = own.map(({ key }) => Number(String(key)))
    if (numbers.some((number, n) => number <= (numbers[n - 1] ?? -1))) throw new Error(`${topic} is out of order`)
  }
  const letters = await readTopics(session.target, [deadLetters])
  const keys = new Set([...copies, ...letters].map(({ key }) => String(key)))
  if (keys.size !== records || copies.length + letters.length !== records) {
    throw new Error(`${records} records became ${copies.length} copies and ${letters.length} dead letters`)
  }
}

/** Runs one flow through its bursts, and returns their figures and the end of the process's output. */
const runBursts = async (session: Session, options: FailureOptions, setup: FlowSetup) => {
  const { bursts, isFar = false, partitions = 1, settings } = setup
  const name = session.uniqueName()
  const [topic, deadLetters] = [`${name}-0`, `${name}-dead`]
  await createTopic(session.source, topic, { partitions })
  await createTopic(session.target, topic, { partitions, configs: { "max.message.bytes": String(MAX_MESSAGE_BYTES) } })
  const route = isFar ? session.withFar("target") : session.route
  const workload: Workload = {
    name,
    codec: "lz4",
    topics: 1,
    partitions,
    load: { kind: "backlog", records: 0, batchSize: 0 }
  }
  const job = { name, ...route, sourcePrefix: `${name}-`, workload }
  const { clusters, flows: [written] } = await runInit(
    session,
    { ...options, peer: "share" },
    { ...job, variant: "plain" }
  )
  const flow = {
    ...written,
    "exactly.once.fallback": "fail",
    "sync.topic.configs.enabled": false,
    "errors.deadletterqueue.topic.name": deadLetters,
    "errors.deadletterqueue.content": "position",
    ...settings,
    ...options.flow
  }
  const ports = await takePorts(1)
  const file = join(session.folder, `${name}.json`)
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow], http: { listen: `127.0.0.1:${ports[0]}` } }))
  const child = session.spawn(join(options.checkout, "bin/onceover"), ["run", file])
  const loader = await openLoader(session.source, {
    codec: "lz4",
    transactionalId: name,
    properties: { "batch.size": 16_384 }
  })
  const figures: Array<BurstFigures> = []
  let sent = 0
  try {
    for (const { records, value } of bursts) {
      const before = await until(() => readCounters(ports[0]), { what: child.output })
      const toRecord = (n: number): LoadRecord => ({
        topic,
        partition: n % partitions,
        key: String(sent + n),
        value: value(n)
      })
      await loader.begin()
      await loader.send(Array.from({ length: records }, (_, n) => toRecord(n)))
      await loader.commit()
      sent += records
      const startMs = performance.now()
      await until(async () => (await readCounters(ports[0])).records >= sent, {
        what: () => `${sent} records: ${child.output()}`,
        timeoutMs: BURST_TIMEOUT_MS,
        everyMs: 50
      })
      const rate = 1_000 * records / (performance.now() - startMs)
      const after = await readCounters(ports[0])
      figures.push({ rate, committed: after.committed - before.committed, aborted: after.aborted - before.aborted })
    }
  } finally {
    await Promise.all([loader.close(), child.stop("SIGTERM")])
    releasePorts(ports)
  }
  await checkTarget(session, topic, deadLetters, sent)
  return { figures, output: child.output() }
}

const makeJson = (records: number): Burst => ({ records, value: (n) => `{"id":${n},"card":"4111"}` })

const makeLookup = (params: Readonly<Record<string, number>>): object => ({
  transforms: ["lookup"],
  "transforms.lookup.type": "module",
  "transforms.lookup.path": join(import.meta.dirname, "lookup.ts"),
  "transforms.lookup.concurrency": 64,
  ...Object.fromEntries(
    Object.entries({ ms: 50, ...params }).map(([key, value]) => [`transforms.lookup.params.${key}`, String(value)])
  )
})

const formatRate = (rate = NaN): string => Math.round(rate).toLocaleString("en-US")

const compareRates = (failing?: BurstFigures, normal?: BurstFigures): string =>
  `${formatRate(failing?.rate)} records/s, ${Math.round(100 * (failing?.rate ?? NaN) / (normal?.rate ?? NaN))}% of ${
    formatRate(normal?.rate)
  }`

export interface FailureScenario {
  readonly title: string
  /** Returns the result in words. */
  readonly measure: (session: Session, options: FailureOptions) => Promise<string>
}

/** The first burst of each flow is a warm-up. */
export const FAILURE_SCENARIOS: Readonly<Record<string, FailureScenario>> = {
  flaky: {
    title: "1% of 50 ms calls fail once, `concurrency: 64`",
    measure: async (session, options) => {
      const bursts = [makeJson(500), makeJson(8_000)]
      const normal = await runBursts(session, options, { bursts, settings: makeLookup({}) })
      const failing = await runBursts(session, options, { bursts, settings: makeLookup({ failEvery: 100 }) })
      return compareRates(failing.figures[1], normal.figures[1])
    }
  },
  dead: {
    title: `100,000 records are all dead-lettered, with the target ${FAR_TARGET_MS} ms away`,
    measure: async (session, options) => {
      const makeText = (records: number): Burst => ({ records, value: (n) => `id=${n};card=4111` })
      const { figures } = await runBursts(session, options, {
        isFar: true,
        settings: { transforms: ["mask"], "transforms.mask.type": "MaskJson", "transforms.mask.fields": "card" },
        bursts: [makeJson(20_000), makeText(20_000), makeJson(100_000), makeText(100_000)]
      })
      return compareRates(figures[3], figures[2])
    }
  },
  abort: {
    title: "a transaction over 500 partitions is aborted",
    measure: async (session, options) => {
      // The target rejects this record in the same request as the ledger entry, which aborts the transaction.
      const oversized = crypto.getRandomValues(Buffer.alloc(MAX_MESSAGE_BYTES)).toString("hex")
      const { figures: [, normal, failing] } = await runBursts(session, options, {
        partitions: 500,
        settings: { "on.record.refused": "deadletter" },
        bursts: [makeJson(500), makeJson(500), { records: 500, value: (n) => n === 250 ? oversized : "{}" }]
      })
      if (failing?.aborted === 0) throw new Error("no transaction was aborted")
      return `${failing?.aborted} aborted and ${failing?.committed} committed, against ${normal?.committed} without an abort`
    }
  },
  outage: {
    title: "the lookup is down for a minute",
    measure: async (session, options) => {
      const { figures: [, normal], output } = await runBursts(session, options, {
        settings: makeLookup({ downAt: 6_000, downMs: OUTAGE_MS }),
        bursts: [makeJson(500), makeJson(4_000), makeJson(10_000)]
      })
      const { afterOutage, duringOutage } = JSON.parse(/^outage (.*)$/m.exec(output)?.[1] ?? "") as OutageCounts
      const rate = normal?.rate ?? NaN
      const second = afterOutage.findIndex((calls) => calls >= 0.9 * rate)
      const percent = (100 * duringOutage / (rate * OUTAGE_MS / 1_000)).toFixed(1)
      return `${duringOutage} calls, ${percent}% of the normal ones; ${
        second < 0 ? "never again at 90% of the normal speed" : `at full speed ${second} s after its return`
      }`
    }
  }
}
