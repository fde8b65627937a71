#!/usr/bin/env bash
# Runs a Docker engine on a machine of the testbed, which has its own network, mounts and /run.
set -euo pipefail
dir=${1:?usage: dockerd.sh DIR CGROUP [FLAG...]} cgroup=${2:?}

# The engine would change kernel settings that the machine shares with the host, and write a key to /etc/docker.
for settings in /proc/sys/{fs,kernel,vm}; do mount --rbind -o ro "$settings" "$settings"; done
mkdir /run/etc /run/etc.work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc.work overlay /etc
mkdir -p /etc/docker
echo '{}' >/etc/docker/daemon.json

cat >"$dir/containerd.toml" <<END
version = 2
root = "$dir/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
containerd --config "$dir/containerd.toml" &

# SIGTERM restarts the engine, as an upgrade of its package does.
while true; do
  dockerd --host "unix://$dir/docker.sock" --data-root "$dir/data" --containerd /run/containerd/containerd.sock \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$cgroup" "${@:3}"
done
