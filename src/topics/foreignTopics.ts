/** Describes the target topics that a flow does not own (flow/state/ownership.ts). No remedy deletes one that has more than copies. Pure. */
import { offsetModeOf } from "../config/offsetMode.ts"
import { isFailoverRuledOut } from "../config/purpose.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { makeAdminCommand, makeGroupCommand, toClusterAddress } from "../flow/findings/adminCommand.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, type Remedy, thenRun } from "../flow/findings/finding.ts"
import { inOrder } from "../flow/findings/remedy.ts"
import { listTopics } from "../util/plural.ts"
import type { ForeignTopic, TargetClaims } from "./claimTargets.ts"
import { describeConsent, holdsCopies } from "../flow/state/ownership.ts"
import { PROVENANCE_HEADER } from "./provenanceHeader.ts"
import type { TopicProblem } from "./selectTopics.ts"
import { groupBy } from "../util/groupBy.ts"

/** Topics with the same ownership. */
type SameUse = readonly [ForeignTopic, ...ReadonlyArray<ForeignTopic>]

const toUseKey = ({ ownership: { by, hasMovedKeys, use, wasSourceUnused } }: ForeignTopic): string =>
  `${use} ${wasSourceUnused} ${hasMovedKeys} ${by}`

export const groupByOwnership = (topics: ReadonlyArray<ForeignTopic>): ReadonlyArray<SameUse> =>
  groupBy(topics, toUseKey)

const listSources = (same: SameUse): ReadonlyArray<string> => same.map(({ topic }) => topic.source)

export const adviseOnSwap = ({ source, target }: Pick<ResolvedFlow, "source" | "target">): Remedy => ({
  text:
    `Check the bootstrap.servers of "${source}" and "${target}". The source must be the cluster that has the originals`
})

/** Whose records or readers the target topics have. */
const describeUse = (flow: ResolvedFlow, same: SameUse): string => {
  const { groupId, source, target } = flow
  const { by, hasMovedKeys, use } = same[0].ownership
  const targets = `${listTopics(same.map((one) => one.target))} on "${target}"`
  const pairs = listTopics(same.map((one) => `${one.topic.source} into ${one.target}`))
  const duplicated = `and group ${groupId} has no offsets for that, so the records would be duplicated`
  const ifFailover = (text: string): string => isFailoverRuledOut(flow) ? "" : text
  switch (use) {
    case "copies":
      if (hasMovedKeys === true) {
        return `an earlier mirror has copied ${pairs}, but has put keys into other partitions than they have on "${source}". ` +
          "The flow leaves the topic out, because each such key would be in two partitions, out of order, and compaction would keep its old value"
      }
      return `${
        by === undefined ? "an earlier mirror has copied" : `flow ${by} has mirrored`
      } ${pairs} already, ${duplicated}`
    case "originals":
      return `"${source}" holds records that came from "${target}" and lack the header ${PROVENANCE_HEADER}, so this flow would copy them back (${pairs}) and duplicate them. The source and the target may be swapped`
    case "promoted":
      return by === undefined
        ? `other producers have written records to ${targets}. The flow has run before, but its control topic is new${
          ifFailover(", so it does not know whether the topic was promoted")
        }`
        : `flow ${by} has promoted ${targets}, so applications use it there`
    case "forgotten":
      return `a mirror has copied ${pairs} before, but this flow's control topic does not say so, because it was deleted, or the flow or the target topic is new${
        ifFailover(`. Applications may have moved to "${target}" since`)
      }`
    case "group":
      return `group ${by} has members that read ${targets}`
    case "shared":
      return `flow ${by} also mirrors to or from ${targets}`
    case "two-way":
      return `${targets} has its own producers, whose records the file mirrors to "${source}"`
    default: {
      const swapped = `, while "${source}" had none. The source and the target may be swapped`
      return `other producers have written records to ${targets}${same[0].seemsSwapped === true ? swapped : ""}`
    }
  }
}

const mayBeSwapped = ({ ownership, seemsSwapped }: ForeignTopic): boolean =>
  ownership.use === "originals" || seemsSwapped === true

const EARLIER_MIRROR =
  "To continue after MirrorMaker 2, run its own file, or first run import-mm2 --take-over. After MirrorMaker 1, stop it, and use a new flow with its group.id and group.protocol: consumer. After an earlier flow, restore its name and group.id"

/** The flow would otherwise fill the new copy from the earlier mirror's offsets on. */
const adviseNewCopy = (config: ResolvedConfig, flow: ResolvedFlow, same: SameUse): ReadonlyArray<Remedy> => {
  const { groupId, groupProtocol, source, target } = flow
  const reset = { "reset-offsets": true, group: groupId, topic: listSources(same), "to-earliest": true, execute: true }
  const copies = same.map((one) => one.target.replaceAll(".", "[.]")).join("|")
  return inOrder(
    {
      text: `To replace the copy, first save the records that "${source}" no longer has, and stop the flow. After that`,
      command: makeGroupCommand(groupProtocol.value, toClusterAddress(config, source), reset)
    },
    thenRun(makeAdminCommand("kafka-topics.sh", toClusterAddress(config, target), { delete: true, topic: copies })),
    { text: "Start the flow again. The copy's readers get every record again" }
  )
}

