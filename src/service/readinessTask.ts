/** Connects the periodic failover check to the flow's connections and offset map, and its result to /status, the metrics and the log. */
import { Clock, Effect } from "effect"
import { adviseReload } from "../config/noFile.ts"
import { locateClients } from "../checks/failover/locations.ts"
import type { FlowReader } from "../checks/failover/reader.ts"
import { judgeForFlow, makeReadinessCheck } from "../checks/failover/readiness.ts"
import { omitIfFailoverDisabled } from "../checks/failover/unplanned.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"
import { toKnown } from "../flow/findings/observed.ts"
import { foreignTargets } from "../checks/guards/foreignTargets.ts"
import { correctInternalTopics } from "../checks/guards/internalTopics.ts"
import { unknownTopics } from "../checks/guards/unknownTopics.ts"
import { listOppositeFlows } from "../sync/groups/originOffsets.ts"
import { toClusterAddress } from "../flow/findings/adminCommand.ts"
import { runReadinessWatch } from "../checks/failover/readiness/readinessWatch.ts"
import { Clusters, Control, Flow, Ledger, OffsetMapping, Topics } from "./services.ts"
import { type ReadingProcess, STALLED_PARTITION_MS } from "../checks/failover/readiness/serviceFindings.ts"
import type { PartitionState } from "../flow/status/flowState.ts"
import { toClassicClientId } from "../kafka/admin/removeMember.ts"
import { listSubscriptions, type MemberSubscription } from "../kafka/group/subscriptions.ts"
import { failAfter } from "../util/timeout.ts"
import { toDoneLookup } from "../progress/gaps/doneLookup.ts"
import { Unavailable } from "../flow/errors.ts"
import { listRunningLanes } from "./takeOver.ts"
import { repeatAfterRest } from "../util/pace.ts"

const TIMEOUT_MS = 60_000
const READERS_INTERVAL_MS = 10_000

/** A failover begins with a new process, which knows only the file's addresses. */
const findUnusableBootstraps = ({ config, flow }: FlowReader, clusters: FlowClusters) =>
  Effect.forEach(
    ["source", "target"] as const,
    (end) =>
      Effect.map(clusters[end].checkBootstrap, (reason): ReadonlyArray<Finding> => {
        if (reason === null) return []
        const message = `a new process could not connect to "${flow[end]}" through its bootstrap.servers, ${
          clusters[end].address.bootstrap
        }: ${reason}`
        const text = `Fix that, or list running brokers of "${flow[end]}" in ${config.path}, and ${
          adviseReload(config.path)
        }`
        return [makeFinding("bootstrap-unusable", aboutFlow(flow.name), message, { remedies: [{ text }] })]
      }),
    { concurrency: 2 }
  ).pipe(Effect.map((found) => judgeForFlow(flow, found.flat())))

