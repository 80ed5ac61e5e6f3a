/** Consumer groups that a failover would not move correctly. */
import { Effect } from "effect"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { editFile } from "../../injured/advice.ts"
import { type Causes, consumerGroup, ORDERS, STANDBY } from "../cause.ts"

const commit = (site: HealthySite, side: "east" | "west", group: string, offset: number, at = ORDERS) =>
  site.clients[side].commit(consumerGroup(group), undefined, at, offset)

/** A group that has read one record, and that group sync has given its offset on the standby. */
const addSyncedGroup = (site: HealthySite, group: string, at = ORDERS) =>
  Effect.andThen(commit(site, "east", group, 1, at), Effect.sleep(20_000))

export const GROUPS: Causes = {
  "group-tested-on-standby": {
    code: "group-not-ready",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*(site) {
      yield* addSyncedGroup(site, "reports")
      yield* commit(site, "west", "reports", site.log("standby", ORDERS).endOffset)
    }),
    holds: /test/
  },
  "consumer-on-standby": {
    code: "group-not-ready",
    scene: STANDBY,
    begin: ({ clients: { west } }) =>
      Effect.map(west.join("billing", ["orders"]), (member) => () => west.leave("billing", member)),
    holds: /test/,
    repairedOn: /\b[Ss]top\b/
  },
  "group-sync-off": {
    code: "groups-not-synced",
    scene: STANDBY,
    begin: (site) => editFile(site, { "sync.group.offsets.enabled": false })
  },
  "group-excluded-by-default": {
    code: "groups-left-behind",
    scene: STANDBY,
    begin: (site) =>
      Effect.as(commit(site, "east", "__ledger", 1), () => editFile(site, { "groups.exclude": ["onceover-.*"] })),
    repairedOn: /groups\.exclude/
  },
  "offsets-deleted-on-primary": {
    code: "offsets-only-on-target",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*(site) {
      yield* commit(site, "east", "reports", 1, { topic: "payments", partition: 0 })
      yield* addSyncedGroup(site, "reports")
      site.cluster("primary").state.groups.get("reports")!.offsets.delete(offsetKey("orders", 0))
    }),
    holds: /intended|deleted/
  },
  "group-reads-excluded-topic": {
    code: "group-split",
    scene: { ...STANDBY, transforms: [], settings: { topics: ["orders", "payments"] } },
    begin: Effect.fnUntraced(function*(site) {
      site.cluster("primary").createTopic("rates")
      site.cluster("primary").append("rates", 0, [{ value: "1" }])
      yield* commit(site, "east", "reports", 1, { topic: "rates", partition: 0 })
      yield* commit(site, "east", "reports", 1)
      return () => editFile(site, { topics: ["orders", "payments", "rates"] })
    }),
    holds: /still needs/,
    repairedOn: /mirror it too/
  },
  "commit-metadata": {
    code: "commit-metadata",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*(site) {
      const setMetadata = (metadata: string) => {
        const { offsets } = site.cluster("primary").state.groups.get("reports")!
        offsets.set(offsetKey("orders", 0), { ...offsets.get(offsetKey("orders", 0))!, metadata })
      }
      yield* commit(site, "east", "reports", site.log("primary", ORDERS).endOffset)
      setMetadata("unfinished: 3, 5")
      return () => setMetadata("")
    }),
    repairedOn: /finish all its records/
  },
  "share-dead-letters": {
    code: "group-dead-letters-differ",
    scene: STANDBY,
    begin: (site) =>
      site.cluster("primary").configure("group", "workers", { "errors.deadletterqueue.topic.name": "payments" })
  },
  "group-before-the-start": {
    code: "unread-records",
    scene: { ...STANDBY, transforms: [], settings: { topics: ["orders", "payments"] } },
    begin: Effect.fnUntraced(function*(site) {
      const rates = { topic: "rates", partition: 0 }
      site.cluster("primary").createTopic("rates")
      site.cluster("primary").append("rates", 0, [{ value: "1" }, { value: "2" }])
      yield* editFile(site, { topics: ["orders", "payments", "rates"], "topic.start": { rates: "latest" } })
      yield* commit(site, "east", "reports", 1, rates)
      return () => commit(site, "east", "reports", 2, rates)
    }),
    repairedOn: /Let .* read/
  },
  "group-of-another-type": {
    code: "sync-stalled",
    precededBy: "group-not-movable",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*(site) {
      yield* site.clients.west.commit({ name: "reports", kind: "share" }, undefined, ORDERS, 0)
      yield* commit(site, "east", "reports", 1)
      return () => void site.cluster("standby").state.shareGroups.delete("reports")
    }),
    repairedOn: /another type|[dD]elete/
  },
  "client-reads-markers": {
    code: "client-reads-markers",
    scene: STANDBY,
    begin: ({ embedded: { east } }) => {
      const runWith = (clientId: string) => {
        for (const member of east.state.groups.get("billing")!.members.values()) Object.assign(member, { clientId })
      }
      runWith("kafka-python-2.0.2")
      return () => runWith("kafka-python-2.2.15")
    },
    repairedOn: /Move the application to kafka-python/
  }
}
