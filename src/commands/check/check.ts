/** `onceover check`: reports which flows would run, with which effective guarantee, and why. Read-only. */
import { Effect } from "effect"
import type { OffsetStore } from "../../config/mm2/offsetStores.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { assertGroupType } from "../../kafka/group/groupType.ts"
import { NO_SHARE_GROUPS } from "../../share/errors.ts"
import { shareGroupConfigs } from "../../mirror/guarantees/ledgerLifecycle/start/prepareShareGroup.ts"
import { prepareGroup } from "../../share/groupConfig.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { makeCluster } from "../../kafka/wire/client/clusterClient.ts"
import { planImport } from "../../mirror/tasks/mm2/importOffsets.ts"
import { checkClientSettings } from "./checkClients.ts"
import { pluralize } from "../../util/plural.ts"
import { checkControl } from "../../mirror/session/preview/checkControl.ts"
import { checkTopics } from "../../mirror/session/preview/checkTopics.ts"
import { checkDeadLetterContent, checkSampledPaths } from "./checkTransforms.ts"
import { type SampledRecord, sampleRecords } from "../../mirror/session/preview/sample.ts"
import { stopsFlow } from "../../mirror/session/preview/checkAcls.ts"
import { describeMissingAcl, type MissingAcl } from "../../mirror/tasks/sync/missingAcls.ts"
import { checkOtherProcesses } from "../../mirror/state/controlTopic/otherProcesses.ts"
import { checkGroupRead } from "../../kafka/admin/authorizedOperations.ts"
import { chooseGuarantee, noopHooks, reasonsOf, refusalOf } from "../../mirror/flow/bindings.ts"
import { assertMembership, connectFlow, describeSameCluster } from "../../mirror/connect.ts"
import { shareClusters } from "../../mirror/sharedClusters.ts"
import { checkLedger } from "../../mirror/guarantees/ledgerLifecycle/checkLedger.ts"
import { readTopicMapping } from "../../mirror/state/topics/readMapping.ts"
import { checkGuards } from "../../mirror/tasks/guards/runner.ts"
import { makePreviewStore, makeSourceGapFinder } from "../../mirror/session/preview/gapPreview.ts"
import { openCommandChain } from "../../mirror/records/transforms/build.ts"
import { readFindings } from "../readiness.ts"
import { describeByOutcome, type JudgedFinding, judgeForRun } from "../../mirror/state/findings/verdict.ts"
import { findDirections } from "../operate/selection.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { checkOffsetMode } from "../../mirror/session/preview/checkOffsetMode.ts"
import { aboutFlow, type Finding, makeFinding, makeFindings } from "../../mirror/state/findings/finding.ts"
import type { FindingCode } from "../../mirror/state/findings/catalog.ts"

export interface CheckedTopic {
  readonly source: string
  readonly target: string
  readonly partitions: number
  /** Whether the target topic exists. */
  readonly exists: boolean
}

export interface GuaranteeSummary {
  readonly wanted: string
  readonly effective: string | null
  readonly binding: string | null
  readonly reasons: ReadonlyArray<string>
}

export interface CheckedFlow {
  readonly name: string
  readonly enabled: boolean
  readonly source: string
  readonly target: string
  readonly mode: string
  readonly groupId: string
  readonly guarantee: GuaranteeSummary
  readonly topics: ReadonlyArray<CheckedTopic>
  /** Missing ACLs. The flow would run without the features that need them. */
  readonly rights: ReadonlyArray<MissingAcl>
  /** The topic configs, ACLs, schemas and share group configs that `run` would change. */
  readonly changes: ReadonlyArray<string>
  /** What `run` would find. The flow would not start if the outcome of one is "stops". */
  readonly runFindings: ReadonlyArray<JudgedFinding>
  /** Those that stop it, as text. */
  readonly problems: ReadonlyArray<string>
  /** The others, as text. */
  readonly warnings: ReadonlyArray<string>
  /** Present if a sample was requested, and the flow could be examined. */
  readonly samples?: ReadonlyArray<SampledRecord>
  /** What `promote` would find. These do not keep the flow from running. Absent unless the flow could be examined. */
  readonly findingDetails?: ReadonlyArray<JudgedFinding>
}

export interface CheckedCluster {
  readonly alias: string
  readonly clusterId: string | null
  readonly brokers: number
  readonly features: Readonly<Record<string, number>>
  /** Why the cluster is unreachable, or null. */
  readonly reason: string | null
}

export interface CheckReport {
  readonly ok: boolean
  readonly clusters: ReadonlyArray<CheckedCluster>
  readonly flows: ReadonlyArray<CheckedFlow>
}

export interface CheckOptions {
  /** Also check whether each flow could fail over. */
  readonly checksFailover?: boolean
  /** How many records of each flow to pass through its transforms. */
  readonly sample?: number | undefined
  /** Called after each flow, to show progress. */
  readonly onFlowChecked?: () => void
  /** For a MirrorMaker 2 file: where `run` would import offsets from. */
  readonly offsetStores?: ReadonlyArray<OffsetStore>
}

