#!/bin/sh
# npm run demo [-- OPTIONS]: sets up only what the demo needs, and runs it. The embedded clusters need no Java.
case " $* " in
  *" --kafka=embedded "* | *" --kafka embedded "*) purpose=--for-embedded-demo ;;
  *) purpose=--for-demo ;;
esac
exec sh "$(dirname -- "$0")/start.sh" "$purpose" scripts/demo.ts "$@"
