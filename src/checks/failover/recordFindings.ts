/** The findings about records that the flow has processed, and that the target lacks all the same. Pure. */
import { offsetModeOf } from "../../config/offsetMode.ts"
import { type CommandWords, makeCommand, makeFullReplay } from "../../flow/findings/commandText.ts"
import { adviseOnDeadLetters } from "../../flow/findings/deadLetterRemedy.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { formatTime } from "../../util/text.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { inOrder } from "../../flow/findings/remedy.ts"
import { type CopyChange, listUncomparedChanges } from "../../sync/configs/changedCopies.ts"
import { findLastGeneration } from "../../flow/state/replays.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { CLEANUP_POLICY } from "../../topics/topicLimits.ts"
import { adviseOnDestructive } from "./configFindings.ts"
import { type FailoverSnapshot, listUsedTopics, type TopicSnapshot } from "./snapshot.ts"
import type { FlowTopic } from "./topicInventory.ts"

/** The records of a source partition that the flow has left out, and that the source still has. */
export interface LeftOutRecords {
  readonly topic: string
  readonly deadLettered: number
  readonly skipped: number
}

const findLastReplay = ({ inventory, records }: TopicSnapshot, topic: string): number =>
  findLastGeneration(records, inventory.topics.filter(({ source }) => source === topic).flatMap(listSourcePartitions))

const makeNextReplay = (snapshot: TopicSnapshot, topic: string): CommandWords =>
  makeFullReplay(snapshot.file, snapshot.flow.name, topic, findLastReplay(snapshot, topic))

/** Empty with equal offsets, where no offset can be written twice. */
export const adviseReplay = (snapshot: TopicSnapshot, topic: string, goal: string): ReadonlyArray<Remedy> => {
  if (offsetModeOf(snapshot.flow).resumesFromTarget) return []
  const text = `${goal}, which duplicates the records that the copy still has`
  return [{ text, command: makeNextReplay(snapshot, topic) }]
}

type LeftOutSnapshot = TopicSnapshot & Partial<Pick<FailoverSnapshot, "configs">>

/** On either cluster. Null if the snapshot lacks the topic's configs. */
const checkIsCompacted = ({ configs }: LeftOutSnapshot, topic: string): boolean | null => {
  const plan = configs && knownOr(configs, null)?.topics.find(({ source }) => source === topic)?.plan
  const policies = plan && knownOr(plan, null)?.pairs.get(CLEANUP_POLICY)
  if (policies === undefined) return null
  return [policies.source, policies.target].some(({ value }) => value?.includes("compact") === true)
}

const reportLeftOut = (snapshot: LeftOutSnapshot, topic: string, partitions: ReadonlyArray<LeftOutRecords>) => {
  const { file, flow } = snapshot
  const deadLettered = sum(partitions.map((one) => one.deadLettered))
  const skipped = sum(partitions.map((one) => one.skipped))
  const records = deadLettered + skipped
  const causes = [...deadLettered > 0 ? ["dead-lettered"] : [], ...skipped > 0 ? ["skipped"] : []].join(" or ")
  const message = `"${flow.target}" lacks ${pluralize(records, "record")} of ${topic} that the flow has ${causes}`
  const replay = adviseOnDeadLetters(
    "To mirror the dead-lettered ones once their cause is fixed",
    flow,
    { topic, isCompacted: checkIsCompacted(snapshot, topic), lastGeneration: findLastReplay(snapshot, topic) },
    (options) => makeCommand("replay", file, { flow: flow.name, ...options })
  )
  const remedies = deadLettered > 0 ? [replay] : []
  return makeFinding("records-left-out", aboutTopic(topic), message, {
    records,
    remedies,
    ...skipped > 0 && { cause: { skipped } }
  })
}

export const assessLeftOut = (snapshot: LeftOutSnapshot, all: ReadonlyArray<LeftOutRecords>): ReadonlyArray<Finding> =>
  [...Map.groupBy(all.filter(({ deadLettered, skipped }) => deadLettered + skipped > 0), ({ topic }) => topic)]
    .map(([topic, partitions]) => reportLeftOut(snapshot, topic, partitions))

