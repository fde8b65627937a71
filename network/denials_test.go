package network

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

// denialCase is a firewall, and whether it closes the published port 5432 to the client 172.31.0.100.
type denialCase struct {
	name, script string
	closed       bool
}

func iptablesDenials() []denialCase {
	const (
		ufw = "iptables -P INPUT DROP; for c in ufw-user-input ufw-skip-to-policy-input; do iptables -N $c; done; " +
			"iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; " +
			"iptables -A INPUT -j ufw-user-input; iptables -A ufw-skip-to-policy-input -j DROP\n"
		user    = "iptables -A ufw-user-input "
		input   = "iptables -A INPUT "
		logDrop = "iptables -N L; iptables -A L -j LOG; iptables -A L -j DROP\n"
	)
	return []denialCase{
		{"a default policy", ufw, false},
		{"a final rule", input + "-p tcp --dport 22 -j DROP\n" + input + "-i eth0 -j REJECT", false},
		{"a default policy without logging", ufw + input + "-p tcp --dport 5432 -j ufw-skip-to-policy-input", false},
		{"all other ports", input + "-p tcp -m multiport ! --dports 22,80 -j DROP", false},
		{"a port", ufw + user + "-p tcp --dport 5432 -j DROP", true},
		{"the port inside the task", ufw + user + "-p tcp --dport 80 -j DROP", false},
		{"another protocol", ufw + user + "-p udp --dport 5432 -j DROP", false},
		{"an address", ufw + user + "-s 172.31.0.100 -j REJECT", true},
		{"another address", ufw + user + "-s 172.31.0.101 -j REJECT", false},
		{"an interface", ufw + user + "-i eth0 -j DROP", true},
		{"an exception", ufw + user + "-s 172.31.0.0/24 -j ACCEPT\n" + user + "-p tcp --dport 5432 -j DROP", false},
		{"a deleted rule", input + "-s 172.31.0.100 -j DROP\niptables -D INPUT -s 172.31.0.100 -j DROP", false},
		{"after a final rule", input + "-j DROP\n" + input + "-p tcp --dport 5000:6000 -j DROP", true},
		{"fail2ban", "iptables -N f2b; iptables -A f2b -j RETURN; " +
			input + "-p tcp -m multiport --dports 1,5432 -j f2b\niptables -I f2b -s 172.31.0.100 -j REJECT", true},
		{"a chain for the default policy", logDrop + input + "-s 192.0.2.1 -j L; " + input + "-j L", false},
		{"the same chain for an address", logDrop + input + "-s 172.31.0.100 -j L; " + input + "-j L", true},
		{"a final rule that records", input + "-p tcp -m recent --set -j REJECT", false},
		{"a trap for scanners", input + "-p tcp -m recent --update --seconds 60 -j DROP; " +
			input + "-p tcp -m recent --set -j REJECT; " + input + "-p tcp -m recent --rcheck -j DROP", false},
		{"an exception with a limit", input + "-p tcp -m connlimit --connlimit-upto 99 -j ACCEPT; " +
			input + "-p tcp --dport 5432 -j DROP", false},
		{"a range", input + "-m iprange --src-range 172.31.0.90-172.31.0.110 -m comment --comment ban -j DROP", true},
	}
}

