/** What the mirror or an application may not do. */
import { Effect } from "effect"
import { WRITE } from "../../../../src/sync/acls/acl.ts"
import { findCoordinator } from "../../../../src/kafka/wire/messages/findCoordinator.ts"
import { enforceAcls } from "../../../kit/embedded/enforceAcls.ts"
import { startServices, stopServices } from "../../healthy/operator.ts"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import {
  CLUSTER_AUTHORIZATION_FAILED,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED
} from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { rejectWrites } from "../../../kit/embedded/rejectWrites.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { createTopic } from "../../healthy/teams.ts"
import { editFile } from "../../injured/advice.ts"
import {
  type Causes,
  denyMirror,
  findInternalTopic,
  GRANT,
  type Repair,
  respondWith,
  revoke,
  STANDBY
} from "../cause.ts"

const ALL_ACLS = { "sync.acls": "all" }
const TOPIC_ACLS = { "sync.acls": "topics" }

const rejectNewAcl = ({ embedded: { east, west } }: HealthySite): Repair => {
  east.acls.add("ALLOW app READ topic orders")
  west.acls.reject = () => CLUSTER_AUTHORIZATION_FAILED
  return () => void (west.acls.reject = () => 0)
}

export const ACCESS: Causes = {
  "source-topic-denied": {
    code: "source-topic-hidden",
    scene: STANDBY,
    begin: (site) => denyMirror(site, "primary", "ALL topic payments")
  },
  "source-grant-revoked": {
    code: "source-topic-hidden",
    begin: (site) => revoke(site, "primary", "payments"),
    repairedOn: GRANT
  },
  "prefix-denied": {
    code: "source-topics-unseen",
    scene: STANDBY,
    begin: (site) => denyMirror(site, "primary", "ALL topic hr.*")
  },
  "group-denied": {
    code: "group-hidden",
    scene: STANDBY,
    begin: (site) => denyMirror(site, "primary", "ALL group billing")
  },
  "group-denied-on-target": {
    code: "sync-stalled",
    precededBy: "task-failed",
    scene: STANDBY,
    begin: (site) => denyMirror(site, "standby", "ALL group billing"),
    repairedOn: GRANT
  },
  "copy-not-writable": {
    code: "partition-blocked",
    begin: (site) =>
      rejectWrites(site.cluster("standby"), site.nameOn("standby", "orders"), TOPIC_AUTHORIZATION_FAILED),
    repairedOn: GRANT
  },
  "copy-not-creatable": {
    code: "flow-blocked",
    begin: (site) => {
      createTopic(site, { name: "refunds", partitions: 1 })
      return respondWith(site.cluster("standby"), createTopics, ({ topics }) => ({
        topics: topics.map(({ name }) => ({ name, errorCode: TOPIC_AUTHORIZATION_FAILED, errorMessage: null }))
      }))
    },
    repairedOn: GRANT
  },
  "control-topic-revoked": {
    code: "control-topic-unusable",
    begin: (site) => revoke(site, "standby", findInternalTopic(site, "control")),
    repairedOn: /\b[Gg]rant\b|the mirror's ACLs/
  },
  "offset-map-not-writable": {
    code: "flow-not-running",
    scene: STANDBY,
    begin: (site) =>
      rejectWrites(site.cluster("standby"), findInternalTopic(site, "offsets"), TOPIC_AUTHORIZATION_FAILED),
    repairedOn: GRANT
  },
  "acls-not-readable": {
    code: "not-checked",
    scene: STANDBY,
    begin: ({ embedded: { east: { acls } } }) => {
      acls.listingError = CLUSTER_AUTHORIZATION_FAILED
      return () => void (acls.listingError = 0)
    },
    repairedOn: GRANT
  },
  "topic-acls-not-creatable": {
    code: "task-failed",
    precededBy: "acl-copy-missing",
    scene: { ...STANDBY, settings: TOPIC_ACLS },
    begin: rejectNewAcl,
    repairedOn: GRANT
  },
  "acls-not-creatable": {
    code: "sync-stalled",
    precededBy: "task-failed",
    scene: { ...STANDBY, settings: ALL_ACLS },
    begin: rejectNewAcl,
    repairedOn: GRANT
  },
  "write-grant-not-copied": {
    code: "access-lost",
    scene: { ...STANDBY, settings: TOPIC_ACLS },
    begin: ({ embedded: { east } }) => east.acls.add("ALLOW app WRITE topic orders")
  },
  "prefix-grant": {
    code: "access-narrowed",
    scene: { ...STANDBY, settings: ALL_ACLS },
    begin: ({ embedded: { east, west } }) => {
      west.createTopic("orders-archive")
      east.acls.add("ALLOW app READ topic orders*")
    }
  },
  "grant-only-on-standby": {
    code: "access-too-wide",
    scene: { ...STANDBY, settings: ALL_ACLS },
    begin: ({ embedded: { west } }) => west.acls.add("ALLOW intern READ topic orders")
  },
  "open-standby": {
    code: "copy-unprotected",
    // A flow that syncs ACLs protects its copies by itself.
    scene: { ...STANDBY, hasOtherFlow: false, settings: { "sync.topic.acls.enabled": false, "sync.acls": undefined } },
    begin: ({ embedded: { east, west } }) => {
      west.acls.isOpenByDefault = true
      east.acls.add("ALLOW app DESCRIBE_CONFIGS cluster kafka-cluster")
    }
  },
  "user-only-on-primary": {
    code: "user-missing",
    scene: { ...STANDBY, settings: ALL_ACLS },
    begin: ({ embedded: { east } }) => {
      east.acls.users.add("app")
      east.acls.add("ALLOW app READ topic orders")
    }
  },
  "read-only-without-authorizer": {
    code: "writes-not-blocked",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*(site) {
      const SECURITY_DISABLED = 54
      site.cluster("standby").acls.listingError = SECURITY_DISABLED
      yield* editFile(site, { "standby.read.only": true })
    })
  },
  "copy-denied": {
    code: "target-topic-missing",
    precededBy: "flow-blocked",
    scene: STANDBY,
    begin: (site) => denyMirror(site, "standby", "ALL topic payments")
  },
  "write-denied": {
    code: "mirror-denied",
    scene: STANDBY,
    begin: ({ embedded: { west } }) => {
      const deny = "DENY ANONYMOUS WRITE topic payments"
      enforceAcls(west, west.acls, {
        decide: (_, { operation, resourceName }) =>
          !(west.acls.has(deny) && operation === WRITE && resourceName === "payments")
      })
      west.acls.add(deny)
    }
  },
  "transactions-denied": {
    code: "flow-not-running",
    scene: { processes: 1, hasOtherFlow: false },
    begin: Effect.fnUntraced(function*(site) {
      yield* stopServices(site)
      const grant = respondWith(
        site.cluster("standby"),
        findCoordinator,
        ({ coordinatorKeys, keyType }) =>
          keyType !== 1 ? undefined : {
            coordinators: coordinatorKeys.map((key) => (
              {
                key,
                nodeId: -1,
                host: "",
                port: -1,
                errorCode: TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                errorMessage: null
              }
            ))
          }
      )
      yield* startServices(site)
      return grant
    }),
    repairedOn: GRANT
  },
  "ledger-revoked": {
    code: "guarantee-lowered",
    scene: { processes: 1, settings: { "exactly.once.fallback": "at-least-once" } },
    begin: Effect.fnUntraced(function*(site) {
      yield* stopServices(site)
      const grant = revoke(site, "standby", findInternalTopic(site, "ledger"))
      yield* startServices(site)
      return grant
    }),
    repairedOn: GRANT
  }
}
