/** Finds the records that the flow has dead-lettered or skipped, and that the source still has. It reads no mirrored topic. */
import { Effect } from "effect"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { EMPTY, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import { findSourceMap, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { accountFor, type PartitionFacts } from "../../flow/account.ts"
import { classifyDeadLettered, findCopied, toDeadLetterSlot } from "../../progress/lag/deadLetteredOffsets.ts"
import { DeadLetterWatch } from "../../progress/lag/deadLetterWatch.ts"
import type { DoneLookup } from "../../progress/gaps/logStartCheck.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import type { FlowReader } from "./reader.ts"
import { assessLeftOut, type LeftOutRecords } from "./recordFindings.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import { isComparable } from "./topicInventory.ts"

/** Lag is measured elsewhere, so every offset counts as processed here. */
const accountForProcessed = (facts: Omit<PartitionFacts, "end" | "position">) =>
  accountFor({ ...facts, position: Number.MAX_SAFE_INTEGER, end: Number.MAX_SAFE_INTEGER })

/** The flow may have mirrored a record just before the operator skipped it, or with a later ledger than the one that left it out. */
const omitCopied = (
  translation: TranslationSnapshot | null,
  topic: MirroredTopic,
  partition: number,
  leftOut: RangeSet
) => {
  if (translation === null || leftOut.length === 0) return leftOut
  const targets = [...findSourceMap(translation.map, { topic, partition })?.targets.values() ?? []]
  return subtract(leftOut, findCopied(targets.map(({ runs }) => runs), leftOut).exact)
}

export class LeftOutWatch {
  readonly #deadLetters: DeadLetterWatch
  readonly #doneIn: DoneLookup["doneIn"]

  constructor({ flow, target }: FlowReader, { doneIn }: DoneLookup) {
    this.#deadLetters = new DeadLetterWatch(target, flow.name)
    this.#doneIn = doneIn
  }

  /** Without those that a replay has mirrored since. */
  readonly #listDeadLettered = Effect.fnUntraced(
    { self: this },
    function*(this: LeftOutWatch, { records }: FailoverSnapshot, at: SourcePartition) {
      let offsets = EMPTY
      for (const group of this.#deadLetters.list(at)) {
        const done = yield* this.#doneIn(toDeadLetterSlot(group))
        const { pending, undetermined } = classifyDeadLettered(group, records, { of: () => ({ done, undecided: [] }) })
        offsets = union(offsets, union(pending, undetermined))
      }
      return offsets
    }
  )

  readonly #readLeftOut = Effect.fnUntraced(
    { self: this },
    function*(
      this: LeftOutWatch,
      source: Cluster,
      snapshot: FailoverSnapshot,
      translation: TranslationSnapshot | null
    ) {
      const { skipCount, skippedIn } = readCommands(snapshot.records)
      if (skipCount === 0 && snapshot.flow.deadLetter === null) return []
      const found = []
      for (const topic of snapshot.pending.filter(isComparable)) {
        for (const at of listSourcePartitions(topic)) {
          // The dead-letter records of a topic that the flow has never mirrored are those of a retired flow.
          const listed = topic.isStored ? yield* this.#listDeadLettered(snapshot, at) : EMPTY
          const letters = omitCopied(translation, topic, at.partition, listed)
          const skips = omitCopied(translation, topic, at.partition, subtract(skippedIn(at), letters))
          if (letters.length + skips.length > 0) found.push({ topic, at, letters, skips })
        }
      }
      if (found.length === 0) return []
      const starts = translation?.sourceStarts ??
        (yield* listReachableStartOffsets(source, found.map(({ topic }) => topic))).found
      return found.map(({ at, letters, skips, topic }): LeftOutRecords => {
        const logStart = starts.get(partitionNameOf(at)) ?? 0
        const count = (leftOut: RangeSet): number => size(accountForProcessed({ logStart, leftOut }).leftOut)
        return { topic: topic.source, deadLettered: count(letters), skipped: count(skips) }
      })
    }
  )

  /** `translation` is null without an offset map. */
  readonly assess = Effect.fnUntraced(
    { self: this },
    function*(
      this: LeftOutWatch,
      source: Cluster,
      snapshot: FailoverSnapshot,
      translation: TranslationSnapshot | null
    ) {
      const { deadLetter, name, target } = snapshot.flow
      const isRead = deadLetter === null ||
        (yield* orIfDenied(Effect.as(this.#deadLetters.read(deadLetter.topic, snapshot.records), true), false))
      const findings = assessLeftOut(snapshot, yield* this.#readLeftOut(source, snapshot, translation))
      if (isRead) return findings
      const message = `"${target}" may lack dead-lettered records, which cannot be counted`
      const remedies = [{ text: `Grant the mirror's principal READ on topic ${deadLetter?.topic} on "${target}"` }]
      return [...findings, makeFinding("records-left-out", aboutFlow(name), message, { remedies })]
    }
  )
}
