/**
 * Decides which flows a new configuration affects, and reports one that is rejected.
 *
 * A running flow sees the other flows of the latest file, and applies them at its next record, refresh or sync. So it restarts only
 * if its own settings, modules or clusters have changed, or if the loops of its own topics have, which some guards check only at the start.
 */
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { isSameCluster } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"
import { inOrder } from "../flow/findings/remedy.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import { NOT_LOGGED, type ProblemOwner } from "../flow/status/problems.ts"
import { loadModule } from "../mirror/transforms/build.ts"
import { listModules, locateModule } from "../mirror/transforms/moduleVersions.ts"
import { isInnerHopOfRing, loopsBack } from "../topics/topology.ts"
import { plainError } from "../util/plainError.ts"
import { listFirst } from "../util/text.ts"
import type { FlowHandle } from "./flowHandle.ts"

/** The changed file cannot be applied, so the running configuration stays. Its message has a line for each reason. */
export class ReloadRejected extends plainError("ReloadRejected") {}

/** The service logs the reasons once, and not for each flow. */
const RELOAD: ProblemOwner = { name: "reload", chooseLevel: NOT_LOGGED }

/** Shows the result of a reload in the status of the file's flows. `reasons` is empty if the file was applied. */
export const reportReload = (
  handles: ReadonlyArray<FlowHandle>,
  path: string,
  reasons: ReadonlyArray<string>
): void => {
  const message = listFirst(reasons, 3, "; ")
  const remedies = inOrder(
    { text: `Correct ${path}, or undo the change. To test it`, command: makeCommand("check", path, {}) },
    { text: "Then send this process SIGHUP again" }
  )
  for (const { flow, state } of handles.filter((one) => one.flow.reverses === undefined)) {
    const finding = makeFinding("reload-rejected", aboutFlow(flow.name), message, { remedies })
    state.problems.report(RELOAD, reasons.length === 0 ? [] : [finding])
  }
}

/** The configuration for one run of a flow. Its flows and clusters are always those of the latest file. */
export const followFile = (getLatest: () => ResolvedConfig): ResolvedConfig => ({
  ...getLatest(),
  get flows() {
    return getLatest().flows
  },
  get clusters() {
    return getLatest().clusters
  }
})

/**
 * What a flow derives from its neighbors for each of its topics. One that could not start has seen none, so the names in its
 * settings count too. The empty name stands for any that the replication policy names.
 */
const describeLoops = (config: ResolvedConfig, flow: ResolvedFlow, seen: ReadonlyArray<string>) =>
  ["", ...flow.topics, ...flow.topicMapping.keys(), ...seen].map((topic) => [
    loopsBack(config, flow, topic),
    loopsBack(config, flow, topic, "enabled flows"),
    isSameCluster(config, flow.source, flow.target) && isInnerHopOfRing(config, flow, topic)
  ])

const inputsOf = (config: ResolvedConfig, flow: ResolvedFlow, topics: ReadonlyArray<string>) => ({
  // The origin contains the flow's position in the file.
  flow: { ...flow, groupProtocol: flow.groupProtocol.value },
  modules: listModules(flow),
  clusters: [flow.source, flow.target].map((alias) => config.clusters.get(alias)),
  instanceId: config.instanceId,
  metricsLevel: config.metricsLevel,
  loops: describeLoops(config, flow, topics)
})

/** Whether a flow of `before`, which mirrors these source topics, would run in the same way under `after`. */
export const isFlowUnchanged = (
  before: ResolvedConfig,
  after: ResolvedConfig,
  name: string,
  topics: ReadonlyArray<string> = []
): boolean => {
  const [old, current] = [before, after].map((config) => {
    const flow = config.flows.find((one) => one.name === name)
    return flow === undefined ? null : inputsOf(config, flow, topics)
  })
  return isDeepStrictEqual(old, current)
}

/** Rejects a file whose new or edited module cannot be loaded, before a flow is stopped for it. */
export const requireModules = Effect.fnUntraced(function*(before: ResolvedConfig, after: ResolvedConfig) {
  const known = new Set(before.flows.filter(({ enabled }) => enabled).flatMap(listModules))
  const specs = after.flows.filter(({ enabled }) => enabled).flatMap(({ transforms }) => transforms)
  for (const spec of specs.filter((one) => one.type === "module" && !known.has(locateModule(one)))) {
    yield* Effect.mapError(loadModule(spec), ({ message }) => new ReloadRejected({ what: message }))
  }
})

/** The changed top-level keys that take effect only when the process starts. */
export const findStartupOnlyChanges = (before: ResolvedConfig, after: ResolvedConfig): ReadonlyArray<string> =>
  (["http", "log"] as const).filter((key) => !isDeepStrictEqual(before[key], after[key]))
