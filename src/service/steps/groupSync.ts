/** Commits the translated offsets of the source's groups on the target. Its task needs the offset map, so offsetTasks.ts makes it. */
import { Effect } from "effect"
import { readStoredGroups } from "../../flow/state/groups.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { ownGroups } from "../../sync/groups/internalGroups.ts"
import { groupFilter, listConsumingGroups } from "../../sync/groups/selectGroups.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { expectsPartner, NO_PAIRS, readPairs } from "../../topics/twoWayPairs.ts"
import type { FlowStep } from "./step.ts"

export const groupSync: FlowStep = {
  plan: Effect.fnUntraced(function*({ clusters, config, controlLog, flow, mapping }) {
    if (!flow.offsets.syncGroups) return {}
    const { source } = clusters
    const records = controlLog.cached()
    const may = makePermission(records)
    // The first pass stores a new partner, which permits the sync in a topic that others use.
    const pairs = yield* readPairs({ clusters, config, flow }, expectsPartner(flow) ? mapping.topics : [], records)
      .pipe(
        Effect.orElseSucceed(() => NO_PAIRS)
      )
    const { may: isInState } = readCommands(records)
    const topics = mapping.topics.filter((topic) =>
      may("groups", topic, LAST_REFRESH) ||
      (pairs.get(topic.source)?.obstacle === null && isInState("groups", topic.source))
    )
    if (topics.length === 0) return {}
    const own = ownGroups(config, flow, records)
    const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
    // The other checks report a source whose groups cannot be read.
    const groups = yield* listConsumingGroups({ source, matches }, new Set(topics.map((topic) => topic.source))).pipe(
      Effect.orElseSucceed(() => [])
    )
    const stored = readStoredGroups(records)
    const unsynced = groups.filter(({ id }) =>
      topics.every(({ target }) => stored.findSynced(id, target) === undefined)
    )
    return {
      changes: unsynced.map(({ id }): Change => ({
        kind: "commit-offsets",
        cluster: flow.target,
        group: id,
        isOnDemand: true,
        message: `group ${id} would get its translated offsets on "${flow.target}", unless it also runs there`
      }))
    }
  })
}
