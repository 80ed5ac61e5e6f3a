/**
 * If `check` passes, `run` mirrors. Otherwise `init` or `check` soon names the cause, and a remedy that works. The brokers have
 * Kafka's defaults and the settings of common compose files and Helm charts. A relay imitates the services of docs/reference/guarantees.md.
 */
import { Effect } from "effect"
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { parse, stringify } from "yaml"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import { initProducerId } from "../../../src/kafka/wire/messages/initProducerId.ts"
import { runCommand } from "../../modules/cli/runCommand.ts"
import { createTopic, createTopics } from "../../kit/admin.ts"
import type { ClusterOptions } from "../../kit/clusterTypes.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder, versions } from "../../kit/paths.ts"
import { type Relay, type Restrictions, startRelay } from "../../kit/relay.ts"
import { runKafkaTools } from "../../kit/scram.ts"
import { unique } from "../../kit/shared.ts"
import { until, within } from "../../kit/until.ts"

const OFFSETS = "offsets.topic.replication.factor"
const TRANSACTIONS = "transaction.state.log.replication.factor"
const SHARES = "share.coordinator.state.topic.replication.factor"
/** As in the single-node examples of Apache Kafka's image and of Strimzi, from before share groups. */
const COMPOSE = { [OFFSETS]: "1", [TRANSACTIONS]: "1", "transaction.state.log.min.isr": "1" }

const BROKERS = {
  compose: { properties: COMPOSE },
  otherCompose: { properties: COMPOSE },
  // A compose file that sets only the listeners.
  bare: { properties: {} },
  // The usual file for Confluent's image, with the topic defaults of a chart that was written for three brokers.
  offsetsOnly: { properties: { [OFFSETS]: "1", "default.replication.factor": "3", "min.insync.replicas": "2" } },
  // Before Kafka 3.7, it matters that this file leaves out transaction.state.log.min.isr.
  old: { version: versions.kafkaZooKeeper, properties: { [OFFSETS]: "1", [TRANSACTIONS]: "1" } }
} as const satisfies Record<string, Omit<ClusterOptions, "name">>

/** The versions that Event Hubs has reported to clients. It has no transactions, no ACLs and no incremental config changes. */
const EVENT_HUBS: Restrictions = {
  maxRequestBytes: 1_046_528,
  only: {
    Produce: 7,
    Fetch: 6,
    ListOffsets: 2,
    Metadata: 5,
    OffsetCommit: 3,
    OffsetFetch: 3,
    FindCoordinator: 1,
    JoinGroup: 2,
    Heartbeat: 1,
    LeaveGroup: 1,
    SyncGroup: 1,
    DescribeGroups: 1,
    ListGroups: 1,
    CreateTopics: 2,
    DeleteTopics: 2,
    InitProducerId: 1,
    DescribeConfigs: 2,
    CreatePartitions: 1
  }
}

type End = readonly [broker: keyof typeof BROKERS, restrictions?: Restrictions]

/** Which of the printed remedies the test follows. */
type RemedyKind = "flow setting" | "broker configs" | "command" | "direct address" | "own topic"

interface Row {
  readonly name: string
  readonly source: End
  readonly target: End
  /** Changes to the file that `init` writes. */
  readonly flow?: Readonly<Record<string, string>>
  readonly prepareTarget?: (target: KafkaCluster) => Promise<unknown>
  /** The refusals, in order, each with what it must name. */
  readonly refusals?: ReadonlyArray<readonly [command: "init" | "check", names: RegExp, remedy: RemedyKind]>
  /** What the `check` that passes must print. */
  readonly passesWith: RegExp
  /** Default: one topic, with 20 records. */
  readonly topics?: number
  readonly records?: number
}

