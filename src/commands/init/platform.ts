/** The topics and groups that describe one cluster and stay with it. Its brokers and monitors never stop writing to them. */

/** ksqlDB is an application: its command topic, its state and its groups move with it. */
const CONFLUENT = "_confluent(?!-ksql)[-_].*"

/** Topics that start with two underscores, such as those of MSK and Strimzi's operators, are never mirrored anyway. */
export const PLATFORM_TOPICS = [
  CONFLUENT,
  "confluent-audit-log-events",
  "strimzi\\.cruisecontrol\\..*",
  "_redpanda[._].*",
  "kminion-end-to-end",
  "(kafka|xinfra)-monitor-topic"
]

export const PLATFORM_GROUPS = [
  CONFLUENT,
  "ConfluentTelemetryReporterSampler.*",
  "(Kafka)?CruiseControl.*",
  "amazon\\.msk\\.canary\\..*",
  "strimzi-canary-group",
  "kminion-end-to-end.*"
]

/** A schema registry's log. A copy has transaction markers and other offsets, which some registries cannot read. */
export const REGISTRY_TOPIC = "_schemas"
