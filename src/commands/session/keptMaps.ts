/** Lets `promote --wait` read the offset map while the clients still run, and only its new records once they have stopped. */
import { Context, Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { keepExpiryAnswers } from "../../offsets/differences/expiry.ts"
import { type KeptMaps, openOffsetsTopic } from "../../offsets/map/offsetsTopic.ts"

/** A translation applies the stored replays to its map, so a comparison cannot share that one. */
type MapUse = "translation" | "comparison"

const CommandMaps = Context.Reference<Readonly<Record<MapUse, KeptMaps>> | null>("onceover/CommandMaps", {
  defaultValue: () => null
})

/** Within `work`, a reader from `openKeptMap` continues where a closed one has stopped, and so do the lookups of old records. */
export const keepOffsetMaps = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.suspend(() =>
    Effect.provideService(keepExpiryAnswers(work), CommandMaps, { translation: new Map(), comparison: new Map() })
  )

export const openKeptMap = (target: Cluster, flow: string, sourceId: string, use: MapUse) =>
  CommandMaps.use((kept) => openOffsetsTopic(target, flow, sourceId, kept?.[use]))
