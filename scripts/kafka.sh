#!/bin/sh
# Kafka's own command-line tools, as its kafka-*.sh run them, from the jars that the setup brings:
#   scripts/kafka.sh topics --bootstrap-server HOST:PORT --list
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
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
version=$(sed -n 's/.*"kafka": *"\([^"]*\)".*/\1/p' "$root/scripts/versions.json")
libs=$root/.tools/kafka/$version/libs
if [ ! -d "$libs" ]; then
  echo "Kafka $version is not in place: npm run setup brings it" >&2
  exit 1
fi
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$libs/*" "org.apache.kafka.tools.$class" "$@"
