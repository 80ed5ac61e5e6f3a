/**
 * Spares the service's group sync the offsets that it has found exactly synced, while they stay the same on both clusters. On a
 * large cluster, that is most of them. It only leaves offsets out of a pass, and never causes a commit. Commands and the failover
 * check translate every offset.
 */
import { Effect } from "effect"
import { fetchOffsetsOfGroups, type GroupPosition, type Positions } from "../../kafka/admin/groupOffsets.ts"
import { listReachableGroups } from "../../kafka/admin/groups.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { GroupOffset } from "./groupOffset.ts"

/** Every offset is translated this often, for the changes that no offset shows, such as a truncated log. */
const FULL_PASS_MS = 60_000

/** By group id. */
type SourceOffsets = ReadonlyMap<string, Positions>

/** A share group's offsets are only estimates. */
const isAtRest = (row: GroupOffset): boolean =>
  row.kind === "consumer" && row.state === "synced" && row.exact && row.rereads === 0 && row.reason === null &&
  row.targetCurrent === row.targetPosition

const isAt = (found: GroupPosition | undefined, offset: number | null, { metadata }: GroupOffset): boolean =>
  found?.offset === offset && found.metadata === metadata

export class UnchangedOffsets {
  readonly #target: Cluster
  readonly #commands: () => FlowCommands
  #rows: ReadonlyArray<GroupOffset> = []
  /** When every offset was last translated. `basis` identifies the topics, replays and directions of that time. */
  #fullPass = { atMs: -Infinity, basis: "" }

  constructor(target: Cluster, commands: () => FlowCommands) {
    this.#target = target
    this.#commands = commands
  }

  /** Call with all rows of a pass. */
  remember(rows: ReadonlyArray<GroupOffset>): void {
    this.#rows = rows
  }

  /** Makes the next pass translate every offset. */
  forget(): void {
    this.#rows = []
  }

  /** The rows of the last pass that still hold, as far as the source shows. */
  #listCandidates(topics: ReadonlyArray<MirroredTopic>, offsets: SourceOffsets, atMs: number) {
    const { findHome, hasMoved, replays, turns } = this.#commands()
    const basis = [replays, turns, ...topics.map(({ sourceId, target }) => `${sourceId} ${target}`).sort()].join()
    if (basis !== this.#fullPass.basis || atMs - this.#fullPass.atMs >= FULL_PASS_MS) {
      this.#fullPass = { atMs, basis }
      this.#rows = []
    }
    // A topic that was renamed has rows for both of its target topics.
    const targets = new Map(topics.map(({ source, target }) => [source, target]))
    for (const { targetTopic, topic } of this.#rows) if (targets.get(topic) !== targetTopic) targets.delete(topic)
    return this.#rows.filter((row) =>
      isAtRest(row) && isAt(offsets.get(row.group)?.get(partitionNameOf(row)), row.position, row) &&
      targets.has(row.topic) && !hasMoved(row.group, row.topic) &&
      (row.hasHome !== true || findHome(row.group, row.topic)?.at === "source")
    )
  }

  readonly #confirmOnTarget = Effect.fnUntraced(
    { self: this },
    function*(this: UnchangedOffsets, topics: ReadonlyArray<MirroredTopic>, rows: ReadonlyArray<GroupOffset>) {
      const ids = new Set(rows.map(({ group }) => group))
      const { groups } = yield* listReachableGroups(this.#target)
      const stopped = [...groups.values()].filter(({ empty, id, kind }) => empty && kind === "consumer" && ids.has(id))
      const fetched = yield* fetchOffsetsOfGroups(this.#target, stopped)
      const logs = topics.map(({ partitions, target }) => ({ source: target, partitions }))
      // An offset that retention has passed must follow the log start offset, or auto.offset.reset would apply.
      const { found: starts } = yield* listReachableStartOffsets(this.#target, logs)
      return rows.filter((row) => {
        const name = partitionName(row.targetTopic, row.targetPartition)
        const there = fetched.get(row.group)
        return there !== undefined && !("_tag" in there) && isAt(there.get(name), row.targetCurrent, row) &&
          (starts.get(name) ?? Infinity) <= (row.targetCurrent ?? -1)
      })
    }
  )

  /** Returns the rows that still hold, and the source's other offsets. */
  readonly split = Effect.fnUntraced(
    { self: this },
    function*(this: UnchangedOffsets, topics: ReadonlyArray<MirroredTopic>, offsets: SourceOffsets) {
      const candidates = this.#listCandidates(topics, offsets, yield* nowMs)
      const kept = candidates.length === 0 ? [] : yield* this.#confirmOnTarget(topics, candidates)
      const changed = new Map(offsets)
      for (const [group, rows] of Map.groupBy(kept, (row) => row.group)) {
        const others = new Map(offsets.get(group))
        for (const row of rows) others.delete(partitionNameOf(row))
        if (others.size === 0) changed.delete(group)
        else changed.set(group, others)
      }
      return { kept, changed }
    }
  )
}