const checkCluster = (config: ResolvedConfig, alias: string): Effect.Effect<CheckedCluster> =>
  Effect.scoped(Effect.gen(function*() {
    const cluster = yield* makeCluster(alias, config.clusters.get(alias)?.settings ?? {})
    const clusterId = yield* cluster.clusterId
    yield* cluster.checkAddresses("id")
    return {
      alias,
      clusterId,
      brokers: (yield* cluster.brokers).length,
      features: Object.fromEntries(yield* cluster.features),
      reason: null
    }
  })).pipe(
    Effect.catch(({ message }) => Effect.succeed({ alias, clusterId: null, brokers: 0, features: {}, reason: message }))
  )

/** The share group configs that `run` would change, and those that it could not. */
const previewGroupConfigs = Effect.fnUntraced(function*(source: Cluster, flow: ResolvedFlow) {
  const prepared = yield* prepareGroup({ cluster: source, ...shareGroupConfigs(flow), mode: "validate" })
  return {
    changes: prepared.changes.map((change) =>
      `group ${flow.groupId}: ${change.key} would be set from ${change.from ?? "the default"} to ${change.to}`
    ),
    warnings: prepared.warnings.map((warning) =>
      `group ${flow.groupId}: ${warning.key} cannot be set (${warning.why}): ${warning.danger}`
    )
  }
})

/** Adds to `findings` as it goes, so that a step that fails does not discard those of the earlier steps. */
const examine = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { offsetStores = [], sample }: CheckOptions,
  findings: Array<JudgedFinding>
) {
  const clusters = yield* connectFlow(config, flow)
  const { source, target } = clusters
  yield* assertMembership(config, flow, source)
  const changes: Array<string> = []
  const add = (found: ReadonlyArray<Finding>): void => void findings.push(...judgeForRun(found))
  const report = (code: FindingCode, ...messages: ReadonlyArray<string>): void =>
    add(makeFindings(code, aboutFlow(flow.name), messages))
  report("advertised-address", ...clusters.unreachable ?? [])
  if (clusters.sourceId === clusters.targetId) report("same-cluster", describeSameCluster(flow, clusters))
  const chain = yield* openCommandChain(flow.transforms)
  const choice = yield* chooseGuarantee(config, flow, clusters, { ...noopHooks, instance: "check" })
  const reasons = reasonsOf(choice)
  if (choice.effective === null) report("flow-unsupported", refusalOf(choice))
  else if (choice.effective !== choice.wanted) {
    report(
      "guarantee-lowered",
      `the effective guarantee would be ${choice.effective}, not ${choice.wanted}: ${reasons.join("; ")}`
    )
  }
  const binding = choice.candidate?.name ?? null
  const ledger = yield* checkLedger({ flow, source, target, binding })
  report("ledger-unusable", ...ledger.problems)
  report("ledger-at-risk", ...ledger.warnings)
  // Without the ACL, the group's type cannot be described either.
  const refusal = yield* checkGroupRead(source, flow.groupId)
  if (refusal !== null) report("acl-missing", refusal)
  else yield* assertGroupType(source, flow.groupId, flow.groupProtocol.value)
  if (flow.groupProtocol.value === "share") {
    if (((yield* source.features).get("share.version") ?? 0) === 0) report("flow-unsupported", NO_SHARE_GROUPS)
    else {
      const group = yield* previewGroupConfigs(source, flow)
      changes.push(...group.changes)
      report("group-config-not-set", ...group.warnings)
    }
  }
  report("other-processes", ...(yield* checkOtherProcesses(target, { config, flow, clusters })))
  const plan = yield* readTopicMapping(config, flow, clusters)
  const { all: onSource, naming, controlLog, topics } = plan
  for (const { resolution } of plan.found) {
    if (resolution.kind === "paused") report("source-recreated", resolution.reason)
    if (resolution.kind === "recreated") report("source-recreated", resolution.message)
  }
  for (const { reason, topic } of plan.selected.leftOut) {
    report("topic-left-out", `topic ${topic} is not mirrored: ${reason}`)
  }
  const onTarget = yield* findTopics(target, topics.map((t) => t.target))
  const starts = binding !== null && findings.every(({ outcome }) => outcome !== "stops")
  add(yield* checkTopics({ flow, clusters, chain, topics, onSource, onTarget }))
  const gapStore = makePreviewStore(controlLog.cached())
  const findSourceGap = makeSourceGapFinder(flow, source, gapStore, (message) => report("source-gap-passed", message))
  const store = offsetStores.find((one) => one.source === flow.source && one.target === flow.target)
  const isTakenOver = starts && store !== undefined
    ? yield* planImport(config, flow, store).pipe(Effect.match({
      onSuccess: (planned) => {
        report("takeover-incomplete", ...planned.warnings)
        if (planned.partitions > 0) {
          changes.push(
            `group ${flow.groupId} would resume where MirrorMaker 2 stopped: ${
              pluralize(planned.partitions, "partition")
            } from ${planned.offsetsTopic}`
          )
        }
        return (topic: string) => planned.topics.has(topic)
      },
      onFailure: ({ message }) => {
        report("step-failed", message)
        return () => true
      }
    }))
    : undefined
  // The start guards read the group and the ledger, which may be the very cause of the problem.
  const phases = starts && flow.opensTopics === undefined ? ["start", "refresh"] as const : ["refresh"] as const
  const connected = { config, flow, clusters, chain, naming, controlLog }
  const selection = { topics, matching: plan.matching, onSource: new Set(onSource.map(({ name }) => name)), onTarget }
  findings.push(...yield* checkGuards({ ...connected, binding, findSourceGap, isTakenOver }, selection, phases))
  if (topics.length === 0) report("nothing-to-mirror", "no source topic currently matches the flow")
  const exists = (name: string): boolean => onTarget.has(name)
  const control = yield* checkControl({ ...connected, topics, binding, guarantee: choice.effective, exists })
  report("not-checked", ...control.problems)
  report("acl-missing", ...control.missingAcls.filter(stopsFlow).map(describeMissingAcl))
  if (flow.schemas !== null) {
    const { checkSchemas } = yield* Effect.promise(() => import("../../mirror/session/preview/checkSchemas.ts"))
    const schemas = yield* checkSchemas(config, flow, { clusters, chain, topics })
    changes.push(...schemas.changes)
    report("schemas-unusable", ...schemas.problems)
    report("schema-not-copied", ...schemas.warnings)
  }
  const offsetMode = yield* checkOffsetMode(connected, topics, choice.effective)
  changes.push(...offsetMode.changes)
  add(offsetMode.findings)
  const samples = sample === undefined ? null : yield* sampleRecords({ ...connected, topics }, sample)
  if (samples !== null && samples.length > 0) add(checkSampledPaths(flow, chain))
  return {
    ...samples !== null && { samples },
    rights: control.missingAcls,
    changes: [...changes, ...control.changes],
    guarantee: { wanted: choice.wanted, effective: choice.effective, binding, reasons },
    topics: topics.map(({ partitions, source, target }) => ({ source, target, partitions, exists: exists(target) }))
  }
})

