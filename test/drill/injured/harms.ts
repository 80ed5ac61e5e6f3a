/** Does the harms of the theme `injured`. None tells the oracle what it has done. */
import { Effect } from "effect"
import { encodeBatch } from "../../kit/batches.ts"
import { enforceDenies } from "../../kit/embedded/enforceDenies.ts"
import { appendBatch, lastStableOffset } from "../../kit/embedded/model/partitionLog.ts"
import { findStartWithinSizeLimit } from "../../kit/embedded/model/segments.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import type { Group } from "../client.ts"
import { isMirror } from "../clusters.ts"
import { changeLogs } from "../healthy/logChanges.ts"
import { expect } from "../healthy/monitor.ts"
import { judgeNewCopies, lacksCopy, listUnmirrored, readCommitted } from "../healthy/records.ts"
import type { HealthySite } from "../healthy/site.ts"
import { DAY_MS, type Role } from "../healthy/steps.ts"
import { deleteBelow } from "../healthy/storage.ts"
import { createTopic, setRetention, write } from "../healthy/teams.ts"
import { editFile } from "./advice.ts"
import type { Harm, InjuredStepOf } from "./steps.ts"

export const STRAY = Buffer.from(JSON.stringify({ id: "stray" }))
export const APPLICATION = "app"

const awaitArrival = (site: HealthySite): Effect.Effect<void> =>
  expect(site, "the copies", () => {
    judgeNewCopies(site)
    return !listUnmirrored(site).some(lacksCopy)
  })

/** Gives a topic these configs, runs `act` after `holdMs`, and restores what the topic had. */
const withConfigs = Effect.fnUntraced(function*(
  site: HealthySite,
  role: Role,
  { holdMs, topic }: { readonly holdMs: number; readonly topic: string },
  configs: Readonly<Record<string, string>>,
  act: () => void
) {
  const settings = settingsOf(site.cluster(role).state, "topic", site.nameOn(role, topic))
  const before = Object.keys(configs).map((name) => [name, settings.get(name)] as const)
  for (const [name, value] of Object.entries(configs)) settings.set(name, value)
  yield* Effect.sleep(holdMs)
  act()
  for (const [name, value] of before) {
    if (value === undefined) settings.delete(name)
    else settings.set(name, value)
  }
})

const deleteCopies = (site: HealthySite, { share, topic }: InjuredStepOf<"deleteCopies">): void => {
  // Kafka rejects DeleteRecords for a topic that is only compacted.
  if (!site.readConfig("standby", topic, "cleanup.policy").includes("delete")) return
  for (const at of site.listPartitions("standby", topic)) {
    const log = site.log("standby", at)
    const records = readCommitted(log)
    const end = records[Math.ceil(share * records.length)]?.offset ?? lastStableOffset(log)
    deleteBelow(site, "standby", at, end, "someone")
  }
}

const loadOld = Effect.fnUntraced(function*(site: HealthySite, { ageMs, topic }: InjuredStepOf<"loadOld">) {
  for (const at of site.listPartitions("primary", topic)) {
    for (let batches = 0; batches < 3; batches++) write(site, at, ageMs)
  }
  yield* awaitArrival(site)
  changeLogs(site, "expire", "standby", topic)
})

/** The recent ones are neither in the first response of a fetch nor in the middle, so no sample has them. */
const loadMixed = Effect.fnUntraced(function*(site: HealthySite, topic: string) {
  const [at] = site.listPartitions("primary", topic)
  for (let batch = 0; batch < 200; batch++) write(site, at!, batch >= 70 && batch < 74 ? 0 : 8 * DAY_MS)
  yield* awaitArrival(site)
})

const limitSize = Effect.fnUntraced(function*(site: HealthySite, { bytes, topic }: InjuredStepOf<"limitSize">) {
  yield* editFile(site, { "topic.settings.pinned": { ".*": ["retention\\.bytes"] } })
  for (const role of ["primary", "standby"] as const) {
    site.cluster(role).configure("topic", site.nameOn(role, topic), { "retention.bytes": `${bytes}` })
  }
})

const reachLimit = (site: HealthySite, { batchesPerSegment, on, topic }: InjuredStepOf<"reachLimit">): void => {
  // A primary that deleted a record before it was mirrored would have lost it.
  if (on === "primary" && listUnmirrored(site).length > 0) return
  const [cluster, name] = [site.cluster(on), site.nameOn(on, topic)]
  for (const at of site.listPartitions(on, topic)) {
    const log = site.log(on, at)
    for (const { base } of log.batches.filter((_, n) => n % batchesPerSegment === 0)) {
      cluster.rollSegment(name, at.partition, base)
    }
    deleteBelow(site, on, at, findStartWithinSizeLimit(cluster.state, name, log), "the size limit")
  }
}

/** The primary keeps what the flow has not passed yet, and then the standby keeps its copies too. */
const emptyBoth = (site: HealthySite, topic: string): void => {
  changeLogs(site, "purge", "primary", topic)
  const isEmpty = site.listPartitions("primary", topic).every((at) =>
    readCommitted(site.log("primary", at)).length === 0
  )
  if (isEmpty) deleteCopies(site, { do: "deleteCopies", topic, share: 1 })
}

