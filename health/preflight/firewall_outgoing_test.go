//go:build linux

package preflight

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/need"
)

const toAllocations = " blocks outgoing traffic to allocations (health checks, the ingress and DNS)"

func TestUfwDeniesOutgoing(t *testing.T) {
	denied := fixture(t, "ufw.txt") + "-A ufw-user-input -j ACCEPT\n"
	denied = strings.NewReplacer("-P OUTPUT ACCEPT", "-P OUTPUT DROP", "-A OUTPUT -j ufw-track-output\n", "").
		Replace(denied)
	const (
		forwarding = "-A FORWARD -j ACCEPT\n"
		peers      = "-A OUTPUT -d 10.0.0.0/24 -j ACCEPT\n"
		pass       = "-A OUTPUT -m mark --mark 0x1000/0x1000 -j ACCEPT\n"
		explicit   = "-A OUTPUT -d 10.0.0.0/8 -j DROP\n"
		toNodes    = "\nufw prepend allow out to 10.0.0.2"
		toPods     = "\nufw prepend allow out on dr+"
	)
	for _, c := range []struct {
		tool        string
		agent       AgentState
		rules, want string
	}{
		{"iptables-nft", 0, "", "failed: ufw blocks outgoing traffic to other nodes" + toNodes},
		{"iptables-nft", 0, peers, allOpen},
		{"iptables-nft", AgentServing, peers + pass, allOpen},
		{"iptables-nft", AgentServing, peers + explicit + pass, "failed: ufw" + toAllocations + toPods},
		{"iptables-nft", AgentServing, "", "failed: ufw" + toAllocations + " and other nodes" + toPods + toNodes},
		{"iptables-legacy", 0, peers, "failed: ufw" + toAllocations + toPods},
		{"iptables-legacy", 0, "-A OUTPUT -d 10.0.0.0/8 -j ACCEPT\n", allOpen},
	} {
		s := nodeSpec("10.0.0.2")
		s.Agent = c.agent
		f := Firewall{rulesets: []*ruleset{parseIptables(c.tool, denied+forwarding+c.rules)},
			pod: netip.MustParseAddr("10.64.0.1")}
		if got := render(checkFirewall(s, f)...); got != c.want {
			t.Errorf("%s %s\n%s\nwant\n%s", c.tool, c.rules, got, c.want)
		}
	}
}

// TestPrintedCommandsAllowOutgoingTraffic reads rules from the kernel, and runs the commands of each finding.
func TestPrintedCommandsAllowOutgoingTraffic(t *testing.T) {
	if findProgram("nft") == "" || findProgram("iptables-nft") == "" {
		need.Missing(t, "nft and iptables")
	}
	sh := func(script string) {
		t.Helper()
		script = strings.ReplaceAll(script, "iptables ", "iptables-nft ")
		if out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; "+script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	defer sh("nft flush ruleset")
	check := func(agent AgentState) []api.Finding {
		s := nodeSpec("10.0.0.2")
		s.Agent = agent
		f := readFirewall(t.Context(), s.Addr)
		f.pod = netip.MustParseAddr("10.64.0.1")
		return checkFirewall(s, f)
	}

	const (
		own    = "nft 'add table inet own; add chain inet own c { type filter hook "
		docker = "iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER; "
		pass   = "iptables -A FORWARD -s 10.64.0.0/10 -m comment --comment 'drover: pods' -j ACCEPT; " +
			"iptables -I FORWARD -d 10.64.0.0/10 -m comment --comment 'drover: internal' -j ACCEPT; "
		egress = " drops the connections that tasks open to other networks"
	)
	for _, c := range []struct{ rules, want string }{
		{"iptables -P OUTPUT DROP", "failed: iptables" + toAllocations + " and other nodes"},
		{own + "output priority 0; policy drop; }'",
			"failed: nftables (table inet own, chain c)" + toAllocations + " and other nodes"},
		{docker + pass + "iptables -A DOCKER-USER -i docker0 -j RETURN; iptables -A DOCKER-USER -j DROP",
			"warning: a rule in chain DOCKER-USER" + egress},
		{own + "forward priority 0; }; add rule inet own c meta l4proto tcp drop'",
			"warning: a rule in chain c" + egress},
	} {
		sh("nft flush ruleset; " + c.rules)
		found := check(AgentServing)
		if len(found) != 1 || !strings.HasPrefix(render(found...), c.want+"\n") {
			t.Fatalf("%s\nwant\n%s", render(found...), c.want)
		}

		sh(strings.Join(found[0].Commands, "\n"))
		if got := render(check(AgentServing)...); got != allOpen {
			t.Errorf("after %q: %s", found[0].Commands, got)
		}
	}

	sh("nft flush ruleset; " + docker + "true")
	if got := render(check(0)...); got != allOpen {
		t.Errorf("before the agent has added its rules: %s", got)
	}
}
