#!/bin/sh
# Brings MirrorMaker 2 with all it needs to run (connect-mirror, connect-runtime) into .tools/kafka/mirror-maker-VERSION by
# Maven, for the take-over test and the comparison with it (npm test -- compare-mm2). Both call it.
#
#   scripts/mirror-maker-jars.sh      the version in scripts/versions.json
#
# Prints the folder. Instant when it is there already; safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
version=$(pinned mirrorMaker)
final="$root/.tools/kafka/mirror-maker-$version"
if [ ! -d "$final" ]; then
  open_work
  dependencies="$(dependency org.apache.kafka connect-mirror "$version") $(dependency org.apache.kafka connect-runtime "$version")"
  copy_dependencies "$work/made" "$dependencies" -DincludeScope=runtime ||
    fail "MirrorMaker $version could not be fetched through Maven (see the lines above)."
  publish "$final"
fi
echo "$final"
