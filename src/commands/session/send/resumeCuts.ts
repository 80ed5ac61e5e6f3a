/** The cuts that `resume` stores or lets group sync pass, before the flow writes after the target's own records. */
import { Clock, Effect } from "effect"
import { describeTopicConfigs, valuesOf } from "../../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { listHighWatermarks } from "../../../kafka/admin/listOffsets.ts"
import {
  type Cut,
  findPassedOver,
  isCutIn,
  listCuts,
  listOpenCuts,
  planCut,
  planPassing,
  planPassingOtherFlow,
  planPassOver
} from "../../../flow/state/cuts.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { findVersion } from "../../../flow/control/orderedRecords.ts"
import type { ControlRecord, ControlRecords } from "../../../flow/control/recordKind.ts"
import { listPartitions, readTargetLogs } from "../../../integrity/equal/targetLogs.ts"
import type { IdentifiedPartition } from "../../../kafka/group/fetch/fetchPartition.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionName, partitionNames } from "../../../kafka/wire/partitionName.ts"
import { listNamedTopics } from "../../../topics/storedTopics.ts"
import { type MirroredTopics, readMirroredTopics } from "../read/mirroredTopics.ts"
import type { ReadContext } from "../context.ts"
import { listTopics } from "../../../util/plural.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import { CommandError, refuse } from "../../../flow/commands/sender.ts"
import { between } from "../../../util/offsetRanges.ts"
import { restoreCopies } from "../../../offsets/restoreSnapshot.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import { makeChangeRecord } from "../../../sync/configs/changedCopies.ts"
import { CLEANUP_POLICY } from "../../../topics/topicLimits.ts"
import { isAppendedRecord } from "../../../topics/schemaHistories.ts"
import { makeCommand } from "../../../flow/findings/commandText.ts"
import { isPromotedState } from "../../../flow/state/topicStates.ts"
import { makeAdvisedError } from "../../../flow/findings/remedy.ts"
import { applyRouting, listTargetNames, type RoutedTopic } from "../../../mirror/transforms/routed.ts"
import { namingOf } from "../../../topics/naming.ts"
import { findTwoWay, hasPartner } from "../../../flow/state/homes.ts"
import { loopsBack } from "../../../topics/topology.ts"
import { LAST_REFRESH, makePermission } from "../../../topics/permission.ts"
import { readLaterPromotions } from "../../../topics/laterPromotions.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { findEarlierPauses } from "../../../flow/state/upgrade.ts"
import type { StoredTopic } from "../../../flow/state/identities.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"

const CONCURRENCY = 8

const findCutEnd = ({ sourceOffsets, targetOffsets }: Cut, partition: number): number =>
  Math.max(targetOffsets[partition] ?? 0, sourceOffsets[partition] ?? 0)

/** Whether the target ends past the cut. Even aborted or deleted records use up offsets that `offsets: equal` needs. */
const hasGrown = (cut: Cut, ends: ReadonlyMap<string, number>): boolean =>
  cut.targetOffsets.some((_, n) => (ends.get(partitionName(cut.target, n)) ?? 0) > findCutEnd(cut, n))

/**
 * Whether clients may have written after a promotion, although no record shows it: the topic is a new one that has had records, or
 * retention has deleted offsets past the cut.
 */
const hasMovedOn = (flow: ResolvedFlow, records: ControlRecords, mirrored: MirroredTopics, cut: Cut): boolean => {
  const copy = mirrored.metadata.get(cut.target)
  if (copy === undefined) return false
  const names = partitionNames(copy.name, copy.partitions.length)
  if (!isCutIn(cut, copy)) return names.some((name) => mirrored.high.get(name) !== 0)
  if (offsetModeOf(flow).keepsOffsets) return false
  // The marker of the flow's last transaction follows the cut. Without an offset map, a cut is at the end offset.
  const hasMarkers = flow.offsets.map && flow.deliveryGuarantee !== "at-least-once"
  const passedOver = findPassedOver(records, copy)
  const openings = findOpenings(records, { source: cut.topic, sourceId: cut.topicId }, copy.id)
  return names.some((name, partition) => {
    const offset = cut.targetOffsets[partition] ?? 0
    const followsCopy = offset > Math.max(passedOver[partition] ?? 0, openings?.[partition]?.targetOffset ?? 0)
    return (mirrored.starts.get(name) ?? 0) > offset + Number(hasMarkers && followsCopy)
  })
}

