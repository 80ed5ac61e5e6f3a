# yaml-language-server: $schema=../onceover.schema.json
# Masks every field of an order but its id and total, and adds the customer's tier from a lookup service.
clusters:
  east:
    bootstrap.servers: east.example.com:9092
  west:
    bootstrap.servers: west.example.com:9092

flows:
  - source: east
    target: west
    topics: [orders]
    transforms: [mask, tier]
    transforms.mask.type: Mask
    transforms.mask.keep: id, total
    # The key names the customer, whom the next transform looks up.
    transforms.mask.key: keep
    transforms.tier.type: module
    transforms.tier.path: ./lookup/addTier.mts
    transforms.tier.params.url: http://127.0.0.1:8099
    transforms.tier.concurrency: 16
    transforms.tier.timeout.ms: 2000
    # A customer's tier can change, so verify cannot repeat the lookup.
    transforms.tier.deterministic: false
    errors.deadletterqueue.topic.name: orders-dead-letters
