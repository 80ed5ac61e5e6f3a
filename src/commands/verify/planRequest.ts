/** What `verify` knows of a flow before it plans the comparison (plan.ts). */
import type { ResolvedFlow } from "../../config/types.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { VerifyOptions } from "./options.ts"
import { mayReroute } from "../../config/transforms.ts"
import type { FlowSession } from "../session/flowSession.ts"
import type { MapIds } from "../../sync/schemas/idCheck.ts"
import { listRepeatable } from "./repeatable.ts"
import type { makeRunsFinder } from "../session/read/openRuns.ts"

export interface PlanRequest extends ConnectedFlow {
  readonly session: FlowSession
  readonly controlRecords: ControlRecords
  /** The selected topics. */
  readonly topics: ReadonlyArray<MirroredTopic>
  /** All of the flow's topics, including those that `--topics` leaves out. */
  readonly allTopics: ReadonlyArray<MirroredTopic>
  readonly mapIds?: MapIds | undefined
  readonly findRuns: ReturnType<typeof makeRunsFinder>
  readonly options: VerifyOptions
  readonly onWait: (what: string | null) => void
}

export const isRouted = (flow: ResolvedFlow): boolean => listRepeatable(flow).some(mayReroute)
