#!/bin/sh
# Downloads Apicurio Registry from Maven into .tools/kafka/apicurio-VERSION, for the tests of schema mirroring.
# Prints the folder. Does nothing if it exists, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/lib.sh"
version=$(pinned apicurio)
final="$root/.tools/kafka/apicurio-$version"
if [ ! -d "$final" ]; then
  mkdir -p "$root/.tools/kafka"
  work=$(mktemp -d "$root/.tools/kafka/.part-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM
  copy() {
    (cd "$work" && mvn -B -q "$@" org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy \
      -Dartifact="io.apicurio:apicurio-registry-app:$version:tar.gz:all" -DoutputDirectory="$work") >"$work/log" 2>&1
  }
  copy -o || copy || {
    grep -m 3 ERROR "$work/log" >&2 || tail -n 5 "$work/log" >&2
    fail "Apicurio Registry $version could not be downloaded through Maven (see the lines above)."
  }
  mkdir -m 755 "$work/unpacked"
  tar -xzf "$work"/*.tar.gz -C "$work/unpacked"
  [ -d "$final" ] || mv "$work/unpacked" "$final"
  # If another run finished first, mv has put this copy inside its folder.
  rm -rf "$final/unpacked"
fi
echo "$final"
