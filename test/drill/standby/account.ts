/**
 * Invariant 15: every offset is accounted for. The oracle compares the two logs itself, and each record that the standby lacks must
 * be covered by what the operator was told. A history without any incident must not make the flow "not ready" for long.
 */
import type { FindingCode } from "../../../src/catalog/catalog.ts"
import type { Invocation } from "../invocation.ts"
import type { Oracle, Written } from "../oracle/oracle.ts"
import { listComparisonCodes, predictOutlook } from "../oracle/promotion.ts"
import { listValues } from "../oracle/violation.ts"
import type { Step } from "../steps.ts"
import { type Log, toValues } from "../view.ts"
import type { World } from "../world.ts"
import { isContinuous, listPassedLosses } from "./gaps.ts"
import { listSyncedGroups } from "./rereads.ts"
import { describeVerdict, nameDirection, type Statement } from "./status.ts"

/** How long the service may take to notice an absence, and to pass that on to every process. */
const NOTICE_MS = 120_000
/** The same for `secondsAtRisk`, which each process polls itself. */
const POLL_MS = 30_000
const MAX_UNREADY_MS = 60_000

type Reason = "waiting" | "left out" | "deleted on the target" | "deleted on the source" | "passed by a group"

export interface Absence {
  readonly reason: Reason
  readonly record: Written
}

/** The findings that cover an absence. A ready flow has none that stops a failover, so only the others can excuse it. */
const COVERED_BY: Readonly<Record<Reason, ReadonlyArray<FindingCode>>> = {
  "waiting": ["source-topic-hidden", "records-past-cut"],
  "left out": ["records-left-out"],
  "deleted on the target": ["copies-deleted"],
  "deleted on the source": ["source-gap", "source-gap-passed"],
  "passed by a group": []
}

/** A reader of the source does not see the records behind an open transaction, but they have been acknowledged. */
const listOnSource = (oracle: Oracle, log: Log): ReadonlyArray<Written> => [
  ...oracle.toRecords(log.slice()),
  ...oracle.written.values().filter((record) => record.log === log && record.offset >= log.next)
]

const listAbsentFrom = (oracle: Oracle, log: Log): ReadonlyArray<Absence> => {
  const target = oracle.targets[log.partition]
  // An open transaction hides copies from the oracle.
  if (target !== undefined && target.next < target.end) return []
  const [present, deleted] = [toValues(target?.slice() ?? []), toValues(target?.entries ?? [])]
  const records = listOnSource(oracle, log)
  const lastCopied = records.findLast(({ copies }) => copies > 0)?.offset ?? -1
  const explain = (record: Written): Reason | null => {
    if (deleted.has(record.value)) return oracle.hasShortRetention ? null : "deleted on the target"
    if (record.copies > 0) return null
    if (oracle.isOwed(record)) return "waiting"
    return oracle.isLeftOut(record) && !record.mayPrecedeStart && record.offset < lastCopied ? "left out" : null
  }
  // While the target was the primary, its clients may have deleted what they pleased.
  return records.filter((record) => record.route === oracle.route && record.log === log && !present.has(record.value))
    .flatMap((record) => {
      const reason = explain(record)
      return reason === null ? [] : [{ reason, record }]
    })
}

/**
 * The unread records that a group would skip if it started on the target now. A replay or a deletion excuses none. Only a dead-letter
 * record that was replayed has no place among the source's offsets.
 */
const listPassed = (world: World, oracle: Oracle): ReadonlyArray<Absence> =>
  listSyncedGroups(world, oracle)
    .flatMap((group) =>
      predictOutlook(oracle, group).skipped.filter(({ value }) => oracle.readers.get(group)!.needs(value))
    )
    .filter((record) => !oracle.mayBeLate(record))
    .map((record) => ({ reason: "passed by a group", record }))

/** The records that a deleted topic lacks have their own invariants. */
export const listAbsences = (world: World, oracle: Oracle): ReadonlyArray<Absence> => {
  const isActive = (oracle.is("mirroring") || oracle.is("paused")) && !oracle.isReversing && oracle.isStarted
  if (!isActive) return []
  if (oracle.had("target-deleted", "source-deleted")) return listPassed(world, oracle)
  const lost = isContinuous(oracle) && oracle.isExactlyOnce ? listPassedLosses(oracle) : []
  return [
    ...oracle.sources.flatMap((log) => listAbsentFrom(oracle, log)),
    ...lost.map((record) => ({ reason: "deleted on the source" as const, record })),
    ...listPassed(world, oracle)
  ]
}

export const nameAbsence = ({ reason, record }: Absence): string => `${reason} ${record.value}`

