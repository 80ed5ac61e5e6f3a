# yaml-language-server: $schema=../onceover.schema.json
# Mirrors two topics from east to west, exactly once and in partition order.
clusters:
  # The aliases are your choice. The source's alias becomes the prefix of the target topics.
  east:
    bootstrap.servers: east-1:9092,east-2:9092
  west:
    bootstrap.servers: west-1:9092,west-2:9092

flows:
  - source: east
    target: west
    # Each entry is a regular expression that must match the whole name.
    # The copies are named east.orders and east.payments.
    topics: [orders, payments]
    # A share group needs Kafka 4.2 or later on the source. For an older source, write consumer.
    group.protocol: share
