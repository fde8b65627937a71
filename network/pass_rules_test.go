package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// connects reports whether a connection from a network namespace succeeds. It waits longer if it should.
func connects(t *testing.T, from, to string, should bool) (connected bool) {
	t.Helper()
	timeout := 150 * time.Millisecond
	if should {
		timeout = 10 * time.Second
	}

	inNetns(t, from, func() error {
		c, err := net.DialTimeout("tcp4", to, timeout)
		if connected = err == nil; connected {
			return c.Close()
		}
		return nil
	})
	return connected
}

// acceptIn accepts connections in a network namespace, and returns the address.
func acceptIn(t *testing.T, ns, addr string) string {
	t.Helper()
	var l net.Listener
	inNetns(t, ns, func() (err error) {
		l, err = net.Listen("tcp4", addr)
		return err
	})
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// changeFirewall runs each line of a script, and lets the network react to it.
func (m *machine) changeFirewall(t *testing.T, script string) {
	t.Helper()
	for line := range strings.Lines(script) {
		m.shell(t, line)
		m.in(t, func() error { return m.handleForeignCommit(nft.Foreign{}) })
		m.readRequestedFirewall(t)
	}
}

// readRequestedFirewall does what keepFollowingFirewall would.
func (m *machine) readRequestedFirewall(t *testing.T) {
	t.Helper()
	select {
	case <-m.ruleset.denials.outdated:
		m.in(t, func() error { m.followFirewall(); return nil })
	default:
	}
}

const ownNamespace = "/proc/self/ns/net"

func TestExplicitRulesApplyToPublishedPorts(t *testing.T) {
	need.Program(t, "iptables")
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	m.serve(t, Pod{AllocID: "app", Slot: 6})
	outside := acceptIn(t, ownNamespace, "172.31.0.100:0")

	const (
		docker = "iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER\n"
		saved  = "iptables -N DOCKER-USER; iptables -A DOCKER-USER -i eth0 -j DROP\n"
		ufw    = "iptables -P FORWARD DROP; for c in user logging reject track; do iptables -N $c; " +
			"iptables -A FORWARD -j $c; done; iptables -A logging -m limit --limit 3/min -j LOG\n"
		own       = "nft 'add table inet own; add chain inet own f { type filter hook forward priority 0; }'\n"
		rule      = "nft add rule inet own "
		zone      = own + "nft add chain inet own zone; " + rule + "zone tcp dport 22 accept; " + rule + "zone reject\n"
		acceptAll = "FORWARD -m mark --mark 0x1000/0x1000 -m comment --comment 'drover: pods' -j ACCEPT\n"
	)
	for _, c := range []struct {
		name, script        string
		portClosed, noRoute bool // for the published port, and from a pod to the outside
	}{
		{name: "Docker's policy", script: docker},
		{name: "DOCKER-USER", script: docker + "iptables -A DOCKER-USER -i eth0 -j DROP", portClosed: true},
		{name: "DOCKER-USER without Docker", script: saved, portClosed: true},
		{name: "DOCKER-USER without Docker, then a policy", portClosed: true,
			script: saved + "iptables -P FORWARD DROP\niptables-save -t filter | iptables-restore"},
		{name: "DOCKER-USER without Docker, ahead of ufw", portClosed: true,
			script: ufw + "iptables -A user -j ACCEPT -p tcp\n" + saved},
		{name: "all in DOCKER-USER without Docker", portClosed: true, noRoute: true,
			script: saved + "iptables -A DOCKER-USER -j DROP"},
		{name: "Docker starts late", portClosed: true,
			script: saved + "iptables -I FORWARD -j DOCKER-USER\n! iptables -S | grep 'drover: user'"},
		{name: "all in DOCKER-USER", portClosed: true, noRoute: true,
			script: docker + "iptables -A DOCKER-USER -j DROP"},
		{name: "outgoing", script: docker + "iptables -A DOCKER-USER -d 172.31.0.100 -j DROP", noRoute: true},
		{name: "appended by original port", portClosed: true,
			script: docker + "iptables -A FORWARD -m conntrack --ctorigdstport 5432 -j DROP"},
		{name: "translated", portClosed: true,
			script: docker + "iptables -A FORWARD -m conntrack --ctstate DNAT -j DROP"},
		{name: "new connections", script: "iptables -A FORWARD -m conntrack --ctstate NEW -j REJECT"},
		{name: "a saved rule of an earlier release", portClosed: true,
			script: docker + "iptables -A DOCKER-USER -i eth0 -j DROP; iptables -I " + acceptAll},
		{name: "saved and restored", portClosed: true,
			script: docker + "iptables-save -t filter | iptables-restore\niptables -A FORWARD -i eth0 -j DROP"},
		{name: "ufw denies by default", script: ufw},
		{name: "ufw rejects by default", script: ufw + "iptables -A reject -j REJECT"},
		{name: "ufw route deny", portClosed: true,
			script: ufw + "iptables -A reject -j REJECT\niptables -I user -p tcp --dport 80 -j DROP"},
		{name: "rejected by protocol",
			script: "iptables -A FORWARD -p tcp -j REJECT --reject-with tcp-reset; iptables -A FORWARD -j REJECT"},
		{name: "a chain that logs and drops", portClosed: true, script: "iptables -N L; iptables -A L -j LOG; " +
			"iptables -A L -j DROP; iptables -A FORWARD -i eth0 -j L; iptables -A FORWARD -j L"},
		{name: "an allowlist", portClosed: true, noRoute: true, script: "iptables -N A; " +
			"iptables -A A -s 192.0.2.1 -j RETURN; iptables -A A -j DROP; iptables -A FORWARD -j A"},
		{name: "a blocklist", script: own + rule + "f ip saddr { 172.31.0.100, 192.0.2.1 } drop", portClosed: true},
		{name: "a protocol", script: own + rule + "f meta l4proto tcp drop", portClosed: true, noRoute: true},
		{name: "a final drop", script: own + rule + "f ct state invalid drop\n" + rule + "f counter log drop"},
		{name: "a rule after the final drop", script: own + rule + "f drop\n" + rule + "f tcp dport 22 drop"},
		{name: "a verdict map", portClosed: true,
			script: own + rule + "f iifname vmap { eth0 : drop }\n" + rule + "f drop"},
		{name: "a zone", script: zone + rule + "f jump zone\n" + rule + "f reject"},
		{name: "firewalld 2", script: own + "nft add chain inet own filter_FORWARD_POLICIES; " +
			rule + "filter_FORWARD_POLICIES oifname eth0 reject; " + rule + "filter_FORWARD_POLICIES reject\n" +
			rule + "f ct status dnat accept; " + rule + "f jump filter_FORWARD_POLICIES; " + rule + "f reject"},
		{name: "a rule in a zone", portClosed: true,
			script: zone + rule + "f goto zone\nnft insert rule inet own zone ct status dnat drop"},
	} {
		m.changeFirewall(t, "nft flush ruleset\n"+c.script)
		for _, path := range []struct {
			from, to string
			want     bool
		}{
			{ownNamespace, "172.31.0.1:5432", !c.portClosed},
			{m.Netns("app"), outside, !c.noRoute},
			{m.Netns("app"), netip.AddrPortFrom(m.cfg.podAddr(5), 80).String(), true},
		} {
			if got := connects(t, path.from, path.to, path.want); got != path.want {
				t.Errorf("%s: connected to %s: %t, want %t", c.name, path.to, got, path.want)
			}
		}

		m.in(t, func() error {
			before := runNft(t, "--handle", "--stateless", "list", "ruleset")
			_, err := m.ruleset.insertPassRules(nil)
			if after := runNft(t, "--handle", "--stateless", "list", "ruleset"); after != before {
				t.Errorf("%s: the rules were changed a second time:\n%s", c.name, after)
			}
			return err
		})
	}
}

func TestOutputPolicyDoesNotBlockPods(t *testing.T) {
	need.Program(t, "iptables")
	nodes := lan(t, 1500, 1500)
	m, peer := nodes[0], nodes[1]
	m.serve(t, Pod{AllocID: "local", Slot: 5})
	peer.serve(t, Pod{AllocID: "remote", Slot: 5, Callers: &state.Callers{}}) // only nodes may call it
	local := netip.AddrPortFrom(m.cfg.podAddr(5), 80).String()
	remote := netip.AddrPortFrom(peer.cfg.podAddr(5), 80).String()
	outside := acceptIn(t, ownNamespace, "172.31.0.100:0")

	const (
		ufw = "iptables -P OUTPUT DROP; for c in user reject track; do iptables -N $c; iptables -A OUTPUT -j $c; " +
			"done; iptables -A user -d 172.31.0.2 -j ACCEPT\n"
		own  = "nft 'add table inet own; add chain inet own o { type filter hook output priority 0; }'\n"
		rule = "nft add rule inet own "
	)
	for _, c := range []struct {
		name, script  string
		pods, outside bool
	}{
		{name: "ufw denies by default", script: ufw, pods: true},
		{name: "ufw rejects by default", script: ufw + "iptables -A reject -j REJECT", pods: true},
		{name: "saved and restored", script: ufw + "iptables-save -t filter | iptables-restore", pods: true},
		{name: "ufw deny out", script: ufw + "iptables -A user -d 10.0.0.0/8 -j DROP"},
		{name: "an appended rule", script: ufw + "iptables -A OUTPUT -p tcp --dport 80 -j DROP"},
		{name: "a final drop in another chain", pods: true, script: own + "nft add chain inet own zone; " +
			rule + "zone ip daddr 172.31.0.2 accept; " + rule + "zone drop; " + rule + "o jump zone"},
		{name: "no rule without such a policy", pods: true, outside: true,
			script: ufw + "iptables -A user -d 192.0.2.1 -j DROP; iptables -P OUTPUT ACCEPT\n" +
				"! iptables -S OUTPUT | grep drover"},
	} {
		m.changeFirewall(t, "nft flush ruleset\n"+c.script)
		for to, want := range map[string]bool{local: c.pods, remote: c.pods, outside: c.outside} {
			if got := connects(t, m.ns, to, want); got != want {
				t.Errorf("%s: connected to %s: %t, want %t", c.name, to, got, want)
			}
		}

		m.in(t, func() error {
			opened, err := m.ruleset.insertPassRules(nil)
			if len(opened) > 0 {
				t.Errorf("%s: reported a second time: %v", c.name, opened)
			}
			return err
		})
	}
}

func TestForgedPodAddressIsNotInternal(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	m.changeFirewall(t, "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done; "+
		"nft 'add table ip own; add chain ip own f { type filter hook forward priority 0; }; "+
		"add rule ip own f iifname eth0 counter drop'")

	dialer := net.Dialer{Timeout: 150 * time.Millisecond, LocalAddr: &net.TCPAddr{IP: net.IPv4(10, 64, 8, 8)},
		Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1) })
		}}
	if c, err := dialer.Dial("tcp4", "172.31.0.1:5432"); err == nil {
		t.Error("connected", c.Close())
	}
	m.shell(t, "nft list table ip own | grep -q 'packets [1-9]'")
}

