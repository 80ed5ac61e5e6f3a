/** Lets `promote --wait` read the offset map while the clients still run, and only its new records once they have stopped. */
import { Context, Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { type KeptMaps, openOffsetsTopic } from "../../offsets/map/offsetsTopic.ts"

const CommandMaps = Context.Reference<KeptMaps | null>("onceover/CommandMaps", { defaultValue: () => null })

/** Within `work`, a reader from `openKeptMap` continues where a closed one has stopped. */
export const keepOffsetMaps = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.suspend(() => Effect.provideService(work, CommandMaps, new Map()))

export const openKeptMap = (target: Cluster, flow: string, sourceId: string) =>
  CommandMaps.use((kept) => openOffsetsTopic(target, flow, sourceId, kept))
