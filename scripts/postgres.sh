#!/bin/sh
# Prints the folder of PostgreSQL's server programs, for the test that writes a masked copy to a database. If there is
# none, it installs Debian's package.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
. "$root/scripts/lib.sh"

print_folder() {
  for folder in /usr/lib/postgresql/*/bin "$(pg_config --bindir 2>/dev/null || true)"; do
    [ -x "$folder/initdb" ] && [ -x "$folder/psql" ] && echo "$folder" && return 0
  done
  return 1
}

print_folder && exit 0
install_packages postgresql
print_folder || fail "PostgreSQL is missing: install it, with pg_config on the PATH."
