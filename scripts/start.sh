#!/bin/sh
# start.sh SETUP_OPTION PROGRAM [ARGUMENT...]: sets up what one of this clone's TypeScript programs needs, and runs it.
set -eu
cd -- "$(dirname -- "$0")/.."
sh scripts/setup.sh "$1"
shift
# Keeps what Node makes of the TypeScript files, which halves the start.
export NODE_COMPILE_CACHE="${NODE_COMPILE_CACHE-$PWD/.tools/compile-cache}"
exec node "$@"