/** `promote` cannot fence a lane with equal offsets. The copies that it writes late still have their source offsets. */
const hasOnlyLateCopies = Effect.fnUntraced(
  function*(target: Cluster, records: ControlRecords, cut: Cut, partitions: number) {
    const topic = { source: cut.topic, sourceId: cut.topicId, target: cut.target, partitions }
    const logs = yield* readTargetLogs(target, Effect.succeed(records), listPartitions([topic]))
    // An empty log does not show who wrote it.
    return logs.every(([{ partition }, reading]) => {
      if (reading.kind !== "read") return false
      const { end, problem, start } = reading.log
      return problem === null && (start < end || end <= findCutEnd(cut, partition))
    })
  }
)

/** Whether a target partition may have a client's record below `end` that was not passed over yet. */
const mayHaveForeign = Effect.fnUntraced(
  function*(
    records: ControlRecords,
    mirrored: MirroredTopics,
    topic: StoredTopic,
    at: IdentifiedPartition,
    end: number
  ) {
    const { partition, topic: name, topicId: id } = at
    const first = Math.max(
      mirrored.starts.get(partitionName(name, partition)) ?? 0,
      findPassedOver(records, { name, id })[partition] ?? 0,
      findOpenings(records, topic, id)?.[partition]?.targetOffset ?? 0
    )
    const copies = yield* restoreCopies(mirrored.copies, at, first, end)
    const { foreign, unknown } = yield* mirrored.classifier.findForeign(copies, at, between(first, end), "bounded")
    return foreign.length + unknown.length > 0
  }
)

/** Passes over the empty record that `promote` has appended for Debezium. Null if that would also pass over a client's record. */
const planPassedHistory = Effect.fnUntraced(
  function*(target: Cluster, records: ControlRecords, mirrored: MirroredTopics, topic: StoredTopic, cut: Cut) {
    const { target: name, targetId: id } = cut
    const at = { topic: name, topicId: id, partition: 0 }
    const [end, ...otherEnds] = partitionNames(name, mirrored.countPartitions(topic)).map((one) =>
      mirrored.high.get(one)
    )
    if (end === undefined || otherEnds.some((other) => other !== 0)) return null
    if (!(yield* isAppendedRecord(target, at, end - 1))) return null
    const hasForeign = yield* mayHaveForeign(records, mirrored, topic, at, end - 1)
    return hasForeign ? null : planPassOver({ name, id }, [end])
  }
)

export interface ResumeOptions {
  readonly isSelected: (topic: string) => boolean
  /** The values of `--topic`. */
  readonly named: ReadonlyArray<string>
  readonly passOver: boolean
}

export interface ResumeCuts {
  /** Written before the topics resume. */
  readonly before: ReadonlyArray<ControlRecord>
  /** Written once they have resumed. Until then, the target's producers may still write. */
  readonly after: ReadonlyArray<ControlRecord>
  /** The source topics whose target has records of its own producers after the flow's last one. */
  readonly withOwnRecords: ReadonlyArray<string>
}

/**
 * The target topics that `--pass-over` covers. It makes them the flow's own (flow/state/ownership.ts), so one that others use counts
 * only if the operator has named it.
 */
const listPassedTargets = (
  { config, flow }: ReadContext,
  records: ControlRecords,
  selected: ReadonlyArray<StoredTopic & RoutedTopic>,
  named: ReadonlyArray<string>
): ReadonlyArray<string> => {
  const may = makePermission(records)
  const { targetName } = namingOf(config, flow, { sourceId: "source", targetId: "target" })
  const stored = new Set(selected.map(({ source }) => source))
  const inFile = named.flatMap((source) =>
    listTargetNames(applyRouting(flow, { target: targetName(source) }))
      .filter((target) => !may("management", { source, target }, LAST_REFRESH) || !stored.has(source))
  )
  const own = selected.filter(({ source, target }) =>
    named.includes(source) || may("management", { source, target }, LAST_REFRESH)
  )
  return [...own.map(({ target }) => target), ...inFile]
}

