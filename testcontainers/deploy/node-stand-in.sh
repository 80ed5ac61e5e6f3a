#!/bin/sh
# Builds a stand-in for the Dockerfile's base image, for tests only, where that cannot be pulled. Needs root and Debian's debootstrap.
#
#   sh testcontainers/deploy/node-stand-in.sh IMAGE:TAG
#
# It has a minimal Debian 12, and this machine's Node with its headers and npm in /usr/local. Its npm installs the
# librdkafka add-on that the setup has built, as if that had been downloaded, so the image's build does not compile librdkafka.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd -P)
. "$root/scripts/lib.sh"
image=$1
command -v debootstrap >/dev/null 2>&1 || fail "a stand-in for Node's image needs debootstrap: apt-get install debootstrap"

work=$(mktemp -d "$root/.tools/.node-stand-in-XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM
files=$work/files
debootstrap --variant=minbase --include=libatomic1 bookworm "$files" >"$work/log" 2>&1 || { tail -n 20 "$work/log" >&2; fail "debootstrap failed."; }
rm -rf "$files"/var/cache/apt/archives/*.deb "$files"/var/lib/apt/lists/*_* "$files/usr/share/doc" "$files/usr/share/locale"
echo force-unsafe-io >"$files/etc/dpkg/dpkg.cfg.d/stand-in"

# ---- Node and npm. npm trusts the certificates that this machine's npm trusts.
node=$(node -p 'require("node:path").resolve(process.execPath, "../..")')
npm=$(dirname "$(dirname "$(readlink -f "$(command -v npm)")")")
mkdir -p "$files/usr/local/lib/node_modules" "$files/opt/prebuilt"
cp "$node/bin/node" "$files/usr/local/bin/"
cp -R "$node/include/node" "$files/usr/local/include/"
cp -R "$npm" "$files/usr/local/lib/node_modules/npm"
cp "${NODE_EXTRA_CA_CERTS:-/etc/ssl/certs/ca-certificates.crt}" "$files/opt/prebuilt/certificates.pem"
# The variable's name has a hyphen, which bash passes on and dash does not.
cat >"$files/usr/local/bin/npm" <<'END'
#!/bin/sh
exec env NODE_EXTRA_CA_CERTS=/opt/prebuilt/certificates.pem npm_config_script_shell=/bin/bash \
  npm_config_confluent_kafka-javascript_binary_host_mirror=file:///opt/prebuilt \
  node /usr/local/lib/node_modules/npm/bin/npm-cli.js "$@"
END
chmod 755 "$files/usr/local/bin/npm"

# ---- The add-on, packed as node-pre-gyp expects it. The archive cannot reach build/deps, so librdkafka itself goes into /usr/lib.
addon=$root/node_modules/@confluentinc/kafka-javascript
version=v$(node -p "require('$addon/package.json').version")
# shellcheck disable=SC2016 # a template of JavaScript
platform=$(node -p '`node-v${process.versions.modules}-${process.platform}-glibc-${process.arch}`')
mkdir -p "$work/Release" "$files/opt/prebuilt/$version"
cp "$addon"/build/Release/*.node "$work/Release/"
cp "$addon"/build/deps/*.so.1 "$files/usr/lib/"
# This machine's compiler may be newer than Debian's, and the add-on needs its C++ library.
cp "$(ldd "$work"/Release/*.node | awk '$1 == "libstdc++.so.6" { print $3 }')" "$files/usr/local/lib/"
ldconfig -r "$files"
tar -C "$work" -czf "$files/opt/prebuilt/$version/confluent-kafka-javascript-$version-$platform.tar.gz" Release

tar -C "$files" -c . | docker import --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' \
  --change 'LABEL onceover.stand-in="a stand-in built here for tests"' - "$image" >/dev/null
say image "$image, built"
