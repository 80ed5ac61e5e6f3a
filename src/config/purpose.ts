/** Whether applications may move to a flow's target: `failover.enabled`, or what the flow's other settings show. */
import type { ResolvedFlow } from "./types.ts"

type PurposeSettings = Pick<ResolvedFlow, "control" | "offsets" | "replicationPolicy">

/** False for a flow that only collects records: it prepares nothing for an application that would follow them. */
export const resolveFailoverEnabled = ({ control, offsets, replicationPolicy }: PurposeSettings): boolean =>
  control.writtenFailoverEnabled ??
    (offsets.syncGroups || offsets.checkpoints || control.syncAcls || control.isStandbyReadOnly ||
      replicationPolicy === "identity")
