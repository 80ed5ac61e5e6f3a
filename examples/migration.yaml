# yaml-language-server: $schema=../onceover.schema.json
# Moves applications from an old cluster to a new one, with their schemas. See docs/guides/move.md.
clusters:
  old:
    bootstrap.servers: old-1:9092,old-2:9092
    schema.registry.url: http://old-registry:8081
  new:
    bootstrap.servers: new-1:9092,new-2:9092
    schema.registry.url: http://new-registry:8081

flows:
  - source: old
    target: new
    topics: ["orders.*", "payments.*"]
    # Topics keep their names, so clients change only their bootstrap servers.
    replication.policy: identity
    # The old cluster has no share groups, so the flow reads through a consumer group.
    group.protocol: consumer
    # The offsets of these groups are translated, so that they continue on the new cluster.
    groups: ["billing.*", shipping]
    # The new registry assigns its own schema ids, and the flow rewrites the ids in the records.
    schemas.mode: translate-ids
    # Each process writes at most 50 MB per second, so that the first copy leaves room for the applications.
    max.bytes.per.second: 50000000
    # If retention deletes records before they are mirrored, the flow reports that and keeps running.
    on.source.gap: continue