const MAP_OR_EXCLUDE: Remedy = {
  text: "To mirror it under another name, add it to topic.mapping. To go without it, add it to topics.exclude"
}

const adviseOnUse = (config: ResolvedConfig, flow: ResolvedFlow, same: SameUse): ReadonlyArray<Remedy> => {
  const { by, groupId, hasMovedKeys, use } = same[0].ownership
  const target = `"${flow.target}"`
  const command = makeCommand("resume", config.path, { flow: flow.name, topic: listSources(same), "pass-over": true })
  const exclude = { text: `If applications use the topic on ${target}, add it to topics.exclude` }
  const isMissing = same.some(({ ownership }) => ownership.isMissing === true)
  const creation = isMissing ? ", first create the deleted topic there. To give it to the flow" : ""
  const takeOver = {
    text: `If no application uses it there, and the flow may change its configs, ACLs and group offsets${creation}`,
    command
  }
  const consent = describeConsent(flow, same.map(({ ownership }) => ownership))
  const acceptDuplicates = { text: `Set ${consent} to accept the duplicates` }
  const stayStopped = { text: `If applications have moved to ${target}, do not run this flow again` }
  const restore = `set name: ${by} and ${groupId === undefined ? "its former group.id" : `group.id: ${groupId}`}`
  switch (use) {
    case "copies":
      if (hasMovedKeys === true) {
        const accept = { text: "If the topic is not compacted, and no reader needs a key's records in order", command }
        return [...adviseNewCopy(config, flow, same), accept]
      }
      return by === undefined
        ? [...isFailoverRuledOut(flow) ? [] : [stayStopped], { text: EARLIER_MIRROR }, acceptDuplicates]
        : [
          { text: `To continue where that flow stopped, ${restore}` },
          { text: "To run both flows, give each topic to only one of them" },
          acceptDuplicates
        ]
    case "originals":
      return [
        { text: "If the flow has never run, set auto.offset.reset: latest to mirror only new records" },
        acceptDuplicates
      ]
    case "promoted":
      if (by === flow.name) return [exclude]
      return by === undefined
        ? [exclude, takeOver]
        : [{ text: `If this is that flow under a new name, ${restore}` }, exclude, takeOver]
    case "forgotten":
      return [exclude, takeOver]
    default:
      // Equal offsets cannot follow another producer's records, so appending would only block the partition.
      if (use === "records" && offsetModeOf(flow).keepsOffsets) return [MAP_OR_EXCLUDE]
      return [
        MAP_OR_EXCLUDE,
        { text: "To append its records and change nothing else there, set on.target.in.use: continue" },
        takeOver
      ]
  }
}

const subjectOf = (flow: ResolvedFlow, same: SameUse) =>
  same.length === 1 ? aboutTopic(same[0].topic.source) : aboutFlow(flow.name)

export const describeLeftOut = (config: ResolvedConfig, flow: ResolvedFlow, same: SameUse): Finding => {
  const { ownership } = same[0]
  const use = describeUse(flow, same)
  const remedies = [...mayBeSwapped(same[0]) ? [adviseOnSwap(flow)] : [], ...adviseOnUse(config, flow, same)]
  return holdsCopies(ownership)
    ? makeFinding("already-mirrored", subjectOf(flow, same), use, { remedies })
    : makeFinding("target-in-use", subjectOf(flow, same), `${listTopics(listSources(same))} is not mirrored: ${use}`, {
      remedies
    })
}

export const describeUndecided = ({ reason, topic }: TopicProblem): Finding =>
  makeFinding("target-in-use", aboutTopic(topic), `${topic} is not mirrored: ${reason}`)

/** Flows that share a topic do so by design, so only a topic of applications is reported. */
export const describeAppended = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  topics: ReadonlyArray<ForeignTopic>
): ReadonlyArray<Finding> =>
  groupByOwnership(topics.filter(({ ownership: { use } }) => use === "records" || use === "group")).map((same) => {
    const message = `${describeUse(flow, same)}. The flow appends the records of ${
      listTopics(listSources(same))
    }, but syncs no configs, partitions or ACLs there. It syncs groups only in a topic that another flow mirrors in the opposite direction under the same name`
    const remedies = [
      ...mayBeSwapped(same[0]) ? [adviseOnSwap(flow)] : [],
      { text: "To leave such topics out, set on.target.in.use: fail" },
      ...adviseOnUse(config, flow, same).slice(-1)
    ]
    return makeFinding("target-not-owned", subjectOf(flow, same), message, { remedies })
  })

export const describeDuplicated = (flow: ResolvedFlow, topics: ReadonlyArray<ForeignTopic>): ReadonlyArray<Finding> =>
  groupByOwnership(topics).map((same) =>
    makeFinding("duplicates-possible", subjectOf(flow, same), describeUse(flow, same))
  )

/** What the operator learns only when the topics are examined. */
export const describeExamined = (
  flow: ResolvedFlow,
  { duplicated, uncompared }: TargetClaims
): ReadonlyArray<Finding> => [
  ...describeDuplicated(flow, duplicated),
  ...uncompared.slice(0, 1).map(({ reason }) => {
    const topics = listTopics(uncompared.map(({ topic }) => topic))
    const message = `could not check whether "${flow.target}" has copies of the records of ${topics}: ${reason}`
    return makeFinding("not-checked", aboutFlow(flow.name), message)
  })
]
