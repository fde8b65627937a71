#!/usr/bin/env bash
# Installs the servers and their clients from Debian's packages into the layer that all images share:
# DIR/layer.tar.gz. Does nothing if DIR has the result of this version of the script.
set -euo pipefail
dir=${1:?usage: base.sh DIR}
! cmp -s "$0" "$dir/base.sh" || exit 0

packages=(
  curl gosu iputils-ping procps socat
  bind9 bind9-dnsutils
  docker-registry skopeo
  etcd-server etcd-client
  influxdb influxdb-client
  mariadb-server
  mosquitto mosquitto-clients
  nginx-light php-fpm php-mysql php-xml wordpress wordpress-theme-twentytwentythree
  postgresql
  rabbitmq-server python3-pika
  redis-server redis-sentinel
)

echo "building the base layer of the images in $dir; this takes a few minutes" >&2
root=$dir/root
mkdir -p "$dir"
rm -rf --one-file-system "$root" "$dir/base.sh"
unshare --mount mmdebstrap --quiet --variant=apt --include="${packages[*]}" --dpkgopt=force-unsafe-io \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  --dpkgopt='path-exclude=/usr/share/man/*/*' bookworm "$root"

# The packages create databases, which the entrypoints must do. PostgreSQL's JIT compiler is large and optional.
find "$root"/var/lib/{mysql,postgresql,rabbitmq} "$root"/var/www/html -mindepth 1 -delete
rm -rf "$root"/usr/lib/*/{libLLVM,libz3}* "$root"/usr/lib/postgresql/*/lib/{bitcode,llvmjit*}
: >"$root/etc/resolv.conf"

tar -C "$root" --numeric-owner --xattrs --xattrs-include=security.capability --exclude='./dev/*' -c . |
  gzip -1 >"$dir/layer.tar.gz"
cp "$root/etc/passwd" "$dir"
rm -rf --one-file-system "$root"
cp "$0" "$dir/base.sh"
