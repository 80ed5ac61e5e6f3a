#!/bin/sh
# npm test [-- SUITE] [ARGUMENTS]: sets up what the suite needs, and runs it. Without a suite, it runs the quick one.
set -eu
cd -- "$(dirname -- "$0")/.."

# start SETUP_OPTION SCRIPT [ARGUMENTS]
start() {
  sh scripts/setup.sh "$1"
  shift
  exec sh scripts/with-node.sh node "$@"
}

# vitest takes any part of a file's path as a filter.
selects_files() {
  find test -name '*.test.ts' | grep -qiF -- "$1"
}

suite=${1:-}
case $suite in
  unit) start --for-unit-tests scripts/test.ts "$@" ;;
  quick) start --for-quick-tests scripts/test.ts "$@" ;;
  long | slice | release | full | containers | versions | engines) start "" scripts/test.ts "$@" ;;
  clients) shift && start "" scripts/testClients.ts "$@" ;;
  standby) shift && start "" scripts/testStandby.ts "$@" ;;
  page) shift && start "" scripts/testPage.ts "$@" ;;
  deploy) shift && start "" scripts/testDeploy.ts "$@" ;;
  compare-mm2) shift && start "" test/compare/compareMm2.ts "$@" ;;
  "" | -* | */* | *.*) start --for-quick-tests scripts/test.ts quick "$@" ;;
esac
if selects_files "$suite"; then start --for-quick-tests scripts/test.ts quick "$@"; fi

cat >&2 <<END
"$suite" is neither a suite nor part of a test file's name. test/README.md describes these suites:
  unit quick long slice release full containers versions engines clients standby page deploy compare-mm2
END
exit 2
