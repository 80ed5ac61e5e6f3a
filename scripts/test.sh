#!/bin/sh
# npm test [-- SUITE] [ARGUMENTS]: sets up what the suite needs, and runs it. Without a suite, it runs the quick one.
set -eu
cd -- "$(dirname -- "$0")/.."

start() { exec sh scripts/start.sh "$@"; }

# vitest takes any part of a file's path as a filter.
selects_files() {
  find test -name '*.test.ts' | grep -qiF -- "$1"
}

case $* in
  all | "all --continue") shift && start --everything scripts/testAll.ts "$@" ;;
esac
suite=${1:-}
case $suite in
  unit) start --packages-only scripts/test.ts "$@" ;;
  quick) start --for-quick-tests scripts/test.ts "$@" ;;
  long | slice | release | all | containers | versions | engines | clients | page) start --everything scripts/test.ts "$@" ;;
  standby) shift && start --everything scripts/testStandby.ts "$@" ;;
  deploy) shift && start --everything scripts/testDeploy.ts "$@" ;;
  compare-mm2) shift && start --everything test/compare/compareMm2.ts "$@" ;;
esac
# A file that is named runs, whichever suite it belongs to.
case "$* " in
  *".long.test.ts "* | *".release.test.ts "* | *".fresh.test.ts "*) start --everything scripts/test.ts all "$@" ;;
esac
case $suite in
  "" | -* | */* | *.*) start --for-quick-tests scripts/test.ts quick "$@" ;;
esac
if selects_files "$suite"; then start --for-quick-tests scripts/test.ts quick "$@"; fi

cat >&2 <<END
"$suite" is neither a suite nor part of a test file's name. test/README.md describes these suites:
  all unit quick long slice release containers versions engines clients standby page deploy compare-mm2
END
exit 2
