/** Brings a flow's share group to the configs and the start offsets that a mirror needs, before it has members. */
import { Effect } from "effect"
import { writeStartOffsets } from "../../../kafka/admin/startOffsets.ts"
import { listHighWatermarks, listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { shareStartOffsets } from "../../../kafka/admin/groupOffsets.ts"
import { groupOffsetReset, startOf } from "../../../config/flowStart.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { allowsAborted, prepareGroup, SHARE_ISOLATION_KEY, SHARE_OFFSET_RESET_KEY } from "../../../share/groupConfig.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { FlowStopped, RequirementsUnmet } from "../../../flow/errors.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { resolveStartOffsets } from "../../../topics/startOffsets.ts"
import { planPositions } from "./groupStart.ts"

const DELIVERY_LIMIT_KEY = "share.delivery.count.limit"
/** The lowest possible share.delivery.count.limit. It is assumed if the brokers do not report the limit. */
const LOWEST_DELIVERY_LIMIT = 2

/**
 * Sets the start offsets of the topics that the group has not read, as share.auto.offset.reset would. Returns the
 * broker's error if that fails and the group would skip records.
 */
const pinStartOffsets = Effect.fnUntraced(
  function*(source: Cluster, flow: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>) {
    const known = new Set((yield* shareStartOffsets(source, flow.groupId)).map(({ topic }) => topic))
    // Topics whose start differs from the group's offset reset policy get their offsets from stored.ts.
    const unread = topics.filter(({ source: name }) =>
      !known.has(name) && startOf(flow, name) === groupOffsetReset(flow)
    )
    if (unread.length === 0) return null
    const ends = yield* listHighWatermarks(source, unread)
    const starts = yield* groupOffsetReset(flow) === "earliest"
      ? listStartOffsets(source, unread)
      : resolveStartOffsets(source, unread, () => groupOffsetReset(flow), false)
    const positions = planPositions(unread, (name) => starts.get(name) ?? 0)
    const result = yield* writeStartOffsets({ source, groupId: flow.groupId, mode: "share" }, positions)
    return result.kind === "failed" && [...ends].some(([name, end]) => (starts.get(name) ?? 0) < end) ? result : null
  }
)

/**
 * The configs that the flow needs on its share group. The flow sets any later start itself: the group's policy also applies to
 * topics that appear later, and would skip their first records.
 */
export const shareGroupConfigs = (flow: ResolvedFlow) => ({
  groupId: flow.groupId,
  overrides: {
    [SHARE_ISOLATION_KEY]: flow.isolationLevel,
    ...flow.consumerOverrides,
    [SHARE_OFFSET_RESET_KEY]: "earliest"
  }
})

/** Configures the flow's share group and returns its delivery count limit; Infinity for a consumer group. */
export const prepareShareGroup = Effect.fnUntraced(function*(
  source: Cluster,
  flow: ResolvedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  hasLedger: boolean
): Effect.fn.Return<number, WireError | FlowStopped | RequirementsUnmet> {
  if (flow.groupProtocol.value === "consumer") return Infinity
  const { groupId } = flow
  const configs = shareGroupConfigs(flow)
  const autoOffsetReset = groupOffsetReset(flow)
  const { changes, values, warnings } = yield* prepareGroup({ cluster: source, ...configs })
  if (changes.length > 0) {
    yield* Effect.logInfo(
      `Set configs of share group ${groupId}: ${changes.map(({ key, to }) => `${key}=${to}`).join(", ")}`
    )
  }
  // The start was refused already if the config cannot be set, so a broker is probably late.
  const unconfirmed = warnings.find(allowsAborted)
  if (unconfirmed !== undefined) {
    return yield* new RequirementsUnmet({
      what:
        `share group ${groupId} could deliver aborted records, because its ${SHARE_ISOLATION_KEY} is not confirmed: ${unconfirmed.why}`
    })
  }
  for (const { current, danger, key, wanted, why } of warnings) {
    yield* Effect.logWarning(
      `Share group ${groupId}: ${key} is ${current ?? "unknown"}, not ${wanted} (${why}): ${danger}`
    )
  }
  // Unless the brokers confirm share.auto.offset.reset, the group may start at the latest offset, which is Kafka's default.
  const isUnset = warnings.some(({ key }) => key === SHARE_OFFSET_RESET_KEY)
  const isUnreported = changes.some(({ from, key }) => key === SHARE_OFFSET_RESET_KEY && from === null)
  if (autoOffsetReset !== "latest" && (isUnset || isUnreported)) {
    const error = yield* pinStartOffsets(source, flow, topics)
    // With the ledger and auto.offset.reset=earliest, the flow can go on: repair mirrors the records that the group skips.
    if (error !== null && isUnset && !(hasLedger && autoOffsetReset === "earliest")) {
      return yield* new FlowStopped({
        what:
          `Share group ${groupId} could skip the records that are already on "${flow.source}": neither its ${SHARE_OFFSET_RESET_KEY} nor its start offsets could be set (${error.message}). Grant ALTER_CONFIGS on the group, or set group.protocol: consumer.`
      })
    }
  }
  return Number(values.get(DELIVERY_LIMIT_KEY) ?? LOWEST_DELIVERY_LIMIT)
})
