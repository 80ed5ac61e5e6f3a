/**
 * Chooses a flow's binding and detects when another should replace it. A binding never changes under a running lane: the flow
 * stops cleanly, with no open transaction, and chooses again when it restarts (flowSupervisor.ts).
 */
import { Deferred, Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import type { BindingCandidate, BindingChoice } from "../txn/binding.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../kafka/wire/errors.ts"
import { apiVersions } from "../kafka/wire/messages/apiVersions.ts"
import { SOFTWARE } from "../kafka/wire/client/apiVersions.ts"
import { GuaranteeChanged, type RestartRequested } from "../flow/errors.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { type BindingHooks, chooseGuarantee, noopHooks, reasonsOf } from "./bindings.ts"
import { describeNoBinding, examineStart, type RefusalError, type StartListener } from "./refusals.ts"
import { connectFlow, type FlowClusters } from "../flow/connect.ts"
import { claimInstance } from "./instanceId.ts"
import type { Log } from "../util/log.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { aboutFlow, aboutTopic, describeForLog, makeFinding } from "../flow/findings/finding.ts"
import { BROKER_RESTART_MS, FLOW_ENDS } from "../flow/status/brokerProblems.ts"
import { GATHER_MS } from "../flow/status/flowState.ts"
import type { ProblemOwner } from "../flow/status/problems.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"

export interface ChosenBinding {
  readonly candidate: BindingCandidate
  /** The instance id in the transactional ids of this process. */
  readonly instance: string
  /** A preferred binding is unavailable, and may become available without a feature change. */
  readonly improvable: boolean
  /** Both clusters' features, read before the choice so that no later change is missed. */
  readonly features: string | null
}

const describeBinding = (name: BindingCandidate["name"]): string =>
  name === "at-least-once" ? name : `exactly-once (${name})`

const reportGuarantee = (
  handle: FlowHandle,
  choice: BindingChoice,
  candidate: BindingCandidate
): Effect.Effect<void> => {
  const { metrics, state } = handle
  const reasons = reasonsOf(choice)
  const { guarantee: effective, name } = candidate
  state.guarantee = { wanted: choice.wanted, effective, binding: name, reasons }
  metrics.guarantee({ wanted: choice.wanted, effective, binding: name === "at-least-once" ? "none" : name })
  return effective === choice.wanted
    ? Effect.logInfo(`effective guarantee: ${effective}${name === "at-least-once" ? "" : ` (${name})`}`)
    : Effect.logWarning(`${choice.wanted} is configured, but the flow runs ${effective}: ${reasons.join("; ")}`)
}

/** Fetches the finalized features. `cluster.features` may be as old as metadata.max.age.ms. */
const fetchFeatures = Effect.fnUntraced(function*(cluster: Cluster): Effect.fn.Return<string, WireError> {
  const response = yield* cluster.request({ kind: "any" }, apiVersions, (version) => version >= 3 ? SOFTWARE : {})
  if (response.errorCode !== 0) return yield* brokerError("ApiVersions", response.errorCode, cluster.name)
  const levels = response.finalizedFeatures.map(({ maxVersionLevel, name }) => `${name}=${maxVersionLevel}`)
  return levels.toSorted().join(" ")
})

const fetchBothFeatures = ({ source, target }: FlowClusters): Effect.Effect<string, WireError> =>
  Effect.map(Effect.all([fetchFeatures(source), fetchFeatures(target)]), (both) => both.join(" / "))

/** A partition accepts no record while its leader restarts or changes, and the producer gets past that by itself. */
const TARGET_PARTITIONS: ProblemOwner = {
  name: "target partitions",
  graceMs: BROKER_RESTART_MS,
  quietMs: GATHER_MS,
  describeEnd: (subjects) => `the flow no longer waits for ${subjects} on the target`
}

const COORDINATORS: ProblemOwner = {
  name: "transaction coordinators",
  quietMs: GATHER_MS,
  describeEnd: () => "the target's transaction coordinators are responding again"
}

/** Fails with the first reason to refuse the flow (refusals.ts). */
export const openGuarantee = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  handle: FlowHandle,
  clusters: FlowClusters,
  log: Log
) {
  const { flow, state } = handle
  const features = yield* Effect.orElseSucceed(fetchBothFeatures(clusters), () => null)
  const instance = yield* claimInstance(flow.name, config.instanceId)
  const cause = { cluster: "target" }
  const hooks: BindingHooks = {
    log,
    ledgerMemory: handle.ledgerMemory,
    instance,
    onStall: ({ partition, reason, topic }) => {
      const name = partitionName(topic, partition)
      const message = `${name} on "${flow.target}" is not accepting records: ${reason}`
      const finding = makeFinding("flow-blocked", aboutTopic(topic), message, { partition, cause })
      state.problems.report(TARGET_PARTITIONS, [finding], name)
    },
    onRecover: (topic, partition) => state.problems.report(TARGET_PARTITIONS, [], partitionName(topic, partition)),
    onWaiting: (transactionalId, reason) => {
      const what = `the transaction coordinator of ${transactionalId} on "${flow.target}"`
      const message = `${what} is not responding; the lane keeps retrying: ${reason}`
      const finding = makeFinding("flow-blocked", aboutFlow(flow.name), message, { cause })
      state.problems.report(COORDINATORS, reason === null ? [] : [finding], transactionalId)
    }
  }
  const listener: StartListener<RefusalError> = {
    // The status shows the error under the code with which `check` announces it.
    refuse: ([finding], error) => Effect.fail(Object.assign(error, { finding })),
    warn: (finding) => log(finding.severity === "problem" ? "error" : "warn", describeForLog(finding))
  }
  const choice = (yield* examineStart({ config, flow, clusters }, hooks, listener))?.choice
  const candidate = choice?.candidate ?? null
  if (choice === undefined || candidate === null) return yield* Effect.die("a refusal has not ended the start")
  yield* reportGuarantee(handle, choice, candidate)
  return { candidate, instance, improvable: choice.improvable, features } satisfies ChosenBinding
})

