/** Authorization errors. A broker reports only the type of the resource, so the client adds who lacks what, and where. */
import { Effect } from "effect"
import type { Cluster } from "./cluster.ts"
import { BrokerError, type WireError } from "./errors.ts"
import * as Code from "./protocol/errorCodes.ts"

/** Whether the principal lacks an ACL for the request. */
export const isDenied = (error: WireError | undefined): boolean =>
  error?._tag === "BrokerError" && error.class === "authorization"

export const orIfDenied = <A, B, R>(request: Effect.Effect<A, WireError, R>, fallback: B) =>
  Effect.catchIf(request, isDenied, () => Effect.succeed(fallback))

export type ClientIdentity = Pick<Cluster, "name" | "principal">

const RESOURCES: ReadonlyMap<number, string> = new Map([
  [Code.TOPIC_AUTHORIZATION_FAILED, "topic"],
  [Code.GROUP_AUTHORIZATION_FAILED, "group"],
  [Code.CLUSTER_AUTHORIZATION_FAILED, "cluster"],
  [Code.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "transactional id"]
])

/** The operation that brokers require, by "API resource". The first match applies; the other APIs require DESCRIBE. */
const OPERATIONS: ReadonlyArray<readonly [RegExp, string]> = [
  [/^(InitProducerId|Produce) cluster/, "IDEMPOTENT_WRITE"],
  [/^(InitProducerId|Produce|AddPartitionsToTxn|EndTxn|TxnShareAcknowledge transactional) /, "WRITE"],
  [/^(Fetch|ShareFetch|(Txn)?ShareAcknowledge|DescribeProducers|OffsetCommit|AlterShareGroupOffsets) /, "READ"],
  [/^(JoinGroup|SyncGroup|LeaveGroup|\w*Heartbeat) group|^DeleteShareGroupOffsets topic/, "READ"],
  [/^(CreatePartitions|CreateAcls|DeleteAcls|WriteTxnMarkers) /, "ALTER"],
  [/^CreateTopics /, "CREATE"],
  [/^Delete/, "DELETE"],
  [/^(DescribeConfigs|DescribeClientQuotas) /, "DESCRIBE_CONFIGS"],
  [/^IncrementalAlterConfigs /, "ALTER_CONFIGS"],
  [/^ReadShareGroupState /, "CLUSTER_ACTION"]
]

/** Kafka's own messages only repeat the error code, or dump the request. */
const GENERIC_DETAIL = /^$|authoriz|needs \w+ permission/i

/** Null if the code is not an authorization error. The caller's message names the resource. */
export const describeDenial = ({ name, principal }: ClientIdentity, api: string, code: number): string | null => {
  const resource = RESOURCES.get(code)
  if (resource === undefined) return null
  const operation = OPERATIONS.find(([pattern]) => pattern.test(`${api} ${resource}`))?.[1] ?? "DESCRIBE"
  return `${principal} lacks ${operation} on the ${resource} ${resource === "cluster" ? "" : "on "}"${name}"`
}

/** Keeps an outer request, perhaps to the other cluster, from explaining the error again. */
class ExplainedDenial extends BrokerError {}

/** Adds the cluster, principal and operation to an authorization error. Returns any other error as it is. */
export const explainDenial = <E>(client: ClientIdentity, error: E): E | BrokerError => {
  if (!(error instanceof BrokerError) || error instanceof ExplainedDenial) return error
  const { api, code, detail, subject }: BrokerError = error
  const denial = describeDenial(client, api, code)
  if (denial === null) return error
  const explained = GENERIC_DETAIL.test(detail ?? "") ? denial : `${denial}: ${detail}`
  return new ExplainedDenial({ api, code, subject, detail: explained })
}
