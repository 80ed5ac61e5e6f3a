#!/bin/sh
# Installs what test/integration/security/javaLogins.release.test.ts needs for Kerberos: MIT's KDC and tools, the Cyrus SASL plug-in for
# librdkafka, and the add-on of the `kerberos` package. Skips whatever is already there. Run it after scripts/setup.sh.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
cd "$root"
. scripts/lib.sh
log="$root/.tools/setup-kerberos.log"

addon_loads() { node -e 'require("kerberos")' >"$log" 2>&1; }

install_packages krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit
addon_loads && exit 0
install_packages g++ make python3 libkrb5-dev
say Kerberos "building the add-on"
use_node_headers
# "npm run" provides node-gyp, and runs the script even if allowScripts does not list the package.
(cd node_modules/kerberos && npm_config_build_from_source=true npm run install) >"$log" 2>&1 </dev/null && addon_loads && exit 0
fail "the kerberos add-on could not be built (see $log): it needs a C++ compiler, make, python3 and MIT Kerberos' headers."