/** `verify` takes a pattern. */
export const makeVerifyCommand = ({ file, flow }: TopicSnapshot, topic: string): CommandWords =>
  makeCommand("verify", file, { flow: flow.name, topics: topic.replaceAll(".", "[.]") })

/** `change` is null while the target still has the configs. `reverts`: the steps for those that the flow will not revert. */
const reportChangedConfigs = (
  snapshot: TopicSnapshot,
  { source, target }: FlowTopic,
  configs: ReadonlyArray<string>,
  change: CopyChange | null,
  reverts: ReadonlyArray<Remedy> = []
): Finding => {
  const { flow } = snapshot
  const what = `${configs.join(" and ")}${change === null ? "" : ` at ${formatTime(change.atMs)}`}`
  const message =
    `${target} on "${flow.target}" ${change === null ? "has" : "had"} ${what}, unlike its source topic. ` +
    `The broker may have deleted records that "${flow.source}" still has`
  const compare = {
    text: `Find out what ${
      change === null && reverts.length < configs.length
        ? "has set it, and wait until the config is reverted"
        : "set it"
    }. Then, to compare the copy, which ends this finding if nothing is missing`,
    command: makeVerifyCommand(snapshot, source)
  }
  const repair = adviseReplay(snapshot, source, "If records are lost, to mirror them again")
    .flatMap((replay) => inOrder(replay, { text: "Once the flow has caught up", command: compare.command }))
  const remedies = [...inOrder(...reverts, compare), ...repair]
  return makeFinding("copy-changed", aboutTopic(source), message, { remedies })
}

const reportChangedKeys = (snapshot: FailoverSnapshot, { source, target }: FlowTopic): Finding => {
  const { compacted, file, flow } = snapshot
  const message = `clients have written to the compacted topic ${target} on "${flow.target}", so its keys may have ` +
    `other values than on "${flow.source}", or none`
  const compare = {
    text: "Once the flow has caught up, to compare the keys, which ends this finding if they are equal",
    command: makeVerifyCommand(snapshot, source)
  }
  // The target has the only copy of those keys, so the operator must see them first. `keys` prints how to delete them.
  const listKeys = {
    text: "To list the keys that clients have added, which you must then produce again or delete",
    command: makeCommand("keys", file, { flow: (flow.reverses ?? flow).name, topic: source })
  }
  const inPlace = inOrder(
    { text: "To give every key its value again", command: makeNextReplay(snapshot, source) },
    ...knownOr(compacted, []).some((topic) => topic.source === source) ? [listKeys] : [],
    compare
  )
  const remedies = offsetModeOf(flow).resumesFromTarget ? [compare] : inPlace
  return makeFinding("copy-changed", aboutTopic(source), message, { remedies })
}

/** The copies that something other than the mirror may have changed since their last full comparison. */
export const findChangedCopies = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { configs, flow, records, scope } = snapshot
  if (scope.areRecordsCompared === true) return []
  const changes = Map.groupBy(listUncomparedChanges(records), ({ topic }) => topic)
  const comparison = knownOr(configs, null)
  const byTarget = new Map(comparison?.topics.map((topic) => [topic.target, topic]))
  // No comparison can end the finding of a topic that the source has deleted.
  const topics = listUsedTopics(snapshot).filter(({ onSource }) => onSource !== "deleted")
  return topics.flatMap((topic) => {
    const both = byTarget.get(topic.target)
    const destructive = both?.plan.isKnown === true ? both.plan.value.destructive : []
    const reverts = comparison && both && destructive.length > 0
      ? adviseOnDestructive({ ...comparison, flow }, both)
      : []
    const stored = changes.get(topic.source) ?? []
    const config = stored.find(({ cause }) => cause === "config")
    return [
      ...destructive.length > 0 ? [reportChangedConfigs(snapshot, topic, destructive, null, reverts)] : [],
      ...destructive.length === 0 && config ? [reportChangedConfigs(snapshot, topic, config.configs, config)] : [],
      ...stored.some(({ cause }) => cause === "records") ? [reportChangedKeys(snapshot, topic)] : []
    ]
  })
}
