/**
 * A cut marks where a flow stopped writing a topic, at a failover. Target records from there on, unless the flow wrote them
 * later, belong to the target's own producers. Cuts outlive `resume`. Pure.
 */
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import { CutRecord, PassedCutRecord, PassedOverRecord, PromotedRecord } from "./commandRecords.ts"
import type { TargetRef } from "./topicRecords.ts"

/** The cut of one source topic in one of its target topics. */
export interface Cut {
  readonly topic: string
  readonly topicId: string
  readonly target: string
  readonly targetId: string
  /** The version of the command that caused it (orderedRecords.ts). */
  readonly version: number
  /** By partition: the first source offset that was not mirrored. */
  readonly sourceOffsets: ReadonlyArray<number>
  /** By partition: the target offset after the flow's last record. */
  readonly targetOffsets: ReadonlyArray<number>
  /** By partition: the source's log start offset. Only a planned promotion stores these, and only if one is above 0. */
  readonly sourceStarts?: ReadonlyArray<number>
}

const keyOf = ({ target, topic, topicId, version }: Cut) => [topic, topicId, target, String(version)] as const

export const planCut = (cut: Cut): ControlRecord => {
  const { sourceOffsets, sourceStarts, targetId, targetOffsets } = cut
  return CutRecord.make(keyOf(cut), { targetId, sourceOffsets, targetOffsets, ...sourceStarts && { sourceStarts } })
}

/** Oldest first. */
export const listCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  CutRecord.list(records).map(([[topic, topicId, target, version], value]) => ({
    ...value,
    topic,
    topicId,
    target,
    version: Number(version)
  })).sort((a, b) => a.version - b.version)

const isPast = (records: ControlRecords, { topic, version }: Cut): boolean =>
  version !== PromotedRecord.get(records, [topic])

/** The cuts at which the promoted topics have stopped. */
export const listCurrentCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => !isPast(records, cut))

/** The cuts of the promotions that have ended. */
export const listPastCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => isPast(records, cut))

export const planPassing = (cut: Cut, why: "empty" | "allowed" | "reversed"): ControlRecord =>
  PassedCutRecord.make(keyOf(cut), why)

/** The cuts that may be followed by records which only the target has. */
export const listCutsWithRecords = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => (PassedCutRecord.get(records, keyOf(cut)) ?? "allowed") === "allowed")

/** Those of them at which the flow has resumed, so that the clients' records may lie between its copies. */
export const listResumedCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCutsWithRecords(records).filter((cut) => isPast(records, cut))

/** The cuts that group sync must not pass without checking for the target's own records. */
export const listOpenCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => PassedCutRecord.get(records, keyOf(cut)) === undefined)

/** False once the target topic was recreated. */
export const isCutIn = (cut: Cut, { id, name }: TargetRef): boolean =>
  cut.target === name && !wasRecreated(cut.targetId, id)

/** By partition: the target offset below which an operator has accepted the target's own records. Empty if none has. */
export const findPassedOver = (
  records: ControlRecords,
  { id, name }: TargetRef
): ReadonlyArray<number> => PassedOverRecord.get(records, [name, id]) ?? []

/** Accepts the target topic's own records below `ends`, and gives the topic to the flow. */
export const planPassOver = ({ id, name }: TargetRef, ends: ReadonlyArray<number>): ControlRecord =>
  PassedOverRecord.make([name, id], ends)

/** The key under which `--pass-over` is stored for the records that another flow has left on the target. */
const otherFlowCutKey = (topic: string) => [topic, "", "", ""] as const

/** Whether group sync may pass the records that another flow has left on the target. */
export const mayPassOtherFlow = (records: ControlRecords, topic: string): boolean =>
  PassedCutRecord.get(records, otherFlowCutKey(topic)) !== undefined

export const planPassingOtherFlow = (topic: string): ControlRecord =>
  PassedCutRecord.make(otherFlowCutKey(topic), "allowed")
