/**
 * Lets `promote --wait` read what it can while the clients still run, and only what is new once they have stopped. Each reader
 * checks for itself that what it has kept still holds.
 */
import { Context, Effect, type Scope } from "effect"
import { keepControlLogs } from "../../flow/control/controlLog.ts"
import { shareControlTopics } from "../../flow/control/otherControlTopics.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { keepExpiryAnswers } from "../../integrity/differences/expiry.ts"
import { type KeptMaps, openOffsetsTopic } from "../../offsets/offsetsTopic.ts"
import type { OpenFlow } from "../../sync/groups/groupPass.ts"

/** A translation applies the stored replays to its map, so a comparison cannot share that one. */
type MapUse = "translation" | "comparison"

export interface KeptFlow {
  readonly opened: OpenFlow
  /** What it relies on without reading it again (openFlow.ts). */
  readonly basis: string
  readonly scope: Scope.Closeable
}

interface KeptReads {
  readonly maps: Readonly<Record<MapUse, KeptMaps>>
  /** By flow name: the connections and the translator of its group passes. */
  readonly flows: Map<string, KeptFlow>
  /** Closes when the command ends. */
  readonly scope: Scope.Scope
}

export const CommandReads = Context.Reference<KeptReads | null>("onceover/CommandReads", { defaultValue: () => null })

/** Within `work`, the readers of the control topics, the offset map and old records continue where earlier ones have stopped. */
export const keepReads = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.scopedWith((scope) => {
    const kept = { maps: { translation: new Map(), comparison: new Map() }, flows: new Map(), scope }
    const keeping = work.pipe(keepExpiryAnswers, keepControlLogs, shareControlTopics)
    return Effect.provideService(keeping, CommandReads, kept)
  })

export const openKeptMap = (target: Cluster, flow: string, sourceId: string, use: MapUse) =>
  CommandReads.use((kept) => openOffsetsTopic(target, flow, sourceId, kept?.maps[use]))
