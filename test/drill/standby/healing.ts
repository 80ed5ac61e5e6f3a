/** Invariant 11: once the faults have stopped, the standby converges without a command or a restart. */
import { Effect } from "effect"
import { consume, produce } from "../applications.ts"
import type { Oracle, Written } from "../oracle/oracle.ts"
import { isTangled } from "../oracle/promotion.ts"
import { listValues, type Violation } from "../oracle/violation.ts"
import type { Log } from "../view.ts"
import type { World } from "../world.ts"
import { listRereads, listSyncedGroups } from "./rereads.ts"
import { describeVerdict, isMirrored, readStatements, type Statement } from "./status.ts"
import { CHANGED_CONFIG, isCurrent } from "./users.ts"

/** It outlasts a request's timeout, a flow's longest backoff and the interval of a sync task, one after the other. */
export const HEALING_MS = 180_000
export const POLL_MS = 3000
/** The findings that only a fault can cause in a sound flow. */
export const FAULT_CODES = new Set([
  "control-topic-unusable",
  "lag-unknown",
  "leader-missing",
  "not-checked",
  "partition-stalled",
  "source-topic-hidden",
  "step-failed",
  "sync-stalled"
])

export type Divergence = Omit<Violation, "invariant">

/** The topic needs no operator. */
export const isSound = (oracle: Oracle): boolean => isMirrored(oracle) && !oracle.hasTrouble

const compareRecords = (oracle: Oracle): ReadonlyArray<Divergence> =>
  oracle.missing.length === 0 ? [] : [{ rule: "records do not converge", detail: oracle.describeMissing() }]

/** The group has read a record that follows a lost one which it has not read, so no offset is right. */
const hasReadPastLost = (oracle: Oracle, group: string, ahead: ReadonlyArray<Written>): boolean => {
  const first = ahead.findIndex((record) => oracle.isLostUnread(group, record))
  return first >= 0 && ahead.slice(first).some(({ value }) => oracle.readers.get(group)!.read.has(value))
}

/** The standby's partitions in which moving the group would make it skip a lost record, or one from before the flow's start. */
const listHeldPartitions = (oracle: Oracle, group: string): ReadonlyArray<Log> =>
  oracle.targets.filter((log) => {
    if (!log.committed.has(group)) return false
    const ahead = oracle.toRecords(log.slice(log.committed.get(group)))
    return hasReadPastLost(oracle, group, ahead) ||
      ahead.some((record) => record.log === log && record.mayPrecedeStart && record.copies === 0)
  })

export const isReportedHeld = (oracle: Oracle, group: string, statements: ReadonlyArray<Statement>): boolean =>
  statements.some(({ flow: { failover }, oracles }) =>
    oracles.includes(oracle) &&
    failover?.findings.some(({ code, message, subject }) =>
      code === "unread-before-start" && subject.name === group && message.includes(`${oracle.route.topic}-`)
    )
  )

const areRereadsReported = (oracle: Oracle, group: string, statements: ReadonlyArray<Statement>): boolean =>
  statements.some(({ flow: { groups = [] }, oracles }) =>
    oracles.includes(oracle) &&
    groups.some((row) => row.group === group && row.behindRecords >= listRereads(oracle, group).length)
  )

const compareGroup = (
  oracle: Oracle,
  group: string,
  statements: ReadonlyArray<Statement>
): ReadonlyArray<Divergence> => {
  const unsynced = oracle.sources.find(({ committed, partition }) =>
    committed.has(group) && !oracle.targets[partition]?.committed.has(group)
  )
  if (unsynced !== undefined) return [{ rule: "a group gets no offset", detail: `${group} in ${unsynced}` }]
  // No offset is exact if the target has other records between the copies. Invariant 12 judges what is reported then.
  if (isTangled(oracle)) return []
  // Nor is one exact among copies that the offset map lacks, but the rereads must then be reported.
  if (oracle.had("unmapped-copies") && areRereadsReported(oracle, group, statements)) return []
  const isReported = isReportedHeld(oracle, group, statements)
  const held = isReported ? listHeldPartitions(oracle, group) : []
  if (isReported && held.length === 0 && oracle.lostLogs.size > 0) {
    return [{ rule: "a group is held without cause", detail: `${group} in ${oracle.route.topic}` }]
  }
  const rereads = listRereads(oracle, group).filter(({ log }) => !held.some((one) => one.partition === log.partition))
  const detail = `${group} would reread ${listValues(rereads)}`
  return rereads.length === 0 ? [] : [{ rule: "a group does not converge", detail }]
}

