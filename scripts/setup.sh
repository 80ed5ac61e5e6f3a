#!/bin/sh
# Brings everything that the program, its tests and its demo need into this folder (.tools, node_modules). Wants a
# shell, Node.js 26 with npm, JDK 25 and Maven 3.10. Each step is skipped when done; what is done needs no network. Safe to
# run twice at once, as root or not. Installs system packages only for building the native add-on, and says so.
# --without-kafka: leaves out Kafka's brokers, and with them Java and Maven.
# --for-demo, --for-quick-tests: leave out the add-on and the older Kafka, so the setup compiles nothing and installs no system package.
# --for-embedded-demo: the same without Kafka.
# --packages-only: only the npm packages.
# --everything is the default.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd -P)
cd "$root"
. scripts/lib.sh
tools="$root/.tools"
log="$tools/setup.log"
mkdir -p "$tools" 2>/dev/null || true
[ -w "$tools" ] || fail "$root cannot be written to: make it yours (chown) or clone it elsewhere."

lock() {
  if command -v flock >/dev/null 2>&1; then
    exec 9>"$tools/setup.lock"
    flock -n 9 || say setup "waits for another one that runs here"
    flock -w 1800 9 || fail "another setup has been running here for 30 minutes: end it and run npm run setup again."
    return
  fi
  # No flock (macOS): a folder is made by one only.
  tries=0
  until mkdir "$tools/setup.lock.d" 2>/dev/null; do
    tries=$((tries + 1))
    [ "$tries" -lt 1800 ] || fail "another setup seems to run: when none does, remove $tools/setup.lock.d and run npm run setup again."
    sleep 1
  done
  trap 'rmdir "$tools/setup.lock.d" 2>/dev/null || :' EXIT
  trap 'exit 130' INT TERM
}

# ---------------------------------------------------------------- packages

packages() {
  # Hash of the lock file, Node's ABI, and where we are: a folder that was copied from another machine is set up again.
  wanted=$(node -e '
    const { createHash } = require("node:crypto")
    const hash = createHash("sha256").update(require("node:fs").readFileSync("package-lock.json")).digest("hex")
    const { arch, platform, versions } = process
    console.log(hash, versions.modules, platform, arch)')
  if [ -d node_modules ] && [ "$(cat "$tools/packages" 2>/dev/null)" = "$wanted" ]; then
    say packages "in place"
    return
  fi
  rm -f "$tools/packages"
  npm ci --ignore-scripts --no-audit --no-fund >"$log" 2>&1 </dev/null || {
    grep -m 3 'npm error' "$log" >&2 || true
    fail "npm ci failed (see $log): check the network or the registry in npm's settings and run npm run setup again."
  }
  [ ! -d "$tools/addon" ] || addon_restore || true
  printf '%s\n' "$wanted" >"$tools/packages"
  say packages "installed by npm ci"
}

# ---------------------------------------------------------------- native add-on

addon=node_modules/@confluentinc/kafka-javascript
addon_loads() { node -e 'require("@confluentinc/kafka-javascript")' >"$log" 2>&1; }

# What was built is kept outside node_modules: npm ci wipes it each time the lock file changes.
addon_cache() {
  echo "$tools/addon/$(node -p "[require('./$addon/package.json').version, process.versions.modules, process.platform, process.arch].join('-')")"
}

addon_restore() {
  cache=$(addon_cache)
  [ -d "$cache" ] || return 1
  mkdir -p "$addon/build"
  cp -R "$cache/." "$addon/build/"
  addon_loads || { rm -rf "$cache" "$addon/build"; return 1; }
}

addon_keep() {
  cache=$(addon_cache)
  part="$tools/addon/.part-$$"
  rm -rf "$part" "$cache"
  mkdir -p "$part/Release"
  cp "$addon"/build/Release/*.node "$part/Release/"
  if [ -d "$addon/build/deps" ]; then
    mkdir -p "$part/deps"
    cp -P "$addon"/build/deps/*.so* "$addon"/build/deps/*.dylib "$part/deps/" 2>/dev/null || true
  fi
  mv "$part" "$cache"
}

addon_prebuilt() {
  (cd "$addon" && limited 60 node "$root/node_modules/@mapbox/node-pre-gyp/bin/node-pre-gyp" install) >"$log" 2>&1 </dev/null &&
    addon_loads
}

libraries="g++ make python3 libssl-dev zlib1g-dev libzstd-dev libcurl4-openssl-dev liblz4-dev libsasl2-dev"

addon_build() {
  # shellcheck disable=SC2086 # a list of names
  install_packages $libraries
  use_node_headers
  say "add-on" "building librdkafka's Node add-on: a minute or two, on a busy machine ten; $log shows how far it is"
  rm -rf "$addon/build"
  CKJS_LINKING=dynamic npm rebuild --foreground-scripts @confluentinc/kafka-javascript >"$log" 2>&1 </dev/null && addon_loads && return
  cp "$log" "$tools/addon.log"
  fail "the Kafka add-on could not be built (see $tools/addon.log): it needs a C++ compiler, make, python3 and the development files of OpenSSL, zlib, zstd, curl, lz4 and SASL (Debian: $libraries)."
}

native_addon() {
  if addon_loads || addon_restore; then
    say "add-on" "in place"
  elif addon_prebuilt; then
    addon_keep
    say "add-on" "prebuilt, downloaded"
  else
    addon_build
    addon_keep
    say "add-on" "built"
  fi
}

# ---------------------------------------------------------------- the program

# Only a matter of speed, so no failure of the setup: without it the sources run.
program() {
  if state=$(node scripts/bundle.ts 2>"$log"); then say program "$state"; else say program "starts slower than it could (see $log)"; fi
}

# ---------------------------------------------------------------- Java and Kafka

require_java() {
  major=$(java_major 2>/dev/null || true)
  [ -n "$major" ] || fail "Java is missing: install JDK 25 or newer, and run npm run setup again."
  [ "$major" -ge 25 ] || fail "Java $major is too old: install JDK 25 or newer, or point JAVA_HOME at one, and run npm run setup again."
}

# kafka_jars NAME: the jars of a version in scripts/versions.json.
kafka_jars() {
  version=$(pinned "$1")
  before=in\ place
  [ -d "$tools/kafka/$version/libs" ] || before="fetched through Maven"
  scripts/jars.sh kafka "$version" >/dev/null || exit 1
  say "Kafka" "$version, $before"
}

kafka() {
  require_java
  kafka_jars kafka
  kafka_jars kafkaOld
  # Only a matter of speed, so no failure of the setup.
  [ -e "$tools/kafka/$(pinned kafka)/broker.jsa" ] || node scripts/kafka-archive.ts >"$log" 2>&1 || say "Kafka" "brokers will start slower than they could (see $log)"
}

require_node
command -v npm >/dev/null 2>&1 || fail "npm is missing: install Node.js with npm, and run npm run setup again."
lock
case ${1:-} in
  --packages-only)
    packages
    ;;
  --for-demo | --for-quick-tests)
    require_java
    # Maven and npm download at the same time.
    kafka_jars kafka &
    jars=$!
    (packages && program) || { wait "$jars"; exit 1; }
    wait "$jars"
    ;;
  --for-embedded-demo)
    packages
    program
    ;;
  --without-kafka)
    packages
    # Only the tests and classic consumer groups need the add-on.
    (native_addon) || say "add-on" "missing: flows that join a classic consumer group will not start"
    program
    ;;
  *)
    packages
    native_addon
    program
    kafka
    ;;
esac
