#!/bin/busybox sh
# The init process of the machine in arm64.sh.
export PATH=/busybox:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root

if [ ! -d /busybox ]; then
  # runc needs pivot_root, which does not work on the initramfs itself.
  /bin/busybox mkdir /busybox /new
  /bin/busybox --install -s /busybox
  mount -t tmpfs -o size=2G,mode=755 root /new
  for name in /*; do [ "$name" = /new ] || cp -a "$name" /new; done
  exec switch_root /new /init
fi

mkdir -p /proc /sys /dev /run /tmp /root /var/lib
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir /dev/shm
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared /
echo /busybox/modprobe >/proc/sys/kernel/modprobe
hostname arm
modprobe dummy
ip link set lo up
ip link add eth0 type dummy
ip address add 192.168.79.11/24 dev eth0
ip link set eth0 up
ip route add default via 192.168.79.1

retry() {
  for _ in $(seq 120); do
    "$@" && return
    sleep 2
  done
  return 1
}
node_ready() { drover node status 2>/dev/null | grep -q ' ready'; }
run_job() (
  set -o pipefail # the pipe turns progress bars off
  { drover image import /probe.tar && drover job run /web.nomad.hcl; } 2>&1 | cat
)
service_responds() {
  address=$(nslookup -type=a web.default.drover.internal 169.254.53.53 | sed -n 's/^Address: //p')
  wget -qO- "http://$address:8080/from-arm64" | grep 'path /from-arm64'
}

uname -mr
drover version
drover up >/dev/null 2>/tmp/agent.log &
if retry node_ready && run_job && retry service_responds && drover agent shutdown; then
  echo 'PASS: the arm64 binary ran a job'
else
  tail -n 40 /tmp/agent.log
  echo FAIL
fi
poweroff -f
