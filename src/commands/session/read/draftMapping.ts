/** Selects a draft's topics. `init` precedes the grants, so the mirror may not be allowed to read the flow's control topic yet. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { ControlTopicUnreadable } from "../../../flow/control/controlAccess.ts"
import type { ControlLog } from "../../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { readTopicMapping, resolveMapping } from "../../../topics/readMapping.ts"

const NO_RECORDS: ControlRecords = new Map()

const NEW_FLOW_LOG: ControlLog = {
  cached: () => NO_RECORDS,
  read: Effect.succeed(NO_RECORDS),
  write: () => Effect.die(new Error("init writes no control record")),
  problem: () => null
}

const isDenial = (error: unknown): boolean =>
  error instanceof ControlTopicUnreadable && error.advice.code === "acl-missing"

/** If `isDenied`, the draft is that of a new flow. Its file cannot run, and `check` fails, until the grant shows the flow's state. */
export const readDraftMapping = (config: ResolvedConfig, flow: ResolvedFlow, clusters: FlowClusters) =>
  Effect.catchIf(
    Effect.map(readTopicMapping(config, flow, clusters), (mapping) => ({ mapping, isDenied: false })),
    isDenial,
    () =>
      Effect.map(
        resolveMapping({ config, flow, clusters, controlLog: NEW_FLOW_LOG }),
        (mapping) => ({ mapping, isDenied: true })
      )
  )
