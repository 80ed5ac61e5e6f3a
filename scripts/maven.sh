# What the *-jars.sh scripts share. Sourced by POSIX shells that have set $root.
. "$root/scripts/lib.sh"

# open_work: creates $work, a folder of this run's own, which is deleted at exit.
open_work() {
  mkdir -p "$root/.tools/kafka"
  work=$(mktemp -d "$root/.tools/kafka/.part-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM
}

# dependency GROUP ARTIFACT VERSION [XML]
dependency() { echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version>${4:-}</dependency>"; }

# maven GOAL OPTION...: runs a goal of the dependency plugin in $work, and prints its errors if it fails.
maven() {
  goal="org.apache.maven.plugins:maven-dependency-plugin:3.11.0:$1"
  shift
  # Maven ends within a minute, so Java's optimizing compiler would cost more than it saves.
  export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
  # Offline first: when another checkout has filled Maven's own repository, no registry is asked.
  (cd "$work" && { mvn -B -q -o "$goal" "$@" >log 2>&1 || mvn -B -q "$goal" "$@" >log 2>&1; }) || {
    grep -m 3 ERROR "$work/log" >&2 || tail -n 5 "$work/log" >&2
    return 1
  }
}

# copy_dependencies FOLDER DEPENDENCIES OPTION...
copy_dependencies() {
  cat >"$work/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>onceover</groupId>
  <artifactId>jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>$2</dependencies>
</project>
POM
  output=$1
  shift 2
  maven copy-dependencies -DoutputDirectory="$output" "$@"
}

# publish FOLDER: gives $work/made that name, unless another run finished first.
publish() {
  chmod 755 "$work/made"
  # mv -T is not in POSIX: a plain mv onto an existing folder would nest it, hence the removal after.
  [ -d "$1" ] || mv "$work/made" "$1" 2>/dev/null || true
  rm -rf "$1/made"
  [ -d "$1" ] || fail "The folder $1 could not be made: check its permissions and the space on the disk."
}
