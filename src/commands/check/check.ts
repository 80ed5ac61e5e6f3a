/** `onceover check`: reports which flows would run, with which effective guarantee, and why. Read-only. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { type Change, describeChange, sortChanges } from "../../kafka/admin/changes.ts"
import { makeCluster } from "../../kafka/wire/client/clusterClient.ts"
import type { SampledRecord } from "../session/preview/sampledRecord.ts"
import type { MissingAcl } from "../../sync/acls/missingAcls.ts"
import { shareClusters } from "../../flow/sharedClusters.ts"
import { keepControlLogs } from "../../flow/control/controlLog.ts"
import { readFindings } from "../readiness.ts"
import { type JudgedFinding, judgeForRun, listStopping } from "../../flow/findings/policy.ts"
import { findDirections, selectFlows } from "../selection.ts"
import { aboutFlow, findCause, type Finding, makeFinding, makeFindings } from "../../flow/findings/finding.ts"
import { inStep, openStepDetail } from "../progress.ts"
import { connectForPreview } from "../session/flowSession.ts"
import { type PreviewOptions, previewStart } from "../session/preview/previewStart.ts"
import { sourceSettings, targetSettings } from "../../config/clients.ts"
import { mayMask } from "../../config/transforms.ts"
import { findFindingIn } from "../../flow/findings/remedy.ts"
import type { FlowReader } from "../../checks/failover/reader.ts"

// What `check` reports about a flow's transforms.

/** Warns if records can reach the target without the flow's transforms. */
const checkDeadLetterContent = (
  { deadLetter, name, target, transforms }: ResolvedFlow
): ReadonlyArray<Finding> => {
  if (!transforms.some(mayMask) || deadLetter?.content !== "record") return []
  const message =
    `if a transform fails, the original record goes to the dead-letter topic ${deadLetter.topic} on ${target}, with its payload unmasked`
  const remedies = [{ text: "To store only its position, remove errors.deadletterqueue.content from the flow" }]
  return [makeFinding("dead-letters-unmasked", aboutFlow(name), message, { remedies })]
}

// Warns about client settings that are valid but do not have the effect that the operator expects.

const EVENT_HUBS = /\.servicebus\.(windows\.net|chinacloudapi\.cn|usgovcloudapi\.net)\b/
const EVENT_HUBS_IDLE_MS = 240_000

export const findClientSettingRisks = (config: ResolvedConfig, flow: ResolvedFlow): ReadonlyArray<Finding> => {
  const source = sourceSettings(config, flow)
  const warnings = flow.groupProtocol.value === "share" && (source["client.rack"] ?? "") !== ""
    ? [
      `client.rack has no effect on fetches from "${flow.source}": a share group reads only from partition leaders. To read from followers, set group.protocol: consumer`
    ]
    : []
  for (const [alias, settings] of [[flow.source, source], [flow.target, targetSettings(config, flow)]] as const) {
    const idleMs = Number(settings["connections.max.idle.ms"] ?? -1)
    if (EVENT_HUBS.test(String(settings["bootstrap.servers"])) && (idleMs < 0 || idleMs >= EVENT_HUBS_IDLE_MS)) {
      warnings.push(
        `Event Hubs drops a connection that is idle for 240 s, and its next request times out. Set connections.max.idle.ms: 180000 on "${alias}"`
      )
    }
  }
  return makeFindings("client-setting", aboutFlow(flow.name), warnings)
}

