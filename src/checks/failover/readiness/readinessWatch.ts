/**
 * Keeps a process's readiness to fail over current. The leader checks the clusters and stores its verdict, and the other processes
 * show the stored one. Checking, storing and showing are separate loops, so that a request that hangs cannot keep "ready" on display.
 */
import { Clock, Effect } from "effect"
import type { ResolvedFlow } from "../../../config/types.ts"
import type { FailoverStatus } from "../../../metrics/failoverStatus.ts"
import { Signal } from "../../../util/signal.ts"
import { nowMs } from "../../../kafka/wire/retry.ts"
import type { CommandFollower } from "../../../flow/commands/follower.ts"
import { type PolledControlLog, PROBE } from "../../../flow/control/controlLog.ts"
import type { Leadership } from "../../../flow/control/leader.ts"
import { listTruncations } from "../../../integrity/differences/onlyCopies.ts"
import { isDamage } from "../../../integrity/replay/replaceCopy.ts"
import { judgeForFlow } from "../readiness.ts"
import type { Finding } from "../../../flow/findings/finding.ts"
import {
  findStalls,
  findUnknownLag,
  hasFirstResults,
  recallStalls,
  reportMissingLeader,
  reportUnprotected,
  reportUnusableControlTopic,
  type ServiceView
} from "./serviceFindings.ts"
import {
  applyCheck,
  type CheckResult,
  identifyFinding,
  type ReadinessVerdict,
  readVerdict,
  recallFindings,
  toFailoverStatus
} from "./readinessVerdict.ts"
import { DeletionDigest } from "./deletionDigest.ts"
import { HEARTBEAT_INTERVAL_MS, VerdictWriter } from "./verdictWriter.ts"
import { findOutageStart, OutageSymptoms } from "./outageSymptoms.ts"
import { TOPIC_REFRESH } from "../../../topics/flowTopics.ts"
import { readStoredVerdict } from "../../../flow/state/storedVerdict.ts"
import { rest } from "../../../util/pace.ts"
import { readIdentities } from "../../../flow/state/identities.ts"

/** The first check, also after a command, waits for the sync tasks, whose pending work would be findings. */
const FIRST_DELAY_MS = 10_000
/** A stray write is reported within a minute, even if one check just misses it. */
const INTERVAL_MS = 30_000
/** The flow has started a new topic, or dropped a deleted one, after about this time. */
const RECHECK_DELAY_MS = 5_000
const MAX_CHECKS = 3
const TICK_MS = 2_000
const MAX_HEARTBEAT_AGE_MS = 2.5 * HEARTBEAT_INTERVAL_MS
/** How long the control topic may go unread, or a write to it unacknowledged. */
const CONTROL_TIMEOUT_MS = 20_000
/** A command waits until every process has written its confirmation, so every process tests that it can write. */
const PROBE_INTERVAL_MS = 300_000

export interface ReadinessParts extends ServiceView {
  readonly controlLog: PolledControlLog
  readonly follower: Pick<CommandFollower, "commanded">
  readonly leadership: Leadership
  readonly check: Effect.Effect<CheckResult>
  /** Whether a broker of either cluster is known not to respond. */
  readonly hasOutage: (wallMs: number) => boolean
  readonly publish: (status: FailoverStatus | null) => void
}

/** The stored verdict, for a process that cannot vouch for it. */
const recallVerdict = (controlLog: PolledControlLog): ReadinessVerdict => {
  const stored = readVerdict(controlLog.cached())
  return { ...stored, findings: recallFindings(stored) }
}

const addFindings = (flow: ResolvedFlow, verdict: ReadinessVerdict, findings: ReadonlyArray<Finding>) => ({
  ...verdict,
  findings: [...judgeForFlow(flow, findings), ...verdict.findings]
})

/** Returns a function whose result for a source topic changes when the flow finds it deleted, recreated or truncated. */
const readSourceHistory = ({ controlLog, state }: ReadinessParts): (topic: string) => string => {
  const [records, present] = [controlLog.cached(), new Set(state.topicStates.keys())]
  const identities = readIdentities(records)
  const truncations = Map.groupBy(listTruncations(records), ({ topic }) => topic)
  return (topic) =>
    JSON.stringify([
      present.has(topic),
      [...identities.get(topic)?.keys() ?? []],
      truncations.get(topic)?.map(({ foundAtMs }) => foundAtMs)
    ])
}

/** A check may have advised deleting a copy that has since become the only one. The next check gives new remedies. */
const withdrawRemedies = (
  parts: ReadinessParts,
  verdict: ReadinessVerdict,
  atCheck: (topic: string) => string
): ReadinessVerdict => {
  if (!verdict.findings.some(isDamage)) return verdict
  const now = readSourceHistory(parts)
  // Only the topic refresh would notice that the source has lost a topic.
  const isUnknown = parts.state.problems.listOf(TOPIC_REFRESH).length > 0
  const mayHaveChanged = (topic: string): boolean => isUnknown || now(topic) !== atCheck(topic)
  const findings = verdict.findings.map((one) =>
    isDamage(one) && mayHaveChanged(one.subject.name) ? { ...one, remedies: [] } : one
  )
  return { ...verdict, findings }
}

