/**
 * When a flow ran with less than its full guarantee. Such a period can leave copies that the offset map lacks.
 *
 * - In a bypass period, a process runs without the ledger (progress/start/bypass.ts).
 * - In an unordered period, it runs at-least-once in share mode (progress/start/unorderedPeriods.ts).
 * - In an unmapped period, it runs without the offset map (offsets/unmappedPeriods.ts).
 */
import { Schema } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { GroupProtocol } from "../../config/flowSettings.ts"
import type { LedgerState } from "../../txn/ledger/ledgerState.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  untilDeleted,
  withFlow,
  withTopic
} from "../control/recordKind.ts"
import { json, KnownOffsets, Offsets, OnePart, Text, TwoParts } from "../control/fields.ts"
import type { SourceRef } from "./topicRecords.ts"

/** [process id]: this process runs without the offset map. The value is a heartbeat counter. */
export const UnmappedProcessRecord = defineKind("unnoted by", OnePart, json(Schema.Number), untilDeleted("process"))

/** []: the flow is running without its offset map, in this mode. */
export const UnmappedModeRecord = defineKind("unnoted", Schema.Tuple([]), Text, untilDeleted("flow"))

/** [source topic id], with "share" appended in share mode: the source's end offsets when the offset map resumed. */
export const UnmappedEndRecord = defineKind(
  "unnoted",
  Schema.Union([OnePart, TwoParts]),
  json(KnownOffsets),
  withTopic("source topic id", 0)
)

/** []: the id of the flow's last period of at-least-once in share mode. */
export const UnorderedPeriodRecord = defineKind("unordered", Schema.Tuple([]), Text, withFlow("flow"))

/** [source topic, its id]: the source's end offsets after that period. */
export const UnorderedEndRecord = defineKind(
  "unordered-end",
  TwoParts,
  json(Schema.Struct({ period: Text, offsets: Offsets })),
  withTopic("source topic id", 1)
)

/** The source offset at which each kind of period ended in a partition. 0: there was none. Infinity: it continues. */
export interface PeriodEnds {
  readonly unordered: number
  /** In either mode. */
  readonly unmapped: number
  readonly unmappedInShareMode: number
}

const unmappedEndKey = ({ source, sourceId }: SourceRef, mode: GroupProtocol) => {
  const topicId = isTopicId(sourceId) ? sourceId : source
  return mode === "share" ? [topicId, mode] as const : [topicId] as const
}

/** The mode of the current unmapped period; null if there is none. It is "share" if any process uses a share group. */
export const findUnmappedMode = (records: ControlRecords): GroupProtocol | null => {
  const mode = UnmappedModeRecord.get(records, [])
  return mode === undefined ? null : mode === "consumer" ? "consumer" : "share"
}

/** Decodes a topic's records once, and returns the periods by partition. */
export const readPeriods = (records: ControlRecords, topic: SourceRef): (partition: number) => PeriodEnds => {
  const readUnmapped = (mode: GroupProtocol) =>
    findUnmappedMode(records) === mode
      ? "open" as const
      : UnmappedEndRecord.get(records, unmappedEndKey(topic, mode)) ?? []
  const inShareMode = readUnmapped("share")
  const inConsumerMode = readUnmapped("consumer")
  const period = findUnorderedPeriod(records)
  const end = UnorderedEndRecord.get(records, [topic.source, topic.sourceId])
  // Each unordered period has an id. End offsets that were stored for an earlier one do not end the latest.
  const unordered = period === undefined ? [] : end?.period === period ? end.offsets : "open"
  return (partition) => {
    const endIn = (ends: "open" | ReadonlyArray<number | null>): number =>
      ends === "open" ? Infinity : ends[partition] ?? 0
    return {
      unordered: endIn(unordered),
      unmapped: Math.max(endIn(inShareMode), endIn(inConsumerMode)),
      unmappedInShareMode: endIn(inShareMode)
    }
  }
}

/** The guarantee with which the flow last ran, as far as the target shows it. */
export const findLastGuarantee = (flow: ResolvedFlow, ledger: LedgerState | null) =>
  ledger?.bypass === null ? flow.deliveryGuarantee : "at-least-once"

/** The heartbeat counter of each process that runs without the offset map, by its id. */
export const listUnmappedProcesses = (records: ControlRecords): ReadonlyMap<string, number> =>
  new Map(UnmappedProcessRecord.list(records).map(([[id], count]) => [id, count]))

/** A process runs without the offset map. That begins a period, unless one is open. */
export const planUnmappedHeartbeat = (
  records: ControlRecords,
  { count, id, mode }: { readonly id: string; readonly mode: GroupProtocol; readonly count: number }
): ReadonlyArray<ControlRecord> => {
  const open = findUnmappedMode(records)
  const begin = open === "share" || open === mode ? [] : [UnmappedModeRecord.make([], mode)]
  return [...begin, UnmappedProcessRecord.make([id], count)]
}

export const planUnmappedLeave = (id: string): ControlRecord => UnmappedProcessRecord.tombstone([id])

/** Ends the open period, which is in `mode`, at the source's end offsets. */
export const planUnmappedEnd = (
  mode: GroupProtocol,
  topics: ReadonlyArray<SourceRef & { readonly ends: ReadonlyArray<number | null> }>
): ReadonlyArray<ControlRecord> => [
  ...topics.map((topic) => UnmappedEndRecord.make(unmappedEndKey(topic, mode), topic.ends)),
  UnmappedModeRecord.tombstone([])
]

/** The id of the last unordered period, if there was one. */
export const findUnorderedPeriod = (records: ControlRecords): string | undefined =>
  UnorderedPeriodRecord.get(records, [])

export const planUnorderedPeriod = (id: string): ControlRecord => UnorderedPeriodRecord.make([], id)

export const planUnorderedEnd = (
  { source, sourceId }: SourceRef,
  period: string,
  offsets: ReadonlyArray<number>
): ControlRecord => UnorderedEndRecord.make([source, sourceId], { period, offsets })
