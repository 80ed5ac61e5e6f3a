/** Invariant 28 for applications that run at both sites under one group id: the standby's instance skips no record. */
import { Clock, Effect } from "effect"
import { toCallWords } from "../../src/flow/findings/commandText.ts"
import { produce } from "./applications.ts"
import type { Group } from "./client.ts"
import { followForcedReport } from "./forcedRemedies.ts"
import { runCommand } from "./operator.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { listValues } from "./oracle/violation.ts"
import { FILE, findWorkersKind } from "./setup.ts"
import { HEALING_MS, POLL_MS } from "./standby/healing.ts"
import { describeVerdict, isMirrored, readStatements, saysReady, type Statement } from "./standby/status.ts"
import type { StepOf } from "./steps.ts"
import { type Log, toValues } from "./view.ts"
import type { World } from "./world.ts"

/** `legacy` assigns its partitions too, but commits no leader epoch, as clients from before Kafka 2.1 do. */
export const INSTANCE_KINDS = ["member", "assigns", "legacy", "share"] as const
export type InstanceKind = typeof INSTANCE_KINDS[number]

/** An instance that has read on the standby, and is stopped. */
export interface StandbyInstance {
  readonly group: Group
  readonly log: Log
  readonly offset: number
  readonly sinceMs: number
}

/** How long every process may take to report the group. */
const REPORT_MS = 120_000
const SYNC_TIMEOUT_MS = 90_000

const toGroup = ({ setup }: World, kind: InstanceKind): Group => ({
  name: `indexer-${kind}`,
  kind: kind === "share" ? findWorkersKind(setup) : "consumer"
})

export const readOffset = (world: World, group: Group, { partition, side, topic }: Log) =>
  Effect.map(
    world.clients[side].committed(group),
    (offsets) => offsets.find((one) => one.topic === topic && one.partition === partition)?.offset
  )

/** The instance starts, reads to the end of the log, and stops. Returns its offset. */
const runInstance = Effect.fnUntraced(function*(world: World, kind: InstanceKind, log: Log) {
  const [client, group, offset] = [world.clients[log.side], toGroup(world, kind), log.next]
  const member = kind === "member" ? yield* client.join(group.name, [log.topic]) : undefined
  yield* client.commit(group, member, log, offset, kind === "assigns" ? 0 : -1)
  if (member !== undefined) yield* client.leave(group.name, member)
  world.note(`${group.name} reads ${log}, commits ${offset}, and stops`)
  return offset
})

/** Waits for a pass of group sync that has begun after this call, and has covered the group. */
const awaitPass = Effect.fnUntraced(function*(world: World, { name }: Group) {
  const sinceMs = yield* Clock.currentTimeMillis
  for (let ms = 0; ms < SYNC_TIMEOUT_MS; ms += POLL_MS) {
    yield* Effect.sleep(POLL_MS)
    const listed = (yield* readStatements(world)).flatMap(({ flow }) => flow.groups ?? [])
    if (listed.some(({ group, syncedAt }) => group === name && Date.parse(syncedAt ?? "") > sinceMs)) return true
  }
  return false
})

/** With a flow each way, each instance also reads the records that are written on west. This returns their flow, if it has started. */
const findFlowBack = ({ oracles: [, back], setup }: World): Oracle | undefined =>
  setup.layout === "two-way" && isMirrored(back!) ? back : undefined

const readOtherSite = Effect.fnUntraced(function*(world: World, kind: InstanceKind) {
  const [log, group] = [findFlowBack(world)?.targets[0], toGroup(world, kind)]
  if (log === undefined) return
  // Nothing shows that an instance has committed the offset that it had.
  const isVisible = (yield* readOffset(world, group, log)) !== log.next
  const offset = yield* runInstance(world, kind, log)
  if (isVisible) world.primaryInstances.set(kind, { group, log, offset, sinceMs: yield* Clock.currentTimeMillis })
})

export const runOnPrimary = Effect.fnUntraced(function*(world: World, { kind }: Pick<StepOf<"runOnPrimary">, "kind">) {
  const oracle = world.oracles[0]!
  if (!isMirrored(oracle) || world.down.has(oracle.route.source)) return
  yield* produce(world, oracle, oracle.sources[0]!, { count: 3 })
  yield* world.observe
  yield* runInstance(world, kind, oracle.sources[0]!)
  yield* readOtherSite(world, kind)
})

/**
 * The instance reads new records, before or after the primary's does. It runs for as long as a pass of group sync takes, because
 * Kafka does not show who has committed an offset while no leader watched it.
 */
export const runOnStandby = Effect.fnUntraced(function*(world: World, step: StepOf<"runOnStandby">) {
  const { isFirst, kind, precedesPrimary } = step
  const [oracle, group] = [world.oracles[0]!, toGroup(world, kind)]
  if (!isMirrored(oracle) || world.unreachable.size > 0) return
  const earlier = world.standbyInstances.get(kind)
  const isUnknown = precedesPrimary === true && (yield* readOffset(world, group, oracle.sources[0]!)) === undefined
  if (earlier === undefined && !isUnknown) yield* runOnPrimary(world, { kind })
  if (!isUnknown && !(yield* awaitPass(world, group))) return
  yield* produce(world, oracle, oracle.sources[0]!, { count: 3 })
  if (!(yield* world.until(() => oracle.missing.length === 0, SYNC_TIMEOUT_MS))) return
  // Group sync is between two passes now. Kafka has no conditional commit with which it could yield to a simultaneous one.
  if (!isUnknown && !(yield* awaitPass(world, group))) return
  yield* world.observe
  const log = oracle.targets[0]!
  const offset = yield* runInstance(world, kind, log)
  const sinceMs = earlier?.sinceMs ?? (yield* Clock.currentTimeMillis)
  world.standbyInstances.set(kind, { group, log, offset, sinceMs })
  if (isUnknown || isFirst !== true) yield* runOnPrimary(world, { kind })
  const back = findFlowBack(world)
  if (back !== undefined) {
    yield* produce(world, back, back.sources[0]!, { count: 3 })
    yield* world.observe
    yield* runInstance(world, kind, back.sources[0]!)
  }
  yield* awaitPass(world, group)
})

