#!/bin/sh
# Downloads Kafka Streams and Connect's file connectors from Maven into .tools/kafka/applications-VERSION, for the test
# that moves real applications. They run on the jars of mirror-maker-jars.sh, which include the Connect runtime.
# Prints the folder. Does nothing if it exists, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
version=$(pinned mirrorMaker)
final="$root/.tools/kafka/applications-$version"
if [ ! -d "$final" ]; then
  open_work
  alone='<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>'
  dependencies="$(dependency org.apache.kafka kafka-streams "$version")
    $(dependency org.apache.kafka connect-file "$version" "$alone") $(dependency org.slf4j slf4j-simple 1.7.36)"
  copy_dependencies "$work/made" "$dependencies" -DincludeArtifactIds=kafka-streams,rocksdbjni,connect-file,slf4j-simple ||
    fail "Kafka Streams $version and the file connectors could not be downloaded through Maven (see the lines above)."
  publish "$final"
fi
echo "$final"
