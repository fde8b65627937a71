# A relay with the kernel's WireGuard. m1 is a public server, and m2 and m3 are outbound-only workers in two other sites.

section_sites() {
  step "three Debian $suite machines boot, and two accept no connections" boot_sites
  step "they form a cluster with three sites, and m2 runs a service" join_sites
  step "m3 reaches the service through m1, and the traffic is encrypted" relayed
  step "packets of the full MTU pass the relay" relayed_at_full_mtu
  step "the kernels keep relaying while all agents are stopped, and after they start" relayed_without_agents
  step "the relay follows m2 to other NAT ports" change_nat_ports
  step "the relay recovers from the deletion of its link" delete_relay_link
}

boot_sites() {
  local name
  start_machines m1 m2 m3
  for name in m1 m2 m3; do
    put $name "$work/current.deb" "$work/probe.tar" "$here/jobs"
    install_package current.deb $name
  done

  router sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.{all,br0}.send_redirects=0
  router sysctl -qew net.bridge.bridge-nf-call-iptables=0 # translated replies must be routed, not bridged
  router nft 'add table ip router; add chain ip router outward { type nat hook postrouting priority 100; }'
  for name in m1 m2 m3; do router bridge link set dev $name isolated on; done
  put_behind_nat m2
  put_behind_nat m3
  if on m1 "timeout 5 bash -c '</dev/tcp/$(address m2)/22'"; then fail 'm2 accepts connections'; fi
}

router() { ip netns exec "$netns" "$@"; }
public_address() { echo "192.168.79.$((100 + ${1#m}))"; }

put_behind_nat() {
  router ip address add "$(public_address "$1")/24" dev br0
  router nft add rule ip router outward ip saddr "$(address "$1")" snat to "$(public_address "$1")" fully-random
  on "$1" ip route add "$(address m1)" via 192.168.79.1
}

join_site() {
  local join
  join=$(on m1 drover invite | grep -om1 'drover join .*')
  on "$1" "$join --site $2 --service"
}

join_sites() {
  on m1 drover up --site cloud --public-address "$(address m1)" --service >/dev/null
  eventually nodes_ready 1
  eventually join_site m2 house
  eventually join_site m3 office
  eventually nodes_ready 3

  eventually on m1 drover image import probe.tar
  eventually on m1 drover job run jobs/web.nomad.hcl
  web=$(request web secret-path)
  eventually on m3 "$web"
  web_pid=$(probe_pids m2)
}

relayed() {
  local name
  for name in m1 m2 m3; do
    want "link type on $name" "$(on $name 'ip -d -j link show drover1 | jq -r ".[0].linkinfo.info_kind"')" wireguard
  done
  want 'WireGuard endpoints of m3' "$(on m3 wg show drover1 endpoints | cut -f2 | grep -v none)" "$(address m1):4791"
  eventually on m1 "drover site list | grep -E 'house, office +m1 +relayed'"

  on m1 'for link in drover1 $(ls /sys/class/net | grep ^en); do
      systemd-run --unit capture-$link tcpdump -Z root -U --immediate-mode -i $link -w /tmp/$link.pcap not port 22
    done'
  eventually captured_in_tunnel
  on m1 'systemctl stop "capture-*"; tcpdump -n -r /tmp/en*.pcap udp port 4791 | grep -c UDP'
  if on m1 'grep -ac secret-path /tmp/en*.pcap'; then fail "the request was sent in plaintext"; fi
}

captured_in_tunnel() {
  on m1 'test -s /tmp/en*.pcap' && on m3 "$web" && on m1 grep -ac secret-path /tmp/drover1.pcap
}

relayed_at_full_mtu() { on m3 "$web -H \"X-Padding: \$(printf %060000d 0)\""; }

relayed_without_agents() {
  local name
  for name in m1 m2 m3; do on $name systemctl stop drover; done
  on m3 "$web"

  for name in m3 m2 m1; do
    on $name systemctl start --no-block drover
    on m3 "$web"
  done
  still_relayed
}

still_relayed() {
  eventually on m3 "$web"
  eventually healthy
  want 'PID of the container' "$(probe_pids m2)" "$web_pid"
}

endpoint_of_m2() { on m1 wg show drover1 endpoints | grep -o "$(public_address m2):.*"; }
endpoint_differs() { [ "$(endpoint_of_m2)" != "$1" ]; }

change_nat_ports() {
  local before
  before=$(endpoint_of_m2)
  router conntrack --delete --src "$(address m2)" --dst "$(address m1)"
  eventually endpoint_differs "$before"
  still_relayed
}

delete_relay_link() {
  on m1 ip link delete drover1
  still_relayed
}
