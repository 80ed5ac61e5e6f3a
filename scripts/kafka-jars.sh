#!/bin/sh
# Brings the jars of one Kafka version into .tools/kafka/VERSION by Maven; nothing but Maven is downloaded from.
#
#   scripts/kafka-jars.sh [VERSION]     default: the version in scripts/versions.json
#
# Prints the folder. Instant when it is there already (the marker is the folder itself: it gets its name only when
# complete), so it needs the network once. Safe to run twice at once: each run works in a folder of its own and the
# first to finish gives it the name.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
version=${1:-$(pinned kafka)}
final="$root/.tools/kafka/$version"
if [ -d "$final/libs" ]; then
  echo "$final"
  exit 0
fi

command -v mvn >/dev/null 2>&1 || {
  echo "Maven is missing: install Maven 3.10 and run npm run setup again." >&2
  exit 1
}

# Most poms name no binding for the broker's log, and a broker without one is silent.
log4j1=$(dependency org.slf4j slf4j-reload4j 1.7.36)
case $version in
  # The ZooKeeper client of these versions cannot resolve addresses on JDK 14 and later.
  2.[0-3].*) dependencies="$(dependency org.apache.kafka kafka_2.12 "$version") $log4j1
    $(dependency org.apache.zookeeper zookeeper 3.5.9 '<exclusions><exclusion><groupId>log4j</groupId><artifactId>*</artifactId></exclusion><exclusion><groupId>org.slf4j</groupId><artifactId>*</artifactId></exclusion></exclusions>')" ;;
  2.* | 3.[0-3].*) dependencies="$(dependency org.apache.kafka kafka_2.13 "$version") $log4j1" ;;
  3.*) dependencies="$(dependency org.apache.kafka kafka_2.13 "$version") $(dependency org.apache.kafka kafka-tools "$version")" ;;
  *) dependencies="$(dependency org.apache.kafka kafka_2.13 "$version") $(dependency org.apache.kafka kafka-tools "$version")
    $(dependency org.apache.logging.log4j log4j-slf4j-impl "$(pinned log4j)")" ;;
esac

open_work
copy_dependencies "$work/made/libs" "$dependencies" -DincludeScope=runtime || {
  echo "Kafka $version could not be fetched through Maven (see the lines above): check the network or Maven's settings.xml and run npm run setup again." >&2
  exit 1
}
# A formatted data folder without an identity: a test cluster copies it and adds meta.properties, which saves a JVM
# start per broker. Kafka 2 runs with ZooKeeper and needs none.
java=${JAVA_HOME:+$JAVA_HOME/bin/}java
cat >"$work/format.properties" <<PROPERTIES
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
log.dirs=$work/made/formatted
PROPERTIES
[ "${version%%.*}" = 2 ] || "$java" -cp "$work/made/libs/*" kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAAA \
  -c "$work/format.properties" >"$work/log" 2>&1 || {
  tail -n 5 "$work/log" >&2
  echo "Kafka $version does not run on this Java (see the lines above): install JDK 25." >&2
  exit 1
}
rm -f "$work/made/formatted/meta.properties"
publish "$final"
[ -d "$final/libs" ] || { echo "The folder $final could not be made: check its permissions and the space on the disk." >&2; exit 1; }
echo "$final"
