/** The leader's periodic failover check, for /status and the metrics. It uses the flow's connections and offset map. */
import { Clock, Effect } from "effect"
import type { FailoverStatus } from "../../metrics/failoverStatus.ts"
import { LogOnChange } from "../../util/logOnChange.ts"
import { type ClientLocations, locateClients } from "../failover/locations.ts"
import type { FlowReader } from "../failover/reader.ts"
import { judgeForFlow, makeReadinessCheck } from "../failover/readiness.ts"
import { aboutFlow, describeFinding, makeFinding } from "../findings/finding.ts"
import { toKnown } from "../findings/observed.ts"
import type { JudgedFinding } from "../findings/verdict.ts"
import { unknownTopics } from "../guards/unknownTopics.ts"
import { Clusters, Control, Flow, OffsetMap, Topics } from "./services.ts"

/** The first check, also after a command, waits for the sync tasks, whose pending work would be findings. */
const FIRST_DELAY_MS = 10_000
/** A stray write is reported within a minute, even if one check just misses it. */
const INTERVAL_MS = 30_000
const TIMEOUT_MS = 60_000

const makeCheck = Effect.gen(function*() {
  const { config, flow } = yield* Flow
  const clusters = yield* Clusters
  const { passGroups, translator } = yield* OffsetMap
  const reader: FlowReader = {
    config,
    flow,
    clusters: toKnown(clusters),
    target: clusters.target,
    targetAdmin: clusters.targetAdmin,
    controlLog: (yield* Control).controlLog,
    passGroups: passGroups ?? (() => Effect.fail({ message: "the flow runs without an offset map" }))
  }
  const { guards } = yield* Topics
  // The check compares no records, but the guards know of target topics that lack some.
  const findIncomplete = (): ReadonlyArray<JudgedFinding> => {
    const messages = guards.incomplete((guard) => guard !== unknownTopics)
    return judgeForFlow(flow, messages.map((message) => makeFinding("differences", aboutFlow(flow.name), message)))
  }
  return makeReadinessCheck(reader, translator).pipe(
    Effect.map(({ findings, snapshot }) => ({
      findings: [...snapshot.pending.length === 0 ? [] : findIncomplete(), ...findings],
      locations: locateClients(snapshot)
    })),
    Effect.timeoutOrElse({
      duration: TIMEOUT_MS,
      orElse: () => Effect.fail({ message: `the clusters did not respond within ${TIMEOUT_MS / 1000} s` })
    }),
    // The check only reports, so not even a bug in it may stop the mirror.
    Effect.catchDefect((defect) => Effect.fail({ message: String(defect) })),
    Effect.catch(({ message }) => {
      const failure = makeFinding("step-failed", aboutFlow(flow.name), `the failover check failed: ${message}`)
      return Effect.succeed({ findings: judgeForFlow(flow, [failure]), locations: null })
    })
  )
})

const toStatus = (
  findings: ReadonlyArray<JudgedFinding>,
  locations: ClientLocations | null,
  atMs: number
): FailoverStatus => ({
  at: new Date(atMs).toISOString(),
  ready: findings.every(({ outcome }) => outcome !== "stops"),
  findings: findings.map((finding) => ({ ...finding, text: describeFinding(finding) })),
  topics: locations?.topics ?? [],
  groups: locations?.groups ?? []
})

/** A growing count of records is not logged again. The lanes already log why a cluster does not respond. */
const listWarnings = ({ findings }: FailoverStatus) =>
  findings.filter(({ code, outcome }) => outcome === "stops" && code !== "step-failed")
    .map(({ code, subject, text }) => ({ level: "warn", id: `${code} ${subject.name}`, message: text } as const))

/** Never ends, unless the service has no use for the check. */
export const watchReadiness = Effect.gen(function*() {
  const { checksFailover, log, metrics, state } = yield* Flow
  if (!checksFailover) return
  const { follower, leadership } = yield* Control
  const check = yield* makeCheck
  const warnings = new LogOnChange(log)
  const publish = (status: FailoverStatus | null): void => {
    state.failover = status
    metrics.failover(status)
  }
  const pass = Effect.gen(function*() {
    const atMs = yield* Clock.currentTimeMillis
    const { findings, locations } = yield* check
    const status = toStatus(findings, locations ?? state.failover, atMs)
    publish(status)
    warnings.replaceAll(listWarnings(status))
    yield* Effect.sleep(INTERVAL_MS)
  })
  // A command outdates both the last result and a check that is still running.
  const checkUntilCommand = Effect.forever(pass).pipe(
    Effect.delay(FIRST_DELAY_MS),
    Effect.raceFirst(Effect.suspend(() => follower.commanded.next)),
    Effect.ensuring(Effect.sync(() => publish(null)))
  )
  yield* leadership.whileLeading(Effect.forever(checkUntilCommand))
})
