# Upgrades, encryption, reboots and uninstallation. m1 is a server that uses Debian's containerd, m2 a worker that uses
# the built-in one.

section_cluster() {
  build_released
  step "two Debian $suite machines boot" boot
  step "a cluster of $released runs a job" install_released
  step "the upgrade keeps its container running" upgrade
  step "the agent logs to the journal, without the invitation" journal
  step "pod traffic is encrypted by the kernel, and the upgraded cluster requires that" encryption_required
  step "it is still encrypted after systemctl stop, start and restart; the container survives" restart_agents
  step "it is still encrypted after a restart of systemd-networkd and with its link deleted" restart_networkd
  step "without the kernel's WireGuard, m2 encrypts in a process that outlives its agent" without_module
  step "cgroup v2 enforces a memory limit" limits
  step "containers are confined by AppArmor" apparmor
  step "a reboot lets a task save for 8 s, and no request to its service fails" reboot_worker
  step "a reboot with a stopped agent and Debian's containerd also lets a task save" reboot_server
  step "node remove and uninstall leave nothing on m2" uninstall_worker
  step "a new installation joins behind ufw, with the commands that it prints" join_behind_firewall
  step "uninstall leaves nothing on m1" uninstall_server
}

boot() {
  start_machines m1 m2
  both prepare
  on m1 systemctl enable --now containerd
  want 'cgroup file system' "$(on m2 stat -fc %T /sys/fs/cgroup)" cgroup2fs
}

prepare() {
  put "$1" "$cache/$released.deb" "$work/current.deb" "$work/probe.tar" "$here/jobs"
  inventory "$1" >"$work/$1.clean"
}

join_worker() {
  local join
  join=$(on m1 drover invite --worker | grep -o 'drover join .*')
  on m2 "$join --service"
}

install_released() {
  both install_package $released.deb
  on m1 drover up --service >/dev/null
  eventually nodes_ready 1
  eventually join_worker
  eventually nodes_ready 2
  eventually on m1 drover image import probe.tar
  eventually on m1 drover job run jobs/web.nomad.hcl
  web=$(request web secret-path)
  eventually on m1 "$web"
  web_pid=$(probe_pids m2)
}

upgrade() {
  install_package current.deb m1
  install_package current.deb m2
  want 'version of m2' "$(on m2 drover --version)" "$(on m1 drover --version)"
  eventually on m1 "drover server members | grep -q m1 && ! drover server members | grep $released"
  eventually healthy
  eventually on m1 "$web"
  want 'PID of the container' "$(probe_pids m2)" "$web_pid"
  on m2 systemctl is-active drover drover-shutdown
}

journal() {
  local name log
  for name in m1 m2; do
    log=$(on $name journalctl --no-pager -u drover)
    grep 'node registered' <<<"$log" || fail "the journal of $name does not have the agent's log"
    if grep dj1- <<<"$log"; then fail "the journal of $name has an invitation"; fi
  done
}

# encrypted captures the packets between the machines during a request, and looks for the request's path in them.
encrypted() {
  eventually on m1 "$web"
  on m1 "rm -f /tmp/capture.pcap /tmp/tcpdump
    tcpdump -n -U --immediate-mode -i \$(ip -o route get $(address m2) | cut -d' ' -f3) -w /tmp/capture.pcap \
      host $(address m2) 2>/tmp/tcpdump &
    until grep -qs listening /tmp/tcpdump; do kill -0 \$! || exit; sleep 1; done
    $web; status=\$?; sleep 2; kill \$!; wait; exit \$status"
  if on m1 grep -ac secret-path /tmp/capture.pcap; then fail "the request was sent in plaintext"; fi
  on m1 'tcpdump -n -r /tmp/capture.pcap udp port $(wg show drover1 listen-port) | grep -c UDP' ||
    fail "the capture has no WireGuard packet"
}

encryption_required() {
  eventually on m1 "drover operator network get-config | grep -q 'Encryption *= required'"
  encrypted
  if on m2 pgrep -x drover-tunnel; then fail "a tunnel runs although the kernel has WireGuard"; fi
}