const writeStray = (site: HealthySite, topic: string): void => {
  const { state, wake } = site.cluster("standby")
  const partition = state.topics.get(site.nameOn("standby", topic))?.partitions[0]
  if (partition === undefined) return
  const record = { offset: 0, timestamp: BigInt(site.nowMs), key: Buffer.from("plain"), value: STRAY, headers: [] }
  const options = { leaderEpoch: partition.leaderEpoch, nowMs: site.nowMs, logAppendTime: false }
  appendBatch(partition.log, encodeBatch([record], { codec: "none" }), options)
  wake()
}

/** It reads the first record of each partition. */
const readHistory = Effect.fnUntraced(function*(site: HealthySite, topic: string) {
  const group: Group = { name: `reporting-${site.next()}`, kind: "consumer" }
  site.abandonedGroups.set(group.name, topic)
  for (const at of site.listPartitions("primary", topic)) {
    const [first] = readCommitted(site.log("primary", at))
    if (first !== undefined) yield* site.clients[site.primary].commit(group, undefined, at, first.offset + 1)
  }
})

const readAndPurge = Effect.fnUntraced(function*(site: HealthySite, topic: string) {
  const group: Group = { name: `weekly-${site.next()}`, kind: "consumer" }
  site.abandonedGroups.set(group.name, topic)
  for (const at of site.listPartitions("primary", topic)) {
    const last = readCommitted(site.log("primary", at)).at(-1)
    if (last !== undefined) yield* site.clients[site.primary].commit(group, undefined, at, last.offset + 1)
  }
  changeLogs(site, "purge", "primary", topic)
})

const resetOnStandby = Effect.fnUntraced(function*(site: HealthySite, { to, topic }: InjuredStepOf<"resetOnStandby">) {
  for (const at of site.listPartitions("standby", topic)) {
    const log = site.log("standby", at)
    const copy = { ...at, topic: site.nameOn("standby", topic) }
    const offset = to === "latest" ? log.endOffset : log.startOffset
    yield* site.clients[site.standby].commit(site.groups[0], undefined, copy, offset)
  }
})

const denyMirror = Effect.fnUntraced(function*(site: HealthySite, { isNew, topic }: InjuredStepOf<"denyMirror">) {
  const cluster = site.cluster("primary")
  enforceDenies(cluster, cluster.acls, isMirror)
  cluster.acls.add(`DENY ANONYMOUS ALL topic ${isNew ? "hr.*" : topic}`)
  yield* Effect.sleep(2000)
  if (isNew) {
    cluster.acls.add(`ALLOW ${APPLICATION} READ topic hr.payroll`)
    createTopic(site, { name: "hr.payroll", partitions: 1 })
  }
  for (const at of site.listPartitions("primary", isNew ? "hr.payroll" : topic)) write(site, at)
})

const omitGrant = Effect.fnUntraced(function*(site: HealthySite, { isOpen, topic }: InjuredStepOf<"omitGrant">) {
  const [primary, standby] = [site.cluster("primary").acls, site.cluster("standby").acls]
  const listGrants = (name: string) =>
    ["READ", "WRITE"].map((operation) => `ALLOW ${APPLICATION} ${operation} topic ${name}`)
  if (isOpen) {
    primary.isOpenByDefault = true
    return standby.add(`ALLOW monitor DESCRIBE topic ${site.nameOn("standby", topic).slice(0, -1)}*`)
  }
  primary.add(...listGrants(topic))
  yield* Effect.sleep(site.dice.pick([0, 65_000]))
  standby.remove(...listGrants(site.nameOn("standby", topic)))
})

export const doHarm = Effect.fnUntraced(function*(site: HealthySite, harm: Harm) {
  const { topic } = harm
  yield* awaitArrival(site)
  switch (harm.do) {
    case "deleteCopies":
      return deleteCopies(site, harm)
    case "shortenCopy":
      return yield* withConfigs(site, "standby", harm, { "retention.ms": "1000" }, () => {
        changeLogs(site, "expire", "standby", topic)
      })
    case "compactCopy":
      return yield* withConfigs(site, "standby", harm, { "cleanup.policy": "compact" }, () => {
        changeLogs(site, "compact", "standby", topic)
      })
    case "leaveCompacted":
      site.cluster("standby").configure("topic", site.nameOn("standby", topic), { "cleanup.policy": "compact" })
      return changeLogs(site, "compact", "standby", topic)
    case "loadOld":
      return yield* loadOld(site, harm)
    case "loadMixed":
      return yield* loadMixed(site, topic)
    case "readAndPurge":
      return yield* readAndPurge(site, topic)
    case "emptyCompacted":
      return yield* withConfigs(site, "primary", harm, { "cleanup.policy": "delete", "retention.ms": "1000" }, () => {
        // The oracle must know that the primary has given up on the records that it has now.
        setRetention(site, topic, 1000)
        changeLogs(site, "expire", "primary", topic)
      })
    case "limitSize":
      return yield* limitSize(site, harm)
    case "reachLimit":
      return reachLimit(site, harm)
    case "emptyBoth":
      return emptyBoth(site, topic)
    case "stray":
      return writeStray(site, topic)
    case "readHistory":
      return yield* readHistory(site, topic)
    case "resetOnStandby":
      return yield* resetOnStandby(site, harm)
    case "denyMirror":
      return yield* denyMirror(site, harm)
    case "omitGrant":
      return yield* omitGrant(site, harm)
    case "pinRetention":
      if (harm.on === site.primary) return setRetention(site, topic, harm.retentionMs)
      return site.cluster("standby").configure("topic", site.nameOn("standby", topic), {
        "retention.ms": `${harm.retentionMs}`
      })
  }
})
