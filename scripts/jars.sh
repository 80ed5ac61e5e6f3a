#!/bin/sh
# jars.sh NAME [VERSION]: downloads a Java program from Maven into .tools/kafka, and prints its folder. `fetch` lists the names.
# The folder gets its name only when it is complete. So the script needs the network once, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/lib.sh"
name=${1:-}

# dependency GROUP ARTIFACT VERSION [EXCLUDED GROUP...]: adds a dependency to the pom.
dependency() {
  dependencies="$dependencies<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version><exclusions>"
  shift 3
  for group; do
    dependencies="$dependencies<exclusion><groupId>$group</groupId><artifactId>*</artifactId></exclusion>"
  done
  dependencies="$dependencies</exclusions></dependency>"
}

# maven GOAL OPTION...: runs a goal of the dependency plugin in $work.
maven() {
  goal="org.apache.maven.plugins:maven-dependency-plugin:3.11.0:$1"
  shift
  # Maven ends within a minute, so Java's optimizing compiler would cost more than it saves.
  export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
  # Offline first: when another checkout has filled Maven's own repository, no registry is asked.
  (cd "$work" && { mvn -B -q -o "$goal" "$@" >log 2>&1 || mvn -B -q "$goal" "$@" >log 2>&1; }) || {
    grep -m 3 ERROR "$work/log" >&2 || tail -n 5 "$work/log" >&2
    fail "$name $version could not be fetched through Maven (see the lines above): check the network and Maven's settings.xml, and run this again."
  }
}

# copy_dependencies OPTION...: copies the jars of the dependencies into $jars.
copy_dependencies() {
  cat >"$work/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>onceover</groupId>
  <artifactId>jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>$dependencies</dependencies>
</project>
POM
  maven copy-dependencies -DoutputDirectory="$jars" "$@"
}

# Test clusters copy this data folder and add meta.properties, which saves a JVM start for each broker.
format_storage() {
  cat >"$work/format.properties" <<PROPERTIES
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
log.dirs=$made/formatted
PROPERTIES
  "$java" -cp "$jars/*" kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAAA -c "$work/format.properties" >"$work/log" 2>&1 || {
    tail -n 5 "$work/log" >&2
    fail "Kafka $version does not run on this Java (see the lines above): install JDK 25."
  }
  rm -f "$made/formatted/meta.properties"
}

fetch_kafka() {
  case $version in
    2.[0-3].*)
      dependency org.apache.kafka kafka_2.12 "$version"
      # The ZooKeeper client of these versions cannot resolve addresses on JDK 14 and later.
      dependency org.apache.zookeeper zookeeper 3.5.9 log4j org.slf4j
      ;;
    *) dependency org.apache.kafka kafka_2.13 "$version" ;;
  esac
  # Most poms name no binding for the broker's log, and a broker without one is silent.
  case $version in
    2.* | 3.[0-3].*) dependency org.slf4j slf4j-reload4j 1.7.36 ;;
    3.*) dependency org.apache.kafka kafka-tools "$version" ;;
    *)
      dependency org.apache.kafka kafka-tools "$version"
      dependency org.apache.logging.log4j log4j-slf4j-impl "$(pinned log4j)"
      ;;
  esac
  jars=$made/libs
  copy_dependencies -DincludeScope=runtime
  # Kafka 2 runs with ZooKeeper.
  [ "${version%%.*}" = 2 ] || format_storage
}

fetch() {
  case $name in
    kafka) fetch_kafka ;;
    mirror) # MirrorMaker 2's client and formatters, which run on the jars of kafka.
      dependency org.apache.kafka connect-mirror-client "$version"
      dependency org.apache.kafka connect-mirror "$version"
      copy_dependencies -DincludeScope=runtime -DexcludeTransitive=true
      ;;
    mirror-maker) # MirrorMaker 2 with the Connect runtime. The next three run on these jars.
      dependency org.apache.kafka connect-mirror "$version"
      dependency org.apache.kafka connect-runtime "$version"
      copy_dependencies -DincludeScope=runtime
      ;;
    applications) # Kafka Streams and Connect's file connectors.
      dependency org.apache.kafka kafka-streams "$version"
      dependency org.apache.kafka connect-file "$version" '*'
      dependency org.slf4j slf4j-simple 1.7.36
      copy_dependencies -DincludeArtifactIds=kafka-streams,rocksdbjni,connect-file,slf4j-simple
      ;;
    debezium) # Debezium's schema history.
      dependency io.debezium debezium-connector-mysql "$version"
      copy_dependencies -DincludeGroupIds=io.debezium,org.antlr
      ;;
    jdbc-sink) # Debezium's JDBC sink, with PostgreSQL's driver.
      dependency io.debezium debezium-connector-jdbc "$version" org.hibernate
      dependency org.hibernate.orm hibernate-core "$(pinned hibernate)"
      dependency org.hibernate.orm hibernate-agroal "$(pinned hibernate)"
      copy_dependencies -DincludeScope=runtime --ignore-transitive-repositories
      ;;
    spark)
      dependency org.apache.spark spark-sql_2.13 "$version"
      dependency org.apache.spark spark-sql-kafka-0-10_2.13 "$version"
      copy_dependencies
      ;;
    flink)
      dependency org.apache.flink flink-clients "$version"
      dependency org.apache.flink flink-streaming-java "$version"
      dependency org.apache.flink flink-connector-base "$version"
      dependency org.apache.flink flink-connector-kafka "$(pinned flinkConnector)"
      copy_dependencies
      ;;
    apicurio)
      maven copy -Dartifact="io.apicurio:apicurio-registry-app:$version:tar.gz:all" -DoutputDirectory="$work"
      tar -xzf "$work"/*.tar.gz -C "$made"
      ;;
  esac
}

case $name in
  kafka | debezium | spark | flink | apicurio) version=${2:-$(pinned "$name")} ;;
  mirror | mirror-maker | applications) version=${2:-$(pinned mirrorMaker)} ;;
  jdbc-sink) version=${2:-$(pinned debeziumJdbc)} ;;
  *) fail "jars.sh has no program named \"$name\"." ;;
esac
folder=$root/.tools/kafka/$name-$version
[ "$name" != kafka ] || folder=$root/.tools/kafka/$version

if [ ! -d "$folder" ]; then
  command -v mvn >/dev/null 2>&1 || fail "Maven is missing: install Maven 3.10 and run npm run setup again."
  mkdir -p "$root/.tools/kafka"
  work=$(mktemp -d "$root/.tools/kafka/.part-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM
  made=$work/made
  jars=$made
  dependencies=
  mkdir -m 755 "$made"
  fetch
  # mv -T is not in POSIX. If another run has just finished, a plain mv nests this run's folder in it.
  [ -d "$folder" ] || mv "$made" "$folder" 2>/dev/null || true
  rm -rf "$folder/made"
  [ -d "$folder" ] || fail "The folder $folder could not be made: check its permissions and the space on the disk."
fi
echo "$folder"
