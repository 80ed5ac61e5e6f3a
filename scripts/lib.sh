# shellcheck shell=sh
# What the shell scripts share. They set $root and source this file, which changes nothing by itself.

java=${JAVA_HOME:+$JAVA_HOME/bin/}java

say() { printf '%-10s %s\n' "$1" "$2"; }

fail() {
  printf 'setup: %s\n' "$1" >&2
  exit 1
}

require_node() {
  version=$(node --version 2>/dev/null) || fail "node is not on the PATH; install Node.js 26 or newer."
  case $version in v?.* | v1?.* | v2[0-5].*) fail "Node.js $version is too old; install Node.js 26 or newer." ;; esac
}

# java_major: the major version of the Java that is found, or nothing. "1.8.0" is 8.
java_major() {
  "$java" -version 2>&1 | sed -n 's/.*version "\(1\.\)\{0,1\}\([0-9]*\).*/\2/p' | head -n 1
}

# pinned NAME: a version from scripts/versions.json.
pinned() { sed -n 's/.*"'"$1"'": *"\([^"]*\)".*/\1/p' "${root:?}/scripts/versions.json"; }

# limited SECONDS COMMAND...: the command's status, or 124 when it took too long and was killed.
limited() {
  limit=$1
  shift
  "$@" &
  limited_pid=$!
  waited=0
  while kill -0 "$limited_pid" 2>/dev/null; do
    if [ "$waited" -ge "$limit" ]; then
      kill -9 "$limited_pid" 2>/dev/null
      wait "$limited_pid" 2>/dev/null
      return 124
    fi
    sleep 1
    waited=$((waited + 1))
  done
  wait "$limited_pid"
}

# as_root COMMAND...: runs it with permission to install packages, or fails when there are none.
as_root() {
  if [ "$(id -u)" -eq 0 ]; then
    "$@"
  elif command -v sudo >/dev/null 2>&1 && sudo -n true 2>/dev/null; then
    sudo -n "$@"
  else
    return 1
  fi
}

apt_get() { as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -y --no-install-recommends "$@"; }

# install_packages PACKAGE...: installs those that are missing, on Debian and its children. Elsewhere it does nothing.
install_packages() {
  command -v dpkg-query >/dev/null 2>&1 || return 0
  missing=
  for package; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing="$missing $package"
  done
  [ -n "$missing" ] || return 0
  say Debian "installing$missing with apt-get" >&2
  # shellcheck disable=SC2086 # a list of names
  output=$({ apt_get install $missing || { apt_get update && apt_get install $missing; }; } 2>&1 </dev/null) && return
  [ -z "$output" ] || printf '%s\n' "$output" | tail -n 5 >&2
  fail "Debian packages are missing and could not be installed: run \"apt-get install$missing\" as root, and run this again."
}

# Lets node-gyp compile with this Node's own headers, if it has them. Otherwise node-gyp downloads them.
use_node_headers() {
  prefix=$(node -p 'require("node:path").resolve(process.execPath, "../..")')
  [ ! -e "$prefix/include/node/node.h" ] || export npm_config_nodedir="$prefix"
}
