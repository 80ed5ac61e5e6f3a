/**
 * Plans `onceover keys` for one compacted topic. If a tombstone expires on the primary before it is mirrored, its key stays alive on the
 * standby. The command finds such *deleted keys* by comparing the two logs, and with `--delete` writes their tombstones again.
 *
 * The copy's `KeyRelation` (keyRelation.ts) decides what is possible:
 *
 *     same          the tombstones go to the primary, and are mirrored from there
 *     derived       the tombstones go to the copy itself, because its keys may be masked or in other partitions
 *     untraceable   the keys cannot be compared, so the command refuses
 */
import { Effect } from "effect"
import { listDirections, oppositeOf } from "../../../config/reverseFlow.ts"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import { connectFlow } from "../../../flow/connect.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { CommandError, refuse } from "../../../flow/commands/sender.ts"
import { toTopicState } from "../../../flow/state/topicStates.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { readOppositeRecords } from "../../../topics/otherFlows.ts"
import { type CompactedTopic, type KeyedFlow, readCompactedTopics } from "../../../sync/configs/tombstones.ts"
import type { SendContext } from "../context.ts"
import type { FlowSession } from "../flowSession.ts"
import { readMapping } from "../read/flowParts.ts"
import { compareKeys, readKeyContext } from "./compareKeys.ts"
import { adviseNewCopy, needsKeyComparison } from "../../../checks/failover/keyFindings.ts"
import { makeAdvisedError } from "../../../flow/findings/remedy.ts"
import { listEndOffsets } from "../../../kafka/admin/listOffsets.ts"
import { partitionNames } from "../../../kafka/wire/partitionName.ts"
import { hasSameKeys, makeKeyRelation, mayDeleteInCopy } from "../../../sync/configs/keyRelation.ts"
import { describeUntraceable } from "../../../sync/keys/derivedCopy.ts"
import { pluralize } from "../../../util/plural.ts"
import { type QuietTopic, writeTombstones } from "./writeTombstones.ts"
import { planTombstoneCheck } from "../../../flow/state/comparisons.ts"

/** A promoted topic has its primary on the flow's target. So it is compared in the opposite direction, which `reverse` will open. */
const connectOpposite = Effect.fnUntraced(
  function*({ clusters, config, flow, mirrored }: KeyedFlow & { readonly mirrored: MirroredTopic }) {
    const primary = yield* findTopic(clusters.target, mirrored.source)
    if (
      primary === undefined || mirrored.source !== mirrored.target || listDirections(flow.reverses ?? flow).length < 2
    ) {
      return yield* refuse(`${mirrored.source} is promoted and cannot be reversed, so it has no standby`)
    }
    const opposite = { ...oppositeOf(flow), opensTopics: [mirrored.source] }
    return {
      flow: opposite,
      clusters: yield* connectFlow(config, opposite),
      records: yield* requireKnown(yield* readOppositeRecords(flow, clusters.source)),
      mirrored: { ...mirrored, sourceId: primary.id, partitions: primary.partitions.length }
    }
  }
)

/** The topic that gets the tombstones, with the end offsets that it must not pass meanwhile. `writers` follows "Stop" in a message. */
const readDestination = Effect.fnUntraced(function*({ clusters }: KeyedFlow, topic: CompactedTopic) {
  if (topic.keys === "same") {
    return {
      cluster: clusters.source,
      name: topic.source,
      ends: topic.ends,
      writers: "its producers"
    } satisfies QuietTopic
  }
  const name = topic.target
  const partitions = (yield* findTopic(clusters.target, name))?.partitions.length ?? 0
  const found = yield* listEndOffsets(clusters.target, [{ source: name, partitions }], { readCommitted: true })
  const ends = partitionNames(name, partitions).map((at) => found.get(at) ?? 0)
  return { cluster: clusters.target, name, ends, writers: "or pause the flow" } satisfies QuietTopic
})