restart_agents() {
  on m2 systemctl stop drover
  on m1 "$web"
  on m2 systemctl start drover
  on m1 systemctl restart drover
  on m2 systemctl restart drover-shutdown drover
  eventually healthy
  encrypted
  want 'PID of the container' "$(probe_pids m2)" "$web_pid"
}

restart_networkd() {
  on m1 systemctl restart systemd-networkd
  on m2 systemctl restart systemd-networkd
  on m2 ip link delete drover1
  sleep 10
  encrypted
  eventually healthy
}

limits() {
  want memory.max "$(on m2 "cat /sys/fs/cgroup\$(cut -d: -f3 /proc/$web_pid/cgroup)/memory.max")" $((64 << 20))
  if on m1 drover job run jobs/greedy.nomad.hcl && on m1 drover job wait greedy --for complete; then
    fail "a task used 256 MiB with a limit of 64"
  fi
  on m1 drover alloc status greedy | grep -i 'out of memory'
  on m1 drover job stop --purge greedy
}

apparmor() {
  local name pid profile
  on m1 drover job run jobs/db.nomad.hcl
  for name in m1 m2; do
    pid=$(on $name 'pgrep -f "probe save 8[s]"')
    want "profile on $name" "$(on $name cat "/proc/$pid/attr/current")" 'drover-default (enforce)'
  done
  profile=$(on m1 drover alloc exec --task main --job db /bin/probe read /proc/self/attr/current)
  want 'profile of alloc exec' "$profile" 'drover-default (enforce)'
}

# without_module leaves m2 with a tunnel until it reboots, because modprobe reads /run/modprobe.d.
without_module() {
  local tunnel
  on m2 "systemctl stop drover && ip link delete drover1 && modprobe -r wireguard && mkdir -p /run/modprobe.d &&
    echo 'install wireguard /bin/false' >/run/modprobe.d/no-wireguard.conf && systemctl start drover"
  eventually healthy
  encrypted
  tunnel=$(on m2 pgrep -x drover-tunnel)
  on m2 systemctl stop drover
  on m1 "$web"
  on m2 systemctl start drover
  eventually healthy
  want 'PID of the tunnel' "$(on m2 pgrep -x drover-tunnel)" "$tunnel"
}

# saved NAME checks what the first allocation of db on a machine logged before the reboot.
saved() {
  local log
  log=$(on "$1" 'grep -hv started /var/lib/drover/client/allocs/*/alloc/data/log' | paste -sd,)
  want "the log of db on $1" "$log" 'main interrupt,main saved,sidecar terminated,sidecar saved'
}

reboot_worker() {
  eventually healthy
  on m1 "systemd-run --unit requests sh -c 'while :; do $(request db '') -o /dev/null -w \"%{http_code}\n\" \
    >>/tmp/requests; sleep 0.5; done'"
  reboot_machine m2
  saved m2
  eventually healthy
  on m1 'systemctl stop requests; sort /tmp/requests | uniq -c'
  want 'status codes during the reboot' "$(on m1 sort -u /tmp/requests)" 200
  encrypted
}

reboot_server() {
  on m1 systemctl stop drover
  reboot_machine m1
  saved m1
  eventually healthy
  want "containers in Debian's containerd" "$(on m1 ctr -n drover task list | grep -c RUNNING)" 2
  encrypted
}

uninstall() {
  on "$1" drover uninstall --delete-data --yes "${@:2}"
  on "$1" dpkg --purge drover
  inventory "$1" | diff "$work/$1.clean" -
}

uninstall_worker() {
  on m1 drover job stop --purge web
  on m1 drover node remove --yes m2
  eventually healthy
  uninstall m2
}

join_behind_firewall() {
  local fix
  on m2 'ufw allow ssh && ufw --force enable'
  install_package current.deb m2
  join_worker 2>&1 | tee "$work/join.log"
  fix=$(grep -oE 'ufw (route )?allow [^;&]*' "$work/join.log")
  on m2 "$fix"
  eventually nodes_ready 2
  eventually on m2 drover doctor
  on m1 drover job run jobs/web.nomad.hcl
  web=$(request web secret-path)
  encrypted
  eventually healthy
}

uninstall_server() {
  uninstall m1 --force
  want "namespaces of Debian's containerd" "$(on m1 ctr namespace list -q)" ''
}
