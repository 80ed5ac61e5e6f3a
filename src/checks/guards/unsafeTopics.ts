/** The reasons for which a flow leaves out a topic that it has selected. The topic refresh and `check` both use this list. */
import { Effect } from "effect"
import type { Finding } from "../../flow/findings/finding.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { BindingName } from "../../txn/binding.ts"
import { findAmbiguousRoutes } from "../../topics/ambiguousRoutes.ts"
import { findSecondRoutes } from "./duplicateRoutes.ts"
import { findSwitchedKeyMasks } from "./keyMaskSwitch.ts"
import { findSwitchedTopics } from "./partitioningSwitch.ts"
import { findUnorderable } from "./partitionOrder.ts"

/** `binding` is null if the flow has none. */
export const findUnsafeTopics = Effect.fnUntraced(function*(
  connected: Pick<ConnectedFlow, "chain" | "clusters" | "config" | "controlLog" | "flow">,
  binding: BindingName | null,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyArray<Finding>, WireError> {
  return [
    ...binding === null ? [] : yield* findUnorderable({ ...connected, binding }, topics),
    ...yield* findSwitchedTopics(connected, topics),
    ...yield* findSwitchedKeyMasks(connected, topics),
    ...findAmbiguousRoutes(connected.flow, topics),
    ...findSecondRoutes(connected, topics)
  ]
})