/** The choice if the flow started now, made on new connections to bypass all caches. Null if it could not be determined. */
const chooseAgain = (
  { config, flow, ledgerMemory, log }: GuaranteeWatchOptions
): Effect.Effect<BindingChoice | null> =>
  Effect.scoped(Effect.gen(function*() {
    const clusters = yield* connectFlow(config, flow)
    return yield* chooseGuarantee(config, flow, clusters, { ...noopHooks, log, ledgerMemory, instance: "" })
  })).pipe(
    Effect.catch((error) =>
      Effect.as(Effect.logDebug(`could not check which bindings are available: ${error.message}`), null)
    )
  )

export interface GuaranteeWatchOptions extends Pick<ConnectedFlow, "config" | "flow" | "clusters"> {
  readonly rebind: Deferred.Deferred<GuaranteeChanged | RestartRequested>
  readonly state: FlowHandle["state"]
  readonly ledgerMemory: FlowHandle["ledgerMemory"]
  readonly chosen: ChosenBinding
  readonly log: Log
}

/** How often an unavailable preferred binding is checked again when no feature has changed. */
const RECHECK_MS = 30_000

const formatReasons = (choice: BindingChoice): string =>
  choice.reasons.length === 0 ? "" : `: ${reasonsOf(choice).join("; ")}`

const detectChange = (flow: ResolvedFlow, chosen: ChosenBinding, now: BindingChoice): GuaranteeChanged | null => {
  const { candidate } = now
  if (candidate === null) return new GuaranteeChanged({ what: describeNoBinding(flow, now) })
  if (candidate.name === chosen.candidate.name) return null
  return new GuaranteeChanged({
    what: `${describeBinding(candidate.name)} replaces ${describeBinding(chosen.candidate.name)}${formatReasons(now)}`
  })
}

/** Polls both clusters' features, and completes `rebind` when another binding should be used, or none is available any more. */
export const watchGuarantee = (options: GuaranteeWatchOptions): Effect.Effect<never> => {
  const { chosen, clusters, flow, log, rebind, state } = options
  const wait = flow.refreshTopicsIntervalMs
  let before = chosen.features
  let sinceMs = 0
  const check = Effect.gen(function*() {
    sinceMs += wait
    const now = yield* fetchBothFeatures(clusters)
    const differs = before !== null && now !== before
    before = now
    if (!differs && !(chosen.improvable && sinceMs >= RECHECK_MS)) return
    sinceMs = 0
    const choice = yield* chooseAgain(options)
    // "No binding is available" counts only after a feature change. Otherwise a cluster may just be unreachable.
    const change = choice === null || (choice.candidate === null && !differs)
      ? null
      : detectChange(flow, chosen, choice)
    if (change !== null) yield* Deferred.succeed(rebind, change)
    else if (differs) {
      const kept = describeBinding(chosen.candidate.name) + (choice === null ? "" : formatReasons(choice))
      log("info", `cluster features changed to ${now}; the flow keeps ${kept}`)
    }
  })
  const purpose = "read the clusters' features"
  return runCheck(state, { owner: "features", purpose, uses: FLOW_ENDS, check, wait, waitsFirst: true })
}
