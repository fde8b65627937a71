#!/usr/bin/env bash
# Installs a package on Debian virtual machines and checks what needs a real kernel and systemd:
# test.sh <package> [section...]. A section is a file sections/NAME.sh with a function section_NAME. It boots its own
# machines, and each of its steps builds on the last.
set -eu -o pipefail
here=$(dirname "$(realpath "$0")")
package=$(realpath "$1")
cache=$(realpath -m "${CACHE:-bin/vm}")
work=$cache/run
. "$here/machines.sh"
. "$here/helpers.sh"
all=$(basename -s .sh "$here"/sections/*.sh | xargs)
sections=${*:2}
sections=${sections:-$all}
for section in $sections; do
  [ -e "$here/sections/$section.sh" ] || fail "there is no section $section; choose from: $all"
  . "$here/sections/$section.sh"
done

finish() {
  local status=$? name
  exec >&3 2>&4 # a step has redirected them
  if [ $status != 0 ]; then
    echo failed
    tail -n 25 "$work/steps.log" >&2 || :
    for name in m1 m2 m3; do
      [ ! -e "$work/$name.pid" ] || on $name journalctl --no-pager >"$work/$name.journal" 2>&1 || :
    done
    echo "FAIL; the commands' output, the consoles and the journals are in $work" >&2
  fi
  stop_machines
}

# step DESCRIPTION FUNCTION runs a function, and fails the test if one of its commands fails.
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
bash "$here/image.sh" amd64 "$work/probe.tar"
cp "$package" "$work/current.deb"
exec 3>&1 4>&2
trap 'exit 130' INT TERM
trap finish EXIT

for section in $sections; do
  "section_$section"
  stop_machines
done
echo "PASS in $((SECONDS / 60)) min $((SECONDS % 60)) s"
