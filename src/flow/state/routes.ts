/**
 * The target topics that each source topic is written to. Pure.
 *
 * Recreated target topics are detected by their ids. A recreated topic has lost its mirrored records and shows no sign of
 * that. The ids are stored in the control topic, so a topic that was recreated while the flow was down is detected too.
 *
 * Each id is stored under the target topic's name and the source topic's id. If the source topic was recreated as
 * well, it is mirrored from its beginning and nothing is missing.
 *
 * The file also reads and writes three related control records: the offsets that a recreated target topic lacks (*lost copies*), the
 * target topics that a source topic has had over time (*periods*), and those to which a user's code has sent records (*chosen routes*).
 */
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { ControlRecord, ControlRecords, RecordKind } from "../control/recordKind.ts"
import {
  NamedRouteRecord,
  RoutedTargetIdRecord,
  type SourceRef,
  TargetIdRecord,
  TargetNamesRecord,
  type TargetPeriods,
  TargetRecreatedRecord
} from "./topicRecords.ts"
import { ZERO_UUID } from "../../kafka/wire/protocol/schema.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"

/** A route: a source topic, by its id, and the target topic that it is written to. */
export interface TopicRoute {
  readonly target: string
  readonly sourceId: string
  /** "routed": a transform names the target topic. */
  readonly kind: "target" | "routed"
}

type RouteRef = Pick<TopicRoute, "sourceId" | "target">

export interface StoredRoute extends RouteRef {
  readonly targetId: string
}

const RECORDS = { target: TargetIdRecord, routed: RoutedTargetIdRecord }

const findStoredId = ({ kind, sourceId, target }: TopicRoute, records: ControlRecords): string | undefined =>
  RECORDS[kind].get(records, [target, sourceId])

/** The id that a target topic had when the flow wrote this source topic to it, whichever kind of route that was. */
export const findTargetId = (records: ControlRecords, target: string, sourceId: string): string | undefined =>
  TargetIdRecord.get(records, [target, sourceId]) ?? RoutedTargetIdRecord.get(records, [target, sourceId])

/** Like `findTargetId`, unless a transform names the target topic. */
export const findDirectTargetId = (records: ControlRecords, target: string, sourceId: string): string | undefined =>
  TargetIdRecord.get(records, [target, sourceId])

export const hasStoredId = (route: TopicRoute, records: ControlRecords): boolean =>
  findStoredId(route, records) !== undefined

/** The routes that a flow has stored in its control topic. By default, without those that a transform names. */
export const listStoredRoutes = (
  records: ControlRecords,
  kinds: ReadonlyArray<TopicRoute["kind"]> = ["target"]
): ReadonlyArray<StoredRoute> =>
  kinds.flatMap((kind) => RECORDS[kind].list(records))
    .map(([[target, sourceId], targetId]) => ({ target, sourceId, targetId }))

/** Returns a function that lists the routes of both kinds to a target topic. It reads the records on first use. */
export const indexRoutes = (records: ControlRecords): (target: string) => ReadonlyArray<StoredRoute> => {
  let routes: ReadonlyMap<string, ReadonlyArray<StoredRoute>> | undefined
  return (name) =>
    (routes ??= Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ target }) => target)).get(name) ?? []
}

/** Returns the routes whose target topic has a new id, and the control records to write. */
export const compareTargetIds = <Route extends TopicRoute>(
  routes: ReadonlyArray<Route>,
  found: ReadonlyMap<string, Pick<TopicMetadata, "id" | "name">>,
  records: ControlRecords
) => {
  const replaced: Array<Route> = []
  const entries: Array<ControlRecord> = []
  for (const route of routes) {
    const id = found.get(route.target)?.id ?? ZERO_UUID
    const before = findStoredId(route, records)
    if (id === ZERO_UUID || id === before) continue
    if (before !== undefined) replaced.push(route)
    entries.push(RECORDS[route.kind].make([route.target, route.sourceId], id))
  }
  return { replaced, entries }
}

/** Stores a route before the flow has written to its target topic, as `reverse` does for the direction that it opens. */
export const planPairing = ({ sourceId, target, targetId }: StoredRoute): ControlRecord =>
  TargetIdRecord.make([target, sourceId], targetId)

/** By partition: the source offset below which the copies went with a deleted target topic. Undefined if none are missing. */
export const findLostCopies = (
  records: ControlRecords,
  { sourceId, target }: RouteRef
): ReadonlyArray<number> | undefined => TargetRecreatedRecord.get(records, [target, sourceId])

export const planLostCopies = ({ sourceId, target }: RouteRef, offsets: ReadonlyArray<number>) =>
  TargetRecreatedRecord.make([target, sourceId], offsets)

/** A replay has given the target topic all that the source retains again. */
export const planEndOfLoss = ({ sourceId, target }: RouteRef): ControlRecord =>
  TargetRecreatedRecord.tombstone([target, sourceId])

/** Source offsets below the result may have gone to a deleted predecessor of the target topic. 0 if there is none. */
export const replacedBelow = (
  records: ControlRecords,
  route: RouteRef,
  partition: number
): number => findLostCopies(records, route)?.[partition] ?? 0

/** Each source topic with the target topics that it has had, oldest first. */
export const listTargetPeriods = (
  records: ControlRecords
): ReadonlyArray<SourceRef & { readonly periods: TargetPeriods }> =>
  TargetNamesRecord.list(records).map(([[source, sourceId], periods]) => ({ source, sourceId, periods }))

export const planTargetPeriods = ({ source, sourceId }: SourceRef, periods: TargetPeriods) =>
  TargetNamesRecord.make([source, sourceId], periods)

/** The target topics to which a user's transform has sent records of a source topic. */
export const listChosenRoutes = (
  records: ControlRecords
): ReadonlyArray<{ readonly source: string; readonly target: string }> =>
  NamedRouteRecord.list(records).map(([[target, source]]) => ({ source, target }))

/** Empty if the route is stored already. */
export const planChosenRoute = (
  records: ControlRecords,
  source: string,
  target: string
): ReadonlyArray<ControlRecord> =>
  NamedRouteRecord.get(records, [target, source]) === true ? [] : [NamedRouteRecord.make([target, source], true)]

/** After a source upgrade gives topics an id, moves their records from the zero id to the new one. */
export const migrateZeroIdRecords = (
  records: ControlRecords,
  topics: ReadonlyArray<SourceRef & RouteRef>
): ReadonlyArray<ControlRecord> => {
  const old = new Map([...records].filter(([key]) => key.includes(ZERO_UUID)))
  if (old.size === 0) return []
  const withIds = topics.filter(({ sourceId }) => isTopicId(sourceId))
  const migrate = <Value>(kind: RecordKind<readonly [string, string], Value>, keyedBy: "source" | "target") => {
    const byName = Map.groupBy(withIds, (topic) => topic[keyedBy])
    return kind.list(old).flatMap(([[name, id], value]): ReadonlyArray<ControlRecord> => {
      const matching = id === ZERO_UUID ? byName.get(name) : undefined
      if (matching === undefined) return []
      const moved = matching.map(({ sourceId }) => kind.make([name, sourceId], value))
      return [...moved.filter(([key]) => !records.has(key)), kind.tombstone([name, id])]
    })
  }
  return [
    ...migrate(TargetIdRecord, "target"),
    ...migrate(RoutedTargetIdRecord, "target"),
    ...migrate(TargetRecreatedRecord, "target"),
    ...migrate(TargetNamesRecord, "source")
  ]
}
