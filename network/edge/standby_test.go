package edge

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func TestEdgeStartsOnFirstUse(t *testing.T) {
	tier.Slow(t, "waits for several edges to exit")
	unused := View{Table: &state.NetTable{}, Unused: true}
	query := func(network string) func(*node, *Process) error {
		return func(n *node, _ *Process) error {
			c := &dns.Client{Net: network, Timeout: waitTimeout}
			question := new(dns.Msg).SetQuestion("a.default.drover.internal.", dns.TypeA)
			_, _, err := c.Exchange(question, n.cfg.Addr.String())
			return err
		}
	}

	for name, use := range map[string]func(*node, *Process) error{
		"udp": query("udp"),
		"tcp": query("tcp"),
		"allocation": func(_ *node, p *Process) error {
			p.Tell(View{Table: unused.Table})
			return nil
		},
		"no resolvers": func(n *node, _ *Process) error { return os.Remove(n.cfg.ResolvConf) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, 86)
			p, stop := n.startAgentWithView(unused)
			if err := p.Await(t.Context()); err != nil || !p.Answers() {
				t.Fatalf("the node does not accept queries: %v, %s", err, p.Problem())
			}
			stop()
			if _, err := os.Stat(p.logFile()); err == nil {
				t.Fatal("an edge was started before its first use")
			}

			p, stop = n.startAgentWithView(unused)
			if err := errors.Join(p.Await(t.Context()), use(n, p)); err != nil {
				t.Fatal(err)
			}
			n.awaitEdge(0)
			stop()

			p, _ = n.startAgentWithView(unused)
			if err := p.Await(t.Context()); err != nil || !p.Answers() {
				t.Errorf("the next agent does not adopt the edge: %v, %s", err, p.Problem())
			}
		})
	}
}

func TestMonitoringBeforeFirstUse(t *testing.T) {
	tier.Slow(t, "waits for an edge to exit")
	n := newNode(t, 88)
	n.cfg.Access = filepath.Join(n.cfg.Dir, "access.log")
	p, _ := n.startAgentWithView(View{Table: &state.NetTable{}, Unused: true})
	if err := p.Await(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(n.cfg.Access); err != nil {
		t.Errorf("the access log cannot be followed: %v", err)
	}
	before := fmt.Sprint(p.Panics(), p.RejectedConns())

	p.Tell(View{Table: testTable()})
	n.waitFor("the edge is active", func() error {
		_, err := os.Stat(filepath.Join(n.cfg.Dir, "edge.sock"))
		return err
	})
	if after := fmt.Sprint(p.Panics(), p.RejectedConns()); before != after {
		t.Errorf("the counters are %s before the start, and %s after it", before, after)
	}
}

func TestOtherAgentBeforeFirstUse(t *testing.T) {
	const comm = "/proc/self/comm"
	name, err := os.ReadFile(comm)
	if err := errors.Join(err, os.WriteFile(comm, []byte("drover"), 0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.WriteFile(comm, bytes.TrimSpace(name), 0) })

	addr := newNode(t, 87).cfg.dnsAddrs()[0]
	first, err := addr.open()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()

	if _, err := addr.open(); !errors.Is(err, errOtherAgent) {
		t.Errorf("got %v, want a conflict with another agent", err)
	}
}

func TestLaunchFailureBeforeFirstUse(t *testing.T) {
	n := newNode(t, 89)
	n.cfg.Exe = n.cfg.ResolvConf // not executable
	p, _ := n.startAgentWithView(View{Table: &state.NetTable{}, Unused: true})

	n.waitFor("the failure is reported", func() error {
		if fault := p.Fault(); !strings.Contains(fault, "permission denied") {
			return fmt.Errorf("the fault is %q", fault)
		}
		return nil
	})
}
