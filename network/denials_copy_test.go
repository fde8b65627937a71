package network

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

func TestSavedRulesetLoadsAgain(t *testing.T) {
	need.Program(t, "iptables")
	need.Program(t, "iptables-legacy")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	saved := filepath.Join(t.TempDir(), "saved.nft")

	check := func(t *testing.T, script string) {
		m.changeFirewall(t, "nft flush ruleset; iptables-legacy -F; "+script)
		if fault := m.ruleset.denials.fault(); fault != "" {
			t.Error(fault)
		}
		m.shell(t, "nft -j list ruleset >/dev/null; nft list ruleset >"+saved+"; grep -q drover-denials "+saved+
			"; nft flush ruleset; nft -f "+saved)
	}

	common := []string{
		"ip saddr 192.0.2.1", "tcp dport { 22 } ip saddr @s", "ip saddr . tcp dport { 192.0.2.0/24 . 1-9 }",
		"ip ttl { 1, 2 }", "ip dscp { cs1, cs2 }", "meta length { 1, 5-9 }", "@th,16,16 { 1, 2 }", "ip ttl @ttls",
		`iifname { "a", "b*" }`, "ip ttl . tcp dport { 1 . 2 }", "tcp flags { syn, ack }", "ct state { new, invalid }",
		"ether saddr 02:00:00:00:00:01", "icmp type { echo-request, echo-reply }", "ct original ip saddr @s",
		"meta l4proto { tcp, udp } th dport 53", "fib saddr . iif oif missing", "meta mark set ip ttl map { 1 : 2 }",
		"update @seen { ip saddr } tcp dport 1", "ct count over 5", "meta hour 10:00-11:00", "meta skuid 1-9",
		"ip ttl vmap { 1 : drop, 2 : accept }",
	}
	onlyInet := []string{
		"ip6 saddr ::1", "meta nfproto != ipv4 tcp dport 1", "meta nfproto { ipv4, ipv6 } tcp dport 1",
		"meta protocol ip6 ip6 saddr ::1", "ether type ip ip saddr 192.0.2.1", "icmpv6 type { echo-request, 1 }",
		"ct original ip6 saddr ::1", "meta nfproto . tcp dport { ipv4 . 1 }", "meta nfproto vmap { ipv6 : accept }",
	}
	for family, tests := range map[string][]string{"ip": common, "inet": append(onlyInet, common...)} {
		for _, test := range tests {
			t.Run(family+" "+test, func(t *testing.T) {
				if !strings.Contains(test, "vmap") {
					test += " accept"
				}
				// The chain is copied twice: for the port, and for the default policy.
				check(t, "nft 'table "+family+" own { set s { type ipv4_addr; flags timeout; "+
					"elements = { 192.0.2.1 timeout 1h }; }; set ttls { typeof ip ttl; }; "+
					"set seen { type ipv4_addr; flags dynamic; }; chain c { "+test+"; drop; }; "+
					"chain i { type filter hook input priority 0; tcp dport 5432 jump c; jump c; }; }'")
			})
		}
	}

	translated := []string{
		"-p tcp --syn", "-p udp --dport 1:9", "-p tcp -m multiport --dports 1,2", "-m conntrack --ctstate NEW",
		"-m state --state NEW", "-m iprange --src-range 192.0.2.1-192.0.2.9", "-m addrtype --dst-type LOCAL",
		"-m mark --mark 1", "-m mac --mac-source 02:00:00:00:00:01", "-m limit --limit 1/s",
		"-m pkttype --pkt-type broadcast", "-p icmp --icmp-type 8",
	}
	others := []string{"-m recent --set", "-m connlimit --connlimit-above 1", "-m string --algo bm --string a",
		"-m conntrack --ctstatus NONE"}
	for program, tests := range map[string][]string{
		"iptables": translated, "iptables-legacy": append(others, translated...),
	} {
		for _, test := range tests {
			t.Run(program+" "+test, func(t *testing.T) {
				check(t, program+" -A INPUT "+test+" -j ACCEPT; "+program+" -A INPUT -s 192.0.2.1 -j DROP")
			})
		}
	}
}

func TestDenialsSpareOtherNodes(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	nodes[0].serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	nodes[1].serve(t, Pod{AllocID: "app", Slot: 5})

	for _, family := range []string{"ip", "inet"} {
		nodes[0].changeFirewall(t, "nft 'flush ruleset; table "+family+" own { "+
			"chain i { type filter hook input priority 0; tcp dport 5432 drop; }; }'")
		for from, want := range map[string]bool{nodes[1].Netns("app"): true, nodes[1].ns: true, ownNamespace: false} {
			if connects(t, from, "172.31.0.1:5432", want) != want {
				t.Errorf("%s: connected from %s: %t", family, from, !want)
			}
		}
	}
}

func TestBansChangeOnlyTheirElements(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	m.changeFirewall(t, "nft 'table inet own { set s { type ipv4_addr; flags timeout; "+
		"elements = { 192.0.2.1 timeout 1h, 192.0.2.2 timeout 500ms }; }; "+
		"set r { type ipv4_addr; flags interval, timeout; elements = { 198.51.100.0/24 timeout 1h }; }; "+
		"chain i { type filter hook input priority 0; ip saddr @s drop; ip saddr @r tcp dport { 1, 2 } drop; }; }'")
	m.shell(t, "nft add chain inet drover-denials witness") // a rewrite would delete it

	const client = " element inet own s { 172.31.0.100 "
	for _, c := range []struct {
		script string
		open   bool
	}{
		{"sleep 0.6; nft add" + client + "timeout 1h }", false},
		{"nft delete" + client + "}", true},
		{"nft add" + client + "timeout 1s }", false},
		{"nft 'flush set inet own s; add" + client + "}'; sleep 1", false},
	} {
		m.shell(t, c.script)
		m.in(t, func() error { return m.handleForeignCommit(nft.Foreign{Program: "nft", Tables: []string{"own"}}) })
		if len(m.ruleset.denials.outdated) == 0 {
			t.Error("the reading is not left to followFirewall, which does it without the lock")
		}

		m.readRequestedFirewall(t)
		if connects(t, ownNamespace, "172.31.0.1:5432", c.open) != c.open {
			t.Errorf("%s: connected: %t", c.script, !c.open)
		}
		m.shell(t, "nft list chain inet drover-denials witness")
	}
}
