/** Whether applications may move to a flow's target: `failover.enabled`, or what the flow's other settings show. */
import type { ResolvedFlow } from "./types.ts"

type PurposeSettings = Pick<ResolvedFlow, "control" | "offsets" | "replicationPolicy">

/** False for a flow that only collects records: it prepares nothing for an application that would follow them. */
export const resolveFailoverEnabled = ({ control, offsets, replicationPolicy }: PurposeSettings): boolean =>
  control.writtenFailoverEnabled ??
    (offsets.syncGroups || offsets.checkpoints || control.syncAcls || control.isStandbyReadOnly ||
      replicationPolicy === "identity")

/**
 * The file has `failover.enabled: false`. Screens and checks go by `isFailoverEnabled` alone. This is for what would do harm if it
 * were merely inferred: refusing `promote`, checking less often, and taking a cluster's outage for ordinary.
 */
export const isFailoverRuledOut = ({ control }: Pick<ResolvedFlow, "control">): boolean =>
  control.writtenFailoverEnabled === false

/**
 * The clusters on which the flows without a failover depend. Of a flow's two clusters, that is the one which is linked to more
 * others, or both if they are level. Of two that are linked only to each other, it is the target of their first flow. The other
 * clusters are sites, whose outage is ordinary. Disabled flows count, so that a site's maintenance changes no role.
 */
export const findCentres = (flows: ReadonlyArray<ResolvedFlow>): ReadonlySet<string> => {
  const collecting = flows.filter(isFailoverRuledOut)
  const links = new Map<string, Set<string>>()
  for (const { source, target } of collecting) {
    links.set(source, (links.get(source) ?? new Set<string>()).add(target))
    links.set(target, (links.get(target) ?? new Set<string>()).add(source))
  }
  const countLinks = (alias: string): number => links.get(alias)?.size ?? 0
  const centres = new Set<string>()
  for (const { source, target } of collecting) {
    const most = Math.max(countLinks(source), countLinks(target))
    if (most > 1) {
      for (const alias of [source, target]) if (countLinks(alias) === most) centres.add(alias)
    } else if (!centres.has(source)) centres.add(target)
  }
  return centres
}
