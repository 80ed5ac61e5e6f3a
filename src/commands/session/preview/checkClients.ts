/** What `init` and `check` say about the source's consumers, if the flow writes in transactions. */
import { Effect } from "effect"
import { isAccepted } from "../../../config/acceptedFindings.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { findMishandling, readGroupClients } from "../../../checks/failover/markerClients.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { groupFilter, listConsumingGroups } from "../../../sync/groups/selectGroups.ts"

/** `hasUnknown`: the client ids do not show the library of every application that will read the copies. */
export const checkMarkerClients = Effect.fnUntraced(
  function*(source: Cluster, flow: ResolvedFlow, topics: ReadonlyArray<string>, records: ControlRecords) {
    if (!flow.isFailoverEnabled) return { findings: [], hasUnknown: true }
    const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => new Set([flow.groupId]))
    const groups = yield* listConsumingGroups({ source, matches }, new Set(topics))
    const seen = yield* readGroupClients(source, groups)
    const findings = findMishandling(flow, groups, records, seen)
      .filter(({ code, subject }) => !isAccepted(flow.control.acceptedFindings, code, subject))
    return { findings, hasUnknown: seen.hasUnknown }
  },
  // The other checks report a source whose groups cannot be read.
  Effect.orElseSucceed(() => ({ findings: [], hasUnknown: true }))
)
