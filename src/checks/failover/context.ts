/** What each part of a snapshot is read from. */
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { Observed } from "../../flow/findings/observed.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

export interface SnapshotContext {
  readonly config: ResolvedConfig
  /** The direction that is assessed. Its source is the primary, and its target is the standby. */
  readonly flow: ResolvedFlow
  /** Unknown if the source is down. */
  readonly clusters: Observed<FlowClusters>
  readonly target: Cluster
  readonly targetAdmin: Cluster
  readonly records: ControlRecords
  /** The mirrored topics that are assessed. */
  readonly topics: ReadonlyArray<MirroredTopic>
}
