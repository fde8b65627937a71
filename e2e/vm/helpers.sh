# Functions for the steps of all sections. Steps run under `set -e`, which ignores commands that are negated or followed by &&.

released=6b5ec361a

fail() {
  echo "$*" >&2
  return 1
}

# want WHAT GOT WANTED compares two strings.
want() { [ "$2" = "$3" ] || fail "$1: got '$2', want '$3'"; }

# eventually COMMAND... repeats a command until it succeeds, for up to five minutes.
eventually() {
  local deadline=$((SECONDS + 300))
  until "$@"; do
    [ $SECONDS -lt $deadline ] || fail "still failing after five minutes: $*" || return # $(...) turns off set -e
    sleep 2
  done
}

# both COMMAND... runs a command for each machine at the same time, with the machine's name as the last argument.
both() {
  "$@" m1 &
  local first=$!
  "$@" m2
  wait $first
}

healthy() { on m1 drover health; }
nodes_ready() { [ "$(on m1 drover node status | grep -c ' ready')" = "$1" ]; }
probe_pids() { on "$1" pgrep -x probe; }
install_package() { on "$2" dpkg --install "$1"; }

# request SERVICE PATH prints a command that sends a request from a node to the address of a service.
request() { echo "curl -fsS -m 20 http://$(service_address "$1"):8080/$2"; }

service_address() {
  on m1 "drover service resolve $1" | grep -oE '10\.[0-9]+\.[0-9]+\.[0-9]+' | head -n 1
}

# inventory lists what a program can leave on a machine.
inventory() {
  on "$1" 'ip -o link | cut -d: -f2; ip -o -4 address | awk "{print \$2, \$4}"; ip route show table all | grep -v ::
    ip rule; ip netns; nft list tables | grep drover; iptables-save | grep -i drover; grep -i drover /proc/mounts
    losetup --list
    ps --ppid 2 -N -o args | grep -E "^[^ ]*(drover|containerd-shim|bin/probe)"
    grep drover /sys/kernel/security/apparmor/profiles; systemctl list-units --all --plain --no-legend "*drover*"
    find /etc /usr /var /run /dev/shm /sys/fs/cgroup /root /tmp -iname "*drover*" -prune 2>/dev/null
    find /run/containerd/s -type s 2>/dev/null; sysctl net.ipv4.ip_forward'
}

# build_released writes the package of the last release, unless it exists.
build_released() {
  [ ! -e "$cache/$released.deb" ] || return 0
  echo "building the package of $released"
  local source=$work/source
  mkdir "$source"
  git -C "$here/../.." archive $released | tar -x -C "$source"
  VERSION=$(<"$source/dist/VERSION")+0.g$released PLATFORMS=linux/amd64 FORMATS=deb \
    bash "$source/dist/release.sh" "$source/release" >/dev/null
  mv "$source"/release/*.deb "$cache/$released.deb"
  rm -rf "$source"
}