const CONSUMER_MODE = /\(consumer\).*exactly-once/s
const AT_LEAST_ONCE = /effective: at-least-once/
const SHARE_MODE = { "group.protocol": "share" }
const NO_SHARE_COORDINATOR = new RegExp(`source's share coordinator.*${SHARES} is 3`, "s")
const NO_TRANSACTION_COORDINATOR = new RegExp(`target's transaction coordinator.*${TRANSACTIONS} is 3`, "s")
const TOO_MANY_REPLICAS = ["check", /INVALID_REPLICATION_FACTOR/, "flow setting"] as const

const ROWS: ReadonlyArray<Row> = [
  { name: "two compose files", source: ["compose"], target: ["otherCompose"], passesWith: CONSUMER_MODE },
  { name: "a source without transactions", source: ["offsetsOnly"], target: ["compose"], passesWith: CONSUMER_MODE },
  {
    name: "share mode on a source that does not show its configs",
    source: ["compose", { without: ["DescribeConfigs"] }],
    target: ["otherCompose"],
    flow: SHARE_MODE,
    refusals: [["check", /does not support DescribeConfigs/, "flow setting"]],
    passesWith: CONSUMER_MODE
  },
  {
    name: "share mode on a compose file",
    source: ["compose"],
    target: ["otherCompose"],
    flow: SHARE_MODE,
    refusals: [["check", NO_SHARE_COORDINATOR, "flow setting"]],
    passesWith: CONSUMER_MODE
  },
  {
    name: "a target without transactions, whose topics default to three replicas",
    source: ["compose"],
    target: ["offsetsOnly"],
    refusals: [["check", NO_TRANSACTION_COORDINATOR, "flow setting"], TOO_MANY_REPLICAS],
    passesWith: AT_LEAST_ONCE
  },
  {
    name: "a transaction timeout above the target's limit",
    source: ["compose"],
    target: ["otherCompose"],
    flow: { "producer.override.transaction.timeout.ms": "3600000" },
    refusals: [["check", /transaction\.max\.timeout\.ms \(900000\)/, "flow setting"]],
    passesWith: CONSUMER_MODE
  },
  {
    name: "five topics in a request, on both sides",
    source: ["compose", { maxItems: 5 }],
    target: ["otherCompose", { maxItems: 5 }],
    topics: 23,
    passesWith: CONSUMER_MODE
  },
  {
    name: "Event Hubs as the source",
    source: ["compose", EVENT_HUBS],
    target: ["otherCompose"],
    passesWith: CONSUMER_MODE
  },
  {
    name: "Event Hubs as the target",
    source: ["compose"],
    target: ["otherCompose", EVENT_HUBS],
    // More than fits one request.
    records: 30_000,
    passesWith: AT_LEAST_ONCE
  },
  {
    name: "a target without CreateTopics",
    source: ["compose"],
    target: ["otherCompose", { without: ["CreateTopics"] }],
    refusals: [[
      "check",
      /does not support CreateTopics.*To create the topic yourself.*kafka-topics\.sh/s,
      "own topic"
    ]],
    passesWith: AT_LEAST_ONCE
  },
  {
    name: "a target without DescribeConfigs",
    source: ["compose"],
    target: ["otherCompose", { without: ["DescribeConfigs"] }],
    passesWith: AT_LEAST_ONCE
  },
  {
    name: "a target without idempotent producers",
    source: ["compose"],
    target: ["otherCompose", { without: ["InitProducerId"] }],
    refusals: [["init", /does not support InitProducerId/, "direct address"]],
    passesWith: CONSUMER_MODE
  }
]

/** As an application's first transaction does. */
const createTransactionTopic = ({ bootstrap }: KafkaCluster) =>
  makeCluster("application", { "bootstrap.servers": bootstrap }).pipe(
    Effect.flatMap((cluster) => cluster.negotiate({ kind: "transaction", key: "application" }, initProducerId)),
    Effect.scoped,
    Effect.runPromise
  )

