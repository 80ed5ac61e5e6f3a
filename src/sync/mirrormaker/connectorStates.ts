/**
 * Determines whether MirrorMaker 2 still runs.
 *
 * In dedicated mode, it runs while its workers do. Connect's workers stay up for other connectors, so there the workers' status
 * topic decides. Its keys are `status-connector-NAME` and `status-task-NAME-N`, and its values are like `{"state":"RUNNING",...}`
 * (Kafka 4.3). A killed worker leaves those states as they were, so they count unless the workers are known to be down.
 */
import { Effect } from "effect"
import type { OffsetStore, SharedWorkers } from "../../config/mm2/offsetStores.ts"
import { mayDescribeCluster } from "../../kafka/admin/authorizedOperations.ts"
import {
  coordinatorOf,
  DEAD,
  describeClassicGroup,
  LAST_VERSION_WITH_DEAD_GROUPS
} from "../../kafka/admin/describeGroups.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { openLogs, scanLog } from "../../topics/copies.ts"
import { isObject, parseJson } from "../../util/json.ts"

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
  /**
   * "up": the store's worker group has members. "denied": it cannot be described. If it does not exist, that of some other workers
   * may have members ("others-up"), or ACLs may hide such a group ("hidden").
   */
  readonly workers: "up" | "others-up" | "hidden" | "down" | "denied"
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
  const status = statuses.getOrInsertComputed(name, () => ({ state: null, tasks: new Map<string, string>() }))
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

/** ListGroups omits the groups that ACLs hide, and has no states before Kafka 2.6. */
const describeWorkerGroup = (cluster: Cluster, group: string) => {
  const describe = describeClassicGroup(cluster, group, { maxVersion: LAST_VERSION_WITH_DEAD_GROUPS })
  return cluster.retrying(describe, { destination: coordinatorOf(group) }).pipe(
    Effect.map(({ groupState, members }) => groupState === DEAD ? "missing" : members.length > 0 ? "up" : "down"),
    (described) => orIfDenied(described, "denied" as const)
  )
}

const readWorkers = Effect.fnUntraced(function*(cluster: Cluster, { shared, workerGroup }: OffsetStore) {
  const own = yield* describeWorkerGroup(cluster, workerGroup)
  if (own !== "missing") return own
  if (shared === undefined) return "down"
  // The file may not lead to the name of the workers' group.
  for (const { empty, id, protocolType } of (yield* listAllGroups(cluster)).values()) {
    if (protocolType !== "connect" || empty === true) continue
    const state = empty === false ? "up" : yield* describeWorkerGroup(cluster, id)
    if (state === "up" || state === "denied") return "others-up"
  }
  return (yield* mayDescribeCluster(cluster)) ? "down" : "hidden"
})

export const readWorkerFacts = Effect.fnUntraced(function*(cluster: Cluster, store: OffsetStore) {
  const workers = yield* readWorkers(cluster, store)
  const statuses = store.shared === undefined ? null : yield* readStatuses(cluster, store.shared)
  return { cluster, workers, statuses } satisfies WorkerFacts
})

const ACTIVE_STATES: ReadonlySet<string | null> = new Set(["RUNNING", "RESTARTING"])

/** A connector is UNASSIGNED during a rebalance, and also after its workers have shut down. */
const isRunning = ({ state, tasks }: ConnectorStatus, { workers }: WorkerFacts): boolean =>
  workers !== "down" &&
  ([state, ...tasks.values()].some((one) => ACTIVE_STATES.has(one)) ||
    (state === "UNASSIGNED" && (workers === "up" || workers === "denied")))

const BOTH_WOULD_MIRROR = "or both will mirror the same records"
const UNCHECKED = "could not check whether MirrorMaker 2 is still running"

const listConnectors = (names: ReadonlyArray<string>): string =>
  `${names.length === 1 ? "connector" : "connectors"} ${names.join(", ")}`