/**
 * A check reads the clusters piece by piece while topics and groups come and go, so it may see a state that never existed or is
 * about to pass. A check with a new finding is therefore repeated, until one has no new finding or the attempts are used up.
 */
export const confirmFindings = Effect.fnUntraced(function*(
  check: Effect.Effect<CheckResult>,
  known: CheckResult["findings"],
  hasOutage: (wallMs: number) => boolean
) {
  const seen = new Set(known.map(identifyFinding))
  for (let attempt = 1;; attempt++) {
    const result = yield* check
    const added = result.findings.filter((one) => one.severity !== "note" && !seen.has(identifyFinding(one)))
    if (added.length === 0 || attempt === MAX_CHECKS || hasOutage(yield* Clock.currentTimeMillis)) return result
    for (const finding of added) seen.add(identifyFinding(finding))
    yield* Effect.sleep(RECHECK_DELAY_MS)
  }
})

/** Serves from the start or a command until the next command, which outdates every result. Its times are monotonic. */
class ReadinessWatch {
  readonly #parts: ReadinessParts
  /** The leader's verdict. It is shown only once it is stored, so that `promote --force` knows what the operator has seen. */
  #own: ReadinessVerdict | null = null
  #storingSinceMs: number | null = null
  #storeFailure: string | null = null
  /** The last heartbeat, and when this process first saw it. One that was there at the beginning has an unknown age. */
  #heartbeat: { readonly atMs: number | undefined; readonly seenAtMs: number; readonly isCurrent: boolean } | null =
    null
  #previousReadAtMs = -Infinity

  constructor(parts: ReadinessParts) {
    this.#parts = parts
  }

