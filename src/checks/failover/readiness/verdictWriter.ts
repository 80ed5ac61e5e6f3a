/**
 * Stores the leader's verdict on whether the flow could fail over: its findings, where the clients belong, and a heartbeat.
 *
 * Writing every check's result would be simpler, but every start and every command reads the whole control topic. So the records
 * are bounded, and only a change of their outline is written at once, such as a new finding. Any other change, such as a count that
 * keeps growing, waits so long that each record averages at most CHARACTERS_PER_SECOND.
 */
import { Clock, Effect } from "effect"
import { pluralize } from "../../../util/plural.ts"
import { listFirst } from "../../../util/text.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import type { ControlLog } from "../../../flow/control/controlLog.ts"
import type { ControlRecord } from "../../../flow/control/recordKind.ts"
import type { ClientLocations } from "../locations.ts"
import { aboutFlow } from "../../../flow/findings/finding.ts"
import { identifyFinding, type ReadinessVerdict, readVerdict } from "./readinessVerdict.ts"
import {
  planLeaderHeartbeat,
  planLocations,
  planVerdict,
  type VerdictFinding
} from "../../../flow/state/storedVerdict.ts"

export const HEARTBEAT_INTERVAL_MS = 20_000
const MAX_FINDINGS_CHARACTERS = 100_000
const MAX_LOCATIONS_CHARACTERS = 1_000_000
const CHARACTERS_PER_SECOND = 20
const MAX_NAMED_SUBJECTS = 10

const measure = (value: unknown): number => JSON.stringify(value).length

/** Shortens too long a list. Each code gets the same share, and one finding summarizes its rest, so the verdict stays the same. */
export const boundFindings = (flow: string, findings: ReadonlyArray<VerdictFinding>): ReadonlyArray<VerdictFinding> => {
  if (measure(findings) <= MAX_FINDINGS_CHARACTERS) return findings
  const byCode = Map.groupBy(findings, ({ code }) => code)
  return [...byCode.values()].flatMap((ofCode) => {
    let left = MAX_FINDINGS_CHARACTERS / byCode.size
    const kept = ofCode.filter((finding) => (left -= measure(finding)) >= 0)
    const rest = ofCode.slice(kept.length)
    if (rest[0] === undefined) return kept
    const subjects = listFirst(rest.map(({ subject }) => subject.name), MAX_NAMED_SUBJECTS)
    const message = `the service has ${pluralize(rest.length, "more finding")} of this kind, about ${subjects}`
    const remedies = [{ text: "While both clusters are up, onceover check lists them all" }]
    return [...kept, { ...rest[0], subject: aboutFlow(flow), message, records: null, remedies }]
  })
}

const boundLocations = (locations: ClientLocations): ClientLocations =>
  measure(locations) <= MAX_LOCATIONS_CHARACTERS ? locations : { topics: [], groups: [] }

/** The outline leaves out messages and counts. */
const outlineFindings = (findings: ReadonlyArray<VerdictFinding>): string =>
  findings.map((one) => `${identifyFinding(one)} ${one.outcome} ${one.foundAtMs}`).sort().join()

/** The outline has only the topics that are not being mirrored, and the groups that have moved. */
const outlineLocations = ({ groups, topics }: ClientLocations): string =>
  JSON.stringify([topics.filter(({ state }) => state !== "mirroring"), groups.filter(({ moved }) => moved)])

/** The leader creates a new writer when it is elected, and after each command. */
export class VerdictWriter {
  readonly #controlLog: Pick<ControlLog, "cached" | "write">
  readonly #flow: string
  readonly #writtenAtMs = new Map<string, number>()
  #heartbeatAtMs: number | null = null
  #wasCurrent = false
  /** The locations are large, so the writer serializes them only when a check has made a new object. */
  #comparedLocations: ClientLocations | null = null

  constructor(controlLog: Pick<ControlLog, "cached" | "write">, flow: string) {
    this.#controlLog = controlLog
    this.#flow = flow
  }

  #selectIfDue(record: readonly [string, string], isUrgent: boolean, atMs: number): ReadonlyArray<ControlRecord> {
    const [key, value] = record
    if (this.#controlLog.cached().get(key) === value) return []
    const earned = (atMs - (this.#writtenAtMs.get(key) ?? -Infinity)) / 1_000 * CHARACTERS_PER_SECOND
    return isUrgent || earned >= value.length ? [record] : []
  }

  #planFindings(verdict: ReadinessVerdict, stored: ReadinessVerdict, atMs: number): ReadonlyArray<ControlRecord> {
    const findings = boundFindings(this.#flow, verdict.findings)
    const isUrgent = outlineFindings(findings) !== outlineFindings(stored.findings)
    return this.#selectIfDue(planVerdict(findings), isUrgent, atMs)
  }

  #planLocations(verdict: ReadinessVerdict, stored: ReadinessVerdict, atMs: number): ReadonlyArray<ControlRecord> {
    if (verdict.locations === this.#comparedLocations) return []
    const locations = boundLocations(verdict.locations)
    const isUrgent = outlineLocations(locations) !== outlineLocations(stored.locations)
    return this.#selectIfDue(planLocations(locations), isUrgent, atMs)
  }

  /** Writes what is due. Without a verdict, the heartbeat only shows that the leader is working on one. */
  readonly store = Effect.fnUntraced(
    { self: this },
    function*(this: VerdictWriter, verdict: ReadinessVerdict | null, hasUnreportedGroups: boolean = false) {
      const now = yield* nowMs
      const stored = readVerdict(this.#controlLog.cached())
      const isCurrent = verdict !== null
      const changes = isCurrent
        ? [...this.#planFindings(verdict, stored, now), ...this.#planLocations(verdict, stored, now)]
        : []
      this.#heartbeatAtMs ??= now
      if (changes.length > 0 || isCurrent !== this.#wasCurrent || now - this.#heartbeatAtMs >= HEARTBEAT_INTERVAL_MS) {
        const { checkedAtMs, groupsSyncedAtMs } = verdict ?? stored
        const heartbeat = {
          atMs: yield* Clock.currentTimeMillis,
          isCurrent,
          checkedAtMs,
          groupsSyncedAtMs,
          ...hasUnreportedGroups && { hasUnreportedGroups }
        }
        yield* this.#controlLog.write([...changes, planLeaderHeartbeat(heartbeat)])
        for (const [key] of changes) this.#writtenAtMs.set(key, now)
        this.#heartbeatAtMs = now
        this.#wasCurrent = isCurrent
      }
      this.#comparedLocations = verdict?.locations ?? null
    }
  )
}
