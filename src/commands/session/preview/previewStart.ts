/** Walks a flow's refusals and steps as `run` does, and reports their plans instead of changing anything. */
import { Effect } from "effect"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import { reportGaps } from "../../../checks/failover/gapFindings.ts"
import { reportMissingTopics } from "../../../checks/guards/internalTopics.ts"
import type { OffsetStore } from "../../../config/mm2/offsetStores.ts"
import { describeSameCluster } from "../../../flow/connect.ts"
import { aboutFlow, type Finding, makeFinding, makeFindings } from "../../../flow/findings/finding.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { type JudgedFinding, judgeForRun, listStopping } from "../../../flow/findings/policy.ts"
import type { Change } from "../../../kafka/admin/changes.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { MaskCounts } from "../../../metrics/maskCounts.ts"
import { listUnpredictable, nameBeforeRouting } from "../../../mirror/transforms/routed.ts"
import { listTopicTransforms } from "../../../mirror/transforms/topicTransforms.ts"
import { findLostLedger } from "../../../progress/start/lostLedger.ts"
import { noopHooks, reasonsOf } from "../../../service/bindings.ts"
import { examineStart } from "../../../service/refusals.ts"
import { findUpcomingTopics } from "../../../service/steps/emittedTopics.ts"
import type { PreviewedFlow, StepPlan } from "../../../service/steps/step.ts"
import { FLOW_STEPS } from "../../../service/steps/steps.ts"
import { describeMissingAcl } from "../../../sync/acls/missingAcls.ts"
import { planImport } from "../../../sync/mirrormaker/importOffsets.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import { readTopicMapping } from "../../../topics/readMapping.ts"
import { pluralize } from "../../../util/plural.ts"
import { makeGapPreview } from "../gaps.ts"
import { openFlowChain } from "../openChain.ts"
import { findMissingAcls, stopsFlow } from "./checkAcls.ts"
import { checkMasks } from "./checkMasks.ts"
import { checkOffsetMode } from "./checkOffsetMode.ts"
import { checkShareReaders } from "./checkShareReaders.ts"
import { MaskedTypes } from "./maskedTypes.ts"
import { sampleRecords } from "./sample.ts"

export interface PreviewOptions {
  /** How many records of each flow to pass through its transforms. */
  readonly sample?: number | undefined
  /** For a MirrorMaker 2 file: where `run` would import offsets from. */
  readonly offsetStores?: ReadonlyArray<OffsetStore>
}

type ReachedFlow = Pick<ConnectedFlow, "clusters" | "config" | "flow">

/** Adds the reasons to refuse the flow to `findings`, and chooses its binding. Null if the brokers lack what the steps need. */
const examineRefusals = Effect.fnUntraced(function*(reached: ReachedFlow, findings: Array<JudgedFinding>) {
  const { clusters, flow } = reached
  const about = aboutFlow(flow.name)
  const add = (found: ReadonlyArray<Finding>): void => void findings.push(...judgeForRun(found))
  add(makeFindings("advertised-address", about, clusters.unreachable ?? []))
  if (clusters.sourceId === clusters.targetId) {
    add([makeFinding("same-cluster", about, describeSameCluster(flow, clusters))])
  }
  const examined = yield* examineStart(
    reached,
    { ...noopHooks, instance: "check" },
    {
      refuse: (found) => Effect.sync(() => add(found)),
      // The failover check reports a problem that does not stop the flow.
      warn: (finding) => void (finding.severity !== "problem" && findings.push(finding))
    }
  )
  if (examined === null) return null
  const { choice, ownState } = examined
  const { effective, wanted } = choice
  const guarantee = { wanted, effective, binding: choice.candidate?.name ?? null, reasons: reasonsOf(choice) }
  add(yield* reportMissingTopics(clusters.targetAdmin, flow, ownState.rejected))
  if (effective !== null && effective !== wanted) {
    const message = `the effective guarantee would be ${effective}, not ${wanted}: ${guarantee.reasons.join("; ")}`
    add([makeFinding("guarantee-lowered", about, message)])
  }
  // A start guard finds this too, but those are not planned for a flow that is refused, or that `reverse` is about to open.
  if (guarantee.binding === "ledger") add(yield* findLostLedger(clusters.target, flow))
  return { guarantee, ownState, isRefused: guarantee.binding === null || listStopping(findings).length > 0 }
})

