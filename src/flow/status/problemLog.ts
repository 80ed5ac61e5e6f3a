/** Keeps the log short: one line when a cause starts and one when it ends, however many topics or groups it affects. */
import type { Log, LogEvent } from "../../util/log.ts"
import type { ConditionLevel } from "../../util/logOnChange.ts"
import { pluralize } from "../../util/plural.ts"
import { formatSpan, listFirst } from "../../util/text.ts"
import { findDefinition } from "../../catalog/catalog.ts"
import { describeForLog, type Finding, nameSubject } from "../findings/finding.ts"
import type { ProblemOwner } from "./problems.ts"
import { groupBy } from "../../util/groupBy.ts"

/** A finding in this process's store. */
export interface DatedFinding extends Finding {
  readonly owner: ProblemOwner
  /** When its owner first reported it. */
  readonly sinceMs: number
  /** The same on the monotonic clock, for grace periods. */
  readonly monotonicSinceMs: number
}

/** More causes of one kind than this share a line if they start or end together. */
const MAX_LINES = 5

/** The address is left out, because in an outage each attempt may fail at another broker. */
const identifyKind = ({ cause = {}, code, severity }: Finding): string =>
  JSON.stringify([code, severity === "note", { ...cause, broker: cause.broker !== undefined }])

const identifyCause = (problem: Finding): string => {
  const isTyped = Object.keys(problem.cause ?? {}).length > 0
  return identifyKind(problem) + (problem.id ?? (isTyped ? "" : problem.message))
}

const listSubjects = (problems: ReadonlyArray<Finding>): ReadonlyArray<string> => [
  ...new Set(problems.flatMap((problem) => nameSubject(problem) ?? []))
]

/** "orders-0", or "20 partitions (a-0, a-1, a-2 and 17 more)" */
const describeSubjects = ({ partition, subject }: Finding, names: ReadonlyArray<string>): string => {
  const noun = partition === undefined ? subject.kind : "partition"
  return names.length === 1
    ? names.join()
    : `${pluralize(names.length.toLocaleString("en-US"), noun)} (${listFirst(names)})`
}

interface LoggedCause {
  readonly first: DatedFinding
  readonly level: ConditionLevel
  /** As of the last update. */
  problems: ReadonlyArray<DatedFinding>
  /** The most subjects that it has affected at one time. */
  subjects: ReadonlyArray<string>
}

/** Returns the causes of each line. The changes of an ACL dry run never share one, because the operator has asked for that list. */
const shareLines = (causes: ReadonlyArray<LoggedCause>): ReadonlyArray<ReadonlyArray<LoggedCause>> =>
  groupBy(causes, ({ first }) => first.code === "acl-dry-run" ? first : identifyKind(first))
    .flatMap((ofKind) => ofKind.length > MAX_LINES ? [ofKind] : ofKind.map((cause) => [cause]))

const describeStart = (first: DatedFinding, problems: ReadonlyArray<Finding>): string => {
  const names = listSubjects(problems)
  const others = names.length > 1
    ? `. This affects ${describeSubjects(first, names)}`
    : problems.length > 1
    ? ` (and ${problems.length - 1} more like it, which /status lists)`
    : ""
  const message = (first.owner.describeStart?.(first) ?? first.message) + others
  return describeForLog({ message, remedies: first.remedies })
}

const describeEnd = (first: DatedFinding, names: ReadonlyArray<string>, nowMs: number): string => {
  const { code, monotonicSinceMs, owner } = first
  const subjects = names.length === 0 ? "" : describeSubjects(first, names)
  if (owner.describeEnd !== undefined) return owner.describeEnd(subjects, names.length, first)
  const reporter = owner.isTask === true ? `the task "${owner.name}"` : owner.name
  const what = findDefinition(code)?.groupedBy === "reporter" ? `that ${reporter} reported` : code
  const span = formatSpan((nowMs - monotonicSinceMs) / 1000)
  return `the problem ${what} has ended after ${span}${subjects === "" ? "" : `, for ${subjects}`}`
}

const chooseLevel = (owner: ProblemOwner, problem: Finding): ConditionLevel | null =>
  owner.chooseLevel === undefined ? problem.severity === "note" ? "info" : "warn" : owner.chooseLevel(problem)

