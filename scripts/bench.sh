#!/bin/sh
# npm run bench [-- NAME] [OPTIONS]: runs a benchmark. Without a name, it runs the comparison with MirrorMaker 2.
start() { exec sh "$(dirname -- "$0")/start.sh" "$@"; }

name=${1:-}
case $name in
  "" | -*) start --everything bench/main.ts "$@" ;;
  interruptions | scale | failover | cutover | liveTopic | readiness | transforms | costs | reconnect | quotas | blocks | olderTarget | sites) shift && start --everything "bench/$name.ts" "$@" ;;
  growth | readers | regions) shift && start --packages-only "bench/$name.ts" "$@" ;;
  micro) shift && start --packages-only bench/micro/main.ts "$@" ;;
  check) shift && start --packages-only bench/micro/check.ts "$@" ;;
esac

cat >&2 <<END
There is no benchmark "$name". bench/README.md describes these:
  interruptions scale failover cutover liveTopic readiness transforms costs reconnect quotas blocks olderTarget sites growth readers regions micro check
END
exit 2
