#!/bin/sh
# npm's `prepare` step: builds dist/ for `npm pack` and for an install from a git URL.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
cd "$root"
# npm also runs this step after it installs a clone's own packages. A clone runs its sources and needs no dist/.
case ${npm_command:-} in
  pack | publish | run | run-script) ;;
  *) [ "$(cd "${npm_config_local_prefix:-/}" && pwd -P)" != "$root" ] || exit 0 ;;
esac
. scripts/lib.sh
require_node
if [ ! -x node_modules/.bin/tsc ]; then
  # The options of the outer command must not reach the npm commands of the setup.
  unset npm_config_global npm_config_location npm_config_prefix npm_config_omit npm_config_dry_run NODE_ENV
  sh scripts/setup.sh --packages-only >&2
fi
exec node scripts/build.ts >&2
