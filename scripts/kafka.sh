#!/bin/sh
# Kafka's own command-line tools, as its kafka-*.sh run them, from the jars that the setup brings:
#   scripts/kafka.sh topics --bootstrap-server HOST:PORT --list
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/lib.sh"
tools="topics console-producer console-consumer console-share-consumer consumer-groups share-groups configs transactions reassign-partitions"
tool=${1:-}
case $tool in
  topics) class=TopicCommand ;;
  console-producer) class=ConsoleProducer ;;
  console-consumer) class=consumer.ConsoleConsumer ;;
  console-share-consumer) class=consumer.ConsoleShareConsumer ;;
  consumer-groups) class=consumer.group.ConsumerGroupCommand ;;
  share-groups) class=consumer.group.ShareGroupCommand ;;
  configs) class=ConfigCommand ;;
  transactions) class=TransactionsCommand ;;
  reassign-partitions) class=reassign.ReassignPartitionsCommand ;;
  *)
    echo "scripts/kafka.sh TOOL ARGUMENTS: TOOL is one of $tools" >&2
    exit 2
    ;;
esac
shift
libs=$root/.tools/kafka/$(pinned kafka)/libs
[ -d "$libs" ] || fail "Kafka $(pinned kafka) is missing: run npm run setup."
exec "$java" -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$libs/*" "org.apache.kafka.tools.$class" "$@"
