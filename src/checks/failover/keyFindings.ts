/** Names the compacted topics whose deleted keys may come back at a failover. Pure. */
import { isPlacedByKey } from "../../config/partitioning.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { pluralize } from "../../util/plural.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { makeTopicDeletion } from "../../flow/findings/adminCommand.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { mayDeleteInCopy } from "../../sync/configs/keyRelation.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import {
  type CompactedTopic,
  findTombstoneLifetime,
  hasComparedStarts,
  isCheckExpired
} from "../../sync/configs/tombstones.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import type { JudgedStarts } from "./startFindings.ts"

const makeKeysCommand = (file: string, flow: ResolvedFlow, topic: string | null, deletes: boolean) =>
  makeCommand("keys", file, { flow: (flow.reverses ?? flow).name, topic, delete: deletes })

/** A new copy gets only the keys that the source has. */
export const adviseNewCopy = (file: string, { target, targetAddress }: CompactedTopic): ReadonlyArray<Remedy> =>
  toSteps("To replace the copy, stop the flow, and save any records that only the copy has. After that", [
    makeTopicDeletion(targetAddress, [target]),
    makeCommand("run", file, { "until-caught-up": true })
  ])

export const reportDeletedKeys = (file: string, flow: ResolvedFlow, topic: string, count: number): Finding =>
  makeFinding(
    "deleted-keys",
    aboutTopic(topic),
    `${topic} has ${pluralize(count, "key")} with a value on "${flow.target}" and none on "${flow.source}". ` +
      "The topic was purged, the log cleaner has removed the tombstones before they were mirrored, or the flow has left them out",
    {
      records: count,
      remedies: [{
        text:
          `If the applications have not deleted those keys and still need them, produce them again on "${flow.source}"`
      }, {
        text: "To delete the keys again, once the topic's producers have stopped",
        command: makeKeysCommand(file, flow, topic, true)
      }]
    }
  )

/** The same, with the remedies that fit the kind of copy. */
export const reportComparedKeys = (file: string, flow: ResolvedFlow, topic: CompactedTopic, count: number): Finding => {
  const finding = reportDeletedKeys(file, flow, topic.source, count)
  if (topic.keys === "same") return finding
  // In a flow that places by key, every copy is derived, so one command serves all its topics.
  const command = makeKeysCommand(file, flow, isPlacedByKey(flow) ? null : topic.source, true)
  const remedies = topic.keys === "derived" && mayDeleteInCopy(flow)
    ? [{ text: "To delete them from the copy, while the flow writes nothing there", command }]
    : adviseNewCopy(file, topic)
  const hasFilter = flow.transforms.some(({ type }) => type === "Filter")
  const message = `${finding.message}${
    hasFilter ? ". A key also counts if the filters drop all its remaining records" : ""
  }`
  return { ...finding, message, remedies }
}

export const needsKeyComparison = (topic: CompactedTopic): boolean =>
  topic.check.deletedKeys > 0 || isCheckExpired(topic, topic.readAtMs)

/** Also counts a purge, which deletes keys without tombstones. */
export const mayHaveDeletedKeys = (topic: CompactedTopic): boolean =>
  needsKeyComparison(topic) || !hasComparedStarts(topic)

const reportUncompared = (file: string, flow: ResolvedFlow, topic: CompactedTopic, reason: string): Finding => {
  const message = `${reason}, so keys that were deleted on "${flow.source}" may still have a value on "${flow.target}"`
  const remedies = topic.keys === "untraceable"
    ? adviseNewCopy(file, topic)
    : [{ text: "To compare the keys", command: makeKeysCommand(file, flow, topic.source, false) }]
  return makeFinding("keys-not-compared", aboutTopic(topic.source), message, { remedies })
}

export const findMissedTombstones = (
  file: string,
  flow: ResolvedFlow,
  topics: ReadonlyArray<CompactedTopic>
): ReadonlyArray<Finding> =>
  topics.filter(needsKeyComparison).map((topic) => {
    const { check, source } = topic
    const tombstoneMs = findTombstoneLifetime(topic)
    if (check.deletedKeys > 0) return reportComparedKeys(file, flow, topic, check.deletedKeys)
    const lifetime = tombstoneMs > 0 ? ` (${tombstoneMs})` : ""
    const reason = `${source} may have waited longer than its delete.retention.ms${lifetime} to be mirrored`
    return reportUncompared(file, flow, topic, reason)
  })

/**
 * A purge deletes keys without tombstones, so the flow has nothing to mirror. Where the keys can be compared, they decide whether
 * the copy's older records matter, so `rest` does not have those.
 */
export const findPurgedKeys = (
  { compacted, file, flow }: FailoverSnapshot,
  starts: ReadonlyArray<JudgedStarts>
): { readonly findings: ReadonlyArray<Finding>; readonly rest: ReadonlyArray<JudgedStarts> } => {
  const purged = new Set(starts.filter(({ onlyOnTarget }) => onlyOnTarget?.kept).map(({ topic }) => topic))
  const topics = knownOr(compacted, []).filter(({ keys, source }) => keys !== "untraceable" && purged.has(source))
  const names = new Set(topics.map(({ source }) => source))
  return {
    findings: topics.filter((topic) => !hasComparedStarts(topic) && !needsKeyComparison(topic))
      .map((topic) =>
        reportUncompared(file, flow, topic, `the start of the compacted topic ${topic.source} was deleted`)
      ),
    rest: starts.map((one) => names.has(one.topic) ? { ...one, onlyOnTarget: {} } : one)
  }
}
