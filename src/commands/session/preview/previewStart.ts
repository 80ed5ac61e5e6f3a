/** Does what a start of the flow would do before it changes anything, and reports what it would then change. */
import { Effect } from "effect"
import type { OffsetStore } from "../../../config/mm2/offsetStores.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { type Change, toNotes } from "../../../kafka/admin/changes.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { MaskCounts } from "../../../metrics/maskCounts.ts"
import { allowsAborted, prepareGroup } from "../../../share/groupConfig.ts"
import { pluralize } from "../../../util/plural.ts"
import { describeSameCluster } from "../../../flow/connect.ts"
import { noopHooks, reasonsOf } from "../../../service/bindings.ts"
import { examineStart } from "../../../service/refusals.ts"
import { checkLedger } from "../../../progress/start/checkLedger.ts"
import { findLostLedger } from "../../../progress/start/lostLedger.ts"
import { shareGroupConfigs } from "../../../progress/start/group/prepareShareGroup.ts"
import { listUnpredictable, nameBeforeRouting } from "../../../mirror/transforms/routed.ts"
import { listTopicTransforms } from "../../../mirror/transforms/topicTransforms.ts"
import { openFlowChain } from "../openChain.ts"
import { controlTopicName } from "../../../flow/control/controlLog.ts"
import { checkOtherProcesses } from "../../../flow/control/otherProcesses.ts"
import type { FindingCode } from "../../../catalog/catalog.ts"
import { aboutFlow, type Finding, makeFindings } from "../../../flow/findings/finding.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { type JudgedFinding, judgeForRun, toDistinctKey } from "../../../flow/findings/policy.ts"
import { readTopicMapping } from "../../../topics/readMapping.ts"
import { reportGaps } from "../../../checks/failover/gapFindings.ts"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import { reportMissingTopics } from "../../../checks/guards/internalTopics.ts"
import { findUnsafeTopics } from "../../../checks/guards/unsafeTopics.ts"
import { checkGuards } from "../../../checks/guards/runner.ts"
import { planImport } from "../../../sync/mirrormaker/importOffsets.ts"
import { describeMissingAcl } from "../../../sync/acls/missingAcls.ts"
import { stopsFlow } from "./checkAcls.ts"
import { checkControl } from "./checkControl.ts"
import { previewGroupSync } from "./checkGroupSync.ts"
import { checkOwnTopics } from "./checkOwnTopics.ts"
import { checkOffsetMode } from "./checkOffsetMode.ts"
import { checkProtection } from "./checkProtection.ts"
import { checkShareReaders } from "./checkShareReaders.ts"
import { checkTopics } from "./checkTopics.ts"
import { makeGapPreview } from "../gaps.ts"
import { checkMasks } from "./checkMasks.ts"
import { MaskedTypes } from "./maskedTypes.ts"
import { sampleRecords } from "./sample.ts"
import { describeLeftOut, describeUndecided, groupByOwnership } from "../../../topics/foreignTopics.ts"
import { findUndecidedLoops } from "../../../topics/oppositeFlows.ts"

export interface PreviewOptions {
  /** How many records of each flow to pass through its transforms. */
  readonly sample?: number | undefined
  /** For a MirrorMaker 2 file: where `run` would import offsets from. */
  readonly offsetStores?: ReadonlyArray<OffsetStore>
}

/** The share group configs that `run` would change, and those that it could not. */
const previewGroupConfigs = Effect.fnUntraced(function*(source: Cluster, flow: ResolvedFlow) {
  const prepared = yield* prepareGroup({ cluster: source, ...shareGroupConfigs(flow), mode: "validate" })
  return {
    changes: prepared.changes.map(({ from, key, to }): Change => (
      { kind: "set-config", cluster: flow.source, resource: "group", name: flow.groupId, config: key, from, to }
    )),
    // A refusal reports the isolation level.
    warnings: prepared.warnings.filter((warning) => !allowsAborted(warning)).map((warning) =>
      `group ${flow.groupId}: ${warning.key} cannot be set (${warning.why}): ${warning.danger}`
    )
  }
})