  readonly #store = Effect.fnUntraced(
    { self: this },
    function*(this: ReadinessWatch, writer: VerdictWriter, verdict: ReadinessVerdict | null) {
      this.#storingSinceMs = yield* nowMs
      const result = yield* Effect.result(writer.store(verdict, this.#parts.state.hasUnreportedGroups))
      this.#storeFailure = result._tag === "Failure" ? result.failure.message : null
      this.#storingSinceMs = null
      this.#own = verdict
      yield* this.#show
    }
  )

  get #lead(): Effect.Effect<never> {
    const { check, controlLog, flow, hasOutage, state } = this.#parts
    const writer = new VerdictWriter(controlLog, flow.name)
    const symptoms = new OutageSymptoms(readVerdict(controlLog.cached()).findings)
    const hasChecked = new Signal()
    let checked: ReadinessVerdict | null = null
    let history = readSourceHistory(this.#parts)
    let isWarm = false

    const previous = (): ReadinessVerdict => checked ?? readVerdict(controlLog.cached())
    const confirmed = Effect.suspend(() => {
      const before = readSourceHistory(this.#parts)
      return Effect.map(confirmFindings(check, previous().findings, hasOutage), (result) => ({ before, result }))
    })
    const runCheck = Effect.zipWith(confirmed, Clock.currentTimeMillis, ({ before, result }, atMs) => {
      history = before
      checked = applyCheck(previous(), result, hasOutage(atMs))
      hasChecked.notify()
    })
    const judge = Effect.map(Clock.currentTimeMillis, (atMs): ReadinessVerdict | null => {
      const stored = readVerdict(controlLog.cached())
      const stalls = findStalls(this.#parts, atMs)
      const earlierStalls = recallStalls(state, stored, stalls)
      // Once the source is back, a transaction may have been open throughout the outage.
      const isBlind = findUnknownLag(state, atMs).length > 0
      isWarm = !isBlind && (isWarm || (checked !== null && hasFirstResults(state, stalls)))
      const isStopped = [...judgeForFlow(flow, stalls), ...earlierStalls, ...checked?.findings ?? []]
        .some(({ outcome }) => outcome === "stops")
      if (!isWarm && !isStopped) return null
      // Once every topic is promoted, a pass of group sync succeeds without syncing anything.
      const syncedAtMs = state.isPromoted ? null : state.taskAges.groupsSyncedAtMs
      const current = checked === null ? recallVerdict(controlLog) : withdrawRemedies(this.#parts, checked, history)
      const { findings, ...rest } = addFindings(flow, current, stalls)
      // A pass that only writes checkpoints succeeds too.
      const groupsSyncedAtMs = flow.offsets.syncGroups ? syncedAtMs ?? stored.groupsSyncedAtMs : null
      const marked = symptoms.mark([...earlierStalls, ...findings], findOutageStart(state, atMs), atMs)
      return { ...rest, findings: marked, groupsSyncedAtMs }
    })
    const checks = runCheck.pipe(
      Effect.andThen(rest(INTERVAL_MS)),
      Effect.forever,
      Effect.delay(FIRST_DELAY_MS)
    )
    return Effect.suspend(() => Effect.raceFirst(hasChecked.next, rest(TICK_MS))).pipe(
      Effect.andThen(judge),
      Effect.flatMap((verdict) => this.#store(writer, verdict)),
      Effect.forever,
      Effect.raceFirst(checks),
      Effect.ensuring(Effect.sync(() => {
        this.#own = null
        this.#storingSinceMs = null
        this.#storeFailure = null
        this.#heartbeat = null
      }))
    )
  }

  /** Another process's verdict. Null while that is unknown. */
  #follow(monotonicMs: number, wallMs: number): ReadinessVerdict | null {
    const { controlLog, flow } = this.#parts
    const { atMs, isCurrent = false } = readStoredVerdict(controlLog.cached()).findHeartbeat() ?? {}
    this.#heartbeat ??= { atMs, seenAtMs: monotonicMs, isCurrent: false }
    if (atMs !== this.#heartbeat.atMs) {
      // It was written at any time since the previous read, which is long ago if this process was cut off or frozen.
      const unseenMs = Math.min(Math.max(0, wallMs - (atMs ?? wallMs)), monotonicMs - this.#previousReadAtMs)
      this.#heartbeat = { atMs, seenAtMs: monotonicMs - unseenMs, isCurrent }
    }
    this.#previousReadAtMs = controlLog.readAtMs()
    const ageMs = monotonicMs - this.#heartbeat.seenAtMs
    if (ageMs <= MAX_HEARTBEAT_AGE_MS) return this.#heartbeat.isCurrent ? readVerdict(controlLog.cached()) : null
    return addFindings(flow, recallVerdict(controlLog), [reportMissingLeader(flow, atMs ?? wallMs - ageMs)])
  }

  #findControlProblem(monotonicMs: number): string | null {
    const { controlLog, flow } = this.#parts
    const waitedMs = monotonicMs - Math.min(controlLog.readAtMs(), this.#storingSinceMs ?? Infinity)
    const silence = `"${flow.target}" has not served the flow's control topic for over ${CONTROL_TIMEOUT_MS / 1000} s`
    return controlLog.problem() ?? this.#storeFailure ?? (waitedMs > CONTROL_TIMEOUT_MS ? silence : null)
  }

  /** Once every topic is promoted and the source is down, the findings about moving the clients no longer matter. */
  #describeUnprotected(wallMs: number): ReadinessVerdict {
    const { controlLog, file, flow, state } = this.#parts
    const stored = readVerdict(controlLog.cached())
    const topics = [...state.topicStates.keys()].sort()
      .map((topic) => ({ topic, state: "promoted", moved: true, readers: [] } as const))
    const groups = stored.locations.groups.map((group) => ({ ...group, moved: true }))
    const findings = judgeForFlow(flow, [reportUnprotected(file, flow, controlLog.cached())])
    return { ...stored, checkedAtMs: wallMs, findings, locations: { topics, groups } }
  }

  get #show(): Effect.Effect<void> {
    const { controlLog, flow, leadership, publish, state } = this.#parts
    return Effect.zipWith(nowMs, Clock.currentTimeMillis, (monotonicMs, wallMs) => {
      const ofLeader = leadership.leads() ? this.#own : this.#follow(monotonicMs, wallMs)
      const known = state.isUnprotected(wallMs) ? this.#describeUnprotected(wallMs) : ofLeader
      const problem = this.#findControlProblem(monotonicMs)
      const verdict = problem === null
        ? known
        : addFindings(flow, known ?? recallVerdict(controlLog), [reportUnusableControlTopic(flow, problem)])
      publish(verdict && toFailoverStatus(verdict, wallMs))
    })
  }

  get run(): Effect.Effect<never> {
    const { leadership, publish } = this.#parts
    return Effect.forever(Effect.andThen(this.#show, rest(TICK_MS))).pipe(
      Effect.raceFirst(leadership.whileLeading(Effect.suspend(() => this.#lead))),
      Effect.ensuring(Effect.sync(() => publish(null)))
    )
  }
}

export const runReadinessWatch = (parts: ReadinessParts): Effect.Effect<never> => {
  const { controlLog, follower, leadership } = parts
  const probes = Effect.suspend(() => Effect.ignore(controlLog.write(leadership.leads() ? [] : [PROBE]))).pipe(
    Effect.delay(FIRST_DELAY_MS / 2),
    Effect.andThen(Effect.sleep(PROBE_INTERVAL_MS)),
    Effect.forever
  )
  const deletions = new DeletionDigest(parts.file, parts.flow.name)
  const check = Effect.map(parts.check, (result) => deletions.apply(result))
  const untilCommand = Effect.suspend(() =>
    Effect.raceFirst(new ReadinessWatch({ ...parts, check }).run, follower.commanded.next)
  )
  return Effect.raceFirst(Effect.forever(untilCommand), probes)
}
