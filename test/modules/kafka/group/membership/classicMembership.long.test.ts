import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { classicMembership } from "../../../../../src/kafka/group/membership/classicMembership.ts"
import type { MembershipError } from "../../../../../src/kafka/group/errors.ts"
import { librdkafkaConf } from "../../../../../src/kafka/group/membership/librdkafkaConf.ts"
import { securedCluster } from "../../../../kit/securedCluster.ts"

describe("a member of the classic protocol", () => {
  it.live("fails when a certificate is rejected, because only a new client reads renewed files", () =>
    Effect.scoped(Effect.gen(function*() {
      const { embedded, first, front, second, settings } = yield* securedCluster
      embedded.createTopic("t")
      const assigned = yield* Deferred.make<void>()
      const ended = yield* Deferred.make<MembershipError>()
      const member = yield* classicMembership({
        conf: librdkafkaConf(settings, { groupId: "g", metadataRefreshMs: 1_000, member: "1" }),
        connectTimeoutMs: 30_000,
        pollIntervalMs: 50
      })(
        { groupId: "g", revokeTimeoutMs: 1_000, closeTimeoutMs: 1_000 },
        {
          assigned: () => Effect.asVoid(Deferred.succeed(assigned, undefined)),
          revoked: () => Effect.void,
          lost: () => Effect.void,
          failed: (error) => Effect.asVoid(Deferred.succeed(ended, error))
        }
      )
      yield* member.subscribe(["t"])
      yield* Deferred.await(assigned)
      front.restart(second.broker, first.authority)
      assert.include((yield* Deferred.await(ended)).message, "certificate verify failed")
    })))
})
