#!/bin/sh
# Downloads Debezium's schema history from Maven into .tools/kafka/debezium-VERSION, for the test that recovers a moved
# history. It runs on the jars of mirror-maker-jars.sh, which include Kafka's clients and the Connect runtime.
# Prints the folder. Does nothing if it exists, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
version=$(pinned debezium)
final="$root/.tools/kafka/debezium-$version"
if [ ! -d "$final" ]; then
  open_work
  copy_dependencies "$work/made" "$(dependency io.debezium debezium-connector-mysql "$version")" -DincludeGroupIds=io.debezium,org.antlr ||
    fail "Debezium $version could not be downloaded through Maven (see the lines above)."
  publish "$final"
fi
echo "$final"
