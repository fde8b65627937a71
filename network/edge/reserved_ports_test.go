package edge

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/network/hostports"
)

// startWebServer makes another program listen on port 80, until stop is called.
func (n *node) startWebServer() (stop func()) {
	n.t.Helper()
	l, err := net.Listen("tcp", n.cfg.Web.String()+":80")
	if err != nil {
		n.t.Fatal(err)
	}
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		n.t.Fatal(err)
	}

	cmd := exec.Command("cat")
	cmd.ExtraFiles = []*os.File{file}
	in, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start(), file.Close(), l.Close()); err != nil {
		n.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = in.Close(), cmd.Wait() })
	n.t.Cleanup(stop)
	return stop
}

// A web server that was seen before any route existed keeps its port while it is stopped, and under the next agent.
// The test is not parallel, because a process that another test forks would briefly share the web server's socket.
func TestPortOfAnotherProgramNeedsAHandover(t *testing.T) {
	n := newNode(t, 61)
	n.cfg.NodeName = "n1"
	stopWebServer := n.startWebServer()
	table := ingressTable(t)
	noRoutes := *table
	noRoutes.Services = nil

	p, stopAgent := n.startAgentWithView(View{Table: &noRoutes, Unused: true})
	n.waitFor("the port is reserved", func() error {
		if got := p.Reservations(); len(got) != 1 {
			return fmt.Errorf("reserved: %v", got)
		}
		return nil
	})
	if got := p.WebProblem(); got != "" {
		t.Errorf("without a route, the problem is %q", got)
	}
	if _, err := p.TakePorts([]int{80}); !errors.Is(err, hostports.ErrInUse) {
		t.Errorf("taking a port that is in use: %v", err)
	}

	stopAgent()
	stopWebServer()
	p, _ = n.startAgent(table)
	n.waitFor("the other port is served", n.get("https"))
	if got := p.WebProblem(); !strings.Contains(got, "`drover ingress take-port 80 --node n1`") {
		t.Errorf("the problem is %q", got)
	}
	n.startWebServer()()

	if taken, err := p.TakePorts([]int{80, 443}); err != nil || len(taken) != 1 {
		t.Fatalf("took %v: %v", taken, err)
	}
	n.waitFor("the ingress serves the port", n.get("http"))
	if got := p.WebProblem(); got != "" {
		t.Errorf("after the handover, the problem is %q", got)
	}

	if err := p.reserved.Return([]int{80}, "cat"); err != nil {
		t.Fatal(err)
	}
	p.ClosePorts([]int{80})
	n.waitFor("the ingress has closed the port", func() error { return p.Free(t.Context(), 80) })
	n.startWebServer()
}

// The test is not parallel for the same reason.
func TestIngressGetsItsPortBackAfterABoot(t *testing.T) {
	n := newNode(t, 63)
	port := hostports.Port{Number: 80, Protocol: "tcp"}
	if err := NewRegistry(n.cfg.Dir, n.cfg.Web).Own(hostports.Ingress, []hostports.Port{port}, nil); err != nil {
		t.Fatal(err)
	}

	stopWebServer := n.startWebServer()
	p, _ := n.startAgent(ingressTable(t))
	n.waitFor("the other port is served", n.get("https"))
	if got := p.WebProblem(); !strings.Contains(got, "is using port 80") {
		t.Errorf("the problem is %q", got)
	}

	stopWebServer()
	n.waitFor("the ingress serves the port", n.get("http"))
	n.waitFor("both ports are recorded", func() error {
		text, err := os.ReadFile(filepath.Join(n.cfg.Dir, reservationsDir, string(hostports.Ingress)))
		if got := strings.Fields(string(text)); len(got) != 2 {
			return errors.Join(err, fmt.Errorf("recorded: %v", got))
		}
		return nil
	})
}

func TestSocketsOfARunningEdgeAreNotReserved(t *testing.T) {
	t.Parallel()
	n := newNode(t, 62)
	_, stopAgent := n.startAgent(ingressTable(t))
	n.waitFor("the ingress serves a page", n.get("http"))
	stopAgent()

	next := New(n.cfg)
	if err := next.ObservePorts(nil); err != nil || len(next.Reservations()) > 0 {
		t.Errorf("reserved %v: %v", next.Reservations(), err)
	}
}
