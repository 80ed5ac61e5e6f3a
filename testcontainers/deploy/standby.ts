/** Two real clusters with SCRAM logins and Kafka's defaults, and the files that the guide to a standby has a user write for them. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { createTopic } from "../../test/kit/admin.ts"
import { commitOffsets, committedOffsets } from "../../test/kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../test/kit/kafka.ts"
import { load, makeRecords } from "../../test/kit/loader.ts"
import { configureUser, requireScram, runKafkaTools, toProperties } from "../../test/kit/scram.ts"
import { until } from "../../test/kit/until.ts"

export const IMAGE = process.env["ONCEOVER_TEST_IMAGE"] ?? "onceover"
/** The Docker options of a container that can reach the brokers, which listen on loopback. */
export const ON_THIS_MACHINE = [
  "--network=host",
  // The image's check would request this machine's port 8080, which is not the container's.
  "--no-healthcheck",
  // scripts/containers.ts removes what a killed run has left.
  `--label=onceover.run=${process.pid}`
]
export const RECORDS = 1_000
/** How many records of orders the group billing has not read. */
export const UNREAD = 200

const PARTITIONS = [0, 1]
const COMMITTED = (RECORDS - UNREAD) / PARTITIONS.length

/** What Kafka's own server.properties changes for a single broker. */
const ONE_BROKER = {
  "offsets.topic.replication.factor": "1",
  "transaction.state.log.replication.factor": "1",
  "transaction.state.log.min.isr": "1",
  "share.coordinator.state.topic.replication.factor": "1",
  "share.coordinator.state.topic.min.isr": "1"
}

export const fillTopic = (east: KafkaCluster, topic: string, from = 0) =>
  load(east, makeRecords({ topic, count: RECORDS, partitions: PARTITIONS.length, from }))

/** East has the topics orders and refunds, and the group billing. `folder` gets east.properties and west.properties. */
export const startSites = async (folder: string) => {
  const [east, west] = await startClusters(["east", "west"].map((name) => ({
    name,
    hasKafkaDefaults: true,
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: { ...ONE_BROKER, ...requireScram("SASL") },
    timeoutMs: 300_000
  }))) as readonly [KafkaCluster, KafkaCluster]
  await runKafkaTools(folder, [east, west].map((cluster) => configureUser(cluster, "mirror")))
  for (const topic of ["orders", "refunds"]) {
    await createTopic(east, topic, { partitions: PARTITIONS.length })
    await fillTopic(east, topic)
  }
  const partitions = PARTITIONS.map((partition) => ({ topic: "orders", partition }))
  await commitOffsets(east, "billing", partitions.map((partition) => ({ ...partition, offset: COMMITTED })))
  for (const { name } of [east, west]) {
    writeFileSync(join(folder, `${name}.properties`), toProperties("mirror"), { mode: 0o600 })
  }
  return {
    east,
    west,
    /** Run them in the folder of the client files. */
    initArguments: [
      ...["init", "--for=recovery", "--topic=orders"],
      ...[["source", east] as const, ["target", west] as const].flatMap(([end, { listeners, name }]) => [
        `--${end}=${listeners["SASL"]}`,
        `--${end}-alias=${name}`,
        `--${end}-config=${name}.properties`
      ])
    ],
    // A sync before the records have arrived commits an earlier offset.
    awaitSyncedGroup: () =>
      until(async () => {
        const offsets = [...(await committedOffsets(west, "billing", partitions)).values()]
        return offsets.filter((offset) => offset >= COMMITTED).length === partitions.length
      }, { what: "billing's offsets on west", everyMs: 1_000, timeoutMs: 180_000 })
  }
}

export type Sites = Awaited<ReturnType<typeof startSites>>
