/**
 * The guide "Run two active regions" on real brokers with ACLs. East runs Kafka 3.9. A shell runs the guide's commands as written
 * while both regions produce, and the application is a librdkafka consumer.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { parse, stringify } from "yaml"
import { listCommands } from "../../../scripts/docs/runbooks/page.ts"
import { openReader, readPage } from "../../../scripts/docs/runbooks/reader.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { type LiveClient, startConsumer, startProducer } from "../../kit/liveClients.ts"
import { load } from "../../kit/loader.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { startSecuredPair } from "../security/securedPair.ts"

const GUIDE = "docs/guides/two-regions.md"
const TOPIC = "payouts"
const PARTITIONS = 2
const MOVES = 10

const keepRunning = (start: () => Promise<LiveClient>) =>
  Effect.acquireRelease(Effect.promise(start), ({ stop }) => Effect.promise(() => stop().catch(() => {})))

const readValues = (from: KafkaCluster) =>
  Effect.promise(async () => (await readTopics(from, [TOPIC])).map(({ value }) => String(value)))

it.live("the guide moves an application ten times under traffic, and through the loss of a region", () =>
  Effect.gen(function*() {
    const pair = yield* Effect.acquireRelease(
      Effect.promise(() => startSecuredPair()),
      ({ stop }) => Effect.promise(stop)
    )
    const { east, runTools, west } = pair
    yield* Effect.promise(async () => {
      await runTools([east, west].flatMap((cluster) => ["admin", "mirror"].map((user) => configureUser(cluster, user))))
      for (const cluster of [east, west]) await createTopic(cluster, TOPIC, { partitions: PARTITIONS })
    })
    const page = readPage(GUIDE)
    const reader = yield* openReader(GUIDE, pair)
    const ports = yield* Effect.acquireRelease(
      Effect.promise(() => takePorts(1)),
      (taken) => Effect.sync(() => releasePorts(taken))
    )
    for (const [, text] of page.matchAll(/```yaml\n([^]*?)```/g)) {
      const { flows: [flow] } = parse(text!)
      const isFromEast = flow.source === "east"
      writeFileSync(
        reader.pathOf(`${flow.name}.yaml`),
        stringify({
          clusters: { east: login(east, "mirror"), west: login(west, "mirror") },
          flows: [{ ...flow, ...isFromEast && { "group.protocol": "consumer" } }],
          http: { listen: isFromEast ? reader.serviceUrl.host : `127.0.0.1:${ports[0]}` }
        })
      )
    }
    for (const _ of [east, west]) {
      yield* reader.run("check --print-acls")
      writeFileSync(reader.pathOf("grants.sh"), reader.lastOutput)
      yield* reader.finish(yield* reader.shell.start("sh grants.sh"))
      const calls = reader.shell.takeToolCalls()
      yield* Effect.promise(() => runTools(calls))
    }
    const produce = (cluster: KafkaCluster, name: string) =>
      keepRunning(() => startProducer(cluster, TOPIC, PARTITIONS, name))
    const producers = [yield* produce(east, "east"), yield* produce(west, "west")]
    const fromEast = yield* reader.start("run east-to-west.yaml")
    yield* reader.start("run west-to-east.yaml")

    const read: Array<string> = []
    /** Runs the application until it has read these records, in either region. */
    const runApplication = (cluster: KafkaCluster, wanted: ReadonlyArray<string>) =>
      Effect.scoped(Effect.gen(function*() {
        const consumer = yield* keepRunning(() => startConsumer(cluster, TOPIC, "ledger"))
        const hasRead = () => new Set(wanted).isSubsetOf(new Set([...read, ...consumer.values]))
        yield* reader.waitFor("the application to read the records so far", Effect.sync(hasRead))
        yield* Effect.promise(consumer.stop)
        read.push(...consumer.values)
      }))
    const listProduced = () => producers.flatMap(({ values }) => values)
    yield* reader.waitFor(
      "both regions to produce",
      Effect.sync(() => producers.every(({ values }) => values.length > 0))
    )
    yield* runApplication(east, listProduced())
    const isSynced = ({ groups }) => groups.some(({ group, ready }) => group === "ledger" && ready)
    yield* reader.waitFor(
      "the service to listen",
      Effect.promise(() => fetch(reader.serviceUrl).then(() => true, () => false))
    )
    yield* reader.waitForStatus("the group to be synced", isSynced)
    yield* reader.run("status", { prints: "ledger" })

    const lines = listCommands(page).filter((line) => line.includes("--group"))
    let counted = 0
    for (let move = 0; move < MOVES; move++) {
      const job = yield* move < lines.length ? reader.start("promote --group") : reader.shell.start(lines[move % 2]!)
      yield* reader.finish(job, { prints: "Moved." })
      counted += Number(
        /read ([\d,]+) records? of/.exec(job.stdout.replaceAll(/\s+/g, " "))?.[1]?.replaceAll(",", "") ?? 0
      )
      yield* runApplication(move % 2 === 0 ? west : east, listProduced())
      assert.isAtMost(read.length - new Set(read).size, counted, reader.shell.transcript)
    }

    yield* reader.waitForStatus("the group to be synced again", isSynced)
    yield* Effect.promise(producers[0]!.stop)
    // The flow from east is frozen while east accepts its last records, so they are stranded.
    fromEast.child.kill("SIGSTOP")
    const stranded = ["stranded-0", "stranded-1"]
    yield* Effect.promise(() => load(east, stranded.map((value, partition) => ({ topic: TOPIC, partition, value }))))
    yield* Effect.promise(() => east.kill("SIGKILL"))
    yield* reader.run("promote --force", { prints: "ledger" })
    fromEast.child.kill("SIGCONT")
    yield* runApplication(west, [...producers[1]!.values])
    yield* reader.waitForStatus("the advice to resume", ({ summary }) => JSON.stringify(summary).includes("resume"))
    yield* Effect.promise(() => east.restart())
    yield* reader.run("resume")
    yield* Effect.promise(producers[1]!.stop)
    const all = [...listProduced(), ...stranded]
    yield* runApplication(west, all)
    for (const cluster of [east, west]) {
      yield* reader.waitFor(
        "every record in both regions",
        Effect.map(readValues(cluster), ({ length }) => length >= all.length)
      )
      assert.sameMembers(yield* readValues(cluster), all)
    }
    reader.close()
  }))
