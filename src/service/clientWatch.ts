/** The leader's task that stores which groups read with a library that mishandles markers, for `promote` to name them. */
import { Effect } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { planClientRecords, readGroupClients } from "../checks/failover/markerClients.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import { listReachableGroups } from "../kafka/admin/groups.ts"
import { skipAvoidedBrokers } from "../kafka/wire/avoidedBrokers.ts"
import { ownGroups } from "../sync/groups/internalGroups.ts"
import { groupFilter } from "../sync/groups/selectGroups.ts"
import { Clusters, Control, Flow } from "./services.ts"

const INTERVAL_MS = 60_000

export const watchClients = Effect.gen(function*() {
  const { config, flow, state } = yield* Flow
  if (!offsetModeOf(flow).isTransactional || !flow.isFailoverEnabled) return
  const { source } = yield* Clusters
  const { controlLog, leadership } = yield* Control
  const listOwn = () => ownGroups(config, flow, controlLog.cached())
  const isSelected = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, listOwn)
  const check = Effect.gen(function*() {
    if (state.isPromoted) return
    const { groups, unreachable } = yield* skipAvoidedBrokers(listReachableGroups(source))
    const consuming = [...groups.values()].filter(({ id, protocolType }) =>
      protocolType === "consumer" && isSelected(id)
    )
    const seen = yield* readGroupClients(source, consuming)
    const changes = planClientRecords(controlLog.cached(), seen, (id) => unreachable.size > 0 || groups.has(id))
    if (changes.length > 0) yield* controlLog.write(changes)
  })
  const purpose = "check the client libraries of the source's groups"
  const wait = Effect.sleep(INTERVAL_MS)
  yield* leadership.whileLeading(runCheck(state, { owner: "clients", purpose, check, wait }))
})
