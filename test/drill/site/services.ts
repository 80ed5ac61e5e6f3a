/**
 * Models of hosted services. No service was run: each fact is from one of the profile's sources, or is among its assumptions. What a
 * profile does not mention is as in Apache Kafka. In each, the mirror's login has every permission that the service can grant.
 */
import type { ServiceProfile } from "../../kit/embedded/serviceProfile.ts"

const WEEK_MS = 7 * 86_400_000
const MIB = 1024 * 1024
const THREE_REPLICAS = {
  "default.replication.factor": "3",
  "min.insync.replicas": "2",
  "offsets.topic.replication.factor": "3",
  "transaction.state.log.replication.factor": "3"
}
const CLASSIC_GROUPS = { lacksShareGroups: true, lacksConsumerProtocol: true }

/** The services require TLS, which the embedded clusters do not have. */
const logIn = (mechanism: string, user: string) => ({
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": mechanism,
  "sasl.username": user,
  "sasl.password": "secret"
})

export const IAM_LOGIN = {
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "AWS_MSK_IAM",
  "sasl.jaas.config": `software.amazon.msk.auth.iam.IAMLoginModule required awsRegion="eu-west-1";`
}

const MSK_GUIDE = "https://github.com/awsdocs/amazon-msk-developer-guide/blob/7054277bed/doc_source"

const MSK_SCRAM: ServiceProfile = {
  sources: [
    // The broker configs, for three zones.
    `${MSK_GUIDE}/msk-default-configuration.md`,
    // A resource without ACLs is open to every principal.
    "https://docs.aws.amazon.com/msk/latest/developerguide/msk-acls.html"
  ],
  assumptions: [
    "The brokers are Apache Kafka 3.9, with its APIs, topic configs and names.",
    "The principal is the SCRAM user."
  ],
  brokers: 3,
  brokerConfigs: { ...THREE_REPLICAS, "auto.create.topics.enable": "false", "unclean.leader.election.enable": "true" },
  apis: { ...CLASSIC_GROUPS, transactionVersion: 0, maxVersions: { Produce: 11 } },
  login: logIn("SCRAM-SHA-512", "mirror"),
  principal: "mirror",
  acls: { isOpenByDefault: true }
}

const MSK_IAM: ServiceProfile = {
  ...MSK_SCRAM,
  sources: [
    ...MSK_SCRAM.sources!,
    // The ACL requests work, but neither ACLs nor the open default apply to an IAM role.
    `${MSK_GUIDE}/iam-access-control.md`
  ],
  assumptions: ["The brokers are Apache Kafka 3.9, with its APIs, topic configs and names."],
  login: IAM_LOGIN,
  acls: { isOpenByDefault: true, exemptsLogin: true }
}

const MSK_SERVERLESS: ServiceProfile = {
  sources: [
    // The topic configs, with their defaults and limits.
    "https://docs.aws.amazon.com/msk/latest/developerguide/serverless-config.html",
    // IAM is the only login, and it has no action that would allow a change of ACLs.
    `${MSK_GUIDE}/serverless.md`,
    `${MSK_GUIDE}/iam-access-control.md`,
    // A user's listing of the APIs up to key 24, from June 2022. It lacks DeleteRecords.
    "https://github.com/tchiotludo/akhq/pull/1113",
    // DescribeLogDirs is missing.
    "https://github.com/provectus/kafka-ui/issues/3331"
  ],
  assumptions: [
    "The listing of 2022 still holds. Of the later keys, the service has EndTxn and those for topic configs and partitions.",
    "It has no ACL requests, no WriteTxnMarkers, and none that describes producers or transactions.",
    "A topic has three replicas and min.insync.replicas=2, and reports unclean.leader.election.enable=false.",
    "A config that is not editable is rejected with INVALID_CONFIG. Names are as in Kafka."
  ],
  brokers: 3,
  brokerConfigs: { ...THREE_REPLICAS, "retention.bytes": String(250 * 1024 * MIB) },
  apis: {
    ...CLASSIC_GROUPS,
    transactionVersion: 0,
    missing: [
      "DeleteRecords",
      "DescribeLogDirs",
      "DescribeProducers",
      "DescribeTransactions",
      "ListTransactions",
      "WriteTxnMarkers"
    ],
    maxVersions: {
      ApiVersions: 3,
      DescribeGroups: 5,
      EndTxn: 3,
      Fetch: 12,
      FindCoordinator: 3,
      InitProducerId: 4,
      JoinGroup: 7,
      LeaveGroup: 4,
      ListGroups: 4,
      ListOffsets: 6,
      Metadata: 11,
      OffsetCommit: 8,
      // The service has version 7, which librdkafka can use, but its stand-in in virtual time cannot.
      OffsetFetch: 8,
      Produce: 9
    }
  },
  topics: {
    configs: [
      "cleanup.policy",
      "compression.type",
      "max.message.bytes",
      "message.timestamp.difference.max.ms",
      "message.timestamp.type",
      "retention.bytes",
      "retention.ms"
    ],
    fixedConfigs: ["cleanup.policy"],
    limits: { "max.message.bytes": { max: 8 * MIB } },
    errorCode: 40
  },
  login: IAM_LOGIN
}

