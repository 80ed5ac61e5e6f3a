/**
 * The stages of `promote --wait` that run while the source's clients do. They keep comparing, so that little is left once the
 * clients have stopped. The planned promotion then runs its checks.
 *
 * It may not reuse the configs or group offsets that were read here, because a change in between would go unnoticed. It
 * keeps what only new records can change (session/keptReads.ts), and the results for idle partitions (verify/incremental.ts).
 *
 * At 5,000 partitions, the remaining downtime is spread over many requests. Each of these changes saves less than a tenth of it: a
 * larger heap for V8's new objects, sending independent reads concurrently, and leaving out the scan for aborted records.
 */
import { Deferred, Effect, FiberSet } from "effect"
import { CATALOG } from "../../catalog/catalog.ts"
import { findActiveClients, findActiveGroups } from "../../checks/failover/activity.ts"
import { listStayingTopics, movesAnything, readSnapshot } from "../../checks/failover/snapshot.ts"
import { listFirst } from "../../util/text.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { drainUntil } from "./catchUp.ts"
import { findUnjoined, listWatchedGroups, QUIET_MS, readActivity } from "./clients.ts"
import type { Promotion, PromotionState, Stage } from "./promotion.ts"
import { poll } from "../../kafka/wire/poll.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { requireKnown } from "../../flow/findings/observed.ts"
import { mustStop } from "../../flow/findings/policy.ts"
import { forecastFindings } from "../../checks/failover/forecast.ts"
import type { ListedGroup } from "../../checks/failover/groupInventory.ts"
import { inStep } from "../progress.ts"
import { readOffsetMap } from "../session/read/mirroredTopics.ts"
import { policyOf } from "../runner.ts"
import { identifyFinding } from "../../checks/failover/readiness/readinessVerdict.ts"
import { scanForShareGroups } from "./readers.ts"
import { listAbortedFindings } from "./summary.ts"
import { blameShortWait, SILENCE_MS } from "./unjoinedGroups.ts"

const POLL_MS = 500
/** After this many polls that have found new records, a longer pause than any before is likely to be the producers' stop. */
const STEADY_POLLS = 3
const COMPARE_EVERY_MS = 10_000
const FORECAST_EVERY_MS = 30_000

/** Longer than the default of auto.commit.interval.ms. */
const COMMIT_PERIOD = "6 seconds"

const listCommitting = Effect.fnUntraced(function*(promotion: Promotion, before: ReadonlyArray<ListedGroup>) {
  const { activity } = yield* Effect.delay(readActivity(promotion), COMMIT_PERIOD)
  return findActiveGroups(promotion.flow.source, before, activity.groups).map(({ subject }) => subject.name)
}, inStep("checking which groups commit"))

const forecast = Effect.fnUntraced(function*(promotion: Promotion, { topics }: PromotionState) {
  const snapshot = yield* readSnapshot(promotion.session.reader, topics.scope)
  // The promotion fails without the groups, whatever `failover.strict` is.
  const { groups } = yield* requireKnown(snapshot.groups)
  const scanned = yield* scanForShareGroups(promotion, snapshot)
  const stalls = listAbortedFindings(promotion, scanned).filter((one) => mustStop(policyOf(promotion), [one]))
  const ofGroups = forecastFindings(snapshot, [], stalls).lasting.filter(({ subject }) => subject.kind === "group")
  const committing = mustStop(policyOf(promotion), ofGroups) ? yield* listCommitting(promotion, groups) : []
  return forecastFindings(snapshot, committing, stalls)
})

/** Warns once of each finding that would stop the promotion. `warned` has the earlier ones. */
export const warnOfRefusals = (promotion: Promotion, warned: Set<string>, findings: ReadonlyArray<Finding>): void => {
  for (const finding of findings) {
    const { code, message, remedies } = finding
    if (warned.has(identifyFinding(finding)) || !mustStop(policyOf(promotion), [finding])) continue
    warned.add(identifyFinding(finding))
    promotion.onWarning(
      `[${code}] ${message}. If that still holds when the clients have stopped, promote refuses`,
      remedies,
      finding.severity
    )
  }
}

const isToleratedSkip = ({ code }: Finding): boolean =>
  CATALOG[code].clearedBy === "reading" && CATALOG[code].severity === "warning"

/** Warns once of each group that would skip records without stopping the promotion, while the group can still read them. */
const warnOfSkips = ({ onWarning }: Promotion, warned: Set<string>, findings: ReadonlyArray<Finding>): void => {
  for (const finding of findings.filter(isToleratedSkip)) {
    if (!warned.has(identifyFinding(finding))) onWarning(`[${finding.code}] ${finding.message}`, finding.remedies)
    warned.add(identifyFinding(finding))
  }
}

/** Returns the findings that will remain once the clients have stopped, and warns of those that may. */
export const findLasting: Stage = Effect.fnUntraced(function*(promotion, before) {
  const { lasting, likely } = yield* forecast(promotion, before)
  const warned = new Set<string>()
  warnOfRefusals(promotion, warned, likely)
  warnOfSkips(promotion, warned, [...lasting, ...likely])
  return { findings: lasting, warned }
})

/** Reads the offset map while the clients still run. The cuts need all of it, and the groups' translation has read only a part. */
export const preloadMap: Stage = ({ flow, session }, { topics: { pending, records } }) =>
  pending.length === 0 ? Effect.succeed({}) : Effect.as(Effect.ignore(readOffsetMap(session.target, flow, records)), {})

/** Counts the polls with and without new records. */
class ProducerPauses {
  #busyPolls = 0
  #current = 0
  #longest = 0

