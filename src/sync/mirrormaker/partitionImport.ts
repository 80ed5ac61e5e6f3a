/** Decides where a flow starts in one partition that MirrorMaker 2 may have mirrored. Pure. */
import type { Resumption } from "./resumption.ts"

/** The flow's own progress in a partition. */
export type OwnPosition =
  | { readonly kind: "none" }
  | { readonly kind: "reached"; readonly offset: number }
  /** An operator may have rewound the flow, which an import must not undo. */
  | { readonly kind: "fixed" }

export const canAdvanceTo = (position: OwnPosition, offset: number): boolean =>
  position.kind !== "fixed" && offset > (position.kind === "reached" ? position.offset : 0)

export interface PartitionImportFacts {
  /** The flow has not started the topic yet. */
  readonly isNewTopic: boolean
  readonly position: OwnPosition
  /** MirrorMaker has stored an offset for the partition. */
  readonly hasStoredOffset: boolean
  readonly resumption: Resumption
  readonly source: { readonly start: number; readonly end: number }
  /** For a flow that would start at `latest`: the first offset that was written after MirrorMaker's last flush. */
  readonly offsetSinceFlush: number | null
  readonly mayHaveCopies: boolean
}

/** A null `offset` leaves the start to the flow's settings. */
export type PartitionImport =
  /** The flow's own progress stays. */
  | { readonly kind: "keep" }
  /** The same, but MirrorMaker may have got further. That is no refusal: an offset of a deleted topic must not stop a restart. */
  | { readonly kind: "keep-unproven" }
  /** MirrorMaker has mirrored the records below `offset`. `mayDuplicate`: if it was killed, it has mirrored later ones too. */
  | { readonly kind: "resume"; readonly offset: number; readonly mayDuplicate: boolean }
  /** MirrorMaker has mirrored nothing. */
  | { readonly kind: "start"; readonly offset: number | null }
  /** MirrorMaker has an offset, but the target lacks the records, so one of the topics was recreated. */
  | { readonly kind: "start-over"; readonly offset: number }
  /** The target may have copies, but it is unknown where they end. */
  | { readonly kind: "start-unclear"; readonly offset: number | null }

const chooseStart = ({ hasStoredOffset, offsetSinceFlush, source }: PartitionImportFacts): number | null => {
  if (hasStoredOffset) return source.start
  if (offsetSinceFlush === null) return null
  const hasOnlyOlderRecords = source.start < source.end && offsetSinceFlush >= source.end
  return hasOnlyOlderRecords ? null : offsetSinceFlush
}

export const decideImport = (facts: PartitionImportFacts): PartitionImport => {
  const { hasStoredOffset, isNewTopic, mayHaveCopies, position, resumption, source } = facts
  // In a topic that the flow has started, only a copy proves that the offset is not from a deleted topic.
  if (resumption.kind === "trusted" && !isNewTopic) {
    return { kind: mayHaveCopies && resumption.offset > source.start ? "keep-unproven" : "keep" }
  }
  if (resumption.kind === "copied" || resumption.kind === "trusted") {
    const { kind, offset } = resumption
    if (!canAdvanceTo(position, offset)) return { kind: "keep" }
    return { kind: "resume", offset, mayDuplicate: kind === "trusted" && offset < source.end }
  }
  if (!isNewTopic || position.kind !== "none") return { kind: "keep" }
  if (resumption.kind === "unclear") return { kind: "start-unclear", offset: chooseStart(facts) }
  return hasStoredOffset ? { kind: "start-over", offset: source.start } : { kind: "start", offset: chooseStart(facts) }
}
