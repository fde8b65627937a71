#!/usr/bin/env bash
# Runs a container job with the arm64 package on an emulated arm64 machine: arm64.sh <package>. The machine has Debian's
# kernel, runc and busybox in an initramfs, so nothing for arm64 has to run on the host. It has no network device.
set -eu -o pipefail
package=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
base=$(realpath -m "${CACHE:-bin/vm}")/arm64
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ ! -e "$base/kernel" ]; then
  echo "fetching Debian's arm64 kernel and runc into $base"
  rm -rf "$base"
  mkdir -p "$base"
  mmdebstrap --quiet --variant=extract --arch=arm64 --include=linux-image-cloud-arm64,busybox-static,runc \
    bookworm "$base/root"
  rm -rf "$base"/root/{dev,var,usr/share}
  depmod -b "$base/root" "$(ls "$base/root/lib/modules")"
  mv "$base"/root/boot/vmlinuz-* "$base/kernel"
fi

cp -a "$base/root" "$work/root"
dpkg-deb --fsys-tarfile "$package" | tar -x -C "$work/root" ./usr/bin/drover
bash "$here/image.sh" arm64 "$work/root/probe.tar"
sed '/constraint {/,/^$/d' "$here/jobs/web.nomad.hcl" >"$work/root/web.nomad.hcl"
install "$here/arm64_init.sh" "$work/root/init"
(cd "$work/root" && find . | cpio --quiet -o -H newc) >"$work/initrd"

timeout 20m qemu-system-aarch64 -machine virt -cpu cortex-a72 -m 3072 -nodefaults -display none -no-reboot \
  -serial stdio -kernel "$base/kernel" -initrd "$work/initrd" -append 'console=ttyAMA0 quiet panic=-1' </dev/null |
  tr -d '\r' | tee "$work/console"
grep -qx 'PASS: the arm64 binary ran a job' "$work/console"
