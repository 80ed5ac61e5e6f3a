/**
 * The ordered list of what a flow does to the clusters, once nothing in refusals.ts has refused it. `run` takes the steps
 * (layers.ts) and its leader repeats their tasks (leaderTasks.ts). `check` reports their plans (commands/session/preview).
 *
 * The group sync and the emitted topics have only their plans here, because their tasks need the offset map (offsetTasks.ts).
 */
import { Effect } from "effect"
import { correctInternalTopics } from "../../checks/guards/internalTopics.ts"
import { checkOtherProcesses } from "../../flow/control/otherProcesses.ts"
import { historyTopicName } from "../../offsets/historyTopic.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { Control } from "../services.ts"
import { aclSync } from "./aclSync.ts"
import { configSync } from "./configSync.ts"
import { deadLetterTopic } from "./deadLetterTopic.ts"
import { deleteSync } from "./deleteSync.ts"
import { deferWithoutTopics, emittedTopics } from "./emittedTopics.ts"
import { groupSync } from "./groupSync.ts"
import { ledger } from "./ledger.ts"
import { topicProtection } from "./protection.ts"
import { replays } from "./replays.ts"
import { schemaSync } from "./schemaSync.ts"
import { shareGroup } from "./shareGroup.ts"
import { startGuards } from "./startGuards.ts"
import type { FlowStep } from "./step.ts"
import { topicRefresh } from "./topicRefresh.ts"

/** The start only corrects the configs of the flow's internal topics. Each missing one is created with its first record. */
const internalTopics: FlowStep = {
  plan: ({ binding, flow, mapping, ownState: { corrections, creations } }) => {
    // Few flows ever need the history topic, so it is not announced at every check.
    const unused = [historyTopicName(flow.name), ...binding === "ledger" ? [] : [ledgerTopicName(flow.name)]]
    const created = [...creations].flatMap(([name, change]) => unused.includes(name) ? [] : [change])
    return Effect.succeed({ changes: [...corrections, ...deferWithoutTopics(mapping, created)] })
  },
  start: ({ clusters, flow, log }) => correctInternalTopics(clusters.targetAdmin, flow, log, "all")
}

/** Stores which target topics are the flow's own. */
const ownership: FlowStep = {
  plan: null,
  start: ({ controlLog, selection }) => controlLog.write(selection.claims?.records ?? [])
}

/** Joins the flow's other processes, and frees the partitions of those that this one replaces. */
const election: FlowStep = {
  plan: (previewed) =>
    Effect.map(checkOtherProcesses(previewed.clusters.target, previewed), (findings) => ({ findings })),
  start: Effect.fnUntraced(function*({ usesLedger }) {
    const { joinElection, takeOvers } = yield* Control
    yield* joinElection
    if (usesLedger) yield* takeOvers.takeOverFromPredecessors
  })
}

export const FLOW_STEPS: ReadonlyArray<FlowStep> = [
  // First, so that a refused flow has changed nothing.
  startGuards,
  internalTopics,
  // Before the dead-letter topic is created, so that it is never open to everyone.
  topicProtection,
  // Before the share group gets offsets, which would look like earlier progress.
  ownership,
  deadLetterTopic,
  election,
  shareGroup,
  topicRefresh,
  ledger,
  replays,
  schemaSync,
  // The leader does the rest, while the lanes run.
  configSync,
  aclSync,
  deleteSync,
  groupSync,
  emittedTopics
]
