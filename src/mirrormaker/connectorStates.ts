/**
 * Determines whether MirrorMaker 2 still runs.
 *
 * In dedicated mode, it runs while its workers do. Connect's workers stay up for other connectors, so there the workers' status
 * topic decides. Its keys are `status-connector-NAME` and `status-task-NAME-N`, and its values are like `{"state":"RUNNING",...}`
 * (Kafka 4.3). A killed worker leaves those states as they were, so they count only while there are workers.
 */
import { Effect } from "effect"
import { missingOnGroups } from "../acls/missingAcls.ts"
import type { OffsetStore, SharedWorkers } from "../config/mm2/offsetStores.ts"
import { listAllGroups } from "../kafka/admin/groups.ts"
import type { Rec } from "../kafka/wire/batch/records.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import { openLogs, scanLog } from "../topics/copies.ts"
import { isObject, parseJson } from "../util/json.ts"

export type Mm2State =
  | { readonly kind: "stopped" }
  /** "unchecked": it may be running, and the operator can make that known. Both stop a take-over. */
  | { readonly kind: "running" | "unchecked"; readonly why: string }
  /** No worker is known to run it, but the file may not lead to its workers. */
  | { readonly kind: "not-found"; readonly warning: string | null }

export const NOT_FOUND: Mm2State = { kind: "not-found", warning: null }

interface ConnectorStatus {
  /** Null once it is deleted. */
  state: string | null
  readonly tasks: Map<string, string>
}

/** What a cluster shows of the workers. */
export interface WorkerFacts {
  readonly cluster: Cluster
  /** "up": the store's worker group has members. "others-up": it does not exist, but that of some other workers has members. */
  readonly workers: "up" | "others-up" | "down" | "denied"
  /** By connector name. Null if no status topic could be read. */
  readonly statuses: ReadonlyMap<string, ConnectorStatus> | null
}

const STATUS_KEY = /^status-(?:connector-(?<connector>.+)|task-(?<owner>.+)-(?<task>\d+))$/s

const applyStatus = (statuses: Map<string, ConnectorStatus>, { key, value }: Rec): void => {
  const { connector, owner, task } = STATUS_KEY.exec(String(key))?.groups ?? {}
  const name = connector ?? owner
  if (name === undefined) return
  const parsed = parseJson(String(value))
  const state = isObject(parsed) && typeof parsed["state"] === "string" ? parsed["state"] : null
  const status = statuses.get(name) ?? { state: null, tasks: new Map<string, string>() }
  statuses.set(name, status)
  if (task === undefined) {
    status.state = state
    if (state === null) status.tasks.clear()
  } else if (state === null) status.tasks.delete(task)
  else status.tasks.set(task, state)
}

const readStatuses = Effect.fnUntraced(function*(cluster: Cluster, { statusTopics }: SharedWorkers) {
  for (const topic of statusTopics) {
    const statuses = new Map<string, ConnectorStatus>()
    const read = Effect.gen(function*() {
      const logs = (yield* openLogs(cluster, [topic])).get(topic)
      for (const log of logs ?? []) {
        yield* scanLog(log, 0, (records) => {
          for (const record of records) applyStatus(statuses, record)
          return true
        })
      }
      return logs !== undefined
    })
    if (yield* orIfDenied(read, false)) return statuses
  }
  return null
})

const readWorkers = Effect.fnUntraced(function*(cluster: Cluster, group: string) {
  const client = { cluster, principal: cluster.principal }
  // Without DESCRIBE, the broker omits the group from its list, as if it did not exist.
  const missing = yield* missingOnGroups(client, [group], [{ feature: "take-over", operation: "DESCRIBE" }])
  if (missing.length > 0) return "denied"
  const groups = yield* listAllGroups(cluster)
  if (groups.has(group)) return groups.get(group)?.empty === false ? "up" : "down"
  return groups.values().some(({ empty, protocolType }) => protocolType === "connect" && empty === false)
    ? "others-up"
    : "down"
})

export const readWorkerFacts = Effect.fnUntraced(function*(cluster: Cluster, { shared, workerGroup }: OffsetStore) {
  const workers = yield* readWorkers(cluster, workerGroup)
  const statuses = shared === undefined ? null : yield* readStatuses(cluster, shared)
  return { cluster, workers, statuses } satisfies WorkerFacts
})

const ACTIVE_STATES: ReadonlySet<string | null> = new Set(["RUNNING", "RESTARTING"])

/** A connector is UNASSIGNED during a rebalance, and also after its workers have shut down. */
const isRunning = ({ state, tasks }: ConnectorStatus, { workers }: WorkerFacts): boolean =>
  workers !== "down" &&
  ([state, ...tasks.values()].some((one) => ACTIVE_STATES.has(one)) ||
    (state === "UNASSIGNED" && workers !== "others-up"))

const BOTH_WOULD_MIRROR = "or both will mirror the same records"

/** What the operator can do, so that the states of the connectors can be read. */
const adviseOnStatuses = ({ cluster, statuses }: WorkerFacts, { statusTopics }: SharedWorkers): string =>
  statuses === null
    ? `Grant ${cluster.principal} READ on the workers' status topic. Unless that is ${
      statusTopics.join(" or ")
    }, also add their status.storage.topic to the source connector's config`
    : "Add the source connector's name to its config"

/** `writers`: the connectors that have stored offsets of the flow's topics. Pure. */
export const judgeMm2State = (
  facts: WorkerFacts,
  { shared, workerGroup }: OffsetStore,
  writers: ReadonlySet<string>
): Mm2State => {
  const { cluster, statuses, workers } = facts
  const names = [...new Set([...shared?.connectors ?? [], ...writers])]
  const canCheckConnectors = statuses !== null && names.length > 0
  const unchecked = "could not check whether MirrorMaker 2 is still running"
  const known = [...statuses ?? []].filter(([name]) => names.includes(name))
  const running = known.filter(([, status]) => isRunning(status, facts)).map(([name]) => name).sort()
  if (workers === "denied" && (!canCheckConnectors || running.length > 0)) {
    return {
      kind: "unchecked",
      why: `${unchecked}. Grant ${cluster.principal} DESCRIBE on GROUP ${workerGroup} of "${cluster.name}"`
    }
  }
  const members = `group ${workerGroup} on "${cluster.name}" has members`
  if (shared === undefined) {
    return workers === "up"
      ? { kind: "running", why: `MirrorMaker 2 is still running (${members}). Stop it first, ${BOTH_WOULD_MIRROR}` }
      : { kind: "stopped" }
  }
  if (running.length > 0) {
    const [connectors, them] = running.length === 1 ? ["connector", "it"] : ["connectors", "them"]
    const why = `MirrorMaker 2 is still running (${connectors} ${running.join(", ")}). ` +
      `Stop, pause or delete ${them} first, ${BOTH_WOULD_MIRROR}`
    return { kind: "running", why }
  }
  if (canCheckConnectors) return known.length > 0 ? { kind: "stopped" } : NOT_FOUND
  const advice = adviseOnStatuses(facts, shared)
  if (workers === "up") {
    return {
      kind: "unchecked",
      why: `${unchecked}: ${members}, and the states of its connectors are unknown. ${advice}`
    }
  }
  const warning = `${unchecked} on one of the Connect clusters of "${cluster.name}". ${advice}`
  return { kind: "not-found", warning: workers === "others-up" ? warning : null }
}
