/** The reverse flow, which mirrors a flow's topics back after `onceover reverse`. No file lists it. Pure. */
import type { ResolvedConfig, ResolvedFlow } from "./types.ts"
import { offsetModeOf } from "./offsetMode.ts"

const SUFFIX = ".reverse"

/** Why the flow's topics cannot be reversed; null if its settings allow it. */
export const whyIrreversible = (flow: ResolvedFlow): string | null =>
  offsetModeOf(flow).refusals.reverse ?? findIrreversibleSetting(flow)

const findIrreversibleSetting = (flow: ResolvedFlow): string | null =>
  flow.replicationPolicy !== "identity"
    ? "it does not keep topic names (replication.policy)"
    : flow.deliveryGuarantee !== "exactly-once" || !flow.exactlyOnceBindings.includes("ledger")
    ? "it runs without the ledger"
    : flow.groupProtocol.value === "share" && flow.ordering !== "partition"
    ? "it does not keep partition order (ordering)"
    : !flow.offsets.map
    ? "it has no offset map (offset.map.enabled)"
    : flow.transforms.length > 0
    ? "it has transforms"
    : flow.schemas?.mode === "preserve-ids"
    ? "it keeps schema ids, which both registries may assign after a failover (schemas.mode: translate-ids can be reversed)"
    : null

const reverseFlows = new WeakMap<ResolvedFlow, ResolvedFlow>()

const makeReverseFlow = (flow: ResolvedFlow): ResolvedFlow => ({
  ...flow,
  reverses: flow,
  name: flow.name + SUFFIX,
  source: flow.target,
  target: flow.source,
  sourceAlias: flow.targetAlias,
  targetAlias: flow.sourceAlias,
  // These select an application's topics that are named like internal ones.
  topicMapping: new Map([...flow.topicMapping].filter(([source, target]) => source === target)),
  // Every broker has consumer groups, and a consumer does not fetch the copies that the ledger lists as done.
  groupProtocol: { value: "consumer", origin: "the reverse flow" },
  groupId: flow.groupId + SUFFIX,
  autoOffsetReset: "earliest",
  topicStart: [],
  replicationFactor: -1,
  deliveryGuarantee: "exactly-once",
  exactlyOnceBindings: ["ledger"],
  exactlyOnceFallback: "fail",
  transforms: [],
  schemas: flow.schemas?.mode === "translate-ids" ? flow.schemas : null,
  // The cuts prevent loops. The provenance header cannot: an application may copy it to its own records.
  control: { ...flow.control, provenance: false, syncAcls: flow.control.aclScope === "all", syncTopicDeletes: false },
  offsets: { ...flow.offsets, checkpoints: false, heartbeats: false, heartbeatsMirrored: false, offsetSyncs: false },
  consumerOverrides: selectConnectionSettings(flow.producerOverrides),
  producerOverrides: selectConnectionSettings(flow.consumerOverrides),
  adminOverrides: {}
})

/** Overrides stay with their cluster. Those that tune only a producer or only a consumer do not fit the other role. */
const selectConnectionSettings = (overrides: ResolvedFlow["consumerOverrides"]): ResolvedFlow["consumerOverrides"] =>
  Object.fromEntries(
    Object.entries(overrides).filter(([key]) =>
      /^(bootstrap|client|connections|reconnect|request|sasl|security|socket|ssl)\./.test(key)
    )
  )

/** The reverse flow of a flow, or the flow of a reverse flow. */
export const oppositeOf = (flow: ResolvedFlow): ResolvedFlow => {
  const opposite = flow.reverses ?? reverseFlows.get(flow) ?? makeReverseFlow(flow)
  if (flow.reverses === undefined) reverseFlows.set(flow, opposite)
  return opposite
}

/** The flow and, if it may have one, its reverse flow. A changed setting does not hide a reverse flow that exists. */
export const listDirections = (flow: ResolvedFlow): ReadonlyArray<ResolvedFlow> =>
  flow.reverses === undefined && flow.replicationPolicy === "identity" ? [flow, oppositeOf(flow)] : [flow]

/** Finds a flow of the file, or the reverse flow of one. */
export const findFlow = ({ flows }: ResolvedConfig, name: string): ResolvedFlow | undefined =>
  [...flows, ...flows.flatMap(listDirections)].find((flow) => flow.name === name)
