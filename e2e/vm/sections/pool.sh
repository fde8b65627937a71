# A singleton on a pool volume, on the only node, m1: growth, resizing, leases, a power cut and removal.

section_pool() {
  local own_clock=1 # a lease lapses after 8 s
  step "a Debian $suite machine boots" pool_boot
  step "the package starts a cluster" pool_install
  step "a job creates a pool volume, and writes to it without being root" pool_create
  step "the capacity is enforced, and grows while the task runs" pool_grow
  step "memory and CPU are resized in place, and a shrink below the usage kills nothing" pool_resize
  step "systemctl restart leaves the singleton and its watchdog running" pool_restart
  step "systemctl stop ends the singleton within its lease" pool_stop
  step "a power cut during writes and snapshots loses nothing that was acknowledged" pool_power_cut
  step "a reboot unmounts the pool, and waits for no process" pool_reboot
  step "removing the package and uninstall keep the data" pool_remove
  step "uninstall leaves nothing" pool_uninstall
}

# data matches the volume's mount point on the machine.
data='/var/lib/drover/pool/mounts/*'

ledger_pid() { on m1 'pgrep -f "^/bin/probe ledger"'; }
watchdog_pid() { on m1 'pgrep -f "^drover lease-watchdog"'; }
ledger_cgroup() { on m1 "cat /sys/fs/cgroup\$(cut -d: -f3 /proc/$ledger/cgroup)/$1"; }
ledger_length() { on m1 "cat $data/ledger" | wc -l; }
ledger_exceeds() { [ "$(ledger_length)" -gt "$1" ]; }
ledger_fill() { on m1 drover alloc exec --job ledger /bin/probe fill "/data/$1" "$2"; }
run_ledger() { on m1 drover job run "$@" jobs/ledger.nomad.hcl; }
pool_id() { on m1 "drover volume status ledger -t '{{.Pool.ID}}'"; }
pool_devices() { on m1 'echo $(grep -c " /var/lib/drover/pool/" /proc/mounts) mounts, $(losetup -a | wc -l) devices'; }
pool_exceeds() { [ "$(on m1 "df -m --output=size $data" | tail -n 1)" -gt "$1" ]; }
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

# consecutive MIN checks that its input is the numbers from 1 to at least MIN.
consecutive() {
  awk -v min="$1" '$0 != NR { print "line " NR " is " $0; bad = 1; exit }
    END { print NR " lines, want at least " min; exit bad || NR < min }'
}

# ledger_resumes MIN checks that the task writes to the original volume, where it found at least MIN lines.
ledger_resumes() {
  local found
  ledger=$(eventually ledger_pid)
  eventually ledger_exceeds "$(ledger_length)"
  found=$(on m1 "cat $data/ledger.found") # the task would have written lost lines again by now
  [ "$found" -ge "$1" ] || fail "the task found $found lines, want at least $1"
  on m1 "cat $data/ledger" | consecutive "$found"
  want 'the file from the first run' "$(on m1 "cat $data/first")" original
  want 'ID of the volume' "$(pool_id)" "$volume"
  want 'the pool and the volume' "$(pool_devices)" '2 mounts, 2 devices'
  eventually healthy
}

pool_boot() {
  start_machines m1
  put m1 "$work/probe.tar" "$here/jobs"
  inventory m1 >"$work/m1.clean"
}

pool_install() {
  put m1 "$work/current.deb"
  install_package current.deb m1
  on m1 sync # the image makes dpkg skip that
  on m1 drover up --service >/dev/null
  eventually nodes_ready 1
  eventually on m1 drover image import probe.tar
}

pool_create() {
  run_ledger
  ledger=$(ledger_pid)
  volume=$(pool_id)
  eventually ledger_exceeds 0
  on m1 drover alloc exec --job ledger /bin/probe write /data/first original
  want 'user of the task and owner of its file' "$(on m1 "stat -c %u /proc/$ledger $data/ledger" | xargs)" '1000 1000'
  on m1 "grep '^/dev/loop.* /data ext4 rw' /proc/$ledger/mounts"
}

pool_grow() {
  local refusal
  on m1 kill -STOP "$ledger" # it would exit on a full volume
  refusal=$(ledger_fill big 40 2>&1) && fail "40 MiB fit in a volume of 32 MiB"
  grep 'no space left on device' <<<"$refusal"
  # The pool starts at 1 GiB, so it has to grow too.
  on m1 drover volume update ledger --capacity 2GiB
  eventually pool_exceeds 1900
  on m1 kill -CONT "$ledger"
  ledger_fill big 40
  want 'size of the file' "$(on m1 "stat -c %s $data/big")" $((40 << 20))
  want 'PID of the task' "$(ledger_pid)" "$ledger"
}