func nftDenials() []denialCase {
	const (
		own  = "nft 'add table inet own; add chain inet own i { type filter hook input priority 0; policy drop; }'\n"
		rule = "nft add rule inet own "
		zone = own + "nft add chain inet own z; " + rule + "z tcp dport 22 accept; " + rule + "z reject\n"
		bans = own + "nft 'add set inet own s { type ipv4_addr; flags interval, timeout; }'; " +
			rule + "i ip saddr @s drop\n"
		deny  = rule + "i tcp dport 5432 drop"
		meter = "meter m { ip saddr limit rate 100/second } "
		ban   = "nft add element inet own s "
		large = "(echo 'add element inet own s {'; for a in $(seq 40); do seq -f \"11.$a.%g.0/25,\" 0 250; done; " +
			"echo '172.31.0.96/28 }') | nft -f -"
	)
	return []denialCase{
		{"a default policy", own + rule + "i ct state vmap { established : accept, new : drop }", false},
		{"all other ports", own + rule + "i tcp dport != { 22, 80 } drop", false},
		{"a list of ports", own + rule + "i tcp dport { 22, 5000-6000 } counter log reject with tcp reset", true},
		{"all other addresses", own + rule + "i ip saddr != 10.0.0.0/8 tcp dport 5432 drop", true},
		{"IPv6", own + rule + "i meta nfproto ipv6 tcp dport 5432 drop; " + rule + "i ip6 saddr ::/0 drop", false},
		{"a verdict map", own + rule + "i tcp dport vmap { 22 : accept, 5432 : drop }", true},
		{"a concatenation", own + rule + "i ip saddr . tcp dport { 172.31.0.0/24 . 5432 } drop", true},
		{"an accepting meter", own + rule + "i tcp dport 5432 " + meter + "accept; " + deny, false},
		{"a meter for another port", own + rule + "i tcp dport 22 " + meter + "accept; " + deny, true},
		{"a meter before a jump", own + "nft add chain inet own z; " + rule + "z accept; " +
			rule + "i " + meter + "jump z; " + deny, false},
		{"a meter before a map", own + rule + "i " + meter + "tcp dport vmap { 5432 : accept }; " + deny, false},
		{"a dropping meter", own + rule + "i tcp dport 5432 meter m { ip saddr limit rate over 9/second } drop", false},
		{"a test of TCP options", own + rule + "i tcp option maxseg size 500-9000 accept; " + deny, false},
		{"a final rule that records", own + "nft 'add set inet own s { type ipv4_addr; flags dynamic; }'; " +
			rule + "i add @s { ip saddr } ct state new drop", false},
		{"a zone", zone + rule + "i ip saddr 172.31.0.0/24 jump z", false},
		{"a rule in a zone", zone + rule + "i iifname vmap { eth0 : goto z }\n" +
			"nft insert rule inet own z tcp dport 5432 drop", true},
		{"the ban of another", bans + ban + "{ 172.31.0.98/31, 172.31.0.101 timeout 1h }", false},
		{"a ban", bans + ban + "{ 172.31.0.99, 172.31.0.100 timeout 1h }", true},
		{"a long list", bans + large, true},
		{"a lifted ban", bans + ban + "{ 172.31.0.100 }\nnft flush set inet own s", false},
		{"an expired ban", bans + ban + "{ 172.31.0.100 timeout 1s }", false},
		{"a dormant table", own + rule + "i tcp dport 5432 drop\nnft 'add table inet own { flags dormant; }'", false},
		{"a changed copy", own + rule + "i tcp dport 5432 drop\nnft flush table inet drover-denials", true},
	}
}

func TestInputDenialsApplyToPublishedPorts(t *testing.T) {
	need.Program(t, "iptables")
	need.Program(t, "iptables-legacy")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	m.serve(t, Pod{AllocID: "app", Slot: 6})

	check := func(c denialCase, reset string) {
		m.changeFirewall(t, reset+"\n"+c.script)
		if fault := m.ruleset.denials.fault(); fault != "" {
			t.Errorf("%s: %s", c.name, fault)
		}
		if got := connects(t, ownNamespace, "172.31.0.1:5432", !c.closed); got == c.closed {
			t.Errorf("%s: connected: %t\n%s", c.name, got, c.script)
		}
		if !connects(t, m.Netns("app"), "172.31.0.1:5432", true) {
			t.Errorf("%s: a pod cannot connect", c.name)
		}
	}

	for _, c := range append(iptablesDenials(), nftDenials()...) {
		check(c, "nft flush ruleset")
	}
	for _, c := range iptablesDenials() {
		c.name, c.script = "legacy: "+c.name, strings.ReplaceAll(c.script, "iptables ", "iptables-legacy ")
		check(c, "nft flush ruleset; for reset in -F -X '-P INPUT ACCEPT'; do iptables-legacy $reset; done")
	}
}

func TestDenialPrecedesPublishedPort(t *testing.T) {
	m := lan(t, 1500)[0]
	m.changeFirewall(t, "nft 'add table inet own; add chain inet own i { type filter hook input priority 0; }; "+
		"add rule inet own i tcp dport { 5432, 5433 } drop'")
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{
		{HostPort: 5432, To: 80, Protocol: state.PortTCP}, {HostPort: 8080, To: 80},
	}})
	if connects(t, ownNamespace, "172.31.0.1:5432", false) || !connects(t, ownNamespace, "172.31.0.1:8080", true) {
		t.Error("the rule does not close exactly its port")
	}
	m.inspections(t, 1)
	if got := strings.Join(m.DeniedPorts(), ","); got != "5432/tcp" {
		t.Errorf("the node reports denials on %q", got)
	}

	saved := filepath.Join(t.TempDir(), "saved.nft")
	m.shell(t, "(echo flush ruleset; nft list ruleset) >"+saved+"; nft -f "+saved)
	m.in(t, func() error {
		traces, err := nftablesTraces()
		for _, x := range traces {
			if err := x.Remove(); err != nil {
				return err
			}
		}
		return err
	})
	m.shell(t, "! nft list ruleset | grep drover")
}

