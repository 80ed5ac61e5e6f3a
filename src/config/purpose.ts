/** Whether applications may move to a flow's target: `failover.enabled`, or what the flow's other settings show. */
import { isPlacedByKey } from "./partitioning.ts"
import type { ResolvedFlow } from "./types.ts"

type StatedPurpose = Pick<ResolvedFlow, "control" | "partitioning">
type PurposeSettings = StatedPurpose & Pick<ResolvedFlow, "offsets" | "replicationPolicy">

/** The file has `failover.enabled: false`. Only then does the flow check less often, and take a cluster's outage for ordinary. */
export const isCollecting = ({ control }: Pick<ResolvedFlow, "control">): boolean =>
  control.writtenFailoverEnabled === false

/** The setting of the file that rules a failover out, as it is written there. Null if there is none. */
export const findFailoverObstacle = (flow: StatedPurpose): string | null => {
  if (isPlacedByKey(flow)) return `partitioning: ${flow.partitioning}`
  return isCollecting(flow) ? "failover.enabled: false" : null
}

/**
 * Screens and checks go by `isFailoverEnabled` alone. This is for what would do harm if a failover were merely unlikely, such as
 * refusing `promote`.
 */
export const isFailoverRuledOut = (flow: StatedPurpose): boolean => findFailoverObstacle(flow) !== null

/** False for a flow that only collects records: it prepares nothing for an application that would follow them. */
export const resolveFailoverEnabled = (flow: PurposeSettings): boolean => {
  const { control, offsets, replicationPolicy } = flow
  if (isFailoverRuledOut(flow)) return false
  return control.writtenFailoverEnabled ??
    (offsets.syncGroups || offsets.checkpoints || control.syncAcls || control.isStandbyReadOnly ||
      replicationPolicy === "identity")
}

/**
 * The clusters on which the flows without a failover depend. Of a flow's two clusters, that is the one which is linked to more
 * others, or both if they are level. Of two that are linked only to each other, it is the target of their first flow. The other
 * clusters are sites, whose outage is ordinary. Disabled flows count, so that a site's maintenance changes no role.
 */
export const findCentres = (flows: ReadonlyArray<ResolvedFlow>): ReadonlySet<string> => {
  const collecting = flows.filter(isCollecting)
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
