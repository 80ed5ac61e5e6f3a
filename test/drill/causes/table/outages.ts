/** Clusters, brokers and networks that fail. */
import { Effect } from "effect"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import { code } from "../../../kit/embedded/model/codes.ts"
import { rejectWrites } from "../../../kit/embedded/rejectWrites.ts"
import type { Role } from "../../healthy/steps.ts"
import { listBrokers, type Side } from "../../clusters.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { editFile } from "../../injured/advice.ts"
import type { Stall } from "../../network.ts"
import { type Causes, type Repair, respondWith, STANDBY } from "../cause.ts"

interface Extent {
  readonly brokers?: number
  readonly host?: string
}

const stall = (kind: Stall["kind"], side: Side, { brokers, host }: Extent = {}) => (site: HealthySite): Repair => {
  const fault = { kind, side, host, addresses: listBrokers(site.clusters, side).slice(0, brokers) }
  site.network.begin(fault)
  for (const process of site.services.values()) {
    if (kind === "refusal" && (host ?? process.name) === process.name) process.disconnect(side, fault.addresses)
  }
  return () => void site.network.end(fault)
}

/** As after a wrong DNS entry, another cluster responds at the same addresses. */
const impersonate = (side: Side) => (site: HealthySite): Repair => {
  const { state } = site.embedded[side]
  const { clusterId } = state
  const respondAs = (id: string) => {
    Object.assign(state, { clusterId: id })
    for (const process of site.services.values()) process.disconnect(side)
  }
  respondAs("other-cluster-00000000")
  return () => respondAs(clusterId)
}

const removeLeader = (role: Role) => (site: HealthySite): Repair => {
  const { state, wake } = site.cluster(role)
  const partition = state.topics.get(site.nameOn(role, "payments"))!.partitions[0]!
  const { leader } = partition
  partition.leader = -1
  wake()
  return () => site.cluster(role).moveLeader(site.nameOn(role, "payments"), 0, leader)
}

const EAST = /Check the brokers of "east"/
const WEST = /Check the brokers of "west"/

export const OUTAGES: Causes = {
  "source-down": { code: "broker-unusable", begin: stall("refusal", "east"), repairedOn: EAST },
  "source-silent": { code: "broker-unusable", begin: stall("silence", "east"), repairedOn: EAST },
  "target-down": { code: "broker-unusable", begin: stall("refusal", "west"), repairedOn: WEST },
  "target-silent": { code: "broker-unusable", begin: stall("pause", "west"), repairedOn: WEST },
  "source-broker-unreachable": {
    code: "broker-unusable",
    scene: { brokers: 3 },
    begin: stall("refusal", "east", { brokers: 1 }),
    repairedOn: EAST
  },
  "target-broker-unreachable": {
    code: "broker-unusable",
    scene: { brokers: 3 },
    begin: stall("refusal", "west", { brokers: 1 }),
    repairedOn: WEST
  },
  "process-cut-off": {
    code: "process-stepped-aside",
    scene: { processes: 2 },
    begin: stall("refusal", "east", { host: "p1" }),
    repairedOn: /network/
  },
  "source-replaced": {
    code: "source-cluster-changed",
    begin: impersonate("east"),
    holds: /address is wrong/,
    repairedOn: /bootstrap\.servers/
  },
  "target-replaced": {
    code: "target-cluster-changed",
    begin: impersonate("west"),
    holds: /address is wrong/,
    repairedOn: /bootstrap\.servers/
  },
  "listed-broker-removed": {
    code: "bootstrap-unusable",
    scene: { ...STANDBY, brokers: 3 },
    begin: Effect.fnUntraced(function*(site) {
      const list = (brokers: ReadonlyArray<string>) => {
        site.laterClusterSettings = { west: { "bootstrap.servers": brokers.join() } }
        return editFile(site, {})
      }
      const [first, ...others] = listBrokers(site.clusters, "west")
      yield* list([first!])
      yield* Effect.sleep(20_000)
      site.cluster("standby").stopBroker(1)
      return () => list(others)
    }),
    repairedOn: /list running brokers/
  },
  "site-offline": {
    code: "site-offline",
    scene: { naming: "prefix", hasOtherFlow: true, settings: { "failover.enabled": false } },
    begin: stall("refusal", "east"),
    repairedOn: /when "east" returns/
  },
  "source-partition-offline": {
    code: "partition-blocked",
    begin: removeLeader("primary"),
    repairedOn: /no broker leads|has no leader/
  },
  "target-partition-offline": {
    code: "partition-blocked",
    begin: removeLeader("standby"),
    repairedOn: /has no leader/
  },
  "too-few-replicas": {
    code: "partition-blocked",
    begin: (site) =>
      rejectWrites(site.cluster("standby"), site.nameOn("standby", "payments"), code.NOT_ENOUGH_REPLICAS),
    repairedOn: /replicas|REPLICAS/
  },
  "offsets-not-listed": {
    code: "lag-unknown",
    begin: (site) =>
      respondWith(site.cluster("primary"), listOffsets, ({ topics }) => ({
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: -1 }))
        }))
      })),
    repairedOn: /Its log has the details/
  },
  "registry-down": {
    code: "schema-not-copied",
    scene: { transforms: [], settings: { "schemas.mode": "preserve-ids" } },
    begin: ({ registries: { west } }) => {
      const { respond } = west
      west.respond = () => ({ status: 503, body: { message: "unavailable" } })
      return () => void (west.respond = respond)
    },
    repairedOn: /503/
  }
}
