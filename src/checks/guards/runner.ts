/** Runs the guards, for `check` and for a running flow. Owns their timeouts and retries, and reports their findings. */
import { Clock, Effect } from "effect"
import { CATALOG } from "../../catalog/catalog.ts"
import { pluralize } from "../../util/plural.ts"
import { inSpan } from "../../util/span.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import { FlowStopped } from "../../flow/errors.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { TopicSelection } from "../../topics/refreshTopics.ts"
import { orderReplays } from "../../integrity/replay/orderReplays.ts"
import { type Facts, type GuardContext, makeFacts } from "./facts.ts"
import type { Guard, GuardResult, GuardPhase } from "./guard.ts"
import { makeGuards } from "./guards.ts"
import { compareSeverity } from "../../flow/findings/policy.ts"
import { aboutFlow, describeForLog, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { isNote, type ProblemOwner } from "../../flow/status/problems.ts"

/**
 * How often a guard is retried before its provisional refusal counts. Another process may be starting the same flow, and
 * brokers learn of its new topics one by one.
 */
const CONFIRMATIONS = 5
const CONFIRMATION_DELAY_MS = 200
/** A guard that could not finish runs again after this time, if its interval is longer. */
const RETRY_MS = 60_000
/** Messages per guard in `check` and the exit message. `/status` has all of them. */
const MAX_MESSAGES = 20

const runOnce = (guard: Guard, facts: Facts): Effect.Effect<GuardResult, WireError> => {
  const unknown = (reason: string): Effect.Effect<GuardResult> =>
    Effect.succeed({
      findings: [makeFinding("not-checked", aboutFlow(facts.flow.name), `could not check ${guard.subject}: ${reason}`)]
    })
  const { required = false, timeoutMs } = guard
  const result = required ? guard.run(facts) : Effect.catch(guard.run(facts), ({ message }) => unknown(message))
  if (timeoutMs === undefined) return result
  const orElse = () => unknown(`no response within ${timeoutMs / 1_000} s`)
  return Effect.timeoutOrElse(result, { duration: timeoutMs, orElse })
}

/**
 * Returns a function that runs one guard. Its calls share the loaded cluster state, which is reloaded to retry a provisional
 * refusal.
 */
const beginPass = (context: GuardContext, selection: TopicSelection, isLastPass = false) => {
  let facts = makeFacts(context, selection, isLastPass)
  return Effect.fnUntraced(function*(guard: Guard) {
    let result = yield* runOnce(guard, facts)
    for (let n = 0; n < CONFIRMATIONS && result.isProvisional === true; n++) {
      yield* Effect.sleep(CONFIRMATION_DELAY_MS)
      facts = makeFacts(context, selection, isLastPass)
      result = yield* runOnce(guard, facts)
    }
    yield* Effect.annotateCurrentSpan("onceover.findings", result.findings.length)
    return result
  }, (work, { task }) => inSpan(`guard ${task}`, { "onceover.flow": context.flow.name })(work))
}

const isProblem = ({ severity }: Finding): boolean => severity === "problem"
const isUnchecked = ({ code }: Finding): boolean => CATALOG[code].kind === "unread"

/** The most severe of the findings past the limit stands in for them, so the verdict stays the same. */
const limitFindings = (
  { flow }: GuardContext,
  guard: Guard,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<Finding> => {
  const rest = findings.slice(MAX_MESSAGES).toSorted(compareSeverity)
  if (rest[0] === undefined) return findings
  const message = `${pluralize(rest.length, "more finding")} from checking ${guard.subject}`
  return [...findings.slice(0, MAX_MESSAGES), makeFinding(rest[0].code, aboutFlow(flow.name), message)]
}

/** Runs the guards of this phase once, and writes nothing. */
export const checkGuards = Effect.fnUntraced(function*(
  context: GuardContext,
  selection: TopicSelection,
  phase: GuardPhase
) {
  const run = beginPass(context, selection)
  const found: Array<Finding> = []
  for (const guard of makeGuards(context.flow).filter(({ when }) => when === phase)) {
    const { findings } = yield* run(guard)
    found.push(...limitFindings(context, guard, findings))
  }
  return found
})

interface GuardState extends Pick<GuardResult, "accepted" | "findings"> {
  readonly atMs: number
  /** The topics that the guard ran for. */
  readonly topics: string
}

/** The log may only point to the remedies, but the status lays out those of a single refusal. */
const toStopped = (refusals: ReadonlyArray<Finding>): FlowStopped => {
  const error = new FlowStopped({ what: refusals.map(describeForLog).join("; ") })
  return refusals.length === 1 ? Object.assign(error, { advice: refusals[0] }) : error
}

/** The guards of a flow and their latest findings, from one start of the flow until it stops. */
export class FlowGuards {
  readonly #context: GuardContext
  readonly #state: FlowState
  readonly #guards: ReadonlyArray<Guard>
  readonly #states = new Map<Guard, GuardState>()
  #isLastPass = false

  constructor(
    context: GuardContext,
    { state }: { readonly state: FlowState },
    guards: ReadonlyArray<Guard> = makeGuards(context.flow)
  ) {
    this.#context = { ...context, orderReplays: (orders) => orderReplays(context, orders) }
    this.#state = state
    this.#guards = guards
  }

  /** Fails at the first refusal. Changes neither cluster, and returns the control records to write. */
  start(selection: TopicSelection): Effect.Effect<ReadonlyArray<ControlRecord>, WireError | FlowStopped> {
    return Effect.gen({ self: this }, function*() {
      const run = beginPass(this.#context, selection)
      const due: Array<ControlRecord> = []
      for (const guard of this.#guards.filter(({ when }) => when === "start")) {
        const { findings, records = [] } = yield* run(guard)
        due.push(...records)
        const refusals = limitFindings(this.#context, guard, findings.filter(isProblem))
        if (refusals.length > 0) return yield* toStopped(refusals)
        // An empty result is not reported, so that a restart keeps the first start's warnings: the flow's own offsets then
        // hide their cause.
        if (findings.length > 0) this.#report(guard, { findings, atMs: yield* Clock.currentTimeMillis, topics: "" })
      }
      return due
    }).pipe(this.#inSpan("start"))
  }

  /** Runs the guards that are due, writes their control records and reports their findings. */
  refresh(selection: TopicSelection): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      const run = beginPass(this.#context, selection, this.#isLastPass)
      const atMs = yield* Clock.currentTimeMillis
      const topics = selection.topics.map(({ sourceId, target }) => `${sourceId} ${target}`).toSorted().join()
      const due = this.#guards.filter((guard) => this.#isDue(guard, topics, atMs))
      const results = yield* Effect.forEach(due, (guard) => Effect.map(run(guard), (result) => ({ ...result, guard })))
      // Write after all guards have run, because each must see the control topic as it was before this refresh.
      yield* this.#context.controlLog.write(results.flatMap(({ records = [] }) => records))
      for (const { accepted = [], findings, guard } of results) {
        this.#report(guard, { accepted, findings, atMs, topics })
      }
    }).pipe(this.#inSpan("refresh"))
  }

  /**
   * Call before the last refresh of `--until-caught-up`. Only required guards run then, and they wait for slow brokers
   * instead of retrying later.
   */
  expectLastPass(): void {
    this.#isLastPass = true
  }

  /** Why the target is incomplete, according to the last result of the selected guards. */
  listProblems(select: (guard: Guard) => boolean): ReadonlyArray<Finding> {
    return [...this.#states].flatMap(([guard, { findings }]) =>
      select(guard) ? limitFindings(this.#context, guard, findings.filter(isProblem)) : []
    )
  }

  /** Makes one trace of the guards that run together. */
  #inSpan(phase: GuardPhase) {
    return inSpan(`guards ${phase}`, { "onceover.flow": this.#context.flow.name })
  }

  #isDue(guard: Guard, topics: string, wallMs: number): boolean {
    if (guard.when !== "refresh") return false
    // The last refresh of `--until-caught-up` has a time limit, which a slow guard that only warns must not use up.
    if (this.#isLastPass) return guard.required === true
    const last = this.#states.get(guard)
    if (last?.topics !== topics || guard.intervalMs === undefined) return true
    const isUnknown = last.findings.some(isUnchecked)
    return wallMs - last.atMs >= Math.min(guard.intervalMs, isUnknown ? RETRY_MS : Infinity)
  }

  #report(guard: Guard, next: GuardState): void {
    const { accepted = [], findings } = next
    const { logLevel = "warn", task: name } = guard
    const { problems } = this.#state
    const inLog = { name: `${name} log`, isHidden: true, chooseLevel: () => "info" } satisfies ProblemOwner
    this.#states.set(guard, next)
    if (guard.isOnlyLogged === true) return void problems.report(inLog, findings)
    problems.report(
      { name, isTask: true, chooseLevel: (problem) => isNote(problem) ? "info" : logLevel },
      // The reason for a failed check may differ at each attempt. A check at the start is not repeated, so it raises no alert.
      findings.map((finding) =>
        isUnchecked(finding)
          ? { ...finding, id: finding.code, ...guard.when === "start" && { severity: "warning" } }
          : finding
      )
    )
    problems.report(inLog, accepted)
  }
}
