/** Chooses a request's connection. A broker serves each connection in order, so slow APIs get a separate one. */
import { crc32 } from "node:zlib"
import type { RequestOptions } from "../cluster.ts"
import { alterShareGroupOffsets } from "../messages/alterShareGroupOffsets.ts"
import { deleteShareGroupOffsets } from "../messages/deleteShareGroupOffsets.ts"
import { describeShareGroupOffsets } from "../messages/describeShareGroupOffsets.ts"
import { listOffsets } from "../messages/listOffsets.ts"
import type { Pace } from "../../../util/pace.ts"

export const CONTROL = "control"
const SLOW = "control-slow"
/** Carries only probes, which a broker answers at once (brokerProbes.ts). */
export const PROBE = "probe"

/**
 * The group coordinator serves these APIs by querying the share coordinator for each partition. On Kafka 4.4.0 that took
 * 7 seconds for a dozen groups, and blocked a starting flow's metadata requests, heartbeats and first records.
 */
const SLOW_KEYS: ReadonlySet<number> = new Set(
  [describeShareGroupOffsets, alterShareGroupOffsets, deleteShareGroupOffsets].map(({ key }) => key)
)

const COMMIT_PREFIX = "commit:"
const COMMIT_CONNECTIONS = 4

/** A commit waits for replication, so groups are spread over connections. One group's commits stay in order. */
export const commitPurposeOf = (groupId: string): string => `${COMMIT_PREFIX}${crc32(groupId) % COMMIT_CONNECTIONS}`

/** Whether the connection carries admin requests, and so holds no state on the broker. */
export const isControlPurpose = (purpose: string): boolean =>
  purpose === CONTROL || purpose === SLOW || purpose.startsWith(COMMIT_PREFIX)

export const purposeOf = ({ key }: { readonly key: number }, { purpose }: RequestOptions, pace: Pace): string => {
  // Nothing delays the polls of an idle flow, so they need no connections of their own.
  if (pace.isIdleAlone && key === listOffsets.key) return CONTROL
  return purpose ?? (SLOW_KEYS.has(key) ? SLOW : CONTROL)
}
