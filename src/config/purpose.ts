/** Whether applications may move to a flow's target: `failover.enabled`, or what the flow's other settings show. */
import type { ResolvedFlow } from "./types.ts"

type PurposeSettings = Pick<ResolvedFlow, "control" | "offsets" | "replicationPolicy">

/** False for a flow that only collects records: it prepares nothing for an application that would follow them. */
export const resolveFailoverEnabled = ({ control, offsets, replicationPolicy }: PurposeSettings): boolean =>
  control.writtenFailoverEnabled ??
    (offsets.syncGroups || offsets.checkpoints || control.syncAcls || control.isStandbyReadOnly ||
      replicationPolicy === "identity")

/** The file rules a failover out. If that is only inferred, `promote` still accepts the flow, so its screens must cover one. */
export const isFailoverDisabled = ({ control }: Pick<ResolvedFlow, "control">): boolean =>
  control.writtenFailoverEnabled === false

/**
 * The clusters on which the flows without a failover depend: each is linked to several others, by at least half of those flows.
 * Their other clusters are sites, whose outage is ordinary.
 */
export const findCentres = (flows: ReadonlyArray<ResolvedFlow>): ReadonlySet<string> => {
  const collecting = flows.filter((flow) => flow.enabled && isFailoverDisabled(flow))
  const links = collecting.flatMap((
    { source, target }
  ) => [{ own: source, other: target }, { own: target, other: source }])
  return new Set(
    Map.groupBy(links, ({ own }) => own).entries().flatMap(([alias, own]) =>
      2 * own.length >= collecting.length && new Set(own.map(({ other }) => other)).size > 1 ? [alias] : []
    )
  )
}
