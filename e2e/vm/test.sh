#!/usr/bin/env bash
# Installs a package on two Debian virtual machines and checks what needs a real kernel and systemd: test.sh <package>.
# m1 is a server that uses Debian's containerd, m2 a worker that uses the built-in one. Each step builds on the last.
set -eu -o pipefail
here=$(dirname "$(realpath "$0")")
package=$(realpath "$1")
released=3c37025c
cache=$(realpath -m "${CACHE:-bin/vm}")
work=$cache/run
. "$here/machines.sh"
. "$here/steps.sh"

# build_released writes the package of the last release, unless it exists.
build_released() {
  [ ! -e "$cache/released.deb" ] || return 0
  echo "building the package of $released"
  local source=$work/source
  mkdir "$source"
  git -C "$here/../.." archive $released | tar -x -C "$source"
  (
    cd "$source"
    CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=$released" ./cmd/drover
    PACKAGE_VERSION=0~r1 SOURCE_DATE_EPOCH=1700000000 COMPRESSION=gzip bash dist/package.sh drover amd64 . >/dev/null
    mv drover_*.deb "$cache/released.deb"
  )
  rm -rf "$source"
}

finish() {
  local status=$? name
  exec >&3 2>&4 # a step has redirected them
  if [ $status != 0 ]; then
    echo failed
    tail -n 25 "$work/steps.log" >&2 || :
    for name in m1 m2; do on $name journalctl --no-pager >"$work/$name.journal" 2>&1 || :; done
    echo "FAIL; the commands' output, the consoles and the journals are in $work" >&2
  fi
  stop_machines
}

# step DESCRIPTION FUNCTION runs a function of steps.sh, and fails the test if one of its commands fails.
step() {
  local start=$SECONDS
  printf '%-84s ' "$1"
  echo "=== $1" >>"$work/steps.log"
  "${@:2}" >>"$work/steps.log" 2>&1
  echo "ok $((SECONDS - start))s"
}

if [ "$(id -u)" != 0 ]; then
  echo "test.sh needs root for its network namespace" >&2
  exit 1
fi
rm -rf "$work"
mkdir -p "$work"
build_image
build_released
bash "$here/image.sh" amd64 "$work/probe.tar"
cp "$package" "$work/current.deb"
exec 3>&1 4>&2
trap 'exit 130' INT TERM
trap finish EXIT

step "two Debian $suite machines boot" boot
step "a cluster of $released runs a job" install_released
step "the upgrade keeps its container running" upgrade
step "the agent logs to the journal, without the invitation" journal
step "pod traffic is encrypted" encrypted
step "it is still encrypted after systemctl stop, start and restart; the container survives" restart_agents
step "it is still encrypted after a restart of systemd-networkd and with its link deleted" restart_networkd
step "cgroup v2 enforces a memory limit" limits
step "containers are confined by AppArmor" apparmor
step "a reboot lets a task save for 8 s, and no request to its service fails" reboot_worker
step "a reboot with a stopped agent and Debian's containerd also lets a task save" reboot_server
step "node remove and uninstall leave nothing on m2" uninstall_worker
step "a new installation joins behind ufw, with the commands that it prints" join_behind_firewall
step "uninstall leaves nothing on m1" uninstall_server
echo "PASS in $((SECONDS / 60)) min $((SECONDS % 60)) s"