/** The causes that the log has announced for one owner. */
export class CauseLog {
  readonly #logged = new Map<string, LoggedCause>()

  /** Takes all current problems, and a monotonic time. Returns whether a cause is still in its quiet period. */
  update(owner: ProblemOwner, problems: ReadonlyArray<DatedFinding>, nowMs: number, log: Log): boolean {
    const current = Map.groupBy(problems.filter((one) => chooseLevel(owner, one) !== null), identifyCause)
    const started: Array<LoggedCause> = []
    let isWaiting = false
    for (const [key, ofCause] of current) {
      const [known, subjects] = [this.#logged.get(key), listSubjects(ofCause)]
      const first = ofCause.find(({ monotonicSinceMs }) => nowMs - monotonicSinceMs >= (owner.quietMs ?? 0))
      if (known !== undefined) {
        known.problems = ofCause
        if (subjects.length > known.subjects.length) known.subjects = subjects
      } else if (first === undefined) isWaiting = true
      else {
        const cause = { first, level: chooseLevel(owner, first) ?? "warn", problems: ofCause, subjects }
        this.#logged.set(key, cause)
        started.push(cause)
      }
    }
    this.#logEnds(current, nowMs, log)
    this.#logStarts(started, log)
    return isWaiting
  }

  #logStarts(started: ReadonlyArray<LoggedCause>, log: Log): void {
    if (started.length === 0) return
    // Two parts of an owner may report the same problem, one with its cause and one without.
    const isNew = new Set(started)
    const describe = ({ first }: LoggedCause): string => `${nameSubject(first)} ${first.message}`
    const known = new Set(this.#logged.values().filter((cause) => !isNew.has(cause)).map(describe))
    const distinct = new Map(started.map((cause) => [describe(cause), cause]))
    for (const [cause, ...others] of shareLines([...distinct.values()].filter((one) => !known.has(describe(one))))) {
      if (cause === undefined) continue
      log(cause.level, describeStart(cause.first, [cause, ...others].flatMap((one) => one.problems)))
    }
  }

  #logEnds(current: ReadonlyMap<string, ReadonlyArray<DatedFinding>>, nowMs: number, log: Log): void {
    const gone = [...this.#logged].filter(([key]) => !current.has(key))
    if (gone.length === 0) return
    for (const [key] of gone) this.#logged.delete(key)
    const identify = (one: Finding): string => [one.code, one.severity, nameSubject(one) ?? one.id].join()
    const remaining = new Set([...current.values()].flat().map(identify))
    // A subject that has the same problem for another cause has not recovered.
    const ended = gone.map(([, cause]) => cause).filter(({ level, problems }) =>
      level !== "info" && !problems.some((one) => remaining.has(identify(one)))
    )
    const lines = shareLines(ended).flatMap(([cause, ...others]) =>
      cause === undefined
        ? []
        : describeEnd(cause.first, [...new Set([cause, ...others].flatMap((one) => one.subjects))], nowMs)
    )
    for (const line of new Set(lines)) log("info", line)
  }

  forget(): void {
    this.#logged.clear()
  }
}

interface EventLine extends LogEvent {
  readonly level: ConditionLevel
  readonly message: string
}

/** Events of one kind that follow the first within this time are one burst. */
const BURST_MS = 10_000

/** Logs the first events of a burst, and then one line for the rest. */
export class EventLog {
  readonly #bursts = new Map<string, { readonly sinceMs: number; readonly events: Array<EventLine> }>()

  add(event: EventLine, nowMs: number, log: Log): void {
    const burst = this.#bursts.getOrInsertComputed(event.kind, () => ({ sinceMs: nowMs, events: [] }))
    log(burst.events.push(event) <= MAX_LINES ? event.level : "debug", event.message)
  }

  flush(nowMs: number, log: Log): void {
    for (const [kind, { events, sinceMs }] of this.#bursts) {
      if (nowMs - sinceMs < BURST_MS) continue
      this.#bursts.delete(kind)
      const rest = events.slice(MAX_LINES)
      if (rest[0] === undefined) continue
      const names = listFirst([...new Set(rest.map(({ subject }) => subject))])
      const times = pluralize(rest.length.toLocaleString("en-US"), "more time")
      log(rest[0].level, `${kind} ${times} (${names}); log.level debug lists each`)
    }
  }
}
