/** One entry in the table of the theme `causes`, and the faults that several entries share. */
import type { Effect } from "effect"
import type { FindingCode } from "../../../src/catalog/catalog.ts"
import type { Api, Decoded, Encoded } from "../../../src/kafka/wire/protocol/schema.ts"
import { enforceDenies } from "../../kit/embedded/enforceDenies.ts"
import { intercept } from "../../kit/embedded/intercept.ts"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import type { Group } from "../client.ts"
import { type EmbeddedCluster, isMirror } from "../clusters.ts"
import type { HealthySite } from "../healthy/site.ts"
import type { HealthyScene, Role } from "../healthy/steps.ts"

/** Ends a fault that no printed command and no edit of the file can end, such as a broken network. */
export type Repair = () => Effect.Effect<unknown> | void

export interface Cause {
  /** The code that `status` must show for it. */
  readonly code: FindingCode
  /** The code that may stand in for it until a slower check has run. */
  readonly precededBy?: FindingCode
  /** Replaces what the seed has drawn. Its settings are added to the drawn ones. */
  readonly scene?: Partial<HealthyScene>
  readonly begin: (site: HealthySite) => Effect.Effect<Repair | void> | Repair | void
  /** The operator does the repair only if the next step has these words, which must ask for it. "Fix that" includes the message. */
  readonly repairedOn?: RegExp
  /** The conditions that are true. The operator skips any other advice that begins with "If". */
  readonly holds?: RegExp
  /** The option that the operator takes, because the earlier ones are not possible. */
  readonly takes?: RegExp
}

export type Causes = Readonly<Record<string, Cause>>

/** The words that ask for a permission, or that name the one which is missing. */
export const GRANT = /\b[Gg]rant\b|Give .* an ACL|lacks [A-Z_]+ on the/

export const ORDERS = { topic: "orders", partition: 0 }

/** A flow that prepares a failover, and so runs the failover check. */
export const STANDBY: Partial<HealthyScene> = { naming: undefined }
/** A flow that `reverse` accepts. */
export const REVERSIBLE: Partial<HealthyScene> = { ...STANDBY, transforms: [] }

export const consumerGroup = (name: string): Group => ({ name, kind: "consumer" })

export const removeTopic = ({ state, wake }: EmbeddedCluster, name: string): void => {
  const topic = state.topics.get(name)
  if (topic !== undefined) deleteTopic(state, topic)
  wake()
}

export const findInternalTopic = (site: HealthySite, kind: "control" | "ledger" | "offsets"): string =>
  site.cluster("standby").state.topics.keys().find((name) => name.startsWith(`__onceover_${kind}_east`))!

/** Adds a DENY for the mirror, such as "ALL topic orders". */
export const denyMirror = (site: HealthySite, role: Role, what: string): Repair => {
  const cluster = site.cluster(role)
  enforceDenies(cluster, cluster.acls, isMirror)
  cluster.acls.add(`DENY ANONYMOUS ${what}`)
  return () => cluster.acls.remove(`DENY ANONYMOUS ${what}`)
}

/** Takes the mirror's ALLOWs on a topic away. */
export const revoke = (site: HealthySite, role: Role, topic: string): Repair => {
  const denied = site.clusters.denied![site[role]]
  denied.add(topic)
  return () => void denied.delete(topic)
}

/** The cluster gives the mirror this response in place of its own, unless it is undefined. */
export const respondWith = <Req, Res>(
  cluster: EmbeddedCluster,
  api: Api<Req, Res>,
  respond: (request: Decoded<Req>) => Encoded<Res> | undefined
): Repair => {
  let isActive = true
  intercept(
    cluster,
    api,
    (call, handle) =>
      (isActive && isMirror(call.connection.clientId) ? respond(call.request) : undefined) ?? handle(call)
  )
  return () => void (isActive = false)
}
