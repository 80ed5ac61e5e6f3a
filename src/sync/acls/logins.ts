/** Reads a cluster's SCRAM users and client quotas. onceover compares them, and copies neither. */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { describeClientQuotas } from "../../kafka/wire/messages/describeClientQuotas.ts"
import { describeUserScramCredentials } from "../../kafka/wire/messages/describeUserScramCredentials.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"

/** The SASL mechanisms of each user. */
export type ScramUsers = ReadonlyMap<string, ReadonlyArray<string>>

export interface ClientQuota {
  /** A null name is the default for that type. */
  readonly entity: ReadonlyArray<{ readonly entityType: string; readonly entityName: string | null }>
  readonly values: ReadonlyArray<{ readonly key: string; readonly value: number }>
}

const MECHANISMS = ["UNKNOWN", "SCRAM-SHA-256", "SCRAM-SHA-512"]

export const fetchScramUsers = (cluster: Cluster): Effect.Effect<ScramUsers, WireError> =>
  cluster.retrying(Effect.gen(function*() {
    const { errorCode, errorMessage, results } = yield* cluster.request({ kind: "any" }, describeUserScramCredentials, {
      // An empty list means all users. So does null, but a broker that denies such a request never responds to it.
      users: []
    })
    if (errorCode !== NONE) {
      return yield* brokerError(describeUserScramCredentials.name, errorCode, `cluster "${cluster.name}"`, errorMessage)
    }
    return new Map(
      results.map(({ credentialInfos, user }) => [
        user,
        credentialInfos.flatMap(({ mechanism }) => MECHANISMS[mechanism] ?? [])
      ])
    )
  }))

export const fetchQuotas = (cluster: Cluster): Effect.Effect<ReadonlyArray<ClientQuota>, WireError> =>
  cluster.retrying(Effect.gen(function*() {
    const { entries, errorCode, errorMessage } = yield* cluster.request({ kind: "any" }, describeClientQuotas, {
      components: [],
      strict: false
    })
    if (errorCode !== NONE) {
      return yield* brokerError(describeClientQuotas.name, errorCode, `cluster "${cluster.name}"`, errorMessage)
    }
    return entries ?? []
  }))
