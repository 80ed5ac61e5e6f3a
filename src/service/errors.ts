import type { GroupCollisionError } from "../kafka/group/groupType.ts"
import type { FlowStopped, GuaranteeChanged, OpenError, RequirementsUnmet, RestartRequested } from "../flow/errors.ts"
import type { LaneError } from "../mirror/lane.ts"
import type { TransformError } from "../mirror/transforms/transformError.ts"
import type { SchemasUnavailable } from "../sync/schemas/copier.ts"
import type { LaneSourceError } from "./laneSource.ts"
import type { ReplayNotStarted } from "./startReplays.ts"

/** Everything that can end a run of a flow. The service decides by the tag whether and when the flow restarts. */
export type FlowError =
  | OpenError
  | RequirementsUnmet
  | GroupCollisionError
  | TransformError
  | SchemasUnavailable
  | ReplayNotStarted
  | LaneSourceError
  | LaneError
  | FlowStopped
  | GuaranteeChanged
  | RestartRequested
