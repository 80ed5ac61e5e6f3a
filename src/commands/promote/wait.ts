/**
 * The stages of `promote --wait` that run while the source's clients do. They keep comparing, so that little is left once the
 * clients have stopped. The planned promotion then repeats every check.
 */
import { Effect, FiberSet } from "effect"
import { findActiveClients } from "../../mirror/tasks/failover/activity.ts"
import { listLastingFindings } from "../../mirror/tasks/failover/readiness.ts"
import { movesAnything, readSnapshot } from "../../mirror/tasks/failover/snapshot.ts"
import { CATALOG } from "../../mirror/state/findings/catalog.ts"
import { listFirst } from "../../util/text.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { drainAndVerify } from "./catchUp.ts"
import { readActivity } from "./clients.ts"
import type { Stage } from "./promotion.ts"
import { poll } from "../../kafka/wire/poll.ts"

const POLL_MS = 500
/** How long the topics must not grow. The promotion's own checks add to it. */
const QUIET_MS = 3_000
const COMPARE_EVERY_MS = 10_000

/**
 * The findings that will remain once the clients have stopped. A running consumer may yet read its unread records, but a stopped
 * one does not catch up.
 */
export const findLasting: Stage = ({ reader }, { topics }) =>
  Effect.map(readSnapshot(reader, topics.scope), (snapshot) => ({
    findings: listLastingFindings(snapshot).filter(({ code }) =>
      CATALOG[code].isTransient === true ? code === "group-rereads" : code !== "unread-records"
    )
  }))

/** Ends when the clients seem to have stopped, or at the deadline. */
export const awaitClients: Stage = Effect.fnUntraced(function*(promotion, before) {
  const { deadlineMs, flow, onStep, onWait } = promotion
  if (!movesAnything(before.topics)) return {}
  onStep(`waiting for the clients of "${flow.source}" to stop (producers first, then consumers)`)
  // What it finds may be transient, and the promotion compares again.
  const compare = drainAndVerify({ ...promotion, onStep: () => {}, onWait: () => {} }, before)
  const comparing = yield* FiberSet.make()
  let last = (yield* readActivity(promotion)).activity
  let grownAtMs = yield* nowMs
  let comparedAtMs = grownAtMs - 1
  const haveStopped = Effect.gen(function*() {
    const { activity, topics } = yield* readActivity(promotion)
    const active = findActiveClients(topics, last, activity)
    const now = yield* nowMs
    last = activity
    if (active.some(({ code }) => code === "producers-active")) grownAtMs = now
    if (active.length > 0) {
      const secondsLeft = Math.max(0, Math.ceil((deadlineMs - now) / 1000))
      onWait(`${listFirst(active.map(({ message }) => message), 3, "; ")} (${secondsLeft} s left)`)
    } else if (topics.pending.length === 0 || now - grownAtMs >= QUIET_MS) {
      return yield* Effect.as(FiberSet.awaitEmpty(comparing), true)
    }
    const isDue = now - comparedAtMs > COMPARE_EVERY_MS || now - grownAtMs >= QUIET_MS / 3
    if (grownAtMs > comparedAtMs && isDue && (yield* FiberSet.size(comparing)) === 0) {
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
