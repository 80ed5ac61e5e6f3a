/**
 * Finds onceover's own groups on a flow's source. No consumer resumes them on the target, so their offsets are not
 * synced, and group sync needs no ACLs on them.
 *
 * A flow that has changed its group.protocol has two groups, because a group id cannot change type. The control topic
 * lists the groups that the ledger has tracked. Without a ledger, only the default group id identifies the old one.
 *
 * Groups of flows in other configuration files are recognised by their default ids (groups.exclude), by their commit
 * metadata in consumer mode (groupPositions.ts), and by their control topics if they write to the same target.
 */
import { Effect } from "effect"
import { defaultGroupId } from "../../config/flow.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { SourceGroup } from "./selectGroups.ts"
import { leaderGroupId } from "../../flow/control/leader.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { readOtherFlows } from "../../topics/otherFlows.ts"
import { listStoredRoutes } from "../../flow/state/routes.ts"
import { listLedgerGroups } from "../../flow/state/starts.ts"

/** The groups of the file's flows whose source is this cluster. */
export const listGroupsReading = (config: ResolvedConfig, alias: string): ReadonlySet<string> =>
  new Set(config.flows.filter(({ source }) => isSameCluster(config, source, alias)).map(({ groupId }) => groupId))

/**
 * The ids of onceover's own groups on the flow's source, including those of other configured flows with the same
 * source. `records` is this flow's control topic.
 */
export const ownGroups = (config: ResolvedConfig, flow: ResolvedFlow, records: ControlRecords): ReadonlySet<string> =>
  new Set([
    flow.groupId,
    defaultGroupId(flow.source, flow.target),
    leaderGroupId(flow.name),
    ...listLedgerGroups(records),
    ...listGroupsReading(config, flow.source)
  ])

/**
 * The groups of all flows that mirrored any of these topics to `target`. Flows from other sources are left out, because
 * their group id could equal that of an application's group on this source.
 */
export const groupsOfMirrors = (
  target: Cluster,
  topics: ReadonlyArray<Pick<MirroredTopic, "sourceId">>
): Effect.Effect<ReadonlySet<string>, WireError> =>
  Effect.map(readOtherFlows(target), ({ flows }) => {
    const ids = new Set(topics.map(({ sourceId }) => sourceId))
    const same = flows.filter(({ records }) =>
      listStoredRoutes(records, ["target", "routed"]).some(({ sourceId }) => ids.has(sourceId))
    )
    return new Set(same.flatMap(({ records }) => listLedgerGroups(records)))
  })

/**
 * How often the flows' control topics are reread, which picks up newly mirrored topics and control topics that were
 * unreadable.
 */
const REFRESH_MS = 600_000

/**
 * A cached `groupsOfMirrors` for frequent polling. It reads the control topics only when a new share group appears, and
 * periodically. That suffices because a flow records its group before joining it, and commit metadata identifies consumer groups.
 */
export const watchMirrors = (target: Cluster, topics: () => ReadonlyArray<MirroredTopic>) => {
  let mirrors: ReadonlySet<string> = new Set()
  let checked: ReadonlySet<string> = new Set()
  let checkedAtMs = -Infinity
  return Effect.fnUntraced(function*(groups: ReadonlyArray<SourceGroup>) {
    const shares = new Set(groups.flatMap(({ id, kind }) => kind === "share" ? [id] : []))
    const now = yield* nowMs
    if (shares.size === 0 || (shares.isSubsetOf(checked) && now - checkedAtMs < REFRESH_MS)) return mirrors
    mirrors = mirrors.union(yield* groupsOfMirrors(target, topics()))
    checked = shares.union(checked)
    checkedAtMs = now
    return mirrors
  })
}
