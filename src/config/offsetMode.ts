/** Everything that the flow setting `offsets` changes. Other code reads the property that it depends on, not the setting. */
import type { ResolvedFlow } from "./types.ts"

interface OffsetModeTraits {
  /** The exactly-once bindings that the flow may use, in order of preference. */
  readonly bindings: ReadonlyArray<ResolvedFlow["exactlyOnceBindings"][number] | "equal-offsets">
  /** The flow is configured to write in transactions, so the target has markers and aborted copies. */
  readonly isTransactional: boolean
  /** A record has its source offset on the target. No other record may take an offset there, and checkpoints stay valid. */
  readonly keepsOffsets: boolean
  /** The offset map has a topic. Otherwise it is derived from the target's logs. */
  readonly storesMap: boolean
  /** The target's end offset is the flow's progress, whatever its group has committed. So a deleted target topic is refilled. */
  readonly resumesFromTarget: boolean
  /** The operations that lanes need on a target topic, besides WRITE. */
  readonly targetOperations: ReadonlyArray<"READ" | "DELETE">
  /** The commands that the mode rules out, each with the reason. */
  readonly refusals: { readonly reverse?: string; readonly skip?: string }
}

export type OffsetMode =
  & OffsetModeTraits
  & ({ readonly name: "translated" } | { readonly name: "equal"; readonly maxPadding: number })

const makeTranslatedMode = (flow: ResolvedFlow): OffsetMode => ({
  name: "translated",
  bindings: flow.exactlyOnceBindings,
  isTransactional: flow.deliveryGuarantee === "exactly-once",
  keepsOffsets: false,
  storesMap: true,
  resumesFromTarget: false,
  targetOperations: [],
  refusals: {}
})

const makeEqualMode = (maxPadding: number): OffsetMode => ({
  name: "equal",
  maxPadding,
  bindings: ["equal-offsets"],
  isTransactional: false,
  keepsOffsets: true,
  storesMap: false,
  resumesFromTarget: true,
  targetOperations: ["READ", "DELETE"],
  refusals: {
    reverse: "it keeps offsets (offsets: equal)",
    skip:
      "a flow with offsets: equal cannot leave a record out. Make the target accept it, or mirror the topic in another flow"
  }
})

export const offsetModeOf = (flow: ResolvedFlow): OffsetMode =>
  flow.equalOffsets === undefined ? makeTranslatedMode(flow) : makeEqualMode(flow.equalOffsets.maxPadding)
