/**
 * An ordinary company runs with a minimal file or the one that `init` writes, moves to west, runs there, and moves back. Nothing is wrong at any time.
 * So no screen may ask for attention, no command may refuse, and no group may skip or repeat a record.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, onTestFinished } from "vitest"
import { startOffsets } from "../../../kit/admin.ts"
import { readTopics } from "../../../kit/auditor.ts"
import { type CliEnd, runCli, startCli } from "../../../kit/cli.ts"
import { committedOffsets } from "../../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../../kit/kafka.ts"
import { type Onceover, startOnFile, untilStatus } from "../../../kit/onceover.ts"
import { until } from "../../../kit/until.ts"
import { watchScreens } from "./screens.ts"
import { ABANDONED_GROUPS, ACTIVE_GROUPS, parseNumber, Teams } from "./teams.ts"

const TIMEOUT_MS = 180_000

/** Kafka's defaults, as far as one broker allows them. Retention and the cleaner run more often, and not in step. */
const BROKER = {
  "offsets.topic.replication.factor": "1",
  "transaction.state.log.replication.factor": "1",
  "transaction.state.log.min.isr": "1",
  "share.coordinator.state.topic.replication.factor": "1",
  "share.coordinator.state.topic.min.isr": "1",
  "log.initial.task.delay.ms": "1000"
}
const EAST = { "log.retention.check.interval.ms": "2000", "log.cleaner.backoff.ms": "2000", "log.roll.ms": "10000" }
const WEST = { "log.retention.check.interval.ms": "7000", "log.cleaner.backoff.ms": "23000" }

interface Company {
  readonly teams: Teams
  readonly service: Onceover
  readonly screens: ReturnType<typeof watchScreens>
}

/** A warning is fine, but it must not advise deleting a copy. */
const assertAccepted = ({ code, err, out }: CliEnd): void => {
  assert.strictEqual(code, 0, out + err)
  expect.soft(out + err).not.toMatch(/delete \S+ on "(east|west)"\./)
}

type FileKind = "init's" | "minimal"

const startService = async (east: KafkaCluster, west: KafkaCluster, kind: FileKind): Promise<Onceover> => {
  const file = join(east.logDir, "onceover.yaml")
  if (kind === "minimal") {
    const clusters = { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } }
    const flow = { source: "east", target: "west", topics: [".*"], "replication.policy": "identity" }
    writeFileSync(file, JSON.stringify({ clusters, flows: [flow] }))
  } else {
    const clusters = `--source ${east.bootstrap} --source-alias east --target ${west.bootstrap} --target-alias west`
    assertAccepted(await runCli(["init", ...clusters.split(" "), "--for", "recovery", "--out", file]))
  }
  const service = await startOnFile(file)
  onTestFinished(service.dispose)
  await until(service.status, { what: () => `the service to respond\n${service.output()}` })
  return service
}

/** Waits for a check of the direction from `primary` that begins after this call. */
const awaitCheck = async ({ screens, service }: Company, primary: KafkaCluster): Promise<void> => {
  const sinceMs = Date.now()
  const isChecked = () =>
    screens.latest()?.flows.some(({ failover, source }) =>
      source === primary.name && Date.parse(failover?.at ?? "") > sinceMs
    )
  await until(isChecked, { timeoutMs: TIMEOUT_MS, what: () => `a check\n${service.output().slice(-5_000)}` })
}

/** Whatever the new primary still has, each group has read the records before its offset, and none of the others. */
const assertGroupsResume = async (teams: Teams, primary: KafkaCluster): Promise<void> => {
  await Promise.all([...ACTIVE_GROUPS, ...ABANDONED_GROUPS].map(async ({ group, offset: first, topic }) => {
    const [offset] = (await committedOffsets(primary, group, [{ topic, partition: 0 }])).values()
    assert.isDefined(offset, `the offset of ${group} on ${primary.name}`)
    const next = first + teams.listRead(group).length
    const misplaced = (await readTopics(primary, [topic]))
      .filter((record) => (record.offset < offset) !== (parseNumber(record.value) < next))
    assert.deepStrictEqual(misplaced.map(({ value }) => parseNumber(value)), [], `${group} is at offset ${offset}`)
  }))
}

/** Follows the guide: the clients stop only once `promote` asks for that. */
const move = async ({ service: { configFile }, teams }: Company, to: KafkaCluster): Promise<void> => {
  const promote = startCli(["promote", configFile, "--to", to.name, "--wait"], { timeoutMs: TIMEOUT_MS })
  await promote.saw("waiting for the clients")
  await teams.stop()
  assertAccepted(await promote.end)
  await assertGroupsResume(teams, to)
  await teams.start(to)
  assertAccepted(await runCli(["reverse", configFile], { timeoutMs: TIMEOUT_MS }))
}

/** The site must not be quiet only because its brokers have deleted nothing. */
const awaitDeletion = (cluster: KafkaCluster, topic: string, offset = 0) =>
  until(async () => (await startOffsets(cluster, topic))[0]! > offset, {
    what: `${cluster.name} to delete ${topic} past offset ${offset}`,
    everyMs: 1_000,
    timeoutMs: TIMEOUT_MS
  })

const assertEachRecordIsReadOnce = (teams: Teams): void => {
  for (const { group, offset, topic } of ACTIVE_GROUPS) {
    const read = teams.listRead(group)
    assert.isNotEmpty(read, `${group} has read nothing of ${topic}`)
    assert.deepStrictEqual(read, read.map((_, n) => offset + n), group)
  }
}

/** `mode` is the one that `init` must choose for this version of Kafka. */
export const runRoundTrip = async (
  version: string,
  mode: "share" | "consumer",
  kind: FileKind = "init's"
): Promise<void> => {
  const [east, west] = await startClusters([
    { name: "east", version, hasKafkaDefaults: true, properties: { ...BROKER, ...EAST } },
    { name: "west", version, hasKafkaDefaults: true, properties: { ...BROKER, ...WEST } }
  ]) as [KafkaCluster, KafkaCluster]
  onTestFinished(async () => void await Promise.all([east.stop(), west.stop()]))
  const teams = new Teams()
  onTestFinished(() => teams.stop())
  await teams.setUp(east)
  await Promise.all(["clicks", "traces"].map((topic) => awaitDeletion(east, topic)))
  const service = await startService(east, west, kind)
  const screens = watchScreens(service)
  onTestFinished(screens.stop)
  const company = { teams, service, screens }

  // At its size limit, a growing topic could delete its oldest records before their first fetch, which the flow rightly reports.
  await untilStatus(service, ({ partitions }) => partitions.length > 0 && partitions.every(({ lag }) => lag === 0))
  await teams.start(east)
  await awaitDeletion(west, "clicks")
  await awaitCheck(company, east)
  assert.strictEqual(screens.latest()?.flows[0]?.mode, mode)
  await move(company, west)
  for (const { offset, topic } of ABANDONED_GROUPS) await awaitDeletion(east, topic, offset)
  assert.deepStrictEqual(await startOffsets(west, "events"), [0], "west must keep the backlog that east has expired")
  await awaitCheck(company, west)
  await move(company, east)
  await awaitCheck(company, east)
  await teams.stop()
  await screens.stop()

  assertEachRecordIsReadOnce(teams)
  expect.soft(screens.listLoggedWarnings()).toEqual([])
  assert.deepStrictEqual([...screens.alarms.keys()], [], [...screens.alarms.values()][0])
}
