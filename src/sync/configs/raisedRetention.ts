/**
 * Stores what an earlier retention of a source topic can explain (integrity/differences/raises.ts): now and then the retention with
 * the source's end offsets, and after a raise how far the copy had deleted its records.
 */
import { Clock, Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableHighWatermarks, listReachableStartOffsets, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { boundRaise, type CopyBounds, isInEffect, listNewRaises } from "../../integrity/differences/raises.ts"
import { measureReadableBytes } from "../../integrity/differences/readableBytes.ts"
import { type Retention, RETENTION_CONFIGS, toRetention, UNLIMITED } from "../../integrity/differences/retention.ts"
import { readCopySizes } from "../../integrity/differences/sizes.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { ConfigPlan, ConfigPlanOptions } from "./configPlan.ts"
import { planRaises, planSeenRetention, readRetentions } from "../../flow/state/retentions.ts"

/** Records expire only once they are as old as the retention, so end offsets from a fraction of that time ago cover them. */
const RENEWALS_PER_RETENTION = 4
/** A size limit can delete recent records. */
const SIZE_RENEWAL_MS = 600_000
const MAX_RAISES = 4

const findRenewalMs = ({ bytes, ms }: Retention): number =>
  Math.min(ms / RENEWALS_PER_RETENTION, bytes === Infinity ? Infinity : SIZE_RENEWAL_MS)

const isDue = (records: ControlRecords, route: MirroredTopic, present: Retention, nowMs: number): boolean => {
  const { seen } = readRetentions(records, route)
  const stored = seen === undefined ? UNLIMITED : toRetention((name) => seen.configs[name])
  return !isDeepStrictEqual(stored, present) || listNewRaises(records, route, present).length > 0 ||
    (seen !== undefined && nowMs - seen.atMs >= findRenewalMs(present))
}

/** By target topic. It leaves out a copy of which an offset is unknown, and reads the sizes only of the copies in `sized`. */
const readCopyBounds = Effect.fnUntraced(
  function*(target: Cluster, routes: ReadonlyArray<MirroredTopic>, sized: ReadonlySet<string>) {
    const bounds = new Map<string, CopyBounds>()
    if (routes.length === 0) return bounds
    const copies = yield* findTopics(target, routes.map((route) => route.target))
    const ends = (yield* listReachableHighWatermarks(target, toTopicLogs(copies))).found
    const starts = (yield* listReachableStartOffsets(target, toTopicLogs(copies))).found
    for (const { id, name, partitions } of copies.values()) {
      const names = partitionNames(name, partitions.length)
      if (!names.every((one) => starts.has(one) && ends.has(one))) continue
      const logs = sized.has(name) ? partitions.map(({ partition }) => ({ topic: name, partition })) : []
      const sizes = yield* readCopySizes(target, logs)
      const extents = yield* Effect.forEach(
        names,
        Effect.fnUntraced(function*(one, partition) {
          const [start, onDisk] = [starts.get(one) ?? 0, sizes.get(one) ?? null]
          const log = { topic: name, topicId: id, partition, start }
          const bytes = onDisk === null ? null : yield* orIfDenied(measureReadableBytes(target, log, onDisk), null)
          return { offsets: (ends.get(one) ?? 0) - start, bytes }
        })
      )
      bounds.set(name, {
        id,
        starts: names.map((one) => starts.get(one) ?? 0),
        extents
      })
    }
    return bounds
  }
)

/** The end offsets come first, so that every record below them was written before the configs were read. */
const readEndsAndRetentions = Effect.fnUntraced(function*(source: Cluster, routes: ReadonlyArray<MirroredTopic>) {
  const { found } = yield* listReachableHighWatermarks(source, routes)
  const described = yield* describeTopicConfigs(source, routes.map((route) => route.source), RETENTION_CONFIGS)
  return routes.flatMap((route) => {
    const result = described.get(route.source)
    if (result?.ok !== true) return []
    const values = valuesOf(result.settings)
    const ends = partitionNames(route.source, route.partitions).map((name) => found.get(name) ?? 0)
    const configs = Object.fromEntries([...values].filter(([name]) => RETENTION_CONFIGS.includes(name)))
    return [{ route, ends, configs, retention: toRetention((name) => values.get(name)) }]
  })
})

/** Call it once the plans are applied. Returns the control records to store, and sends no request unless a topic is due. */
export const planRetentionRecords = Effect.fnUntraced(function*(
  { source, targetAdmin, topics }: ConfigPlanOptions,
  records: ControlRecords,
  plans: ReadonlyArray<ConfigPlan>
) {
  const atMs = yield* Clock.currentTimeMillis
  const planned = new Map(
    plans.map(({ pairs, topic }) => [topic, toRetention((name) => pairs.get(name)?.source.value)])
  )
  const due = topics().filter((route) => {
    const present = planned.get(route.target)
    return present !== undefined && isDue(records, route, present, atMs)
  })
  if (due.length === 0) return []
  const read = (yield* readEndsAndRetentions(source, due))
    .map((one) => ({ ...one, raises: listNewRaises(records, one.route, one.retention) }))
  const copies = yield* readCopyBounds(
    targetAdmin,
    read.flatMap(({ raises, route }) => raises.length > 0 ? [route] : []),
    new Set(read.flatMap(({ raises, route }) => raises.some(({ sizeLimit }) => sizeLimit) ? [route.target] : []))
  )
  return read.flatMap(({ configs, ends, raises, retention, route }): ReadonlyArray<ControlRecord> => {
    const { raises: stored, seen } = readRetentions(records, route)
    const isUnchanged = isDeepStrictEqual([seen?.configs, seen?.ends], [configs, ends])
    const renewal = isDeepStrictEqual(retention, UNLIMITED)
      ? seen === undefined ? [] : [planSeenRetention(route, null)]
      : isUnchanged
      ? []
      : [planSeenRetention(route, { atMs, configs, ends })]
    if (raises.length === 0) return renewal
    const copy = copies.get(route.target)
    if (copy === undefined) return []
    const all = [...stored, ...raises.map((raise) => boundRaise(raise, copy, atMs))]
    // The raise comes first, so that a reader never sees the new retention without it.
    return [planRaises(route, all.filter((raise) => isInEffect(raise, copy)).slice(-MAX_RAISES)), ...renewal]
  })
})
