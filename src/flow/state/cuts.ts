/**
 * A cut marks where a flow stopped writing a topic, at a failover. Target records from there on, unless the flow wrote them
 * later, belong to the target's own producers. Cuts outlive `resume`. Pure.
 */
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import { CutRecord, PassedCutRecord, PassedOverRecord, PromotedRecord } from "./commandRecords.ts"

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

export const makeCutRecord = (cut: Cut): ControlRecord => {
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

/** The cuts at which the promoted topics have stopped. */
export const listCurrentCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter(({ topic, version }) => version === PromotedRecord.get(records, [topic]))

export const makePassedRecord = (cut: Cut, why: "empty" | "allowed" | "reversed"): ControlRecord =>
  PassedCutRecord.make(keyOf(cut), why)

/** The cuts that may be followed by records which only the target has. */
export const listCutsWithRecords = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => (PassedCutRecord.get(records, keyOf(cut)) ?? "allowed") === "allowed")

/** The key under which `--pass-over` is stored for the records that another flow has left on the target. */
export const otherFlowCutKey = (topic: string) => [topic, "", "", ""] as const

/** The cuts that group sync must not pass without checking for the target's own records. */
export const listOpenCuts = (records: ControlRecords): ReadonlyArray<Cut> =>
  listCuts(records).filter((cut) => PassedCutRecord.get(records, keyOf(cut)) === undefined)

/** False once the target topic was recreated. */
export const isCutIn = (cut: Cut, { id, name }: { readonly name: string; readonly id: string }): boolean =>
  cut.target === name && !wasRecreated(cut.targetId, id)

/** By partition: the target offset below which an operator has accepted the target's own records. Empty if none has. */
export const findPassedOver = (
  records: ControlRecords,
  { id, name }: { readonly name: string; readonly id: string }
): ReadonlyArray<number> => PassedOverRecord.get(records, [name, id]) ?? []