/** A promoted topic that has been written since belongs to its applications. */
const refuseWritten = (
  { config: { path }, flow: { name: flow, reverses, source, target } }: ReadContext,
  written: ReadonlyArray<string>,
  paused: ReadonlyArray<string>
) =>
  Effect.fail(makeAdvisedError(CommandError, {
    message: `nothing was resumed: clients have written to ${
      listTopics(written)
    } on "${target}" since the promotion, so "${target}" cannot simply become the standby again`,
    remedies: [
      ...paused.length === 0 ? [] : [{
        text: "To resume only the topics that are not promoted",
        command: makeCommand("resume", path, { flow, topic: paused })
      }],
      {
        text: `If the applications use "${target}", and "${source}" is to be their standby`,
        command: makeCommand("reverse", path, { flow: reverses?.name ?? flow })
      },
      {
        text: `If they use "${source}", and those records may stay only on "${target}"`,
        command: makeCommand("resume", path, { flow, topic: written, "pass-over": true })
      }
    ]
  }))

const assertNoLaterPromotion = Effect.fnUntraced(function*(
  { config: { path }, flow, reader: { target } }: ReadContext,
  records: ControlRecords,
  topics: ReadonlyArray<StoredTopic & RoutedTopic>,
  { metadata }: MirroredTopics
) {
  const routes = topics.map((topic) => ({ ...topic, targetId: metadata.get(topic.target)?.id ?? "" }))
    .filter(({ targetId }) => targetId !== "")
  const promotions = yield* readLaterPromotions(target, flow.name, records, routes)
  if (promotions.size === 0) return
  const promoted = topics.filter((topic) => promotions.has(topic.target)).map(({ source }) => source)
  const flows = [...new Set(promotions.values().map(({ by }) => by))].join(" and ")
  return yield* Effect.fail(makeAdvisedError(CommandError, {
    message: `nothing was resumed: flow ${flows} has promoted ${
      listTopics(promoted)
    } on "${flow.target}", so applications use it there`,
    remedies: [
      { text: "If this file is outdated, use the one that has that flow" },
      {
        text: "If no application uses it there",
        command: makeCommand("resume", path, { flow: flow.name, topic: promoted, "pass-over": true })
      }
    ]
  }))
})

/** Stores where the target topics end, so that a later `reverse` leaves the records before that on the target. */
const planPassedOver = Effect.fnUntraced(function*(target: Cluster, names: ReadonlyArray<string>) {
  const topics = yield* findTopics(target, names)
  const ends = yield* listHighWatermarks(target, topics)
  return [...topics.values()].map(({ id, name, partitions }) =>
    planPassOver({ name, id }, partitionNames(name, partitions.length).map((at) => ends.get(at) ?? 0))
  )
})

/** In a compacted topic, a client's record replaces the value of its key. That lasts after the groups have passed the record. */
const planChangedKeys = Effect.fnUntraced(function*(
  { flow, reader: { target, targetAdmin } }: ReadContext,
  records: ControlRecords,
  topics: ReadonlyArray<StoredTopic>
) {
  if (topics.length === 0) return []
  const configs = yield* describeTopicConfigs(targetAdmin, topics.flatMap((one) => one.target ?? []), [CLEANUP_POLICY])
  const compacted = topics.filter((topic) => {
    const found = configs.get(topic.target ?? "")
    return found?.ok === true && valuesOf(found.settings).get(CLEANUP_POLICY)?.includes("compact") === true
  })
  if (compacted.length === 0) return []
  const mirrored = yield* readMirroredTopics(target, flow, compacted, records)
  const isChanged = Effect.fnUntraced(function*(topic: StoredTopic) {
    const copy = mirrored.metadata.get(topic.target ?? "")
    for (const { partition } of copy?.partitions ?? []) {
      const at = { topic: copy?.name ?? "", topicId: copy?.id ?? "", partition }
      const end = mirrored.high.get(partitionName(at.topic, partition))
      if (end === undefined || (yield* mayHaveForeign(records, mirrored, topic, at, end))) return true
    }
    return false
  })
  const atMs = yield* Clock.currentTimeMillis
  const changed = yield* Effect.filter(compacted, isChanged, { concurrency: CONCURRENCY })
  return changed.map(({ source }) => makeChangeRecord({ topic: source, cause: "records", atMs, configs: [] }))
})