/** A connector that is paused or stopped in a KafkaMirrorMaker2 resource is imported as a disabled flow. */
const adviseOnStop = ({ isStrimzi }: SharedWorkers, connectors: ReadonlyArray<string>): string =>
  isStrimzi === true
    ? `Set replicas: 0 in the KafkaMirrorMaker2 resource first, ${BOTH_WOULD_MIRROR}`
    : `Stop, pause or delete ${connectors.length === 1 ? "it" : "them"} first, ${BOTH_WOULD_MIRROR}`

/** What the operator can do, so that the states of the connectors can be read. */
const adviseOnStatuses = ({ cluster, statuses }: WorkerFacts, { statusTopics }: SharedWorkers): string =>
  statuses === null
    ? `Grant ${cluster.principal} READ on the workers' status topic. Unless that is ${
      statusTopics.join(" or ")
    }, also add their status.storage.topic to the source connector's config`
    : "Add the source connector's name to its config"

const describeUnknownWriters = ({ cluster }: WorkerFacts, shared: SharedWorkers, writers: ReadonlySet<string>) =>
  `${UNCHECKED}: there are offsets of ${listConnectors([...writers].sort())}, but no status. ` +
  `Make sure that MirrorMaker has stopped, ${BOTH_WOULD_MIRROR}. To let the flow check that, ` +
  `grant ${cluster.principal} READ on the workers' status topic. Unless that is ${shared.statusTopics.join(" or ")}, ` +
  "also add their status.storage.topic to the source connector's config"

/** `writers`: the connectors that have stored offsets of the flow's topics. Pure. */
export const judgeMm2State = (
  facts: WorkerFacts,
  { shared, workerGroup }: OffsetStore,
  writers: ReadonlySet<string>
): Mm2State => {
  const { cluster, statuses, workers } = facts
  const names = [...new Set([...shared?.connectors ?? [], ...writers])]
  const canCheckConnectors = statuses !== null && names.length > 0
  const known = [...statuses ?? []].filter(([name]) => names.includes(name))
  const running = known.filter(([, status]) => isRunning(status, facts)).map(([name]) => name).sort()
  if (workers === "denied" && (!canCheckConnectors || running.length > 0)) {
    return {
      kind: "unchecked",
      why: `${UNCHECKED}. Grant ${cluster.principal} DESCRIBE on GROUP ${workerGroup} of "${cluster.name}"`
    }
  }
  const members = `group ${workerGroup} on "${cluster.name}" has members`
  if (shared === undefined) {
    return workers === "up"
      ? { kind: "running", why: `MirrorMaker 2 is still running (${members}). Stop it first, ${BOTH_WOULD_MIRROR}` }
      : { kind: "stopped" }
  }
  if (running.length > 0) {
    const connectors = listConnectors(running)
    const stop = adviseOnStop(shared, running)
    if (workers === "hidden") {
      const why =
        `${UNCHECKED}: the status topic shows ${connectors} as running, and ACLs may hide the workers' group. ` +
        `${stop}. If the workers are down, grant ${cluster.principal} DESCRIBE on the cluster "${cluster.name}"`
      return { kind: "unchecked", why }
    }
    return { kind: "running", why: `MirrorMaker 2 is still running (${connectors}). ${stop}` }
  }
  if (known.length > 0) return { kind: "stopped" }
  const advice = adviseOnStatuses(facts, shared)
  if (workers === "up" && !canCheckConnectors) {
    return {
      kind: "unchecked",
      why: `${UNCHECKED}: ${members}, and the states of its connectors are unknown. ${advice}`
    }
  }
  if (writers.size > 0) return { kind: "not-found", warning: describeUnknownWriters(facts, shared, writers) }
  if (canCheckConnectors || workers === "down") return NOT_FOUND
  return { kind: "not-found", warning: `${UNCHECKED} on one of the Connect clusters of "${cluster.name}". ${advice}` }
}