const compareConfig = Effect.fnUntraced(function*(world: World, oracle: Oracle, statements: ReadonlyArray<Statement>) {
  const change = world.standby.configs.get(oracle)
  if (change === undefined || !isCurrent(oracle, change)) return []
  const { target, targetTopic } = oracle.route
  const value = (yield* world.clients[target].describeConfigs(targetTopic)).get(CHANGED_CONFIG)
  // If operators have changed it on both clusters, they must choose.
  const isReported = statements.some(({ flow: { failover }, oracles }) =>
    oracles.includes(oracle) && failover?.findings.some(({ code }) => code === "config-conflict")
  )
  if (isReported && value === change.unsynced) return []
  const detail = `${CHANGED_CONFIG} of ${targetTopic} on ${target} is ${value}`
  return value === change.value ? [] : [{ rule: "a config does not converge", detail }]
})

const compareAcls = (world: World, oracle: Oracle): ReadonlyArray<Divergence> => {
  const grant = world.standby.grants.get(oracle)
  if (grant === undefined || !isCurrent(oracle, grant)) return []
  const { target, targetTopic } = oracle.route
  // Otherwise copies are neither deleted nor made in the opposite direction.
  const syncsAll = world.site.access.copiesAll
  if (!syncsAll && oracle.route.turns % 2 === 1) return []
  const revoked = syncsAll ? grant.revoked : []
  const mayRead = (user: string) => world.clusters.security[target].acls.allows(`${user} READ topic ${targetTopic}`)
  return [
    ...mayRead(grant.user) ? [] : [{ rule: "an ACL is not copied", detail: grant.user }],
    ...revoked.filter(mayRead).map((user) => ({ rule: "an ACL is not revoked", detail: user }))
  ]
}

/** Without this, a service that is never ready again would satisfy invariant 12. */
const compareVerdicts = Effect.fnUntraced(function*(world: World, needsVerdict: boolean) {
  if (!world.oracles.every((oracle) => isSound(oracle) || oracle.written.size === 0)) return []
  return (yield* readStatements(world))
    .filter(({ flow: { failover }, oracles }) =>
      oracles.length > 0 && (failover?.findings.some(({ code }) => FAULT_CODES.has(code)) ?? needsVerdict)
    )
    .map((statement) => {
      const fault = statement.flow.failover?.findings.find(({ code }) => FAULT_CODES.has(code))
      return { rule: "the verdict does not recover", detail: `${describeVerdict(statement)}: ${fault?.message}` }
    })
})

/** What the standby lacks of these topics, as far as they are sound. */
export const compareTopics = Effect.fnUntraced(function*(world: World, oracles: ReadonlyArray<Oracle>) {
  const found: Array<Divergence> = []
  const statements = yield* readStatements(world)
  for (const oracle of oracles.filter((one) => isSound(one))) {
    found.push(
      ...compareRecords(oracle),
      ...listSyncedGroups(world, oracle).flatMap((group) => compareGroup(oracle, group, statements)),
      ...yield* compareConfig(world, oracle, statements),
      ...compareAcls(world, oracle)
    )
  }
  return found
})

/** A process may exit if its flows need the operator. Unless it waits for the clusters, it may also exit if they cannot start. */
const judgeExits = (world: World): void => {
  if (world.oracles.some(({ hasTrouble }) => hasTrouble)) return
  const services = world.setup.waitsForClusters
    ? world.processes.filter(({ args }) => args.includes("--wait-for-clusters"))
    : world.standby.started
  for (const { code, lines, name } of [...services].filter((service) => !world.refused.has(service))) {
    if (code === 1) world.fail({ invariant: 11, rule: "a service exited", detail: `${name}: ${lines.at(-1)}` })
  }
}

/** Call it when the faults have stopped. With `needsVerdict`, it also waits until every process has a verdict. */
export const judgeHealing = Effect.fnUntraced(function*(world: World, needsVerdict: boolean) {
  yield* world.observe
  // The verdict cannot recover while the failover check knows of no application on one cluster.
  if (needsVerdict || world.hasMoved || world.setup.layout === "two-way") world.site.access.grantUncopied()
  // A task that has died shows only when there is new work for it.
  for (const oracle of world.oracles.filter((one) => isSound(one))) {
    const log = oracle.sources[0]!
    yield* produce(world, oracle, log, { count: 1 })
    yield* world.observe
    const synced = listSyncedGroups(world, oracle)
    for (const group of world.groups) if (synced.includes(group.name)) yield* consume(world, oracle, log, group, 1)
  }
  let divergences: ReadonlyArray<Divergence> = []
  for (let ms = 0; ms < HEALING_MS; ms += POLL_MS) {
    if (world.liveServices.length === 0) yield* world.startService("p1")
    yield* Effect.sleep(POLL_MS)
    yield* world.observe
    divergences = [...yield* compareVerdicts(world, needsVerdict), ...yield* compareTopics(world, world.oracles)]
    if (divergences.length === 0) break
  }
  judgeExits(world)
  for (const divergence of divergences) world.fail({ invariant: 11, ...divergence })
})
