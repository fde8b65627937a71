//go:build linux

package preflight

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state/site"
)

// nodeSpec returns the Spec of a node with the default ports.
func nodeSpec(peers ...string) Spec {
	s := Spec{Listeners: listeners(config.Default()), PodPorts: podPorts(), Tasks: true, Containers: true,
		Addr: netip.MustParseAddr("10.0.0.1")}
	for _, p := range peers {
		s.Peers = append(s.Peers, netip.MustParseAddr(p))
	}
	return s
}

func render(findings ...api.Finding) string {
	var lines []string
	for _, f := range findings {
		lines = append(append(lines, strings.TrimSpace(f.Status+" "+f.Node)+": "+f.Message), f.Commands...)
	}
	return strings.Join(lines, "\n")
}

func fixture(t *testing.T, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const (
	allPorts = "4646/tcp, 4647/tcp, 4648/tcp, 4648/udp, 4790/udp and 4791/udp"
	allOpen  = "ok: no input rule blocks the cluster's ports"
)

func TestUfw(t *testing.T) {
	const tcp, udp = "-p tcp -m multiport --dports 4646:4648 -j ACCEPT", "-p udp -m udp --dport 4648 -j ACCEPT"
	const from = " from 10.0.0.2 to any port "
	peer := []string{"10.0.0.2"}
	for name, c := range map[string]struct {
		rules, peers []string
		want         string
	}{
		"default": {peers: peer, want: "failed: ufw blocks " + allPorts +
			"\nufw allow" + from + "4646,4647,4648 proto tcp\nufw allow" + from + "4648,4790,4791 proto udp"},
		"the only server": {rules: []string{"-s 192.0.2.1/32 -p tcp -m tcp --dport 4646 -j ACCEPT"},
			want: "ok: the firewall blocks 4647/tcp, 4648/tcp, 4648/udp, 4790/udp and 4791/udp, which no other node " +
				"needs yet\nufw allow from ADDRESS to any port 4647,4648 proto tcp" +
				"\nufw allow from ADDRESS to any port 4648,4790,4791 proto udp"},
		"the agent opens the pod network's ports": {rules: []string{tcp, udp}, want: allOpen},
		"only TCP": {rules: []string{tcp}, peers: []string{"10.0.0.2", "10.0.0.3"},
			want: "failed: ufw blocks 4648/udp, 4790/udp and 4791/udp\nufw allow" + from + "4648,4790,4791 proto udp" +
				"\nufw allow from 10.0.0.3 to any port 4648,4790,4791 proto udp"},
		"only the API is denied": {rules: []string{"-p tcp -m tcp --dport 4646 -j DROP", "-j ACCEPT"}, peers: peer,
			want: "warning: ufw blocks 4646/tcp\nufw prepend allow" + from + "4646 proto tcp"},
		"by interface": {rules: []string{`-i eth+ -m comment --comment "a -j DROP" -j ACCEPT`}, want: allOpen},
		"by subnet":    {rules: []string{"-s 10.0.0.0/24 -j ACCEPT"}, peers: []string{"10.0.0.2"}, want: allOpen},
		"by subnet, without peers": {rules: []string{"-s 10.0.0.0/24 -j ACCEPT"},
			want: "skipped: whether the rules accept 4646/tcp, 4647/tcp, 4648/tcp and 4648/udp depends on the " +
				"sender, or on matches that cannot be evaluated"},
		"one peer is left out": {rules: []string{"! -s 10.0.0.3/32 -j ACCEPT", "-p udp -j ACCEPT"},
			peers: []string{"10.0.0.2", "10.0.0.3"},
			want: "failed: ufw blocks 4646/tcp, 4647/tcp and 4648/tcp from 10.0.0.3" +
				"\nufw allow from 10.0.0.3 to any port 4646,4647,4648 proto tcp"},
	} {
		text := fixture(t, "ufw.txt")
		for _, r := range c.rules {
			text += "-A ufw-user-input " + r + "\n"
		}
		f := Firewall{rulesets: []*ruleset{parseIptables("iptables-nft", text)}, iface: "eth0"}
		if got := render(checkFirewall(nodeSpec(c.peers...), f)...); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestFirewalld(t *testing.T) {
	r, err := parseNft("inet firewalld", []byte(fixture(t, "firewalld.json")), false)
	if err != nil {
		t.Fatal(err)
	}
	want := "failed: firewalld blocks " + allPorts
	for _, p := range nodeSpec().inboundPorts() {
		want += "\nfirewall-cmd --permanent --zone=public --add-rich-rule='rule family=ipv4 source address=10.0.0.2 " +
			"port port=" + strings.Replace(p.String(), "/", " protocol=", 1) + " accept'"
	}
	want += "\nfirewall-cmd --reload"
	if got := render(checkFirewall(nodeSpec("10.0.0.2"), Firewall{rulesets: []*ruleset{r}})...); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

// TestDockerForwarding checks that Docker's FORWARD policy is reported only for iptables-legacy, where the agent cannot
// add its own rule.
func TestDockerForwarding(t *testing.T) {
	const docker = "-P INPUT ACCEPT\n-P FORWARD DROP\n-A FORWARD -i docker0 ! -o docker0 -j ACCEPT\n"
	const mark = "FORWARD -m mark --mark 0x1000/0x1000 -j ACCEPT"
	const failed = "failed: iptables-legacy drops forwarded packets of allocations"
	commands := func(position string) string {
		return strings.ReplaceAll("\nL P -i dr+ -j ACCEPT\nL P -o dr+ -j ACCEPT", "L P", "iptables-legacy "+position) +
			"\niptables-legacy -I FORWARD -i dr+ -o dr+ -j ACCEPT" +
			"\niptables-legacy -I FORWARD -i dr+ -m conntrack --ctdir REPLY -j ACCEPT" +
			"\niptables-legacy -I FORWARD -o dr+ -m conntrack --ctdir REPLY -j ACCEPT"
	}
	for _, c := range []struct{ tool, rules, want string }{
		{"iptables-nft", docker, allOpen},
		{"iptables-legacy", docker + "-A FORWARD -i dr+ -j ACCEPT", allOpen},
		{"iptables-legacy", docker, failed + commands("-A FORWARD")},
		{"iptables-legacy", docker + "-A FORWARD -j REJECT\n", failed + commands("-I FORWARD 2")},
		{"iptables-legacy", docker + "-A " + mark, "warning: iptables-legacy accepts the packet mark 0x1000, which a " +
			"VPN may also set" + commands("-A FORWARD") + "\niptables-legacy -D " + mark},
	} {
		f := Firewall{rulesets: []*ruleset{parseIptables(c.tool, c.rules)}}
		if got := render(checkFirewall(nodeSpec(), f)...); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.tool, got, c.want)
		}
	}
}

// TestPrintedCommandsOpenThePorts reads rules from the kernel, and runs the commands of each finding.
func TestPrintedCommandsOpenThePorts(t *testing.T) {
	if findProgram("nft") == "" || findProgram("iptables-nft") == "" {
		need.Missing(t, "nft and iptables")
	}
	sh := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; "+script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	check := func() []api.Finding {
		s := nodeSpec("10.0.0.2")
		return checkFirewall(s, readFirewall(t.Context(), s.Addr))
	}
	for rules, want := range map[string]string{
		`nft -f - <<END
table inet host {
	set services { type inet_service; flags interval; elements = { 22, 4000-4646 }; }
	chain lan { meta l4proto { tcp, udp } th dport 4648 accept; }
	chain input {
		type filter hook input priority 0; policy drop;
		ct state vmap { established : accept, invalid : drop }
		iif lo accept
		meta mark & 0x1000 == 0x1000 accept
		ip6 saddr ::/0 accept
		ip saddr != 10.0.0.0/8 accept
		tcp dport @services counter accept
		ip saddr 10.0.0.0/24 jump lan
		limit rate 5/second reject
	}
}
END`: "failed: nftables (table inet host, chain input) blocks 4647/tcp, 4790/udp and 4791/udp",
		"iptables-nft -A INPUT -m state --state NEW -p udp --dport 4648 -j REJECT": "failed: iptables blocks 4648/udp",
	} {
		sh("nft flush ruleset; " + rules)
		found := check()
		if len(found) != 1 || !strings.HasPrefix(render(found...), want+"\n") {
			t.Fatalf("%s\nwant\n%s", render(found...), want)
		}
		sh(strings.ReplaceAll(strings.Join(found[0].Commands, "\n"), "iptables ", "iptables-nft "))
		if got := render(check()...); got != allOpen {
			t.Errorf("after %q: %s", found[0].Commands, got)
		}

		stranger := nodeSpec("10.0.0.3")
		if got := render(checkFirewall(stranger, readFirewall(t.Context(), stranger.Addr))...); got == allOpen {
			t.Errorf("%q opened the ports to everyone", found[0].Commands)
		}
	}
	sh("nft flush ruleset")
}

func TestPublicNodeWithoutPeersGetsNoCommands(t *testing.T) {
	s := nodeSpec()
	s.location = site.Location{Site: "aws", PublicAddress: "203.0.113.7"}
	f := Firewall{rulesets: []*ruleset{parseIptables("iptables-nft", fixture(t, "ufw.txt"))}}

	const want = "warning: the firewall blocks 4647/tcp, 4648/tcp, 4648/udp and 4791/udp"
	if got := render(checkFirewall(s, f)...); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestUnreadableRulesAreNotOK(t *testing.T) {
	found := checkFirewall(nodeSpec(), Firewall{err: os.ErrPermission})
	if len(found) != 1 || found[0].Status != api.FindingSkipped {
		t.Error(render(found...))
	}
}

func TestSiteNeedsFewerOpenPorts(t *testing.T) {
	home, cloud := site.Location{Site: "home"}, site.Location{Site: "aws", PublicAddress: "203.0.113.7"}
	for _, tt := range []struct {
		at    site.Location
		peers []string
		want  int
	}{{home, nil, 0}, {home, []string{"10.0.0.2"}, 6}, {cloud, nil, 5}, {site.Location{}, nil, 6}} {
		s := nodeSpec(tt.peers...)
		s.location = tt.at
		if got := s.inboundPorts(); len(got) != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