/** These change a broker, so they come last. */
const RECONFIGURING_ROWS: ReadonlyArray<Row> = [
  {
    name: "an old target that needs two replicas in sync for its transactions",
    source: ["compose"],
    target: ["old"],
    refusals: [["check", /transaction\.state\.log\.min\.isr/, "command"]],
    prepareTarget: createTransactionTopic,
    passesWith: CONSUMER_MODE
  },
  {
    name: "a target with Kafka's defaults",
    source: ["compose"],
    target: ["bare"],
    refusals: [[
      "init",
      new RegExp(`target's group coordinator.*${OFFSETS} is 3.*${TRANSACTIONS} is 3`, "s"),
      "broker configs"
    ]],
    passesWith: CONSUMER_MODE
  },
  {
    name: "share mode on a compose file, whose broker is then changed",
    source: ["otherCompose"],
    target: ["compose"],
    flow: SHARE_MODE,
    refusals: [["check", NO_SHARE_COORDINATOR, "broker configs"]],
    passesWith: /\(share\).*exactly-once/s
  }
]

const REFUSAL_TIMEOUT_MS = 20_000
const MISLEADING = /network|--force|unreachable/

const folder = makeWorkFolder("first-contact")
const started = new Map<End[0], Promise<KafkaCluster>>()
const relays: Array<Relay> = []

afterAll(async () => {
  for (const relay of relays) relay.close()
  await Promise.allSettled([...started.values()].map(async (cluster) => (await cluster).stop()))
  rmSync(folder, { recursive: true })
})

const openEnd = async ([name, restrictions]: End) => {
  const starting = started.get(name) ?? startCluster({ name, hasKafkaDefaults: true, ...BROKERS[name] })
  started.set(name, starting)
  const cluster = await starting
  const relay = restrictions === undefined ? null : await startRelay(cluster, restrictions)
  if (relay !== null) relays.push(relay)
  return { cluster, relay, restrictions, address: (relay ?? cluster).bootstrap }
}

/** Undoes the wrapping of lines. */
const onceover = async (...args: ReadonlyArray<string>) => {
  const { code, printed } = await Effect.runPromise(runCommand(...args))
  return { code, printed, text: printed.replaceAll(/\s+/g, " ") }
}

const editFlow = (file: string, settings: Readonly<Record<string, unknown>>): void => {
  const config = parse(readFileSync(file, "utf8"))
  const flows = [{ ...config.flows[0], ...settings }]
  writeFileSync(file, stringify({ ...config, http: { listen: false }, log: { level: "error" }, flows }))
}

/** A user's first minutes with two clusters. */
const beginContact = async (row: Pick<Row, "flow" | "records" | "source" | "target" | "topics">) => {
  const [east, west] = await Promise.all([openEnd(row.source), openEnd(row.target)])
  const prefix = unique("orders")
  const topics = Array.from({ length: row.topics ?? 1 }, (_, n) => `${prefix}-${n}`)
  const count = row.records ?? 20
  await createTopics(east.cluster, topics.map((topic) => ({ topic, replicas: 1 })))
  await load(east.cluster, topics.flatMap((topic) => [...makeRecords({ topic, count })]))
  const file = join(folder, `${prefix}.yaml`)

  const init = async () => {
    const ends = [`--source=${east.address}`, "--source-alias=east", `--target=${west.address}`, "--target-alias=west"]
    const result = await onceover(
      "init",
      ...ends,
      "--for=migration",
      ...topics.map((one) => `--topic=${one}`),
      `--out=${file}`
    )
    // The rows share brokers, which therefore must not keep the topics' names.
    if (result.code === 0) editFlow(file, { "replication.policy": "default", ...row.flow })
    return result
  }

  const remedies: Record<RemedyKind, (text: string) => Promise<void> | void> = {
    "flow setting": (text) => {
      const [, key = "", value = ""] = /, set ([\w.]+): ([\w-]+)/.exec(text) ?? assert.fail(text)
      editFlow(file, { [key]: parse(value) })
    },
    "broker configs": async (text) => {
      const found = [...text.matchAll(/Set ((?:\S+=\d+(?: and )?)+) on the brokers of "(\w+)" and restart them/g)]
      const { cluster } = found[0]?.[2] === "east" ? east : west
      const lines = found.flatMap(([, settings = ""]) => settings.split(" and "))
      assert.isNotEmpty(lines, text)
      appendFileSync(join(cluster.logDir, "broker-1.properties"), `${lines.join("\n")}\n`)
      await cluster.kill("SIGTERM")
      await cluster.restart()
    },
    command: (text) =>
      runKafkaTools(folder, [/kafka-configs\.sh .*?replicas=\d+/.exec(text)?.[0].replaceAll("'", "").split(" ") ?? []]),
    "direct address": () => void (west.address = west.cluster.bootstrap),
    "own topic": () => createTopic(west.cluster, `east.${topics[0]}`)
  }

  const assertMirrored = async () =>
    assertOrdered((await judge(east.cluster, west.cluster, topics)).comparison, count * topics.length)
  return { east, west, file, init, check: () => onceover("check", file), remedies, assertMirrored }
}

