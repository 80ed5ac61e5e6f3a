# yaml-language-server: $schema=../onceover.schema.json
# Collects the events of two sites on a central cluster, as north.events and south.events.

# A top-level key that starts with x- is ignored, so it can hold settings that the flows share.
x-collect: &collect
  target: central
  topics: [events]
  # The sites' applications stay where they are, so their offsets and ACLs are not copied.
  failover.enabled: false
  # A record that the target rejects goes to a dead-letter topic instead of blocking its partition.
  on.record.refused: deadletter
  errors.deadletterqueue.topic.name: events-dead-letters

clusters:
  north:
    bootstrap.servers: north-1:9092
  south:
    bootstrap.servers: south-1:9092
  central:
    bootstrap.servers: central-1:9092,central-2:9092

flows:
  - <<: *collect
    source: north

  - <<: *collect
    source: south
    # This flow starts with the records of the last day, and never mirrors earlier ones.
    auto.offset.reset: by_duration:P1D
    # It also drops the records that have a header named debug. See docs/reference/transforms.md.
    transforms: [dropDebug]
    transforms.dropDebug.type: Filter
    transforms.dropDebug.predicate: isDebug
    predicates: [isDebug]
    predicates.isDebug.type: HasHeaderKey
    predicates.isDebug.name: debug