/**
 * Adds to `findings` as it goes, so that a step that fails does not discard those of the earlier steps. Null if the brokers lack
 * what the later steps need.
 */
export const previewStart = Effect.fnUntraced(function*(
  reader: Pick<FlowReader, "clusters" | "config" | "flow">,
  { offsetStores = [], sample }: PreviewOptions,
  findings: Array<JudgedFinding>
) {
  const { config, flow } = reader
  const clusters = yield* requireKnown(reader.clusters)
  const { source, target } = clusters
  const changes: Array<Change> = []
  const add = (found: ReadonlyArray<Finding>): void => void findings.push(...judgeForRun(found))
  const report = (code: FindingCode, ...messages: ReadonlyArray<string>): void =>
    add(makeFindings(code, aboutFlow(flow.name), messages))
  report("advertised-address", ...clusters.unreachable ?? [])
  if (clusters.sourceId === clusters.targetId) report("same-cluster", describeSameCluster(flow, clusters))
  const start = yield* examineStart(
    { config, flow, clusters },
    { ...noopHooks, instance: "check" },
    {
      refuse: (found) => Effect.sync(() => add(found)),
      // The failover check reports a problem that does not stop the flow.
      warn: (finding) => void (finding.severity !== "problem" && findings.push(finding))
    }
  )
  if (start === null) return null
  const { choice, ownState } = start
  add(yield* reportMissingTopics(clusters.targetAdmin, flow, ownState.rejected))
  const [masks, maskedTypes] = [new MaskCounts(), new MaskedTypes(flow.name)]
  masks.fields = maskedTypes
  const chain = yield* openFlowChain(config, flow, masks)
  const reasons = reasonsOf(choice)
  if (choice.effective !== null && choice.effective !== choice.wanted) {
    report(
      "guarantee-lowered",
      `the effective guarantee would be ${choice.effective}, not ${choice.wanted}: ${reasons.join("; ")}`
    )
  }
  const binding = choice.candidate?.name ?? null
  if (binding === "ledger") add(yield* findLostLedger(target, flow))
  add(yield* checkLedger({ flow, clusters, binding }))
  if (flow.groupProtocol.value === "share") {
    const group = yield* previewGroupConfigs(source, flow)
    changes.push(...group.changes)
    report("group-config-not-set", ...group.warnings)
  }
  report("other-processes", ...(yield* checkOtherProcesses(target, { config, flow, clusters })))
  const starts = binding !== null && findings.every(({ outcome }) => outcome !== "stops")
  const store = offsetStores.find((one) => one.source === flow.source && one.target === flow.target)
  const isTakenOver = starts && store !== undefined
    ? yield* planImport(config, flow, store).pipe(Effect.match({
      onSuccess: (planned) => {
        report("takeover-incomplete", ...planned.warnings)
        if (planned.partitions > 0) {
          const message = `group ${flow.groupId} would resume where MirrorMaker 2 stopped: ${
            pluralize(planned.partitions, "partition")
          } from ${planned.offsetsTopic}`
          changes.push({ kind: "commit-offsets", cluster: flow.source, group: flow.groupId, message })
        }
        return (topic: string) => planned.topics.has(topic)
      },
      onFailure: ({ message }) => {
        report("step-failed", message)
        return () => true
      }
    }))
    : undefined
  const plan = yield* readTopicMapping(config, flow, clusters, isTakenOver)
  const { claims, naming, controlLog, topics } = plan
  for (const { resolution } of plan.found) {
    if (resolution.kind === "paused") report("source-recreated", resolution.reason)
    if (resolution.kind === "recreated") report("source-recreated", resolution.message)
  }
  for (const { reason, topic } of [...plan.selected.leftOut, ...plan.lookup.undecided]) {
    report("topic-left-out", `topic ${topic} is not mirrored: ${reason}`)
  }
  add(yield* findUnsafeTopics({ chain, clusters, config, controlLog, flow }, binding, topics))
  add(
    [...claims.undecided, ...yield* findUndecidedLoops({ clusters, config, controlLog, flow }, plan)].map(
      describeUndecided
    )
  )
  const onTarget = yield* findTopics(target, topics.map((t) => t.target))
  const connected = { config, flow, clusters, chain, naming, controlLog }
  const targets = yield* checkTopics(connected, plan)
  const own = yield* checkOwnTopics(connected, plan, ownState, binding)
  changes.push(...targets.changes, ...own.changes)
  add([...targets.findings, ...own.findings])
  const { findSourceGap, listBlocking } = makeGapPreview(
    flow,
    controlLog.cached(),
    (message) => report("source-gap-passed", message)
  )
  const guarded = { ...connected, binding, findSourceGap, isTakenOver }
  const selection = { topics, matching: plan.matching, onSource: plan.onSource, onTarget, claims }
  // The start guards read the group and the ledger, which may be the very cause of the problem.
  const atStart = starts && flow.opensTopics === undefined ? yield* checkGuards(guarded, selection, ["start"]) : []
  findings.push(...atStart)
  // `run` would mirror the other topics, but `check` passes only if it would mirror all.
  add(reportGaps("blocking", listBlocking()))
  const leftOut = groupByOwnership(claims.leftOut).map((same) => describeLeftOut(config, flow, same))
  // The guard that refuses a new flow has reported some of these findings already.
  const reported = new Set(atStart.map(toDistinctKey))
  add(leftOut.filter((finding) => !reported.has(toDistinctKey(finding))))
  findings.push(...yield* checkGuards(guarded, { ...selection, claims: { ...claims, leftOut: [] } }, ["refresh"]))
  const isEmpty = topics.length + claims.leftOut.length + claims.undecided.length === 0
  if (isEmpty) report("nothing-to-mirror", "the flow matches no source topic that the mirror may describe")
  const exists = (name: string): boolean => onTarget.has(name)
  const control = yield* checkControl(
    { ...connected, topics, binding, guarantee: choice.effective, exists },
    {
      upcoming: own.upcoming,
      lacksControlTopic: ownState.rejected.some(({ name }) => name === controlTopicName(flow.name))
    }
  )
  add(control.findings)
  report("acl-missing", ...control.missingAcls.filter(stopsFlow).map(describeMissingAcl))
  if (flow.schemas !== null) {
    const { checkSchemas } = yield* Effect.promise(() => import("./checkSchemas.ts"))
    const schemas = yield* checkSchemas(config, flow, { clusters, topics })
    changes.push(...schemas.changes.map((message): Change => ({ kind: "copy-schemas", cluster: flow.target, message })))
    report("schemas-unusable", ...schemas.problems)
    report("schema-not-copied", ...schemas.warnings)
  }
  const offsetMode = yield* checkOffsetMode(connected, topics, choice.effective)
  changes.push(...toNotes(flow.target, offsetMode.changes), ...yield* previewGroupSync(connected, topics))
  add(offsetMode.findings)
  const protection = yield* checkProtection(connected, [...topics, ...own.upcoming])
  changes.push(...protection.changes)
  add(protection.findings)
  add(yield* checkShareReaders(connected, topics))
  add(yield* checkMasks({ ...connected, topics }, masks, sample))
  add(maskedTypes.listFindings())
  const samples = sample === undefined ? null : yield* sampleRecords({ ...connected, topics }, sample)
  const unpredictable = listUnpredictable(flow)
  return {
    isTakenOver,
    ...samples !== null && { samples },
    ...unpredictable.length > 0 && { routingTransforms: unpredictable },
    rights: control.missingAcls,
    changes: [...changes, ...control.changes],
    guarantee: { wanted: choice.wanted, effective: choice.effective, binding, reasons },
    topics: topics.map((topic) => ({
      source: topic.source,
      target: topic.target,
      ...topic.otherTargets && { otherTargets: topic.otherTargets },
      partitions: topic.partitions,
      exists: exists(topic.target),
      ...flow.transforms.length > 0 && { transforms: listTopicTransforms(flow, topic.source, nameBeforeRouting(topic)) }
    }))
  }
})
