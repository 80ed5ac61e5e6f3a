/**
 * Stores the source's last known end offsets and lag in the control topic, for `promote --force`. It writes only when the
 * source stops responding or a topic is paused, because regular writes would grow a topic that every start reads in full.
 */
import { Clock, Effect } from "effect"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import { partitionName, partitionNames } from "../../kafka/wire/partitionName.ts"
import type { CommandFollower } from "../../flow/commands/follower.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { Leadership } from "../../flow/control/leader.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { ProgressTracker } from "./lag.ts"
import { type LagMetrics, watchLag } from "./lagWatch.ts"
import { planSourceEnds, readKnownEnds } from "../../flow/state/knownEnds.ts"
import { repeatAfterRest } from "../../util/pace.ts"

const POLL_MS = 1_000
/** Three intervals of `watchLag`. */
const STALE_MS = 15_000

/** A topic's high watermarks by partition, and when the source last reported all of them. */
interface Sample {
  readonly atMs: number
  readonly ends: ReadonlyArray<number>
}

interface LagStore {
  readonly controlLog: ControlLog
  readonly follower: Pick<CommandFollower, "commands">
  readonly leadership: Leadership
}

export interface SampleFacts {
  readonly isLeader: boolean
  /** False for a paused or promoted topic. */
  readonly isMirroring: boolean
  /** The source has not responded for a while, so the sample may remain the last. */
  readonly isStale: boolean
  /** What the control topic has for the topic, compared with the sample. */
  readonly stored: "nothing" | "older" | "current"
}

/** Decides what happens to a topic's control record. */
export const decideOnSample = (
  { isLeader, isMirroring, isStale, stored }: SampleFacts
): "write" | "delete" | "keep" => {
  // A forced promotion pauses the topic and may find no leader, so any process writes the first record.
  if (!isMirroring && stored === "nothing") return "write"
  // Otherwise a slow process would keep writing what the others delete.
  if (!isLeader || stored === "current") return "keep"
  if (isStale) return "write"
  // The outage or the pause is over.
  return isMirroring && stored === "older" ? "delete" : "keep"
}

const compareStored = (storedAtMs: number | undefined, sample: Sample): SampleFacts["stored"] => {
  if (storedAtMs === undefined) return "nothing"
  return storedAtMs < sample.atMs ? "older" : "current"
}

const toEndRecord = (state: FlowState, topic: string, { atMs, ends }: Sample): ControlRecord => {
  const partitions = ends.map((end, partition) => {
    const { held = 0, lag = null } = state.partitions.get(partitionName(topic, partition)) ?? {}
    return [end, lag === null ? null : lag + held] as const
  })
  const transactions = partitionNames(topic, ends.length).flatMap((name) => state.heldTransactions.get(name) ?? [])
  return planSourceEnds(topic, { atMs, partitions, ...transactions.length > 0 && { transactions } })
}

/** `watchLag`, which also stores what it last saw. */
export const watchAndStoreLag = (
  progress: ProgressTracker,
  { controlLog, follower, leadership }: LagStore,
  metrics: LagMetrics
): Effect.Effect<never> => {
  const { state, topics } = progress
  const samples = new Map<string, Sample>()

  const onEnds = Effect.fnUntraced(function*(found: EndOffsets) {
    const atMs = yield* Clock.currentTimeMillis
    const current = topics()
    const names = new Set(current.map(({ source }) => source))
    for (const name of samples.keys()) if (!names.has(name)) samples.delete(name)
    for (const { partitions, source } of current) {
      const ends = partitionNames(source, partitions).map((name) => found.high.get(name))
      if (ends.every((end) => end !== undefined)) samples.set(source, { atMs, ends })
    }
    if (progress.onEnds !== undefined) yield* progress.onEnds(found)
  })

  const store = Effect.gen(function*() {
    const now = yield* Clock.currentTimeMillis
    const { ofSource } = readKnownEnds(controlLog.cached())
    const { commands } = follower
    const changes: Array<ControlRecord> = []
    for (const [topic, sample] of samples) {
      const decision = decideOnSample({
        isLeader: leadership.leads(),
        isMirroring: commands.may("records", topic),
        isStale: now - sample.atMs > STALE_MS,
        stored: compareStored(ofSource(topic)?.atMs, sample)
      })
      if (decision === "write") changes.push(toEndRecord(state, topic, sample))
      if (decision === "delete") changes.push(planSourceEnds(topic, null))
    }
    yield* controlLog.write(changes)
  })

  // The finding control-topic-unusable reports a control topic that cannot be written.
  return Effect.raceFirst(watchLag({ ...progress, onEnds }, metrics), repeatAfterRest(Effect.ignore(store), POLL_MS))
}
