# The configuration of the example in compose.yaml: every topic that begins with "demo." goes from east to west.
instance.id: ${env:INSTANCE_ID}
clusters:
  east: { bootstrap.servers: "east:9092" }
  west: { bootstrap.servers: "west:9092" }
flows:
  - name: east-to-west
    source: east
    target: west
    topics: ["demo\\..*"]
    refresh.topics.interval.seconds: 5
http: { listen: "[::]:8080" }