const testRow = async (row: Row): Promise<void> => {
  const contact = await beginContact(row)
  await row.prepareTarget?.(contact.west.cluster)
  let passed = ""
  for (const command of ["init", "check"] as const) {
    for (const [, names, remedy] of row.refusals?.filter(([refusing]) => refusing === command) ?? []) {
      const { code, text } = await within(contact[command](), {
        timeoutMs: REFUSAL_TIMEOUT_MS,
        what: `${command} to fail`
      })
      assert.strictEqual(code, 1, text)
      assert.match(text, names, text)
      assert.notMatch(text, MISLEADING)
      await contact.remedies[remedy](text)
    }
    const { code, printed } = await contact[command]()
    assert.strictEqual(code, 0, printed)
    passed = printed
  }
  assert.match(passed, row.passesWith)
  const { code, printed } = await onceover("run", contact.file, "--until-caught-up")
  assert.strictEqual(code, 0, printed)
  await contact.assertMirrored()
  const { relay, restrictions } = contact.west
  if (restrictions?.maxItems !== undefined) {
    assert.isAbove(relay?.countRejections() ?? 0, 0, "the flow must have met the relay's limit")
  }
}

describe("first contact", () => {
  // A refusal's time should not include loading the program.
  beforeAll(() =>
    Promise.all([openEnd(["compose"]), openEnd(["otherCompose"]), import("../../../src/commands/check/check.ts")])
  )

  // One row at a time, because a refusal's time should not include the work of other rows in this process.
  for (const row of ROWS) it(row.name, () => testRow(row))

  it("a source with Kafka's defaults, with its configs and without", async () => {
    for (
      const [restrictions, names] of [
        [{}, `${OFFSETS} is 3`],
        [{ without: ["DescribeConfigs"] }, `if ${OFFSETS} has its default`]
      ] as const
    ) {
      const { init } = await beginContact({ source: ["bare", restrictions], target: ["compose"] })
      const { code, text } = await within(init(), { timeoutMs: REFUSAL_TIMEOUT_MS, what: "init to fail" })
      assert.strictEqual(code, 1, text)
      assert.include(text, "the source's group coordinator")
      assert.include(text, names)
    }
  })

  it("a service in share mode names the cause too, and is not ready", async () => {
    const { file, init } = await beginContact({ source: ["compose"], target: ["otherCompose"], flow: SHARE_MODE })
    await init()
    const { clusters, flows } = parse(readFileSync(file, "utf8"))
    const service = await startOnceover({ config: { clusters, flows }, args: ["run", "--wait-for-clusters"] })
    try {
      await until(async () => (await service.status())?.flows[0]?.state === "retrying", { what: service.output })
      assert.strictEqual((await service.get("/health/ready")).status, 503)
      const { text } = await onceover("status", "--url", service.url)
      for (const output of [text, service.output()]) {
        assert.match(output, NO_SHARE_COORDINATOR)
        assert.notMatch(output, MISLEADING)
      }
    } finally {
      await service.dispose()
    }
  })

  for (const row of RECONFIGURING_ROWS) it(row.name, () => testRow(row))
})
