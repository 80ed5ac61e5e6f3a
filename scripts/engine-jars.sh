#!/bin/sh
# engine-jars.sh spark|flink: downloads the engine and its Kafka connector from Maven into .tools/kafka/ENGINE-VERSION,
# for `npm test -- engines`. Prints the folder. Does nothing if it exists, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
case "${1:-}" in
  spark)
    version=$(pinned spark)
    dependencies="$(dependency org.apache.spark spark-sql_2.13 "$version")
      $(dependency org.apache.spark spark-sql-kafka-0-10_2.13 "$version")"
    ;;
  flink)
    version=$(pinned flink)
    dependencies="$(dependency org.apache.flink flink-clients "$version")
      $(dependency org.apache.flink flink-streaming-java "$version")
      $(dependency org.apache.flink flink-connector-base "$version")
      $(dependency org.apache.flink flink-connector-kafka "$(pinned flinkConnector)")"
    ;;
  *) fail "Usage: engine-jars.sh spark|flink" ;;
esac
final="$root/.tools/kafka/$1-$version"
if [ ! -d "$final" ]; then
  open_work
  copy_dependencies "$work/made" "$dependencies" ||
    fail "$1 $version could not be downloaded through Maven (see the lines above)."
  publish "$final"
fi
echo "$final"
