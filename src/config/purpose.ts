/** What a flow's settings show about its purpose. */
import type { ResolvedFlow } from "./types.ts"

/** False for a flow that only collects records: no application follows them. */
export const movesApplications = ({ offsets, replicationPolicy }: ResolvedFlow): boolean =>
  offsets.syncGroups || offsets.checkpoints || replicationPolicy === "identity"