const CONFLUENT_CLOUD: ServiceProfile = {
  sources: [
    // The replication factor, and the limit of delete.retention.ms.
    "https://docs.confluent.io/cloud/current/topics/manage.html",
    // The editable topic configs, their defaults, and the names.
    "https://github.com/confluentinc/terraform-provider-confluent/blob/01dc9923d3/docs/resources/confluent_kafka_topic.md",
    // A user's report that a change of another config succeeds, and has no effect.
    "https://github.com/michelin/ns4kafka/issues/377",
    // A user's report that other replication factors are rejected.
    "https://github.com/HermesGermany/galapagos/issues/289",
    // Only Dedicated and Enterprise clusters have share groups.
    "https://docs.confluent.io/cloud/current/client-apps/share-consumers.html",
    // The login is an API key, and ACLs name the service account that owns it. A principal has only what it was granted.
    "https://docs.confluent.io/cloud/current/security/authenticate/workload-identities/service-accounts/overview.md",
    "https://docs.confluent.io/cloud/current/security/access-control/acls/overview.md",
    // A listing has a service account's number, unless its filter is UserV2:* or the account's name. Requests may use either.
    "https://docs.confluent.io/cloud/current/security/access-control/acls/operations.html"
  ],
  assumptions: [
    "The cluster is a Standard one. Apart from share groups and DescribeLogDirs, it has the APIs of Kafka 4.",
    "A creation ignores the configs that are not editable too, and its validation shows that.",
    "The limits of max.message.bytes, min.insync.replicas, segment.bytes and segment.ms.",
    "An ACL may name any principal. The service may accept only its own accounts."
  ],
  brokers: 3,
  brokerConfigs: { ...THREE_REPLICAS, "max.message.bytes": "2097164", "segment.bytes": String(100 * MIB) },
  apis: { lacksShareGroups: true, missing: ["DescribeLogDirs"] },
  topics: {
    replicationFactors: [3],
    configs: [
      "cleanup.policy",
      "delete.retention.ms",
      "max.compaction.lag.ms",
      "max.message.bytes",
      "message.timestamp.difference.max.ms",
      "message.timestamp.type",
      "min.compaction.lag.ms",
      "min.insync.replicas",
      "retention.bytes",
      "retention.ms",
      "segment.bytes",
      "segment.ms"
    ],
    ignoresOtherConfigs: true,
    limits: {
      "delete.retention.ms": { max: 60_566_400_000 },
      "max.message.bytes": { max: 8 * MIB },
      "min.insync.replicas": { max: 2 },
      "segment.bytes": { min: 50 * MIB, max: 1024 * MIB },
      "segment.ms": { min: 4 * 3_600_000 }
    }
  },
  login: logIn("PLAIN", "APIKEY"),
  principal: "sa-1a2b3c",
  acls: {
    listedNames: new Map([["User:sa-1a2b3c", "User:1001"], ["User:billing", "User:1002"], ["User:shop", "User:1003"]])
  }
}