/** The service reads no mirrored records, so the manual leaves these cases to `promote`. */
const needsComparison = (world: World, oracle: Oracle, { reason, record }: Absence): boolean => {
  const isMapExact = oracle.isExactlyOnce && Object.keys(world.setup.budgets ?? {}).length === 0
  if (reason === "deleted on the target") return !isMapExact || oracle.had("replay")
  // Only a process whose file has the dead-letter topic reads it.
  return reason === "left out" && record.isPoison && world.standby.hasMixedFiles
}

const failFor = (world: World, absences: ReadonlyArray<Absence>, who: string, detail: string): void => {
  for (const [reason, own] of Map.groupBy(absences, (absence) => absence.reason)) {
    const records = listValues(own.map(({ record }) => record))
    world.fail({ invariant: 15, rule: `${who} records are ${reason}`, detail: `${detail}: ${records}` })
  }
}

/** `statement` says ready. */
export const judgeAccount = (world: World, statement: Statement, nowMs: number): void => {
  const { failover, name, secondsAtRisk } = statement.flow
  const isOlder = (ms: number) => (one: Absence) => nowMs - world.standby.absences.sinceMs(nameAbsence(one)) > ms
  for (const oracle of world.oracles.filter(({ route }) => nameDirection(route) === name)) {
    const absences = listAbsences(world, oracle).filter((one) => !needsComparison(world, oracle, one))
    const codes = failover!.findings.filter(({ subject }) => subject.name === oracle.route.topic).map(({ code }) =>
      code
    )
    const untold = absences.filter(isOlder(NOTICE_MS))
      .filter(({ reason }) => !COVERED_BY[reason].some((code) => codes.includes(code)))
    failFor(world, untold, "ready without a finding, although", describeVerdict(statement))
    // Only the check notices that the source hides a topic.
    if (secondsAtRisk !== 0 || world.denied.size > 0) continue
    const waiting = absences.filter(({ reason }) => reason === "waiting").filter(isOlder(POLL_MS))
    failFor(world, waiting, "nothing is at risk, although", describeVerdict(statement))
  }
}

/** Call it before a planned `promote`, and call the result when that has ended. Invariant 7 judges the groups. */
export const expectAccount = (world: World, command: Invocation): () => void => {
  const before = world.oracles.map((oracle) => ({ oracle, absences: listAbsences(world, oracle) }))
  return () => {
    if (command.code !== 0 || command.has("--group") || command.has("--dry-run")) return
    for (const { absences, oracle } of before.filter(({ oracle }) => command.lists(oracle.route))) {
      const { route, sources, targets } = oracle
      const present = toValues(targets.flatMap((log) => log.slice()))
      const isAbsent = ({ reason, record }: Absence): boolean =>
        reason !== "passed by a group" && !present.has(record.value) &&
        (reason !== "waiting" || oracle.isOwed(record)) &&
        (reason === "deleted on the source" || sources.some((log) => toValues(log.slice()).has(record.value)))
      const untold = absences.filter(isAbsent)
        .filter(({ reason }) =>
          !command.names(route, route.topic, ...listComparisonCodes(oracle, command), ...COVERED_BY[reason])
        )
      failFor(world, untold, "promote exited with 0, although", `${command}`)
    }
  }
}

const ORDINARY_STEPS: ReadonlySet<Step["do"]> = new Set([
  "configure",
  "consume",
  "endTransactions",
  "expire",
  "fill",
  "flood",
  "heal",
  "kill",
  "launch",
  "produce",
  "replaceBroker",
  "start",
  "stop",
  "verify",
  "wait",
  "watch"
])

export const isOrdinary = (step: Step): boolean =>
  ORDINARY_STEPS.has(step.do) && !("transaction" in step && step.transaction === "open")

/** Without this, a service that is never ready would satisfy the rules above. */
export const judgeHealthyHistory = (world: World, statements: ReadonlyArray<Statement>, nowMs: number): void => {
  const { isOrdinary, unready } = world.standby
  const isHealthy = isOrdinary && world.setup.layout === "one-flow" &&
    world.oracles.every(({ incidents, isExactlyOnce }) =>
      isExactlyOnce && incidents.isSubsetOf(new Set(["target-expired"]))
    )
  const notReady = statements.filter(({ flow }) => isHealthy && flow.failover?.ready === false)
  // The file may leave the producers' grants to their owners, who make them when the status asks for that.
  const lacksGrants = notReady.some(({ flow }) => flow.failover?.findings.some(({ code }) => code === "access-lost"))
  if (lacksGrants) world.site.access.grantUncopied()
  unready.update(notReady.map(({ process }) => process), nowMs)
  for (const statement of notReady.filter(({ process }) => nowMs - unready.sinceMs(process) > MAX_UNREADY_MS)) {
    world.fail({ invariant: 15, rule: "a healthy flow is not ready", detail: describeVerdict(statement) })
  }
}
