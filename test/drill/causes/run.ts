/** Runs a history of the theme `causes` on the site of the theme `healthy`, and judges invariants 18 and 25. */
import { Effect } from "effect"
import type { Stage } from "../clusters.ts"
import { runSite } from "../healthy/run.ts"
import type { HealthySite } from "../healthy/site.ts"
import type { HealthyScene } from "../healthy/steps.ts"
import type { Result, Script } from "../history.ts"
import type { Violation } from "../oracle/violation.ts"
import type { SiteStep } from "../site/steps.ts"
import type { Cause, Repair } from "./cause.ts"
import { findDamage } from "./data.ts"
import { type Advice, followAdvice } from "./operator.ts"
import { describeCause, type Screen, watchScreens, work } from "./screens.ts"
import { CAUSES } from "./table.ts"

export interface CauseStep {
  readonly do: "cause"
  /** A key of the table. */
  readonly name: string
  /** How long the operator watches the cause before acting. Later checks and timeouts find more of its symptoms. */
  readonly watchMs: number
}

export type CauseHistory = Script<HealthyScene, CauseStep | SiteStep>

/** The first failover check has ended by then. */
const WARM_UP_MS = 20_000
/** The slowest checks run once a minute, and a sync is overdue after three intervals and 30 seconds. */
const NOTICE_MS = 300_000
/** A cause can show its symptoms before the check that connects them has run. */
const SETTLE_MS = 20_000
/** How long a step may take to have its effect, as in invariant 11. */
const PATIENCE_MS = 180_000
/** A screen counts once it has stayed the same for this long, in which every periodic check runs. */
const STEADY_MS = 70_000
const MAX_STEPS = 3
const CATCH_UP_MS = 60_000

interface Trial {
  readonly site: HealthySite
  readonly cause: Cause
  readonly fail: (invariant: Violation["invariant"], rule: string, detail: string) => void
}

const hasCause = ({ causes }: Screen): boolean => causes.length > 0

const describeScreens = (screens: ReadonlyArray<Screen>): string =>
  screens.map(({ causes, name }) => `${name}: ${causes.map(describeCause).join(" AND ") || "no cause"}`).join("; ")

/** Returns a test of whether a value that is polled has been the same for `ms`. */
const makeTimer = (site: HealthySite, ms: number) => {
  let last = { value: "", sinceMs: site.nowMs }
  return (value: string): boolean => {
    if (value !== last.value) last = { value, sinceMs: site.nowMs }
    return site.nowMs - last.sinceMs >= ms
  }
}

/** Invariant 18: every process comes to show the true cause, keeps showing it, and shows no other. */
const judgeDiagnosis = Effect.fnUntraced(
  function*({ cause: { code, precededBy }, fail, site }: Trial, watchMs: number) {
    const forbid = (rule: string, isWrong: (screen: Screen) => boolean) => {
      const hasLasted = makeTimer(site, SETTLE_MS)
      return (screens: ReadonlyArray<Screen>): void => {
        const wrong = screens.filter(isWrong)
        if (hasLasted(`${wrong.length > 0}`) && wrong.length > 0) fail(18, rule, describeScreens(wrong))
      }
    }
    const lacksCode = ({ causes, isOtherFlow }: Screen) => !isOtherFlow && !causes.some((one) => one.code === code)
    const rules = [
      forbid("shows several causes", ({ causes }) => causes.length > 1),
      forbid("shows another cause", (one) => hasCause(one) && lacksCode(one) && one.causes[0]!.code !== precededBy)
    ]
    const first = yield* watchScreens(site, NOTICE_MS, (screens) => {
      for (const judge of rules) judge(screens)
      return !screens.some(lacksCode)
    })
    if (first.some(lacksCode)) return fail(18, `is not shown as ${code}`, describeScreens(first.filter(lacksCode)))
    rules.push(forbid("leaves the screen before it has ended", lacksCode))
    yield* watchScreens(site, watchMs, (screens) => {
      for (const judge of rules) judge(screens)
      return false
    })
  }
)

/** What the first process with a cause prints after "next". */
const readNext = (screens: ReadonlyArray<Screen>): Advice | null => {
  const [cause] = screens.find(hasCause)?.causes ?? []
  return cause === undefined ? null : { message: cause.evidence?.message ?? cause.headline, lines: cause.remedyLines }
}

const describeLines = (advice: Advice | null): string => advice?.lines.map(({ text }) => text).join(" ") ?? ""

/** Advice that differs only in a count, an offset or a time is the same step. */
const identifyStep = (advice: Advice | null): string => describeLines(advice).replaceAll(/\d+/g, "")

/** Invariant 25: the printed steps end the cause, and none is printed again after it was followed. Returns whether they have. */
const judgeRemedies = Effect.fnUntraced(function*({ cause, fail, site }: Trial, repair: Repair | void) {
  const followed = new Set<string>()
  const awaitNext = Effect.suspend(() => {
    const isSteady = makeTimer(site, STEADY_MS)
    return watchScreens(site, PATIENCE_MS + STEADY_MS, (screens) => {
      const step = identifyStep(readNext(screens))
      return isSteady(step) && !followed.has(step)
    })
  })
  let next = readNext(yield* watchScreens(site, SETTLE_MS, (screens) => screens.some(hasCause)))
  while (next !== null) {
    const isRepeated = followed.has(identifyStep(next))
    if (isRepeated || followed.size === MAX_STEPS) {
      const rule = isRepeated ? "has a step that does not end it" : `takes more than ${MAX_STEPS} steps`
      fail(25, rule, `${next.message}. Next: ${describeLines(next)}`)
      return false
    }
    followed.add(identifyStep(next))
    site.note(`next: ${describeLines(next)}`)
    next = (yield* followAdvice(site, next, cause, repair)) ?? readNext(yield* awaitNext)
  }
  return true
})

const judgeData = Effect.fnUntraced(function*({ fail, site }: Trial) {
  const deadlineMs = site.nowMs + CATCH_UP_MS
  while (true) {
    const damage = yield* findDamage(site)
    if (damage === null) return
    if (site.nowMs > deadlineMs) return fail(damage.invariant, damage.rule, damage.detail)
    yield* Effect.sleep(2000)
  }
})

const runCause = Effect.fnUntraced(function*(site: HealthySite, { name, watchMs }: CauseStep) {
  const cause = CAUSES[name]!
  const trial: Trial = {
    site,
    cause,
    fail: (invariant, rule, detail) => site.fail({ invariant, rule: `${name} ${rule}`, detail })
  }
  yield* Effect.replicateEffect(work(site), 3)
  const before = yield* watchScreens(site, WARM_UP_MS, () => false)
  if (before.some(hasCause)) {
    trial.fail(24, "is preceded by another cause", describeScreens(before))
    return false
  }
  site.note(`${name} begins`)
  const begun = cause.begin(site)
  const repair = Effect.isEffect(begun) ? yield* begun : begun
  yield* judgeDiagnosis(trial, watchMs)
  if (yield* judgeRemedies(trial, repair)) yield* judgeData(trial)
  return true
})

const runStep = (site: HealthySite, step: CauseStep | SiteStep): Effect.Effect<boolean> =>
  step.do === "cause" ? runCause(site, step) : Effect.as(site.shared.change(step), true)

export const runCauses = (history: CauseHistory, stage: Stage): Promise<Result> => runSite(history, stage, runStep)