const AIVEN_DOCS = "https://github.com/aiven/aiven-docs/blob/ac208de008/docs/products/kafka"

const AIVEN: ServiceProfile = {
  sources: [
    // The principal is the service user, and access that no ACL allows is denied.
    `${AIVEN_DOCS}/concepts/acl.md`,
    // Share groups are there from Kafka 4.2.
    `${AIVEN_DOCS}/concepts/share-groups.md`,
    // A topic has at least two replicas.
    `${AIVEN_DOCS}/howto/best-practices.md`,
    // The authorizer lists its ACLs, and implements neither their creation nor their deletion.
    "https://github.com/Aiven-Open/auth-for-apache-kafka/blob/78675b3d64/src/main/java/io/aiven/kafka/auth/AivenAclAuthorizerV2.java"
  ],
  assumptions: [
    "The brokers are Apache Kafka 4.4, with its APIs, topic configs and names, and with the published authorizer.",
    "The default is two replicas, and a request for one is rejected."
  ],
  brokers: 3,
  brokerConfigs: { "default.replication.factor": "2" },
  topics: { replicationFactors: [2, 3] },
  login: logIn("SCRAM-SHA-256", "avnadmin"),
  principal: "avnadmin",
  acls: { isReadOnly: true }
}

const REDPANDA_HANDLERS = "https://github.com/redpanda-data/redpanda/blob/d99448713f/src/v/kafka/server/handlers"

/** The milliseconds in 2^63 - 1 nanoseconds. */
const REDPANDA_DURATION = { max: 9_223_372_036_854, stored: "9223372036854" }

const REDPANDA: ServiceProfile = {
  sources: [
    // The APIs. Each handler's header has its versions.
    `${REDPANDA_HANDLERS}/handlers.h`,
    // The configs, the odd replication factors, and the validation, which reports the defaults.
    `${REDPANDA_HANDLERS}/create_topics.cc`,
    // The configs that a change may name, and that have no effect. No response has them.
    `${REDPANDA_HANDLERS}/topics/types.h`,
    // A higher timestamp limit is lowered to the longest duration, both for a new topic and in a change.
    `${REDPANDA_HANDLERS}/topics/types.cc`,
    `${REDPANDA_HANDLERS}/incremental_alter_configs.cc`,
    // That duration is also the default of the limit on a record's age.
    "https://github.com/redpanda-data/redpanda/blob/d99448713f/src/v/config/configuration.cc"
  ],
  assumptions: [
    "The consumer protocol of KIP-848 is switched off, and the default is three replicas.",
    "Authorization is on, and works as in Kafka. The principal is the SCRAM user. Names are as in Kafka.",
    "Transactions and offsets behave as in Kafka 3, although Redpanda has its own implementation of them."
  ],
  brokers: 3,
  brokerConfigs: { "default.replication.factor": "3", "message.timestamp.before.max.ms": REDPANDA_DURATION.stored },
  apis: {
    ...CLASSIC_GROUPS,
    transactionVersion: 0,
    missing: ["WriteTxnMarkers"],
    maxVersions: {
      CreateAcls: 2,
      DeleteAcls: 2,
      DeleteGroups: 2,
      DescribeAcls: 2,
      DescribeCluster: 0,
      DescribeGroups: 5,
      DescribeLogDirs: 2,
      EndTxn: 3,
      Fetch: 13,
      FindCoordinator: 4,
      InitProducerId: 3,
      JoinGroup: 6,
      LeaveGroup: 4,
      ListGroups: 4,
      ListOffsets: 6,
      ListTransactions: 0,
      Metadata: 12,
      OffsetCommit: 8,
      OffsetFetch: 8,
      Produce: 7,
      SyncGroup: 4
    }
  },
  topics: {
    replicationFactors: [1, 3],
    configs: [
      "cleanup.policy",
      "compression.type",
      "delete.retention.ms",
      "flush.ms",
      "max.compaction.lag.ms",
      "max.message.bytes",
      "message.timestamp.after.max.ms",
      "message.timestamp.before.max.ms",
      "message.timestamp.type",
      "min.cleanable.dirty.ratio",
      "min.compaction.lag.ms",
      "retention.bytes",
      "retention.ms",
      "segment.bytes",
      "segment.ms"
    ],
    limits: {
      "message.timestamp.after.max.ms": REDPANDA_DURATION,
      "message.timestamp.before.max.ms": REDPANDA_DURATION
    },
    ignoresOtherConfigs: true,
    unreportedConfigs: ["min.insync.replicas", "unclean.leader.election.enable"],
    validatesWithDefaults: true
  },
  login: logIn("SCRAM-SHA-256", "mirror"),
  principal: "mirror",
  acls: {}
}

