#!/usr/bin/env bash
# Unpacks Debian's Docker engine and client into PREFIX/bin. Installing the package would enable a system service, which
# changes the host's firewall.
set -euo pipefail
prefix=${1:?usage: install-docker.sh PREFIX}
[ ! -x "$prefix/bin/dockerd" ] || exit 0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

apt-get update -qq >/dev/null
packages=(docker.io tini)
! apt-cache show docker-cli 2>/dev/null | grep ^Filename >/dev/null || packages+=(docker-cli) # since Debian 13
chown _apt .
apt-get download -qq "${packages[@]}"
for package in *.deb; do dpkg -x "$package" files; done

install -D files/usr/bin/tini-static "$prefix/bin/docker-init"
install files/usr/*bin/{docker,docker-proxy,dockerd} "$prefix/bin"
