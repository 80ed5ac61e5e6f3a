/**
 * Detects recreated target topics by their ids. A recreated topic has lost its mirrored records and shows no sign of
 * that. The ids are stored in the control topic, so a topic that was recreated while the flow was down is detected too.
 *
 * Each id is stored under the target topic's name and the source topic's id. If the source topic was recreated as
 * well, it is mirrored from its beginning and nothing is missing.
 */
import type { TopicMetadata } from "../kafka/wire/cluster.ts"
import type { ControlRecords, ControlRecord } from "../flow/control/recordKind.ts"
import { RoutedTargetIdRecord, TargetIdRecord, TargetRecreatedRecord } from "../flow/state/topicRecords.ts"
import { isRerouted, type RoutedTopic } from "../mirror/transforms/routed.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"

/** A route: a source topic, by its id, and the target topic that it is written to. */
export interface TopicRoute {
  readonly target: string
  readonly sourceId: string
  /** "routed": a transform names the target topic. */
  readonly kind: "target" | "routed"
}

export const toTopicRoute = <T extends RoutedTopic>(topic: T): T & Pick<TopicRoute, "kind"> => ({
  ...topic,
  kind: isRerouted(topic) ? "routed" : "target"
})

const RECORDS = { target: TargetIdRecord, routed: RoutedTargetIdRecord }

const findStoredId = ({ kind, sourceId, target }: TopicRoute, records: ControlRecords): string | undefined =>
  RECORDS[kind].get(records, [target, sourceId])

/** The id that a target topic had when the flow wrote this source topic to it, whichever kind of route that was. */
export const findTargetId = (records: ControlRecords, target: string, sourceId: string): string | undefined =>
  TargetIdRecord.get(records, [target, sourceId]) ?? RoutedTargetIdRecord.get(records, [target, sourceId])

export const hasStoredId = (route: TopicRoute, records: ControlRecords): boolean =>
  findStoredId(route, records) !== undefined

/** The routes that a flow has stored in its control topic. By default, without those that a transform names. */
export const listStoredRoutes = (
  records: ControlRecords,
  kinds: ReadonlyArray<TopicRoute["kind"]> = ["target"]
): ReadonlyArray<Pick<TopicRoute, "target" | "sourceId"> & { readonly targetId: string }> =>
  kinds.flatMap((kind) => RECORDS[kind].list(records))
    .map(([[target, sourceId], targetId]) => ({ target, sourceId, targetId }))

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

/** Source offsets below the result may have gone to a deleted predecessor of the target topic. 0 if there is none. */
export const replacedBelow = (
  records: ControlRecords,
  route: Pick<TopicRoute, "sourceId" | "target">,
  partition: number
): number => TargetRecreatedRecord.get(records, [route.target, route.sourceId])?.[partition] ?? 0
