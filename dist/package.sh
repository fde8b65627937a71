#!/usr/bin/env bash
# Builds a Debian package. The output is reproducible for a given commit and binary.
#
# Usage: dist/package.sh BINARY ARCHITECTURE DIRECTORY
#
# DROVER is the executable that generates the manual pages and shell completions. It must run on this machine, and
# defaults to BINARY.
set -eu -o pipefail
binary=$(realpath "$1") arch=$2 out=$(realpath "$3")
drover=$(realpath "${DROVER:-$1}")
cd "$(dirname "$0")"
umask 022

# Tag v1.2 becomes 1.2, and later commits become 1.2+5.gabcdef. Without a tag, the version uses the commit count.
version() {
  local v
  v=$(git describe --tags --dirty=+dirty 2>/dev/null) || v="0~r$(git rev-list --count HEAD).g$(git describe --always --dirty=+dirty)"
  sed 's/^v//; s/-\([0-9]*\)-g/+\1.g/; s/-/~/g' <<<"$v"
}
if [ -e ../.git ] && command -v git >/dev/null; then
  version=${PACKAGE_VERSION:-$(version)}
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
else
  # The files of a source archive have the time of its commit.
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(stat -c %Y package.sh)}
  version=${PACKAGE_VERSION:-0~r0.$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S)}
fi
export SOURCE_DATE_EPOCH

root=$(mktemp -d)
chmod 755 "$root"
trap 'rm -rf "$root"' EXIT
share=$root/usr/share
install -D "$binary" "$root/usr/bin/drover"
install -D -m 644 -t "$root/usr/lib/systemd/system" drover.service drover-shutdown.service
install -D -m 644 drover.hcl "$root/etc/drover.d/drover.hcl"
install -D -m 644 -t "$share/doc/drover/examples" examples/*.hcl
install -D -m 644 -t "$share/drover/prometheus" prometheus/drover.rules.yml
install -D -m 644 -t "$share/drover/grafana" grafana/drover.json
install -D -m 644 ../LICENSE "$share/doc/drover/copyright"
mkdir -p "$share"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
"$drover" completion bash >"$share/bash-completion/completions/drover"
"$drover" completion zsh >"$share/zsh/vendor-completions/_drover"
"$drover" completion fish >"$share/fish/vendor_completions.d/drover.fish"
"$drover" docs man "$share/man/man1" >/dev/null
gzip -9n "$share"/man/man1/*.1

mkdir "$root/DEBIAN"
install -t "$root/DEBIAN" debian/{postinst,prerm,postrm}
echo /etc/drover.d/drover.hcl >"$root/DEBIAN/conffiles"
(cd "$root" && find etc usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
size=$(du -sk --apparent-size --exclude=DEBIAN "$root" | cut -f1)
sed "s/@VERSION@/$version/; s/@ARCH@/$arch/; s/@SIZE@/$size/" debian/control >"$root/DEBIAN/control"
dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" -z3 --build "$root" "$out/drover_${version}_$arch.deb" >/dev/null
echo "$out/drover_${version}_$arch.deb"
