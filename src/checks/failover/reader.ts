/** The connections from which snapshots of one flow are read. A command opens its own, and the service has the flow's. */
import type { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { GroupPassRequest, GroupPassResult } from "../../sync/groups/groupPass.ts"
import type { OriginOffset, PositionedGroup } from "../../sync/groups/originOffsets.ts"
import type { SnapshotContext } from "./context.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { OpenError, Unavailable } from "../../flow/errors.ts"

export interface FlowReader extends Omit<SnapshotContext, "records" | "topics"> {
  readonly controlLog: ControlLog
  readonly passGroups: (request: GroupPassRequest) => Effect.Effect<GroupPassResult, OpenError | Unavailable>
  /** Translates groups' offsets with the offset map of a flow in the other direction. Only a command opens that map. */
  readonly translateOrigins?: (
    opposite: ResolvedFlow,
    groups: ReadonlyArray<PositionedGroup>
  ) => Effect.Effect<ReadonlyArray<OriginOffset>, OpenError>
  /** Only in `check`: whether `run` would first import MirrorMaker 2's offsets for this source topic. */
  readonly isTakenOver?: ((topic: string) => boolean) | undefined
  /** The groups of other files' mirrors on the source. */
  readonly mirrorGroups?: Effect.Effect<ReadonlySet<string>, WireError>
}
