/** Detects source gaps for `check` with the code that a starting flow uses, but on state that is then discarded. */
import { Deferred, Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { watchSourceGaps } from "../../mirror/guards/sourceGap.ts"
import { makeSourceMonitor } from "../../mirror/progress/sourceMonitor.ts"
import { TruncationWatch } from "../../mirror/progress/truncation.ts"
import { FlowState } from "../../mirror/status/flowState.ts"
import type { Log } from "../../util/log.ts"
import type { BindingName } from "../../txn/binding.ts"
import type { Cluster } from "../../wire/cluster.ts"

/** `warn` receives the gaps that would not stop the flow. */
export const previewSourceGaps = (
  flow: ResolvedFlow,
  source: Cluster,
  binding: BindingName | null,
  warn: (message: string) => void
) =>
  Effect.map(Deferred.make<string>(), (gap) => {
    const mode = flow.groupProtocol.value
    const log: Log = (level, message) => level === "warn" ? warn(message) : undefined
    const state = new FlowState({ ...flow, mode, lanes: 0, wanted: flow.deliveryGuarantee, nowMs: 0 })
    const metrics = { sourceGap: () => undefined }
    const monitor = makeSourceMonitor({ flow, state, metrics, log, gap }, source, binding)
    return watchSourceGaps({ ...monitor, truncations: new TruncationWatch(source) }, gap, "all")
  })
