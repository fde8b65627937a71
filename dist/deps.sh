#!/usr/bin/env bash
# Installs missing Debian packages. runc, xfsprogs, e2fsprogs and restic are always needed.
# WITH_TESTS=1 adds the test dependencies, such as containerd 1.6 (tested in addition to the embedded one), WITH_UI=1 a
# browser and Node, WITH_NGINX=1 nginx for bench-ingress and test-peers, WITH_HAPROXY=1 HAProxy for test-peers,
# WITH_POSTGRES=1 PostgreSQL for the demo, the drills and bench-storage, and WITH_VM=1 the tools for virtual machines.
# Installs nothing unless it runs as root.
set -eu
missing=()
command -v runc >/dev/null || missing+=(runc)
command -v mkfs.xfs >/dev/null || missing+=(xfsprogs) # for storage pools
command -v mkfs.ext4 >/dev/null || missing+=(e2fsprogs)
command -v restic >/dev/null || missing+=(restic) # for off-site backups
if [ "${WITH_TESTS:-}" = 1 ]; then
  command -v containerd >/dev/null || missing+=(containerd)
  command -v curl >/dev/null || missing+=(curl) # used by the manual's examples
  for tool in git jq openssl rpm zip unzip; do command -v $tool >/dev/null || missing+=($tool); done
  command -v ssh >/dev/null || missing+=(openssh-client) # for stacks that follow Git
  command -v pgrep >/dev/null || missing+=(procps)
  for shell in zsh fish; do command -v $shell >/dev/null || missing+=($shell); done # for completion tests
  [ -e /usr/share/bash-completion/bash_completion ] || missing+=(bash-completion)
  # The tests list, save and flush the pod network's rules with the standard tools.
  command -v nft >/dev/null || missing+=(nftables)
  command -v ip >/dev/null || missing+=(iproute2)
  command -v iptables >/dev/null || missing+=(iptables)
  command -v wireguard-go >/dev/null || missing+=(wireguard-go) # for upgrade drills if the kernel lacks WireGuard
  command -v pebble >/dev/null || missing+=(pebble) # Let's Encrypt's ACME server for tests
  command -v musl-gcc >/dev/null || missing+=(musl-tools) # tests DNS lookups with Alpine's resolver
  command -v busybox >/dev/null || missing+=(busybox-static) # for the images of the Kubernetes tests
  command -v redis-server >/dev/null || missing+=(redis-server)
  command -v sqlite3 >/dev/null || missing+=(sqlite3)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev) # the race detector needs cgo
fi
if [ "${WITH_UI:-}" = 1 ]; then
  command -v chromium-headless-shell chromium >/dev/null || missing+=(chromium-headless-shell)
  command -v pebble >/dev/null || missing+=(pebble)
  command -v git >/dev/null || missing+=(git)
  command -v busybox >/dev/null || missing+=(busybox-static) # the shell of the test's image
  command -v node >/dev/null || missing+=(nodejs)
  command -v npm >/dev/null || missing+=(npm)
fi
if [ "${WITH_NGINX:-}" = 1 ]; then
  command -v nginx >/dev/null || missing+=(nginx-light) # the benchmark's baseline
fi
if [ "${WITH_REGISTRY:-}" = 1 ]; then # for the drills, bench-deploy and test-peers
  command -v docker-registry >/dev/null || missing+=(docker-registry)
fi
if [ "${WITH_SKOPEO:-}" = 1 ]; then # for test-peers
  command -v skopeo >/dev/null || missing+=(skopeo)
fi
if [ "${WITH_APPS:-}" = 1 ] || [ "${WITH_KUBERNETES:-}" = 1 ]; then # for test-apps and bench-node
  for tool in containerd iptables openssl; do command -v $tool >/dev/null || missing+=($tool); done
  command -v busybox >/dev/null || missing+=(busybox-static)
  [ -x /usr/lib/cni/ptp ] || missing+=(containernetworking-plugins)
fi
if [ "${WITH_APPS:-}" = 1 ]; then
  command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || missing+=(debian-archive-keyring)
  compgen -G '/usr/lib/*/libdevmapper.so.1.02.1' >/dev/null || missing+=(libdevmapper1.02.1) # dockerd links to it
fi
if [ "${WITH_BUILDAH:-}" = 1 ]; then # for test-manual
  command -v buildah >/dev/null || missing+=(buildah)
fi
if [ "${WITH_DJANGO:-}" = 1 ]; then # for test-manual
  command -v gunicorn >/dev/null || missing+=(gunicorn)
  for module in django psycopg2; do [ -d /usr/lib/python3/dist-packages/$module ] || missing+=(python3-$module); done
fi
if [ "${WITH_HAPROXY:-}" = 1 ]; then
  command -v haproxy >/dev/null || missing+=(haproxy)
fi
if [ "${WITH_POSTGRES:-}" = 1 ]; then
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
fi
if [ "${WITH_WINE:-}" = 1 ]; then # for test-windows
  command -v wine >/dev/null || missing+=(wine wine64)
  command -v x86_64-w64-mingw32-ld >/dev/null || missing+=(binutils-mingw-w64-x86-64)
fi
if [ "${WITH_VM:-}" = 1 ]; then
  for tool in mmdebstrap:mmdebstrap qemu-system-x86_64:qemu-system-x86 qemu-system-aarch64:qemu-system-arm \
    qemu-img:qemu-utils mkfs.ext4:e2fsprogs ip:iproute2 ssh:openssh-client cpio:cpio depmod:kmod nft:nftables \
    conntrack:conntrack; do
    command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
  done
fi
[ ${#missing[@]} -gt 0 ] || exit 0
if [ "$(id -u)" != 0 ]; then
  echo "not running as root, so these packages were not installed: ${missing[*]} (run: sudo apt-get install ${missing[*]})"
  exit 0
fi
if ! command -v apt-get >/dev/null; then
  echo "please install: ${missing[*]}" >&2
  exit 1
fi
echo "installing ${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq >/dev/null
# The tests and the benchmarks start their own daemons, so prevent apt from starting the system services.
temporary=()
trap 'rm -f "${temporary[@]}"' EXIT
if [ ! -e /usr/sbin/policy-rc.d ]; then
  temporary+=(/usr/sbin/policy-rc.d)
  printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
  chmod +x /usr/sbin/policy-rc.d
fi
# PostgreSQL's package would also create a database that starts at every boot.
if [[ " ${missing[*]} " = *" postgresql "* ]]; then
  temporary+=(/etc/postgresql-common/createcluster.d/drover-deps.conf)
  mkdir -p /etc/postgresql-common/createcluster.d
  echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/drover-deps.conf
fi
apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
