#!/bin/sh
# Downloads Debezium's JDBC sink and PostgreSQL's driver from Maven into .tools/kafka/jdbc-sink-VERSION, for the test that
# writes a masked copy to a database. It runs on the jars of mirror-maker-jars.sh, which include the Connect runtime.
# Prints the folder. Does nothing if it exists, and is safe to run twice at once.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/maven.sh"
version=$(pinned debeziumJdbc)
final="$root/.tools/kafka/jdbc-sink-$version"
if [ ! -d "$final" ]; then
  open_work
  hibernate=$(pinned hibernate)
  replaced='<exclusions><exclusion><groupId>org.hibernate</groupId><artifactId>*</artifactId></exclusion></exclusions>'
  dependencies="$(dependency io.debezium debezium-connector-jdbc "$version" "$replaced")
    $(dependency org.hibernate.orm hibernate-core "$hibernate") $(dependency org.hibernate.orm hibernate-agroal "$hibernate")"
  copy_dependencies "$work/made" "$dependencies" -DincludeScope=runtime --ignore-transitive-repositories ||
    fail "Debezium's JDBC sink $version could not be downloaded through Maven (see the lines above)."
  publish "$final"
fi
echo "$final"