export interface CheckedTopic {
  readonly source: string
  /** After routing. */
  readonly target: string
  /** Present if a transform's predicate sends some records to these topics instead. */
  readonly otherTargets?: ReadonlyArray<string>
  readonly partitions: number
  /** Whether the target topic exists. */
  readonly exists: boolean
  /** The transforms that apply to its records, in order. Present if the flow has any. */
  readonly transforms?: ReadonlyArray<string>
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
  /** Present if transforms run the user's code, which may choose other target topics than those in `topics`. */
  readonly routingTransforms?: ReadonlyArray<string>
  /** Missing ACLs. The flow would run without the features that need them. */
  readonly rights: ReadonlyArray<MissingAcl>
  /** What `run` would change, one line each. The changes that cannot be undone come first. */
  readonly changes: ReadonlyArray<string>
  /** The same as data. */
  readonly changeDetails: ReadonlyArray<Change & { readonly message: string }>
  /** What `run` would find. The flow would not start if the outcome of one is "stops". */
  readonly runFindings: ReadonlyArray<JudgedFinding>
  /** Present if a sample was requested, and the flow could be examined. */
  readonly samples?: ReadonlyArray<SampledRecord>
  /** What `promote` would find. These do not keep the flow from running. Absent unless the flow could be examined. */
  readonly findingDetails?: ReadonlyArray<JudgedFinding>
  /** `failover.enabled` is false, as written or inferred, so `findingDetails` is only about the copies. */
  readonly isFailoverDisabled?: true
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

export interface CheckOptions extends PreviewOptions {
  /** Check only the flow of this name, and its two clusters. */
  readonly flow?: string | null
  /** Also check whether each flow could fail over. */
  readonly checksFailover?: boolean
  /** Called after each flow, to show progress. */
  readonly onFlowChecked?: () => void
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

const examine = (config: ResolvedConfig, flow: ResolvedFlow, options: CheckOptions, findings: Array<JudgedFinding>) =>
  Effect.flatMap(
    connectForPreview({ config, flow }),
    (clusters) => previewStart({ config, flow, clusters }, options, findings)
  )

const describeChanges = (changes: ReadonlyArray<Change>): Pick<CheckedFlow, "changeDetails" | "changes"> => {
  const changeDetails = sortChanges(changes).map((change) => ({
    ...change,
    message: describeChange(change, "planned")
  }))
  return { changes: changeDetails.map(({ message }) => message), changeDetails }
}

const checkFlow = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  clusters: ReadonlyArray<CheckedCluster>,
  options: CheckOptions
): Effect.Effect<CheckedFlow & Pick<FlowReader, "isTakenOver">> => {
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
      [...findClientSettingRisks(config, flow), ...checkDeadLetterContent(flow)]
      : [makeFinding("nothing-to-mirror", aboutFlow(name), "the flow is disabled (enabled: false)")]
  )]
  const lacksCluster = clusters.some(({ alias, reason }) =>
    reason !== null && [flow.source, flow.target].includes(alias)
  )
  const reportFailure = (error: Error) => {
    const failure = makeFinding(lacksCluster ? "broker-unusable" : "step-failed", aboutFlow(name), error.message, {
      cause: findCause(error)
    })
    runFindings.push(...judgeForRun([findFindingIn(error) ?? failure]))
    return Effect.succeed(empty)
  }
  const examined = enabled
    ? Effect.catch(examine(config, flow, options, runFindings), reportFailure)
    : Effect.succeed(empty)
  return Effect.map(
    Effect.scoped(examined),
    (found) => ({ ...head, ...found ?? empty, ...describeChanges(found?.changes ?? []), runFindings })
  )
}

/** Checks everything that `run` would use. Never fails: errors are in the report. */
export const checkService = Effect.fnUntraced(
  function*(
    config: ResolvedConfig,
    { checksFailover = false, flow: name = null, onFlowChecked = () => {}, ...options }: CheckOptions = {}
  ): Effect.fn.Return<CheckReport> {
    const selected = name === null ? config.flows : selectFlows(config, name)
    const aliases = [...config.clusters.keys()].filter((alias) =>
      name === null || selected.some(({ source, target }) => alias === source || alias === target)
    )
    const clusters = yield* Effect.forEach(aliases, (alias) => checkCluster(config, alias), {
      concurrency: "unbounded"
    }).pipe(inStep("connecting"))
    const directions = yield* Effect.forEach(
      selected,
      (flow) =>
        !flow.enabled || flow.opensTopics !== undefined ||
          clusters.some(({ alias, reason }) => alias === flow.target && reason !== null)
          ? Effect.succeed([flow])
          : Effect.orElseSucceed(findDirections(config, flow), () => [flow]),
      { concurrency: 8 }
    )
    const all = directions.flat()
    const setDetail = yield* openStepDetail
    let done = 0
    const checkOne = Effect.fnUntraced(function*(flow: ResolvedFlow) {
      const { isTakenOver, ...checked } = yield* checkFlow(config, flow, clusters, options)
      const failover = checksFailover && checked.topics.length > 0
        ? { findingDetails: yield* readFindings(config, flow, isTakenOver) }
        : {}
      setDetail(`${++done} of ${all.length} flows checked`)
      onFlowChecked()
      return { ...checked, ...failover, ...!flow.isFailoverEnabled && { isFailoverDisabled: true as const } }
    })
    const flows = yield* shareClusters(Effect.forEach(all, checkOne, { concurrency: 8 }))
    const ok = flows.some((flow) => flow.enabled) && flows.every((flow) => listStopping(flow.runFindings).length === 0)
    return { ok, clusters, flows }
  },
  keepControlLogs,
  inStep("checking what run would do")
)