const makeCheck = Effect.gen(function*() {
  const { config, flow, log } = yield* Flow
  const clusters = yield* Clusters
  const { passGroups, translator } = yield* OffsetMapping
  const reader: FlowReader = {
    config,
    flow,
    clusters: toKnown(clusters),
    target: clusters.target,
    targetAdmin: clusters.targetAdmin,
    controlLog: (yield* Control).controlLog,
    passGroups: passGroups ?? (() => Effect.fail(new Unavailable({ what: "the flow runs without an offset map" })))
  }
  const { guards } = yield* Topics
  // The check compares no records, but the guards know of target topics that lack some.
  const findIncomplete = () =>
    judgeForFlow(flow, guards.listProblems((guard) => guard !== unknownTopics && guard !== foreignTargets))
  return Effect.ignore(correctInternalTopics(clusters.targetAdmin, flow, log)).pipe(
    Effect.andThen(makeReadinessCheck(reader, translator, toDoneLookup((yield* Ledger).ledger))),
    Effect.map(({ findings, snapshot }) => ({
      findings: [...snapshot.pending.length === 0 ? [] : findIncomplete(), ...omitIfFailoverDisabled(flow, findings)],
      locations: locateClients(snapshot)
    })),
    Effect.zipWith(
      findUnusableBootstraps(reader, clusters),
      (result, unusable) => ({ ...result, findings: [...unusable, ...result.findings] }),
      { concurrent: true }
    ),
    failAfter(TIMEOUT_MS, `the clusters did not respond within ${TIMEOUT_MS / 1000} s`),
    // The check only reports, so not even a bug in it may stop the mirror.
    Effect.catchDefect((defect) => Effect.fail(new Unavailable({ what: String(defect) }))),
    Effect.catch(({ message }) => {
      const check = flow.isFailoverEnabled ? "the failover check" : "the check of the copies"
      const failure = makeFinding("step-failed", aboutFlow(flow.name), `${check} failed: ${message}`)
      // Without a failover to prepare, a failed check stops nothing.
      const severity = flow.isFailoverEnabled ? failure.severity : "risk"
      return Effect.succeed({ findings: judgeForFlow(flow, [{ ...failure, severity }]), locations: null })
    })
  )
})

/** Looks up in the background which processes are assigned which partitions, while one is stalled or soon will be. */
const watchReaders = Effect.gen(function*() {
  const { flow, state } = yield* Flow
  const { source } = yield* Clusters
  const { controlLog, leadership } = yield* Control
  let readers: ReadonlyMap<string, ReadonlyArray<{ readonly process: ReadingProcess }>> | null = null
  const toProcess = ({ clientId, host, memberId }: MemberSubscription): ReadingProcess => {
    const isSame = ({ memberId: id }: { readonly memberId: string }): boolean =>
      id === memberId || toClassicClientId(id) === clientId
    const found = listRunningLanes(controlLog.cached()).find(({ members }) => members.some(isSame))
    return { instance: found?.instance ?? null, host }
  }
  const isStalling = ({ advancedAtMs, polledAtMs }: PartitionState): boolean =>
    (polledAtMs ?? 0) - (advancedAtMs ?? Infinity) > STALLED_PARTITION_MS / 2
  const refresh = Effect.gen(function*() {
    const isNeeded = leadership.leads() && state.partitions.values().some(isStalling)
    const members = isNeeded ? yield* Effect.orElseSucceed(listSubscriptions(source, flow.groupId), () => null) : null
    const assigned = members?.flatMap((member) => {
      const process = toProcess(member)
      return member.partitions.map((name) => ({ name, process }))
    })
    readers = assigned === undefined ? null : Map.groupBy(assigned, ({ name }) => name)
  })
  yield* Effect.forkChild(repeatAfterRest(refresh, READERS_INTERVAL_MS))
  return (name: string) => readers && (readers.get(name) ?? []).map(({ process }) => process)
})

/** Never ends, unless the service has no use for the check. Each check waits for `otherStarts` first. */
export const watchReadiness = Effect.fnUntraced(function*(otherStarts: Effect.Effect<void>) {
  const { checksFailover, config, flow, metrics, state } = yield* Flow
  if (!checksFailover) return
  const { source, target } = yield* Clusters
  const check = Effect.zipWith(Clock.currentTimeMillis, yield* makeCheck, (atMs, found) => ({ atMs, ...found }))
  yield* runReadinessWatch({
    ...yield* Control,
    file: config.path,
    flow,
    targetAddress: toClusterAddress(config, flow.target),
    hasOppositeFlow: listOppositeFlows(config, flow).length > 0,
    state,
    groups: metrics.groupStates,
    findReaders: yield* watchReaders,
    check: Effect.andThen(otherStarts, check),
    hasOutage: (wallMs) => state.listStale(wallMs).length + source.problems().length + target.problems().length > 0,
    publish: (status) => {
      state.setFailover(status)
      metrics.failover(status, !flow.isFailoverEnabled)
    }
  })
})