export const planResumeCuts = Effect.fnUntraced(function*(
  context: ReadContext,
  records: ControlRecords,
  { isSelected, named, passOver }: ResumeOptions
) {
  const { config, flow, reader: { target } } = context
  const { stateOf } = readCommands(records)
  const selected = listNamedTopics(config, flow, records).filter(({ source }) => isSelected(source))
  const stopped = selected.filter(({ source }) => stateOf(source) !== "mirroring")
  const before: Array<ControlRecord> = []
  const after: Array<ControlRecord> = !passOver ? [] : [
    ...listOpenCuts(records).filter(({ topic }) => isSelected(topic)).map((cut) => planPassing(cut, "allowed")),
    ...selected.map(({ source }) => planPassingOtherFlow(source)),
    ...yield* planPassedOver(target, listPassedTargets(context, records, selected, named))
  ]
  const withOwnRecords = new Set<string>()
  const mayBePromoted = findEarlierPauses(records)
  if (stopped.length > 0) {
    const mirrored = yield* readMirroredTopics(target, flow, stopped, records)
    if (!passOver) yield* assertNoLaterPromotion(context, records, stopped, mirrored)
    const stored = Map.groupBy(listCuts(records), ({ topic }) => topic)
    const nextVersion = findVersion(records).version + 1
    yield* Effect.forEach(
      stopped,
      Effect.fnUntraced(function*(topic) {
        const { promotedAt } = readHistory(records).topic(topic.source)
        const known = stored.get(topic.source)?.filter(({ version }) => version === promotedAt) ?? []
        for (const cut of known.length > 0 ? known : mirrored.cutsOf(topic, promotedAt ?? nextVersion)) {
          const hasLaterRecords = offsetModeOf(flow).keepsOffsets && hasGrown(cut, mirrored.high)
            ? !(yield* hasOnlyLateCopies(target, records, cut, mirrored.countPartitions(topic)))
            : (known.length > 0 && hasMovedOn(flow, records, mirrored, cut)) ||
              (yield* mirrored.hasOwnRecords(cut))
          const passedHistory = hasLaterRecords && !passOver && offsetModeOf(flow).isTransactional
            ? yield* planPassedHistory(target, records, mirrored, topic, cut)
            : null
          if (passedHistory !== null) before.push(passedHistory)
          const hasOwnRecords = hasLaterRecords && passedHistory === null
          if (hasOwnRecords) withOwnRecords.add(topic.source)
          else if (promotedAt === undefined && !mayBePromoted(topic.source)) continue
          if (known.length === 0) before.push(planCut(cut))
          if (passOver || !hasOwnRecords) after.push(planPassing(cut, hasOwnRecords ? "allowed" : "empty"))
        }
      }),
      { concurrency: CONCURRENCY, discard: true }
    )
  }
  if (offsetModeOf(flow).keepsOffsets && withOwnRecords.size > 0) {
    return yield* refuse(
      `"${flow.target}" has grown past the flow's last record of ${
        listTopics([...withOwnRecords])
      }, so later records cannot get their source offsets. Such a target topic may be the only copy of its later records. To keep it, name the other topics with --topic. To mirror it again if no application uses it there, save those records, and delete that topic`
    )
  }
  const wasPromoted = (topic: string): boolean => isPromotedState(stateOf(topic)) || mayBePromoted(topic)
  // A file that also mirrors a topic back expects producers on both clusters.
  const written = [...withOwnRecords].filter((topic) =>
    wasPromoted(topic) && !loopsBack(config, flow, topic, "enabled flows") && !hasPartner(records, topic)
  )
  if (written.length > 0 && !passOver) {
    const paused = stopped.map(({ source }) => source).filter((topic) => !wasPromoted(topic))
    return yield* refuseWritten(context, written.sort(), paused)
  }
  // The partner copies those records to the source, so they hold no group back, and change no key on only one cluster.
  for (const topic of withOwnRecords) if (findTwoWay(records, topic)?.obstacle === null) withOwnRecords.delete(topic)
  const accepted = passOver ? selected : selected.filter(({ source }) => withOwnRecords.has(source))
  return {
    before: [...before, ...yield* planChangedKeys(context, records, accepted)],
    after,
    withOwnRecords: [...withOwnRecords].sort()
  } satisfies ResumeCuts
})