/** `run` imports MirrorMaker 2's offsets before it starts a flow. `isTakenOver` selects the topics that this gives to the flow. */
const planTakeOver = ({ config, flow }: ReachedFlow, store: OffsetStore) =>
  Effect.match(planImport(config, flow, store), {
    onSuccess: ({ offsetsTopic, partitions, topics, warnings }) => {
      const message = `group ${flow.groupId} would resume where MirrorMaker 2 stopped: ` +
        `${pluralize(partitions, "partition")} from ${offsetsTopic}`
      const change: Change = { kind: "commit-offsets", cluster: flow.source, group: flow.groupId, message }
      return {
        changes: partitions > 0 ? [change] : [],
        findings: makeFindings("takeover-incomplete", aboutFlow(flow.name), warnings),
        isTakenOver: (topic: string) => topics.has(topic)
      }
    },
    onFailure: ({ message }) => ({
      changes: [],
      findings: [makeFinding("step-failed", aboutFlow(flow.name), message)],
      isTakenOver: () => true
    })
  })

/**
 * Adds to `findings` as it goes, so that a step that fails does not discard those of the earlier steps. Null if the brokers lack
 * what the steps need.
 */
export const previewStart = Effect.fnUntraced(function*(
  reader: Pick<FlowReader, "clusters" | "config" | "flow">,
  { offsetStores = [], sample }: PreviewOptions,
  findings: Array<JudgedFinding>
) {
  const { config, flow } = reader
  const clusters = yield* requireKnown(reader.clusters)
  const reached = { config, flow, clusters }
  const examined = yield* examineRefusals(reached, findings)
  if (examined === null) return null
  const { guarantee, isRefused, ownState } = examined
  const changes: Array<Change> = []
  const addPlan = (plan: StepPlan): void => {
    changes.push(...plan.changes ?? [])
    findings.push(...judgeForRun(plan.findings ?? []), ...judgeForRun(plan.laterFindings ?? [], false))
  }

  // What the plans need to know.
  const [masks, maskedTypes] = [new MaskCounts(), new MaskedTypes(flow.name)]
  masks.fields = maskedTypes
  const chain = yield* openFlowChain(config, flow, masks)
  const store = offsetStores.find(({ source, target }) => source === flow.source && target === flow.target)
  const takeOver = isRefused || store === undefined ? null : yield* planTakeOver(reached, store)
  if (takeOver !== null) addPlan(takeOver)
  const isTakenOver = takeOver?.isTakenOver
  const mapping = yield* readTopicMapping(config, flow, clusters, isTakenOver)
  const { claims, controlLog, matching, naming, onSource, topics } = mapping
  // Unlike the mapping, this fails if the mirror may not describe a target topic.
  const onTarget = yield* findTopics(clusters.target, topics.map(({ target }) => target))
  const exists = (name: string): boolean => onTarget.has(name)
  const connected = { ...reached, chain, naming, controlLog, binding: guarantee.binding }
  const gaps = makeGapPreview(
    flow,
    controlLog.cached(),
    (message) => addPlan({ findings: [makeFinding("source-gap-passed", aboutFlow(flow.name), message)] })
  )
  const previewed: PreviewedFlow = {
    ...connected,
    isRefused,
    isTakenOver,
    ownState,
    mapping,
    selection: { topics, matching, onSource, onTarget, claims },
    upcoming: yield* findUpcomingTopics(connected),
    findSourceGap: gaps.findSourceGap,
    listBlockingGaps: () => reportGaps("blocking", gaps.listBlocking()),
    missingAcls: yield* Effect.cached(findMissingAcls({ ...connected, topics, guarantee: guarantee.effective, exists }))
  }

  for (const { plan } of FLOW_STEPS) if (plan !== null) addPlan(yield* plan(previewed))

  // What only `check` examines: the ACLs that the running flow would lack, and the records that its lanes would get.
  const rights = yield* previewed.missingAcls
  addPlan({
    findings: makeFindings("acl-missing", aboutFlow(flow.name), rights.filter(stopsFlow).map(describeMissingAcl))
  })
  addPlan(yield* checkOffsetMode(connected, topics, guarantee.effective))
  addPlan({ findings: yield* checkShareReaders(connected, topics) })
  addPlan({ findings: [...yield* checkMasks({ ...connected, topics }, masks, sample), ...maskedTypes.listFindings()] })
  const samples = sample === undefined ? null : yield* sampleRecords({ ...connected, topics }, sample)
  const unpredictable = listUnpredictable(flow)
  return {
    isTakenOver,
    ...samples !== null && { samples },
    ...unpredictable.length > 0 && { routingTransforms: unpredictable },
    rights,
    changes,
    guarantee,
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