func TestLegacyRulesAreReadWithoutNotification(t *testing.T) {
	need.Program(t, "iptables-legacy")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	m.inspections(t, 1)
	m.readRequestedFirewall(t)

	m.shell(t, "iptables-legacy -A INPUT -p tcp --dport 5432 -j DROP")
	m.ruleset.denials.readAt = m.ruleset.denials.readAt.Add(-denialPollInterval)
	m.inspections(t, 1)
	m.readRequestedFirewall(t)
	if connects(t, ownNamespace, "172.31.0.1:5432", false) {
		t.Error("the port is open")
	}
}

func TestMarksOfOtherPrograms(t *testing.T) {
	need.Program(t, "iptables")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	ofHost := acceptIn(t, m.ns, "172.31.0.1:0")

	const (
		vpn = "nft 'add table ip vpn; add chain ip vpn pre { type filter hook prerouting priority mangle; }; " +
			"add chain ip vpn out { type filter hook output priority mangle; }; " +
			"add chain ip vpn post { type filter hook postrouting priority 0; }'\n"
		rule = "nft add rule ip vpn "
		mark = vpn + rule + "pre meta mark set 0x1bd21\n"
	)
	for _, c := range []struct {
		name, script, from, to string
		want                   bool
	}{
		{"an input policy", mark + "iptables -P INPUT DROP", ownNamespace, ofHost, false},
		{"a forward rule", mark + "iptables -A FORWARD -i eth0 -j DROP", ownNamespace, "172.31.0.1:5432", false},
		{"a forward policy", mark + "iptables -P FORWARD DROP", ownNamespace, "172.31.0.1:5432", true},
		{"a chain for input too", "iptables -N c; iptables -A c -p tcp --dport 1 -j ACCEPT; iptables -A c -j DROP; " +
			"iptables -A INPUT -j c; iptables -A FORWARD -j c", m.Netns("db"), ofHost, false},
		{"no mark is added", vpn + rule + "post meta mark != 0 drop", ownNamespace, "172.31.0.1:5432", true},
		{"no mark is cleared", vpn + rule + "out meta mark set 0x1000; " +
			rule + "post oifname dr1-5 mark != 0x1000 drop", m.ns, "172.31.0.1:5432", true},
	} {
		m.changeFirewall(t, "nft flush ruleset\n"+c.script)
		if got := connects(t, c.from, c.to, c.want); got != c.want {
			t.Errorf("%s: connected: %t", c.name, got)
		}
	}
}

func TestLegacyRuleForMarkKeepsWorking(t *testing.T) {
	need.Program(t, "iptables-legacy")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})

	const rule = " FORWARD -m mark --mark 0x1000/0x1000 -j ACCEPT"
	m.changeFirewall(t, "iptables-legacy -P FORWARD DROP; iptables-legacy -A"+rule)
	if !connects(t, ownNamespace, "172.31.0.1:5432", true) {
		t.Error("the port is closed")
	}

	m.changeFirewall(t, "iptables-legacy -D"+rule)
	m.shell(t, "! nft list table ip drover | grep 'meta mark'")
}

// A TCP ingress port that leads to the host network of another node has no address in the range.
func TestPassRulesForRelayedPort(t *testing.T) {
	need.Program(t, "iptables")
	nodes := lan(t, 1500, 1500)
	acceptIn(t, nodes[1].ns, "172.31.0.2:7000")
	table := *nodes[0].table
	table.Services = []state.NetService{{Name: "db", Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
		Endpoints: []state.Endpoint{{Node: 2, Listen: 80, Port: 7000}}}}

	m := nodes[0]
	m.changeFirewall(t, "iptables -P FORWARD DROP; "+
		"nft 'add table inet own; add chain inet own f { type filter hook forward priority 0; policy drop; }'")
	setTableOnAll(t, nodes, &table)
	if !connects(t, ownNamespace, "172.31.0.1:5432", true) {
		t.Error("a default policy closes the port")
	}

	saved := filepath.Join(t.TempDir(), "saved")
	m.changeFirewall(t, "iptables-save >"+saved+"; iptables-restore <"+saved+
		"\niptables -A INPUT -s 172.31.0.100 -j DROP")
	if connects(t, ownNamespace, "172.31.0.1:5432", false) {
		t.Error("a ban does not close the port")
	}
	if text, _ := os.ReadFile(saved); !strings.Contains(string(text), "--ctorigdst 172.31.0.1 --ctorigdstport 5432") {
		t.Errorf("iptables has saved:\n%s", text)
	}
}