  add(hasGrown: boolean): void {
    if (!hasGrown) return void this.#current++
    this.#longest = Math.max(this.#longest, this.#current)
    this.#current = 0
    this.#busyPolls++
  }

  get isUnusual(): boolean {
    return this.#busyPolls >= STEADY_POLLS && this.#current > this.#longest
  }
}

const UNJOINED_POLL_MS = 2_000

/** The findings about the lagging groups without members that have not committed since the command began. */
const findSilent = Effect.fnUntraced(function*(promotion: Promotion) {
  const active = yield* findUnjoined(promotion, yield* readActivity(promotion))
  return active.filter(({ subject }) => !promotion.memory.unjoined.hasCommitted(subject.name))
})

/**
 * Begins to watch those groups, and refuses if the wait cannot outlast their silence. A consumer that commits may still read to the
 * end in time, so they get one commit period to show that.
 */
export const checkWaitLength: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  if (!movesAnything(topics) || (yield* findSilent(promotion)).length === 0) return {}
  if ((yield* nowMs) + SILENCE_MS <= promotion.deadlineMs) return {}
  return { findings: (yield* Effect.delay(findSilent(promotion), COMMIT_PERIOD)).map(blameShortWait) }
})

/** Waits until each lagging group without members has committed or proved idle. So an abandoned one adds nothing to the downtime. */
const awaitUnjoined = Effect.fnUntraced(function*(promotion: Promotion) {
  const { deadlineMs, onStep } = promotion
  for (let isFirst = true; (yield* nowMs) + UNJOINED_POLL_MS < deadlineMs; isFirst = false) {
    const silent = (yield* findSilent(promotion)).map(({ subject }) => subject.name)
    if (silent.length === 0) return
    if (isFirst) onStep(`checking for over a minute whether groups without members still commit: ${listFirst(silent)}`)
    yield* Effect.sleep(UNJOINED_POLL_MS)
  }
})

/**
 * Ends when the clients seem to have stopped, or at the deadline. After steady producers it ends early, so that the promotion's checks
 * run during the quiet time. That time is just as long. A wrong guess costs a round of checks, so only the first round guesses.
 */
export const awaitClients: Stage = Effect.fnUntraced(function*(promotion, before) {
  const { deadlineMs, flow, memory, onStep, onWait } = promotion
  if (!movesAnything(before.topics)) return {}
  yield* awaitUnjoined(promotion)
  onStep(`waiting for the clients of "${flow.source}" to stop (producers first, then consumers)`)
  // What these two find may be transient, so they only warn. The promotion checks again.
  const silent = { ...promotion, onStep: () => {}, onWait: () => {} }
  const warned = new Set(before.warned)
  const stopped = yield* Deferred.make<void>()
  const compare = Effect.map(
    drainUntil(stopped)(silent, before),
    ({ findings = [] }) => warnOfRefusals(promotion, warned, findings)
  )
  yield* forecast(silent, before).pipe(
    Effect.map(({ lasting, likely }) => {
      warnOfRefusals(promotion, warned, [...lasting, ...likely])
      warnOfSkips(promotion, warned, [...lasting, ...likely])
    }),
    Effect.ignore,
    Effect.delay(FORECAST_EVERY_MS),
    Effect.forever,
    Effect.forkScoped
  )
  const comparing = yield* FiberSet.make()
  let last = (yield* readActivity(promotion)).activity
  let grownAtMs = yield* nowMs
  let comparedAtMs = grownAtMs - 1
  const pauses = new ProducerPauses()
  const mayGuess = memory.lastPoll === null
  const haveStopped = Effect.gen(function*() {
    const reading = yield* readActivity(promotion)
    const { activity, topics } = reading
    yield* memory.unjoined.observe(listWatchedGroups(reading))
    const seen = findActiveClients(topics, last, activity)
    const active = seen.length > 0 ? seen : yield* findUnjoined(promotion, reading)
    const now = yield* nowMs
    last = activity
    const hasGrown = active.some(({ subject }) => subject.kind === "topic")
    if (hasGrown) grownAtMs = now
    pauses.add(hasGrown)
    if (active.length > 0) {
      const secondsLeft = Math.max(0, Math.ceil((deadlineMs - now) / 1000))
      onWait(`${listFirst(active.map(({ message }) => message), 3, "; ")} (${secondsLeft} s left)`)
    } else if (topics.pending.length === 0 || now - grownAtMs >= QUIET_MS || (mayGuess && pauses.isUnusual)) {
      memory.lastPoll = { ends: activity.ends, grownAtMs }
      yield* Deferred.succeed(stopped, undefined)
      return yield* Effect.as(FiberSet.awaitEmpty(comparing), true)
    }
    // No poll reads the end offsets of the topics whose producers stay.
    const isDue = now - comparedAtMs > COMPARE_EVERY_MS
      ? grownAtMs > comparedAtMs || listStayingTopics(topics).length > 0
      : grownAtMs > comparedAtMs && now - grownAtMs >= QUIET_MS / 3
    if (isDue && (yield* FiberSet.size(comparing)) === 0) {
      comparedAtMs = now
      yield* FiberSet.run(comparing, compare)
    }
    return false
  })
  const timeoutMs = deadlineMs - (yield* nowMs)
  const wait = poll(haveStopped, { intervalMs: POLL_MS, timeoutMs: timeoutMs - POLL_MS, until: (isQuiet) => isQuiet })
  if (timeoutMs > 0) yield* Effect.delay(wait, POLL_MS)
  return {}
})
