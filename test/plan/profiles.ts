/** The restrictions that a seed can add to a target of Kafka 4. Each is a profile of its own, and a target has up to two of them. */
import type { ServiceProfile } from "../kit/embedded/serviceProfile.ts"
import { SERVICES } from "../drill/site/services.ts"

const WEEK_MS = 7 * 86_400_000
const THREE_REPLICAS = { "default.replication.factor": "3", "min.insync.replicas": "2" }

export const PROFILES: Readonly<Record<string, ServiceProfile>> = {
  "capped-retention": { topics: { limits: { "retention.ms": { max: WEEK_MS } } } },
  "shortened-retention": { topics: { limits: { "retention.ms": { max: WEEK_MS, stored: String(WEEK_MS) } } } },
  "capped-messages": { topics: { limits: { "max.message.bytes": { max: 2_097_152 } }, errorCode: 40 } },
  "few-configs": { topics: { configs: ["cleanup.policy", "retention.bytes", "retention.ms"] } },
  "ignored-configs": {
    topics: { configs: ["cleanup.policy", "retention.bytes", "retention.ms"], ignoresOtherConfigs: true }
  },
  "no-compaction": { topics: { limits: { "cleanup.policy": { among: ["delete"] } } } },
  "no-leading-underscore": { topics: { names: /^[^_]/ } },
  "no-growth": { topics: { canGrow: false } },
  "three-replicas": { brokers: 3, brokerConfigs: THREE_REPLICAS, topics: { replicationFactors: [3] } },
  "cordoned-broker": { brokers: 2, cordonedBrokers: [2] },
  "removed-brokers": { brokers: 3, removedBrokers: [2, 3] },
  "kafka-3.9": {
    brokerConfigs: { "message.timestamp.difference.max.ms": "3600000" },
    apis: { lacksShareGroups: true, lacksConsumerProtocol: true, transactionVersion: 0, maxVersions: { Produce: 11 } }
  },
  "no-transactions": { apis: { missing: ["AddPartitionsToTxn", "EndTxn"] } },
  "no-create-topics": { apis: { missing: ["CreatePartitions", "CreateTopics"] } },
  "no-alter-configs": { apis: { missing: ["IncrementalAlterConfigs"] } },
  "closed-acls": { acls: {} },
  "open-acls": { acls: { isOpenByDefault: true } }
}

/** No seed draws this one, because `check` cannot foresee what it stores. */
const HIDDEN_CAP: ServiceProfile = {
  topics: { ...PROFILES["shortened-retention"]!.topics, hidesStoredValues: true },
  acls: {}
}

export const ALL_PROFILES: Readonly<Record<string, ServiceProfile>> = {
  ...PROFILES,
  ...SERVICES,
  "hidden-retention-cap": HIDDEN_CAP
}