/**
 * The topics that `keys` covers by default: the compacted ones whose tombstones the flow tracks. One that cannot be compared counts
 * only if it may have missed a tombstone. A flow that has not run has no copies.
 */
export const readKeyedTopics = Effect.fnUntraced(function*(session: FlowSession) {
  const { claims: { undecided }, controlLog, topics } = yield* readMapping(session)
  const parts = { ...session, clusters: yield* session.clusters }
  const records = controlLog.cached()
  const tracked = records.size === 0 ? [] : yield* readCompactedTopics(parts, records, topics)
  return { topics: tracked.filter((topic) => topic.keys !== "untraceable" || needsKeyComparison(topic)), undecided }
})

/**
 * Refuses a topic whose keys cannot be compared, and changes nothing. The returned `apply` compares the keys, writes the tombstones
 * if `deletes` is set, and stores the result in the control topic, unless the topic is promoted.
 */
export const planKeyComparison = Effect.fnUntraced(
  function*(context: SendContext, named: MirroredTopic, deletes: boolean) {
    const { config, reader, sender } = context
    const forward = { config, flow: context.flow, clusters: yield* requireKnown(reader.clusters), mirrored: named }
    if (sender.records.size === 0) return yield* refuse("the flow has not run yet")
    const isPromoted = toTopicState(readCommands(sender.records).stateOf(named.source)) === "promoted"
    const { clusters, flow, mirrored, records } = isPromoted
      ? yield* connectOpposite(forward)
      : { ...forward, records: sender.records }
    const hasKeyRelation = isPromoted
      ? hasSameKeys(config, forward.flow, mirrored)
      : makeKeyRelation(config, flow, records)(mirrored) !== null
    if (!hasKeyRelation) {
      return yield* refuse(
        `the flow may change the keys of ${named.source} or their partitions, or another flow writes to its copy. Use verify`
      )
    }
    const parts = { config, flow, clusters }
    const [topic] = yield* readCompactedTopics(parts, records, [mirrored])
    if (topic === undefined) {
      return yield* refuse(`${named.source} is not compacted on "${flow.source}", or its configs may not be described`)
    }
    const refuseAndAdviseNewCopy = (reason: string) =>
      makeAdvisedError(CommandError, {
        message: `nothing was changed: ${reason}`,
        remedies: adviseNewCopy(config.path, topic)
      })
    if (topic.keys === "untraceable") {
      const reason = describeUntraceable(flow, topic)
      return yield* needsKeyComparison(topic)
        ? refuseAndAdviseNewCopy(`tombstones may have expired before they were mirrored, and ${reason}`)
        : refuse(`${reason}. No tombstone has expired before the flow has read it`)
    }
    const apply = Effect.gen(function*() {
      const destination = yield* readDestination(parts, topic)
      const { check, deleted, whyUncertain } = yield* compareKeys(yield* readKeyContext(parts, records, [topic]), topic)
      const mustWrite = deletes && check.deletedKeys > 0
      if (mustWrite && whyUncertain !== null) {
        const message =
          `nothing was changed: the keys of ${topic.source} may be another flow's, and ${whyUncertain}. ` +
          "Run the command again once the mirror can read that topic"
        return yield* new CommandError({ what: message })
      }
      if (mustWrite && topic.keys === "derived" && !mayDeleteInCopy(flow)) {
        const keys = pluralize(deleted.length, "deleted key")
        return yield* refuseAndAdviseNewCopy(
          `${topic.target} has ${keys}, but takes only mirrored records, because groups may move to it or its offsets are equal`
        )
      }
      if (mustWrite) yield* writeTombstones(destination, deleted)
      const stored = mustWrite ? { ...check, deletedKeys: 0 } : check
      if (!isPromoted) yield* sender.write([planTombstoneCheck(topic.source, stored)])
      return { flow, deleted, topic }
    })
    return { apply }
  }
)
