/** Joins a KIP-848 member and records its rebalance events. */
import { assert } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { consumerMembership } from "../../../../src/kafka/group/membership/consumerMembership.ts"
import type { MembershipError } from "../../../../src/kafka/group/errors.ts"
import type { Membership } from "../../../../src/kafka/group/membership/membership.ts"
import { partitionKey } from "../../../../src/kafka/group/position.ts"
import type { AssigningCoordinator } from "./assigningCoordinator.ts"

export interface Joined {
  readonly membership: Membership
  /** Partitions that were assigned and not yet revoked or lost. */
  readonly owned: Set<string>
  readonly events: Array<string>
  readonly errors: Array<MembershipError>
  /** How long the revocation handler takes. */
  finishMs: number
  readonly leave: Effect.Effect<void>
}

export interface JoinSettings {
  readonly instanceId?: string
  readonly onAssigned?: () => void
  readonly retryBackoffMs?: number
}

export const join = (coordinator: AssigningCoordinator, name: string, settings: JoinSettings = {}) =>
  Effect.gen(function*() {
    const scope = yield* Scope.make()
    const owned = new Set<string>()
    const events: Array<string> = []
    const errors: Array<MembershipError> = []
    const make = consumerMembership({
      cluster: coordinator.port(name),
      instanceId: settings.instanceId ?? null,
      rack: null,
      assignor: null,
      rebalanceTimeoutMs: 300_000,
      retryBackoffMs: settings.retryBackoffMs ?? 100,
      retryBackoffMaxMs: 1_000
    })
    const joined = { owned, events, errors, finishMs: 0 }
    const membership = yield* make(
      { groupId: "g", revokeTimeoutMs: 30_000, closeTimeoutMs: 5_000 },
      {
        assigned: (partitions) =>
          Effect.sync(() => {
            for (const key of partitions.map(partitionKey)) {
              assert.isFalse(owned.has(key), `${name} is given ${key} a second time`)
              owned.add(key)
            }
            events.push(`assigned ${partitions.map(partitionKey).join(" ")}`)
            settings.onAssigned?.()
          }),
        revoked: (partitions) =>
          Effect.sleep(joined.finishMs).pipe(Effect.andThen(Effect.sync(() => {
            for (const key of partitions.map(partitionKey)) owned.delete(key)
            events.push(`revoked ${partitions.map(partitionKey).join(" ")}`)
          }))),
        lost: (partitions) =>
          Effect.sync(() => {
            for (const key of partitions.map(partitionKey)) owned.delete(key)
            events.push(`lost ${partitions.map(partitionKey).join(" ")}`)
          }),
        failed: (error) => Effect.sync(() => void errors.push(error))
      }
    ).pipe(Scope.provide(scope))
    return Object.assign(joined, { membership, leave: Scope.close(scope, Exit.void) }) as Joined
  })