const AZURE_DOCS = "https://github.com/MicrosoftDocs/azure-docs/blob"

const EVENT_HUBS: ServiceProfile = {
  sources: [
    // One endpoint, the login, roles in place of ACLs, and transactions only as a preview of the Premium and Dedicated tiers.
    `${AZURE_DOCS}/f18f53552e/articles/event-hubs/azure-event-hubs-apache-kafka-overview.md`,
    // The longest retention.
    `${AZURE_DOCS}/092fdbcf39/articles/event-hubs/includes/event-hubs-tier-limits.md`,
    // Users' listings of the APIs: keys 0 to 13, and keys 24 to 44 as of September 2022.
    "https://github.com/oliveigah/klife/issues/13",
    "https://github.com/Azure/azure-event-hubs-for-kafka/issues/209",
    // Users' reports that the connection is reset after ApiVersions 4.
    "https://github.com/twmb/franz-go/pull/1022",
    "https://github.com/dpkp/kafka-python/issues/2602"
  ],
  assumptions: [
    "The tier is Standard, and the listings still hold.",
    "Of the other keys, the service has those for classic groups, InitProducerId, and CreateTopics up to version 4.",
    "CreateTopics follows Azure's rule for the names of event hubs: the first and the last character are letters or digits.",
    "A longer retention is accepted, and stored as seven days. Other configs than it and cleanup.policy are ignored."
  ],
  apis: {
    ...CLASSIC_GROUPS,
    transactionVersion: 0,
    missing: [
      "AddPartitionsToTxn",
      "DeleteRecords",
      "DescribeCluster",
      "DescribeLogDirs",
      "DescribeProducers",
      "DescribeTransactions",
      "EndTxn",
      "IncrementalAlterConfigs",
      "ListTransactions",
      "OffsetForLeaderEpoch",
      "WriteTxnMarkers"
    ],
    maxVersions: {
      ApiVersions: 3,
      CreatePartitions: 1,
      CreateTopics: 4,
      DeleteGroups: 0,
      DescribeConfigs: 2,
      Fetch: 6,
      FindCoordinator: 4,
      ListOffsets: 8,
      Metadata: 5,
      OffsetCommit: 8,
      OffsetFetch: 8,
      Produce: 7
    }
  },
  topics: {
    names: /^[a-z\d](.*[a-z\d])?$/i,
    configs: ["cleanup.policy", "retention.ms"],
    ignoresOtherConfigs: true,
    limits: { "retention.ms": { max: WEEK_MS, stored: String(WEEK_MS) } }
  },
  login: logIn("PLAIN", "$ConnectionString")
}

export const SERVICES: Readonly<Record<string, ServiceProfile>> = {
  "msk-scram": MSK_SCRAM,
  "msk-iam": MSK_IAM,
  "msk-serverless": MSK_SERVERLESS,
  "confluent-cloud": CONFLUENT_CLOUD,
  aiven: AIVEN,
  redpanda: REDPANDA,
  "event-hubs": EVENT_HUBS
}
