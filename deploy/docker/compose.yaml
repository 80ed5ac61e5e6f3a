# Two Kafka clusters of one broker each, and onceover between them:
#
#   docker compose -p onceover -f deploy/docker/compose.yaml up --build
#   docker compose -p onceover -f deploy/docker/compose.yaml exec east /opt/kafka/bin/kafka-console-producer.sh \
#     --bootstrap-server east:9092 --topic demo.orders
#   docker compose -p onceover -f deploy/docker/compose.yaml exec west /opt/kafka/bin/kafka-console-consumer.sh \
#     --bootstrap-server west:9092 --topic east.demo.orders --from-beginning --isolation-level read_committed
#
# The page is at http://127.0.0.1:8080. For trying it out: the brokers keep nothing and ask for no password.
x-kafka: &kafka
  image: apache/kafka:4.4.0
  healthcheck:
    test: ["CMD-SHELL", "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 > /dev/null"]
    interval: 5s
    timeout: 10s
    retries: 24

x-environment: &environment
  KAFKA_NODE_ID: "1"
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: "1"
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: "1"

services:
  east:
    <<: *kafka
    hostname: east
    environment:
      <<: *environment
      # The image gives all clusters one id, and a cluster is not mirrored to itself.
      CLUSTER_ID: ZWFzdC1jbHVzdGVyLTAwMQ
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://east:9092
  west:
    <<: *kafka
    hostname: west
    environment:
      <<: *environment
      CLUSTER_ID: d2VzdC1jbHVzdGVyLTAwMg
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://west:9092
  onceover:
    image: onceover
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command: ["run", "/etc/onceover/onceover.yaml", "--wait-for-clusters"]
    environment:
      # The same after each restart: a container that takes another's place ends the transaction that it left open.
      INSTANCE_ID: compose-1
    # The container's user is not yours, so all users must be able to read this file: chmod a+r deploy/docker/onceover.yaml
    volumes: ["./onceover.yaml:/etc/onceover/onceover.yaml:ro"]
    ports: ["127.0.0.1:8080:8080"]
    read_only: true
    tmpfs: ["/tmp"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Longer than shutdown.timeout.ms (30 s) and what connections take to close (20 s).
    stop_grace_period: 60s
    restart: unless-stopped
    depends_on:
      east: { condition: service_healthy }
      west: { condition: service_healthy }
