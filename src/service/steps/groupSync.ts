/** Commits the translated offsets of the source's groups on the target. Its task needs the offset map, so offsetTasks.ts makes it. */
import { Effect } from "effect"
import { readStoredGroups } from "../../flow/state/groups.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { ownGroups } from "../../sync/groups/internalGroups.ts"
import { groupFilter, listConsumingGroups } from "../../sync/groups/selectGroups.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import type { FlowStep } from "./step.ts"

export const groupSync: FlowStep = {
  plan: Effect.fnUntraced(function*({ clusters: { source }, config, controlLog, flow, mapping }) {
    const records = controlLog.cached()
    const may = makePermission(records)
    const topics = mapping.topics.filter((topic) => may("groups", topic, LAST_REFRESH))
    if (!flow.offsets.syncGroups || topics.length === 0) return {}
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
