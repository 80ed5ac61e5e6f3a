/** Finds the recreated copies whose replay has not caught up. Such a copy lacks more than its lag suggests: its oldest records too. */
import { Effect } from "effect"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { findReplay, type Replay, replayStartKey, writesTo } from "../../flow/state/replays.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { listReachableHighWatermarks, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { DoneLookup } from "../../progress/gaps/logStartCheck.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { between, endOf, size, subtract } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import type { TopicSnapshot } from "./snapshot.ts"
import type { FlowTopic } from "./topicInventory.ts"

interface Refill {
  readonly topic: FlowTopic
  readonly at: SourcePartition
  readonly replay: Replay
}

const isRefill = (replay: Replay): boolean =>
  replay.earlierTargetId === null || !writesTo(replay, replay.earlierTargetId)

const reportRefilling = ({ file, flow }: TopicSnapshot, topic: FlowTopic, records: number): Finding => {
  const { source, state, target } = topic
  const message = `${target} on "${flow.target}" was recreated, and still lacks up to ${
    pluralize(records, "record")
  } of ${source} that the flow had mirrored before`
  const remedy = state === "paused"
    ? { text: "To refill it", command: makeCommand("resume", file, { flow: flow.name, topic: source }) }
    : { text: "Keep the flow running, which refills it" }
  return makeFinding("copy-refilling", aboutTopic(source), message, { records, remedies: [remedy] })
}

/** A refill that has caught up costs no further request. */
export class RefillWatch {
  readonly #ledger: DoneLookup
  readonly #finished = new Set<string>()

  constructor(ledger: DoneLookup) {
    this.#ledger = ledger
  }

  /** The offsets of each refill that it has yet to mirror, as far as the source still has them. */
  readonly #countMissing = Effect.fnUntraced(
    { self: this },
    function*(this: RefillWatch, source: Cluster, { flow }: TopicSnapshot, refills: ReadonlyArray<Refill>) {
      const topics = [...new Set(refills.map(({ topic }) => topic))]
      const group = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, topics)
      const starts = yield* listReachableStartOffsets(source, topics)
      const ends = yield* listReachableHighWatermarks(source, topics)
      const counts: Array<Refill & { readonly count: number }> = []
      for (const refill of refills) {
        const { at, replay } = refill
        const name = partitionNameOf(at)
        // Until the replay starts, the group and the ledger describe the deleted copy.
        const hasStarted = replay.start !== null
        const first = Math.max(
          replay.from,
          starts.found.get(name) ?? 0,
          hasStarted ? group.get(name)?.position ?? 0 : 0
        )
        const wanted = between(first, Math.min(replay.to, ends.found.get(name) ?? Infinity))
        const missing = hasStarted && wanted.length > 0 ? subtract(wanted, yield* this.#ledger.doneIn(at)) : wanted
        // A group's offset may never pass the markers at the end of a log.
        const isWhole = missing[0] === undefined || (yield* Effect.orElseSucceed(
          hasNoRecords(source, at, missing[0].first, endOf(missing), flow.isolationLevel === "read_committed"),
          () => false
        ))
        if (!isWhole) counts.push({ ...refill, count: size(missing) })
        else if (hasStarted) this.#finished.add(replayStartKey(replay).join())
      }
      return counts
    }
  )

  readonly assess = Effect.fnUntraced(
    { self: this },
    function*(this: RefillWatch, source: Cluster, snapshot: TopicSnapshot, topics: ReadonlyArray<FlowTopic>) {
      const refills = topics.flatMap((topic) =>
        listSourcePartitions(topic).flatMap((at): ReadonlyArray<Refill> => {
          const replay = findReplay(snapshot.records, at)
          const isOpen = replay !== null && isRefill(replay) && !this.#finished.has(replayStartKey(replay).join())
          return isOpen ? [{ topic, at, replay }] : []
        })
      )
      if (refills.length === 0) return []
      const counts = yield* this.#countMissing(source, snapshot, refills)
      return [...Map.groupBy(counts, ({ topic }) => topic)].map(([topic, ofTopic]) =>
        reportRefilling(snapshot, topic, sum(ofTopic.map(({ count }) => count)))
      )
    }
  )
}
