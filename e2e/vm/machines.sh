# Debian virtual machines under qemu, for the scripts in this directory. They are on a bridge in a separate network
# namespace with no outside route. KVM is used if the host has it; emulation is about ten times slower.
#
# The caller sets $work, a directory for disks and logs, and $cache, where the image is kept between runs.

suite=${SUITE:-bookworm}
packages="linux-image-cloud-amd64 systemd-sysv systemd-resolved udev dbus kmod procps apparmor iproute2 nftables ufw
  wireguard-tools tcpdump openssh-server ca-certificates curl jq runc containerd nfs-kernel-server samba xfsprogs
  e2fsprogs conntrack"
netns=drover-vm-$$

address() { echo "192.168.79.$((10 + ${1#m}))"; }

# build_image sets $base to the image that machines start from, and creates it unless it exists. containerd and the file
# servers are installed but disabled. A section that adds to $packages gets a separate image.
build_image() {
  base=$cache/$suite-$(sha256sum <<<"$packages" | cut -c-8)
  [ ! -e "$base/disk" ] || return 0
  local root=$base/root name
  echo "building a Debian $suite image in $base"
  rm -rf --one-file-system "$base"
  mkdir -p "$base"
  unshare --mount mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io --include="$packages" "$suite" "$root"
  ssh-keygen -q -t ed25519 -N '' -C '' -f "$base/key"
  install -D -m 600 "$base/key.pub" "$root/root/.ssh/authorized_keys"
  for name in m1 m2 m3; do
    printf '[Match]\nHost=%s\nName=en*\n\n[Network]\nAddress=%s/24\nGateway=192.168.79.1\n' \
      $name "$(address $name)" >"$root/etc/systemd/network/$name.network"
  done
  chroot "$root" systemctl --quiet enable systemd-networkd
  chroot "$root" systemctl --quiet disable containerd nfs-server nfs-client.target rpcbind rpcbind.socket smbd nmbd \
    samba-ad-dc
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
  local name
  build_image
  ip netns add "$netns"
  ip -n "$netns" link add br0 up type bridge
  ip -n "$netns" address add 192.168.79.1/24 dev br0
  for name; do
    qemu-img create -q -f qcow2 -F raw -b "$base/disk" "$work/$name.qcow2"
    ip netns exec "$netns" ip tuntap add "$name" mode tap
    ip -n "$netns" link set "$name" master br0 up
    power_on "$name"
  done
  for name; do await_boot "$name" ''; done
}

# power_on NAME starts qemu. If $own_clock is set, an emulated machine's clock counts a nanosecond per instruction, so
# that it meets its deadlines however slow the host is. The clocks of several such machines would drift apart.
# The kernel's defenses against speculative execution are off, because they make emulated system calls slow.
power_on() {
  local cpu=(-accel tcg -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq,+rdrand ${own_clock:+-icount 0})
  if [ -w /dev/kvm ] && grep -qwE 'vmx|svm' /proc/cpuinfo; then cpu=(-accel kvm -cpu host); fi
  ip netns exec "$netns" qemu-system-x86_64 "${cpu[@]}" -m 2048 -nodefaults -display none \
    -daemonize -pidfile "$work/$1.pid" -device virtio-rng-pci \
    -chardev "file,id=console,path=$work/$1.console,append=on" -serial chardev:console \
    -kernel "$base/kernel" -initrd "$base/initrd" \
    -append "root=/dev/vda rw console=ttyS0 loglevel=4 mitigations=off systemd.hostname=$1" \
    -drive "file=$work/$1.qcow2,if=virtio,cache=unsafe" \
    -netdev "tap,id=net,ifname=$1,script=no,downscript=no" \
    -device "virtio-net-pci,netdev=net,romfile=,mac=02:79:00:00:00:0${1#m}"
}

# cut_power NAME kills a machine, which loses whatever it has not written to its disk, and closes the connections to it.
cut_power() {
  local pid
  pid=$(cat "$work/$1.pid")
  kill -KILL "$pid"
  while [ -e "/proc/$pid/fd/0" ]; do sleep 0.2; done
  remote ssh -O exit "root@$(address "$1")" 2>/dev/null || :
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