pool_resize() {
  local weight refusal
  weight=$(ledger_cgroup cpu.weight)
  want memory.max "$(ledger_cgroup memory.max)" $((128 << 20))
  run_ledger -var cpu=400 -var memory=256
  want 'memory.max after growing' "$(ledger_cgroup memory.max)" $((256 << 20))
  [ "$(ledger_cgroup cpu.weight)" -gt $((3 * weight)) ] || fail "cpu.weight did not follow the CPU from $weight"
  run_ledger -var memory=96
  want 'memory.max after shrinking' "$(ledger_cgroup memory.max)" $((96 << 20))
  want 'cpu.weight after shrinking' "$(ledger_cgroup cpu.weight)" "$weight"
  refusal=$(run_ledger -var memory=32 2>&1) && fail "a task that uses 48 MiB was shrunk to 32 MiB"
  grep 'keeps its limit of 96 MiB' <<<"$refusal"
  want 'memory.max after the refusal' "$(ledger_cgroup memory.max)" $((96 << 20))
  want 'memory.high after the refusal' "$(ledger_cgroup memory.high)" max
  want 'PID of the task' "$(ledger_pid)" "$ledger"
  run_ledger -var memory=96
  eventually healthy
}

pool_restart() {
  local watchdog
  watchdog=$(watchdog_pid)
  on m1 'systemctl restart drover && sleep 12' # longer than the previous agent's lease
  want 'PID of the task' "$(ledger_pid)" "$ledger"
  want 'PID of the watchdog' "$(watchdog_pid)" "$watchdog"
  ledger_resumes 0
}

pool_stop() {
  local length
  length=$(ledger_length)
  # A stopped process does not act on SIGTERM, so only the watchdog's SIGKILL ends it. Fencing would follow at 12 s.
  on m1 "kill -STOP $ledger && systemctl stop --no-block drover && sleep 4 && test -e /proc/$ledger/exe &&
    sleep 7.5 && test ! -e /proc/$ledger/exe"
  on m1 systemctl start drover
  ledger_resumes "$length"
}

pool_power_cut() {
  local boot written name readers
  boot=$(boot_id m1)
  on m1 sync "$data/first"
  on m1 drover job logs --follow ledger >"$work/written" &
  readers=$!
  on m1 'for i in $(seq 200); do drover volume snapshot create ledger s$i >&2 && echo s$i; done' >"$work/snapshots" &
  readers+=" $!"
  eventually has_lines "$work/written" 10
  eventually has_lines "$work/snapshots" 3
  cut_power m1
  wait $readers || : # their connection has closed
  written=$(grep -oE '[0-9]+$' "$work/written" | sort -n | tail -n 1)
  power_on m1
  await_boot m1 "$boot"
  ledger_resumes "$written"
  on m1 drover volume snapshot list ledger -o name >"$work/listed"
  want 'lost snapshots' "$(grep -vxFf "$work/listed" "$work/snapshots")" ''
  for name in $({ head -n 1 "$work/snapshots" && sort -V "$work/listed" | tail -n 2; }); do # an export mounts it
    on m1 "drover volume export ledger --snapshot $name $name.tar >&2 && tar -xOf $name.tar --wildcards '*ledger'" |
      consecutive 1
  done
}

pool_reboot() {
  local length lines
  length=$(ledger_length)
  lines=$(wc -l <"$work/m1.console")
  reboot_machine m1 # if systemd tries the pool before its volumes, it unmounts the pool in its final pass
  if tail -n "+$lines" "$work/m1.console" | grep -aiE 'timed out|waiting for process|I/O error'; then
    fail "the shutdown was not clean"
  fi
  ledger_resumes "$length"
  if on m1 dmesg | grep -E '\(loop.*recovery'; then fail "a file system of the pool was not unmounted"; fi
}

pool_remove() {
  local length
  length=$(ledger_length)
  on m1 dpkg --purge drover # tasks may keep running, so their volumes stay mounted
  on m1 "cat $data/ledger" | consecutive "$length"
  install_package current.deb m1
  if on m1 drover uninstall --force; then fail "uninstall did not ask for confirmation"; fi
  on m1 drover uninstall --yes --force
  want 'the pool and the volume' "$(pool_devices)" '0 mounts, 0 devices'
  on m1 drover up --service >/dev/null
  eventually on m1 drover image import probe.tar
  ledger_resumes "$length"
}

pool_uninstall() {
  on m1 drover uninstall --delete-data --yes --force
  on m1 dpkg --purge drover
  inventory m1 | diff "$work/m1.clean" -
}
