/** Topics, their copies and their configs. */
import { Effect } from "effect"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { growTopic } from "../../../kit/embedded/model/topics.ts"
import { restart } from "../../healthy/operator.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { DAY_MS } from "../../healthy/steps.ts"
import { createTopic, setRetention } from "../../healthy/teams.ts"
import { editFile } from "../../injured/advice.ts"
import { doHarm } from "../../injured/harms.ts"
import { type Causes, findInternalTopic, GRANT, removeTopic, respondWith, STANDBY } from "../cause.ts"

const denyAlterConfigs = (site: HealthySite) =>
  respondWith(site.cluster("standby"), incrementalAlterConfigs, ({ resources }) => ({
    responses: resources.map(({ resourceName, resourceType }) => (
      { resourceName, resourceType, errorCode: TOPIC_AUTHORIZATION_FAILED, errorMessage: null }
    ))
  }))

const rejectNewRetention = (site: HealthySite) => {
  setRetention(site, "orders", 30 * DAY_MS)
  return denyAlterConfigs(site)
}

const recreate = (site: HealthySite, topic: string): void => {
  removeTopic(site.cluster("primary"), topic)
  createTopic(site, site.topics.get(topic)!)
}

const COMPACTED = [{ name: "orders", partitions: 2 }, { name: "payments", partitions: 1, isCompacted: true }]

export const TOPICS: Causes = {
  "copy-deleted": {
    code: "copy-incomplete",
    scene: { settings: { "on.target.recreated": "fail" } },
    begin: (site) => removeTopic(site.cluster("standby"), site.nameOn("standby", "payments"))
  },
  "copy-emptied": {
    code: "copies-deleted",
    scene: STANDBY,
    begin: (site) => doHarm(site, { do: "deleteCopies", topic: "payments", share: 1 })
  },
  "copy-compacted": {
    code: "copy-changed",
    scene: STANDBY,
    begin: (site) => doHarm(site, { do: "leaveCompacted", topic: "payments" })
  },
  "record-on-standby": {
    code: "records-on-standby",
    scene: STANDBY,
    begin: (site) => doHarm(site, { do: "stray", topic: "payments" })
  },
  "record-among-equal-offsets": {
    code: "partition-blocked",
    scene: { ...STANDBY, transforms: [], settings: { offsets: "equal", "group.protocol": "consumer" } },
    begin: (site) => doHarm(site, { do: "stray", topic: "payments" }),
    holds: /intended/
  },
  "compacted-topic-purged": {
    code: "keys-not-compared",
    scene: { ...STANDBY, transforms: [], topics: COMPACTED },
    begin: (site) => doHarm(site, { do: "emptyCompacted", topic: "payments", holdMs: 3000 })
  },
  "source-topic-recreated": {
    code: "deleted-records-kept",
    scene: STANDBY,
    begin: (site) => recreate(site, "payments"),
    holds: /intended/
  },
  "copy-grown": {
    code: "partitions-differ",
    scene: STANDBY,
    begin: ({ embedded: { west: { state } } }) => growTopic(state, state.topics.get("payments")!, 5)
  },
  "namesake-on-standby": {
    code: "target-in-use",
    scene: STANDBY,
    begin: ({ embedded: { east, west } }) => {
      for (const cluster of [west, east]) {
        cluster.createTopic("invoices")
        cluster.append("invoices", 0, [{ value: JSON.stringify({ secret: cluster.bootstrap }) }])
      }
    }
  },
  "topic-misspelled": {
    code: "topic-not-selected",
    begin: (site) =>
      Effect.as(
        editFile(site, { topics: ["orders", "payments", "refnuds"] }),
        () => editFile(site, { topics: ["orders", "payments"] })
      ),
    repairedOn: /[Cc]orrect/
  },
  "flow-renamed": {
    code: "flow-failed",
    scene: { processes: 1, hasOtherFlow: true },
    begin: (site) =>
      Effect.as(editFile(site, { name: "renamed", "group.id": "onceover-renamed" }), () => {
        site.laterSettings = {}
        return editFile(site, {})
      }),
    repairedOn: /set name: .* and group\.id/
  },
  "config-not-alterable": {
    code: "config-not-synced",
    scene: STANDBY,
    begin: rejectNewRetention,
    repairedOn: GRANT
  },
  "control-topic-expires": {
    code: "internal-topic-unsafe",
    scene: STANDBY,
    begin: (site) => {
      site.cluster("standby").configure("topic", findInternalTopic(site, "control"), { "cleanup.policy": "delete" })
      return denyAlterConfigs(site)
    },
    repairedOn: GRANT
  },
  "registry-not-mirrored": {
    code: "schemas-not-mirrored",
    scene: { ...STANDBY, transforms: [], settings: { topics: ["orders", "payments"] } },
    begin: ({ embedded: { east } }) => void east.createTopic("_schemas", { settings: { "cleanup.policy": "compact" } }),
    holds: /intended/
  },
  "debezium-history": {
    code: "debezium-cannot-recover",
    scene: { ...STANDBY, transforms: [], settings: { "failover.debezium.enabled": false } },
    begin: ({ embedded: { east } }) => {
      const value = JSON.stringify({ source: { server: "shop" }, position: {}, ddl: "CREATE TABLE t (id INT)" })
      east.createTopic("schema-history.shop", { settings: { "retention.ms": "-1" } })
      east.append("schema-history.shop", 0, [{ value }])
    }
  },
  "named-like-heartbeats": {
    code: "taken-for-heartbeats",
    scene: { ...STANDBY, transforms: [] },
    begin: Effect.fnUntraced(function*({ embedded: { east } }) {
      east.createTopic("devices.heartbeats", { settings: { "cleanup.policy": "compact" } })
      yield* Effect.sleep(20_000)
      east.append("devices.heartbeats", 0, [{ key: "door", value: "alive" }])
    }),
    holds: /application/
  },
  "settings-differ": {
    code: "other-processes",
    scene: { processes: 2, transforms: [] },
    begin: (site) => {
      site.transforms = ["headers"]
      return Effect.as(editFile(site, {}, "p1"), () => restart(site))
    },
    repairedOn: /the same file/
  },
  "aggregate-config-not-alterable": {
    code: "task-failed",
    scene: { naming: "prefix", settings: { "failover.enabled": false } },
    begin: rejectNewRetention,
    repairedOn: GRANT
  },
  "schema-rejected": {
    code: "schemas-unusable",
    scene: { transforms: [], settings: { "schemas.mode": "preserve-ids" } },
    begin: (site) => {
      const { east, west } = site.registries
      const { id } = east.add("orders-value", { schema: `{"type":"object"}`, schemaType: "JSON" })
      west.add("tickets-value", { schema: `{"type":"string"}`, schemaType: "JSON" }, { id })
    }
  }
}
