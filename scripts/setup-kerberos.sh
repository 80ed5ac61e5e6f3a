#!/bin/sh
# Installs what test/integration/security/javaLogins.release.test.ts needs for Kerberos: MIT's KDC and tools, the Cyrus SASL plug-in for
# librdkafka, and the add-on of the `kerberos` package. Skips whatever is already there. Run it after scripts/setup.sh.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
cd "$root"
. scripts/lib.sh
log="$root/.tools/setup-kerberos.log"

install_packages() {
  command -v dpkg-query >/dev/null 2>&1 || return 0
  missing=
  for name in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null)" = installed ] || missing="$missing $name"
  done
  [ -n "$missing" ] || return 0
  say Kerberos "installing$missing with apt-get"
  install="env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y --no-install-recommends$missing"
  # shellcheck disable=SC2086 # a command with its arguments
  { as_root $install || { as_root apt-get update && as_root $install; }; } >"$log" 2>&1 </dev/null ||
    fail "Debian packages are missing for the Kerberos tests (see $log): run \"apt-get install$missing\" as root."
}

addon_loads() { node -e 'require("kerberos")' >"$log" 2>&1; }

install_packages krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit
addon_loads && exit 0
install_packages g++ make python3 libkrb5-dev
say Kerberos "building the add-on"
headers=$(node -p 'require("node:path").resolve(process.execPath, "../..")')
[ ! -e "$headers/include/node/node.h" ] || export npm_config_nodedir="$headers"
# "npm run" provides node-gyp, and runs the script even if allowScripts does not list the package.
(cd node_modules/kerberos && npm_config_build_from_source=true npm run install) >"$log" 2>&1 </dev/null && addon_loads ||
  fail "the kerberos add-on could not be built (see $log): it needs a C++ compiler, make, python3 and MIT Kerberos' headers."
