# yaml-language-server: $schema=../onceover.schema.json
# Masks every field of each Avro order but three. Run `npm install avsc` first.
clusters:
  east:
    bootstrap.servers: east.example.com:9092
    schema.registry.url: http://registry.east.example.com:8081
  west:
    bootstrap.servers: west.example.com:9092
    schema.registry.url: http://registry.west.example.com:8081

flows:
  - source: east
    target: west
    topics: [orders]
    schemas.mode: translate-ids
    transforms: [mask]
    transforms.mask.type: module
    transforms.mask.path: ./avro/maskAvro.mts
    # A transform gets the translated id, so this is the target's registry. Without translate-ids, name the source's.
    transforms.mask.params.registry: http://registry.west.example.com:8081
    transforms.mask.params.keep: id, createdAt, total.cents
    transforms.mask.timeout.ms: 10000
    errors.deadletterqueue.topic.name: orders-dead-letters