const checkFlow = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  options: CheckOptions
): Effect.Effect<CheckedFlow> => {
  const { enabled, groupId, name } = flow
  const head = { name, enabled, source: flow.source, target: flow.target, mode: flow.groupProtocol.value, groupId }
  const empty = {
    guarantee: { wanted: flow.deliveryGuarantee, effective: null, binding: null, reasons: [] },
    topics: [],
    rights: [],
    changes: []
  }
  const runFindings = [...judgeForRun(
    enabled ?
      [...checkClientSettings(config, flow), ...checkDeadLetterContent(flow)]
      : [makeFinding("nothing-to-mirror", aboutFlow(name), "the flow is disabled (enabled: false)")]
  )]
  const reportFailure = ({ message }: Error) => {
    runFindings.push(...judgeForRun([makeFinding("step-failed", aboutFlow(name), message)]))
    return Effect.succeed(empty)
  }
  const examined = enabled
    ? Effect.catch(examine(config, flow, options, runFindings), reportFailure)
    : Effect.succeed(empty)
  return Effect.map(
    Effect.scoped(examined),
    (found) => ({ ...head, ...found, ...describeByOutcome(runFindings), runFindings })
  )
}

/** Checks everything that `run` would use. Never fails: errors are in the report. */
export const checkService = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { checksFailover = false, onFlowChecked = () => {}, ...options }: CheckOptions = {}
): Effect.fn.Return<CheckReport> {
  const clusters = yield* Effect.forEach([...config.clusters.keys()], (alias) => checkCluster(config, alias), {
    concurrency: "unbounded"
  })
  const directions = yield* Effect.forEach(
    config.flows,
    (flow) =>
      !flow.enabled || flow.opensTopics !== undefined ||
        clusters.some(({ alias, reason }) => alias === flow.target && reason !== null)
        ? Effect.succeed([flow])
        : Effect.orElseSucceed(findDirections(config, flow), () => [flow]),
    { concurrency: 8 }
  )
  const checkOne = Effect.fnUntraced(function*(flow: ResolvedFlow) {
    const checked = yield* checkFlow(config, flow, options)
    const failover = checksFailover && checked.topics.length > 0
      ? { findingDetails: yield* readFindings(config, flow) }
      : {}
    onFlowChecked()
    return { ...checked, ...failover }
  })
  const flows = yield* shareClusters(Effect.forEach(directions.flat(), checkOne, { concurrency: 8 }))
  const ok = flows.some((flow) => flow.enabled) && flows.every((flow) => flow.problems.length === 0)
  return { ok, clusters, flows }
})
