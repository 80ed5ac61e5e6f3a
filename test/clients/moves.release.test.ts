/** Moves a group of each client library, and compares what it reads in the copy with what it reads in the source. See README.md. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import type { JudgedFinding } from "../../src/flow/findings/policy.ts"
import { alterGroup, createTopics, endOffsets, stableOffsets, topicConfigs } from "../kit/admin.ts"
import { type Bootstrap, load } from "../kit/loader.ts"
import { type Config, runOnceover, startOnceover } from "../kit/onceover.ts"
import { projectRoot } from "../kit/paths.ts"
import { startRelay } from "../kit/relay.ts"
import { sharedClusters } from "../kit/shared.ts"
import { until } from "../kit/until.ts"
import { type ClientLibrary, CLIENTS } from "./clients.ts"
import { type Application, describeDifference, type Reader, type Records, startReader } from "./reader.ts"

const { source, target } = sharedClusters()

/** Each has a flow of the same name. Share groups read "jobs" and not "orders", so only the latter is merged without a limit. */
const TOPICS = ["orders", "jobs", "equal"] as const
type Topic = (typeof TOPICS)[number]
const TRANSACTIONAL = ["orders", "jobs"] as const

/** More than a share group has locks, and than its worker gets done within `LOCK_MS`. */
const BACKLOG = 5_000
const UNREAD = 20
/** Time for about 2,000 jobs. With shorter jobs and locks, the pauses of a busy machine let locks expire. */
const LOCK_MS = 10_000

const APPLICATIONS = CLIENTS.flatMap((client) =>
  (["default", "read_committed"] as const)
    .filter((isolation) => isolation === "default" || !client.lacksReadCommitted)
    .map((isolation): Application => ({
      client,
      isolation,
      group: `${client.name}-${isolation}`.replace(/[^\w.]+/g, "-").replace(/^-/, ""),
      topics: [client.isShareConsumer ? "jobs" : "orders", "equal"]
    }))
)

const makeConfig = (topics: ReadonlyArray<Topic> = TOPICS, west: Bootstrap = target): Config => ({
  clusters: { east: { "bootstrap.servers": source.bootstrap }, west: { "bootstrap.servers": west.bootstrap } },
  flows: topics.map((topic) => ({
    name: topic,
    source: "east",
    target: "west",
    topics: [topic],
    "group.id": `onceover-${topic}`,
    "group.protocol": "consumer",
    "replication.policy": "identity",
    "tasks.max": 1,
    "failover.strict": true,
    ...topic === "equal" && { offsets: "equal" }
  }))
})

const run = async (expectedCode: number, ...args: ReadonlyArray<string>): Promise<string> => {
  const { code, output } = await runOnceover({ config: makeConfig(), args })
  assert.strictEqual(code, expectedCode, output)
  return output
}

const listFindings = (output: string, field: string): ReadonlyArray<JudgedFinding> =>
  JSON.parse(/^\{$[^]*^\}$/m.exec(output)?.[0] ?? output).flows.flatMap((flow) => flow[field])

/** Writes each record in a batch of its own. Every tenth is a tombstone. */
const write = (keys: ReadonlyArray<string>) =>
  load(
    source,
    TOPICS.flatMap((topic) =>
      keys.map((key, n) => ({ topic, partition: 0, key, value: n % 10 === 9 ? null : `{"n":${n}}` }))
    ),
    { properties: { "batch.num.messages": 1 } }
  )

const makeKeys = (prefix: string, count: number) => Array.from({ length: count }, (_, n) => `${prefix}-${n}`)

/** Kills a process that has written copies of the backlog and cannot commit them. Returns their number. */
const killInTransaction = async (topic: Topic): Promise<number> => {
  let hasWritten = false
  let isCommitting = false
  const relay = await startRelay(target, {
    withholds: (api, frame) => {
      hasWritten ||= api === "Produce" && frame.includes("backlog-")
      isCommitting ||= hasWritten && api === "EndTxn"
      return hasWritten && api === "EndTxn"
    }
  })
  const mirror = await startOnceover({ config: makeConfig([topic], relay) })
  try {
    await until(() => isCommitting, { what: () => `the first commit of ${topic}: ${mirror.output()}` })
    await mirror.kill("SIGKILL")
    await mirror.exit()
  } finally {
    await mirror.dispose()
    relay.close()
  }
  return (await endOffsets(target, topic))[0]! - (await stableOffsets(target, topic))[0]!
}

const started: Array<Reader> = []

/**
 * Returns once every application has read up to the key. The share consumers start last, because their locks would expire while
 * the other processes take the CPU.
 */
const startAll = async (cluster: Bootstrap, key: string): Promise<ReadonlyArray<Reader>> => {
  const readers = new Map<Application, Reader>()
  for (const isShareConsumer of [undefined, true]) {
    const applications = APPLICATIONS.filter(({ client }) => client.isShareConsumer === isShareConsumer)
    const results = await Promise.allSettled(applications.map((application) => {
      const reader = startReader(application, cluster)
      started.push(reader)
      readers.set(application, reader)
      return reader.untilKey(key)
    }))
    assert.strictEqual(
      results.flatMap((result) => result.status === "rejected" ? [result.reason] : []).join("\n\n"),
      ""
    )
  }
  return APPLICATIONS.map((application) => readers.get(application)!)
}

