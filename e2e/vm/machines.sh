# Debian virtual machines under qemu, for the scripts in this directory. They are on a bridge in a separate network
# namespace with no outside route. KVM is used if the host has it; emulation is about ten times slower.
#
# The caller sets $work, a directory for disks and logs, and $cache, where the image is kept between runs.

suite=${SUITE:-bookworm}
base=$cache/$suite
netns=drover-vm-$$

address() { echo "192.168.79.$((10 + ${1#m}))"; }

# build_image creates the disk that all machines start from, unless it exists. containerd is installed but disabled.
build_image() {
  [ ! -e "$base/disk" ] || return 0
  local root=$base/root name
  echo "building a Debian $suite image in $base"
  rm -rf --one-file-system "$base"
  mkdir -p "$base"
  unshare --mount mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io --include="linux-image-cloud-amd64
    systemd-sysv systemd-resolved udev dbus kmod procps apparmor iproute2 nftables ufw wireguard-tools tcpdump
    openssh-server ca-certificates curl jq runc containerd" "$suite" "$root"
  ssh-keygen -q -t ed25519 -N '' -C '' -f "$base/key"
  install -D -m 600 "$base/key.pub" "$root/root/.ssh/authorized_keys"
  for name in m1 m2; do
    printf '[Match]\nHost=%s\nName=en*\n\n[Network]\nAddress=%s/24\nGateway=192.168.79.1\n' \
      $name "$(address $name)" >"$root/etc/systemd/network/$name.network"
  done
  chroot "$root" systemctl --quiet enable systemd-networkd
  chroot "$root" systemctl --quiet disable containerd
  ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
  echo '/dev/vda / ext4 defaults 0 0' >"$root/etc/fstab"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"
  rm -f "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
  : >"$root/etc/machine-id"
  cp "$root"/boot/vmlinuz-* "$base/kernel"
  cp "$root"/boot/initrd.img-* "$base/initrd"
  mkfs.ext4 -q -d "$root" "$base/disk.tmp" 20G >/dev/null
  rm -rf --one-file-system "$root"
  mv "$base/disk.tmp" "$base/disk"
}

# start_machines NAME... boots new machines and waits until they accept connections.
start_machines() {
  local name cpu=(-accel tcg -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq,+rdrand)
  if [ -w /dev/kvm ] && grep -qwE 'vmx|svm' /proc/cpuinfo; then cpu=(-accel kvm -cpu host); fi
  ip netns add "$netns"
  ip -n "$netns" link add br0 up type bridge
  ip -n "$netns" address add 192.168.79.1/24 dev br0
  for name; do
    qemu-img create -q -f qcow2 -F raw -b "$base/disk" "$work/$name.qcow2"
    ip netns exec "$netns" ip tuntap add "$name" mode tap
    ip -n "$netns" link set "$name" master br0 up
    ip netns exec "$netns" qemu-system-x86_64 "${cpu[@]}" -m 2048 -nodefaults -display none \
      -daemonize -pidfile "$work/$name.pid" -serial "file:$work/$name.console" -device virtio-rng-pci \
      -kernel "$base/kernel" -initrd "$base/initrd" \
      -append "root=/dev/vda rw console=ttyS0 loglevel=4 systemd.hostname=$name" \
      -drive "file=$work/$name.qcow2,if=virtio,cache=unsafe" \
      -netdev "tap,id=net,ifname=$name,script=no,downscript=no" \
      -device "virtio-net-pci,netdev=net,romfile=,mac=02:79:00:00:00:0${name#m}"
  done
  for name; do await_boot "$name" ''; done
}

stop_machines() {
  local pid
  for pid in $(cat "$work"/m?.pid 2>/dev/null); do kill "$pid" || :; done
  for pid in $(ip netns pids "$netns" 2>/dev/null); do kill "$pid" 2>/dev/null || :; done # ssh's shared connections
  ip netns delete "$netns" 2>/dev/null || :
  rm -f "$work"/m?.qcow2 "$work"/m?.pid
}

# remote PROGRAM ARG... runs ssh or scp.
remote() {
  ip netns exec "$netns" timeout 15m "$1" -F none -i "$base/key" -o BatchMode=yes -o LogLevel=QUIET \
    -o ConnectTimeout=30 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ServerAliveInterval=20 \
    -o ControlMaster=auto -o ControlPersist=600 -o "ControlPath=/run/$netns-%h" "${@:2}"
}

# on NAME COMMAND runs a shell command as root.
on() { remote ssh -n "root@$(address "$1")" "${@:2}"; }

# put NAME FILE... copies files to /root.
put() { remote scp -qr "${@:2}" "root@$(address "$1"):"; }

boot_id() { on "$1" cat /proc/sys/kernel/random/boot_id; }

# await_boot NAME ID waits until the machine has finished a boot other than the one with this ID.
await_boot() {
  local deadline=$((SECONDS + 900)) id
  until id=$(boot_id "$1") && [ "$id" != "$2" ]; do
    if [ $SECONDS -gt $deadline ]; then
      echo "$1 did not boot; see $work/$1.console" >&2
      return 1
    fi
    remote ssh -O exit "root@$(address "$1")" 2>/dev/null || : # the connection may be from the previous boot
    sleep 2
  done
  on "$1" systemctl is-system-running --wait >/dev/null || : # later checks report which unit has failed
}

reboot_machine() {
  local id
  id=$(boot_id "$1")
  on "$1" systemctl reboot || : # the connection may close first
  await_boot "$1" "$id"
}
