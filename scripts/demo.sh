#!/bin/sh
# npm run demo [-- OPTIONS]: sets up only what the demo needs, and runs it. The embedded clusters need no Java.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
case " $* " in
  *" --kafka=embedded "* | *" --kafka embedded "*) purpose=--for-embedded-demo ;;
  *) purpose=--for-demo ;;
esac
sh "$root/scripts/setup.sh" $purpose
cd "$root"
exec sh scripts/with-node.sh node scripts/demo.ts "$@"