const stopAll = (readers: ReadonlyArray<Reader>) => Promise.all(readers.map((reader) => reader.stop()))

const prepareClusters = async (): Promise<void> => {
  const configs = { "message.timestamp.type": "LogAppendTime" }
  await createTopics(source, TOPICS.map((topic) => topic === "orders" ? { topic, configs } : { topic }))
  for (const { group, isolation } of APPLICATIONS.filter(({ client }) => client.isShareConsumer)) {
    for (const cluster of [source, target]) {
      await alterGroup(cluster, group, {
        "share.auto.offset.reset": "earliest",
        "share.record.lock.duration.ms": String(LOCK_MS),
        ...isolation === "read_committed" && { "share.isolation.level": isolation }
      })
    }
  }
}

const moveGroups = async () => {
  await prepareClusters()
  await write([...makeKeys("early", 20), "pause"])
  const running = await startAll(source, "pause")
  const checked = listFindings(await run(0, "check", "--json"), "runFindings")
  await run(0, "run", "--until-caught-up")
  await run(1, "promote")
  await stopAll(running)

  // A group whose next record follows an aborted transaction is placed after that, so the groups must lag further.
  await write(makeKeys("unread", UNREAD))
  await run(0, "run", "--until-caught-up")
  await write(makeKeys("backlog", BACKLOG))
  const aborted = { equal: 0, orders: await killInTransaction("orders"), jobs: await killInTransaction("jobs") }
  await write(["end"])
  await run(0, "run", "--until-caught-up")
  const promoted = listFindings(await run(0, "promote", "--allow", "client-reads-markers", "--json"), "findingDetails")

  const onTarget = await stopAll(await startAll(target, "end"))
  const onSource = await stopAll(await startAll(source, "end"))
  return { aborted, checked, promoted, onSource, onTarget }
}

let move: Awaited<ReturnType<typeof moveGroups>>

beforeAll(async () => void (move = await moveGroups()))

afterAll(() => {
  for (const reader of started) reader.kill()
})

/** `n`: 0 for the application's exactly-once copy, and 1 for the one with equal offsets. */
const compare = (application: Application, n: number): string => {
  const topic = application.topics[n] as Topic
  const read = (all: ReadonlyArray<Records>) => all[APPLICATIONS.indexOf(application)]!.get(topic)!
  assert.lengthOf(read(move.onSource), UNREAD + BACKLOG + 1, `${application.group} in ${topic} on the source`)
  return describeDifference(
    read(move.onSource),
    read(move.onTarget),
    read(move.onSource).slice(UNREAD, UNREAD + move.aborted[topic])
  )
}

const listNamed = (
  findings: ReadonlyArray<JudgedFinding>,
  wanted: string
): ReadonlyArray<string> => [
  ...new Set(findings.filter(({ code }) => code === wanted).map(({ subject }) => subject.name))
]

const makeRow = (client: ClientLibrary): string => {
  const [byDefault, committed = "not offered"] = APPLICATIONS.filter((one) => one.client === client)
    .map((one) => compare(one, 0))
  return `| ${client.name} | ${byDefault} | ${committed} |`
}

describe("a moved group", () => {
  it.each(CLIENTS)("of $name reads an exactly-once copy as the manual says", (client) => {
    const manual = readFileSync(join(projectRoot, "docs/reference/guarantees.md"), "utf8")
    const row = makeRow(client)
    console.log(row)
    assert.isTrue(manual.includes(row), `docs/reference/guarantees.md lacks ${row}`)
  })

  it.each(APPLICATIONS)("$group reads the same in a copy with equal offsets", (application) => {
    assert.strictEqual(compare(application, 1), "correct")
  })

  it("of slow workers gets every job once, although an aborted transaction and merged batches lie ahead", () => {
    const workers = APPLICATIONS.find(({ client, isolation }) => client.isShareConsumer && isolation !== "default")!
    assert.isAbove(move.aborted.jobs, 0)
    assert.strictEqual(compare(workers, 0), "correct")
  })
})

describe("onceover", () => {
  it("names exactly the groups that get markers, in check and in promote", () => {
    const getting = APPLICATIONS.filter((one) => compare(one, 0).includes("markers")).map(({ group }) => group)
    assert.isNotEmpty(getting)
    assert.sameMembers([...listNamed(move.checked, "client-reads-markers")], getting)
    assert.sameMembers([...listNamed(move.promoted, "client-reads-markers")], getting)
  })

  it("counts the aborted records ahead of each group", () => {
    const counted = move.promoted.filter(({ code }) => code === "group-reads-aborted")
    assert.sameDeepMembers(
      counted.map(({ records, subject }) => [subject.name, records]),
      APPLICATIONS.map(({ group, topics: [topic] }) => [group, move.aborted[topic as Topic]])
    )
  })

  it("gives LogAppendTime to the promoted topic whose source has it", async () => {
    const types = await Promise.all(
      TRANSACTIONAL.map(async (topic) => (await topicConfigs(target, topic)).get("message.timestamp.type"))
    )
    assert.deepStrictEqual(types, ["LogAppendTime", "CreateTime"])
  })
})