/** The instances were tests, so the operator deletes their groups on the standby. Group sync must then give them offsets. */
export const deleteInstances = Effect.fnUntraced(function*(world: World) {
  const instances = [...world.standbyInstances.values()]
  world.standbyInstances.clear()
  for (const { group, log } of instances) {
    world.note(`delete ${group.name} on ${log.side}`)
    yield* world.clients[log.side].deleteGroup(group.name)
  }
  for (const { group, log } of instances) {
    for (let ms = 0; (yield* readOffset(world, group, log)) === undefined; ms += POLL_MS) {
      if (ms > HEALING_MS) return world.fail({ invariant: 11, rule: "a group gets no offset", detail: group.name })
      if (world.liveServices.length === 0) yield* world.startService("p1")
      yield* Effect.sleep(POLL_MS)
    }
  }
})

/** The instances were tests, so the operator runs the printed commands that give their groups the translated offsets. */
export const rewindInstances = Effect.fnUntraced(function*(world: World) {
  const statement = (yield* readStatements(world)).find(({ oracles }) => oracles.includes(world.oracles[0]!))
  for (const [kind, { group }] of world.standbyInstances) {
    const command = statement?.flow.failover?.findings.filter(({ subject }) => subject.name === group.name)
      .flatMap(({ remedies }) => remedies).find((remedy) => remedy.command?.includes("--rewind"))?.command
    if (command === undefined) continue
    world.standbyInstances.delete(kind)
    yield* runCommand(world, toCallWords(command, FILE))
  }
})

/**
 * The instances were tests, and the primary fails. After the remedies of the forced report, each group must read on the standby what it
 * had not read on the primary.
 */
export const forceOverInstances = Effect.fnUntraced(function*(world: World) {
  const oracle = world.oracles[0]!
  if (!isMirrored(oracle) || world.unreachable.size > 0) return
  const instances = [...world.standbyInstances.values()]
  for (const { group } of instances) if (!(yield* awaitPass(world, group))) return
  yield* produce(world, oracle, oracle.sources[0]!, { count: 3 })
  if (!(yield* world.until(() => oracle.missing.length === 0, SYNC_TIMEOUT_MS))) return
  world.startOutage(oracle.route.source)
  const { command } = yield* runCommand(world, ["promote", "--force", "--to", oracle.route.target])
  if (command.code !== 0) return
  world.standbyInstances.clear()
  yield* followForcedReport(world, command)
  for (const { group, log } of instances) {
    const source = oracle.sources[0]!
    // Without an offset, the group would start at the end.
    const ahead = toValues(log.slice((yield* readOffset(world, group, log)) ?? log.end))
    const unread = source.slice(yield* readOffset(world, group, source))
    const skipped = oracle.toRecords(unread).filter(({ copies, value }) => copies > 0 && !ahead.has(value))
    if (skipped.length === 0) continue
    const detail = `${group.name}: ${listValues(skipped)}`
    world.fail({ invariant: 1, rule: "a group skips records after the remedies of a forced report", detail })
  }
})

/** Of these findings, only the one about a group with offsets of its own begins with the advice to exclude it. */
const listCalledLocal = ({ flow: { failover } }: Statement): ReadonlyArray<string> =>
  (failover?.findings ?? [])
    .filter(({ code, remedies }) => code === "group-not-ready" && remedies[0]?.text.includes("groups.exclude"))
    .map(({ subject }) => subject.name)

export const judgeInstances = Effect.fnUntraced(function*(world: World, statements: ReadonlyArray<Statement>) {
  for (const statement of statements) {
    for (const { name } of world.groups.filter((group) => listCalledLocal(statement).includes(group.name))) {
      const detail = `${describeVerdict(statement)}: ${name}`
      world.fail({ invariant: 11, rule: "a group that runs at one site is left alone", detail })
    }
  }
  // A promotion hands the groups over, after which the flow back syncs them.
  for (const { group, log, offset } of world.hasMoved ? [] : world.primaryInstances.values()) {
    const found = yield* readOffset(world, group, log)
    if (found === offset) continue
    const detail = `${group.name} in ${log}, from ${offset} to ${found}`
    world.fail({ invariant: 36, rule: "the primary's own instance was moved", detail })
  }
  for (const { group, log, offset, sinceMs } of world.standbyInstances.values()) {
    const found = yield* readOffset(world, group, log)
    if (found !== offset) {
      const detail = `${group.name} in ${log}, from ${offset} to ${found}`
      world.fail({ invariant: 28, rule: "the standby's own instance was moved", detail })
    }
    const ready = statements.find((one) => one.oracles.includes(world.oracles[0]!) && saysReady(one))
    if (ready !== undefined && (yield* Clock.currentTimeMillis) - sinceMs > REPORT_MS) {
      const detail = `${describeVerdict(ready)}: ${group.name}`
      world.fail({ invariant: 28, rule: "ready although a group runs at both sites", detail })
    }
  }
})