func TestOwnedTableIsReportedUntilItAllowsPods(t *testing.T) {
	need.Program(t, "nft")
	m := lan(t, 1500)[0]
	owner := exec.Command("nft", "-i")
	commands, err := owner.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	m.in(t, owner.Start)
	t.Cleanup(func() { _, _ = commands.Close(), owner.Wait() })

	m.shell(t, "nft 'add table ip other; add chain ip other f { type filter hook forward priority 0; policy drop; }'")
	for i, c := range []struct {
		command string
		blocked bool
	}{
		{"add table inet firewalld { flags owner; chain f { type filter hook forward priority 10; reject; }; }", true},
		{"insert rule inet firewalld f ip saddr 10.0.0.0/24 accept", true},
		{"insert rule inet firewalld f ip saddr 10.64.0.0/10 accept", false},
		{"flush table inet firewalld; add rule inet firewalld f reject", true},
		{`insert rule inet firewalld f iifname "dr*" accept`, false},
	} {
		_, _ = fmt.Fprintf(commands, "%s; add table ip step%d\n", c.command, i) // the wait below notices a failure
		m.shell(t, fmt.Sprintf("timeout 60 sh -c 'until nft list table ip step%d; do sleep .05; done'", i))
		m.inspections(t, failuresToReport)

		fault := m.Condition().Fault
		if (fault != "") != c.blocked || (c.blocked && !strings.Contains(fault, "table firewalld blocks")) {
			t.Errorf("after %s, the fault is %q", c.command, fault)
		}
	}
	m.shell(t, "nft list table ip other | grep -q 'drover: pods'")
}

func TestUninstallRemovesOnlyPassRules(t *testing.T) {
	need.Program(t, "iptables")
	m := lan(t, 1500)[0]
	m.changeFirewall(t, `iptables -P FORWARD DROP; iptables -A FORWARD -i eth0 -j DROP
		iptables -N DOCKER-USER; iptables -A DOCKER-USER -j DROP
		iptables-save -t filter | iptables-restore
		nft 'add table ip own; add chain ip own f { type filter hook forward priority 0; }; add rule ip own f drop'`)

	m.in(t, func() error {
		traces, err := nftablesTraces()
		for _, x := range traces {
			err = errors.Join(err, x.Remove())
		}
		return err
	})
	m.shell(t, `test "$(iptables -S FORWARD | grep -e -A)" = "-A FORWARD -i eth0 -j DROP"
		nft list table ip own | grep -q drop; ! nft list ruleset | grep drover`)
}
