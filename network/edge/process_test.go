package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/state"
)

const waitTimeout = 20 * time.Second

// node is a machine with an edge that successive agents manage.
type node struct {
	t   *testing.T
	cfg Config
}

func newNode(t *testing.T, last byte) *node {
	t.Helper()
	dir := readableDir(t)
	conf := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(conf, []byte("nameserver 127.0.1.9\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	n := &node{t, Config{Exe: "/proc/self/exe", Dir: filepath.Join(dir, "edge"), ResolvConf: conf,
		Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{169, 254, 53, last}), 53),
		Web:  netip.AddrFrom4([4]byte{127, 80, 0, last}), Access: filepath.Join(dir, "access.log"),
		Log: hclog.NewNullLogger()}}
	// Without root, the tests run in a user namespace in which the edge's user does not exist.
	userExists := os.Chown(conf, User, User) == nil
	if userExists && os.Getenv("SUDO_USER") == "" {
		n.cfg.User = User
	}
	t.Cleanup(func() {
		pid := n.pid()
		if err := New(n.cfg).Stop(); err != nil {
			t.Error(err)
		}
		if pid != 0 {
			n.waitFor("the edge exits", func() error { return alive(pid, false) })
		}
	})
	return n
}

// readableDir returns a directory whose files the edge's user may read.
func readableDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// startAgent runs a Process as an agent would, until stop is called.
func (n *node) startAgent(table *state.NetTable) (p *Process, stop func()) {
	n.t.Helper()
	return n.startAgentWithView(View{Table: table})
}

func (n *node) startAgentWithView(v View) (p *Process, stop func()) {
	n.t.Helper()
	p = New(n.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- p.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) && err != nil {
			n.t.Errorf("run: %v", err)
		}
	})
	n.t.Cleanup(stop)
	p.Tell(v)
	return p, stop
}

func (n *node) waitFor(condition string, check func() error) {
	n.t.Helper()
	if _, err := waitfor.Eventually(context.Background(), waitTimeout, 5*time.Millisecond, func(context.Context) error {
		return check()
	}); err != nil {
		log, _ := os.ReadFile(filepath.Join(n.cfg.Dir, "edge.log"))
		n.t.Fatalf("%s: %v\nlog of the edge: %s", condition, err, log)
	}
}

// awaitEdge waits until the active edge is a process other than before, and returns its PID.
func (n *node) awaitEdge(before int) (pid int) {
	n.t.Helper()
	n.waitFor("a new edge is active", func() error {
		if pid = n.pid(); pid == before || pid == 0 {
			return fmt.Errorf("the active edge is process %d", pid)
		}
		return nil
	})
	return pid
}

// pid returns the PID of the active edge, or 0 if there is none.
func (n *node) pid() int {
	dir, err := os.Open(n.cfg.Dir)
	if err != nil {
		return 0
	}
	defer dir.Close()
	conn, err := daemon.Config{Command: Command}.DialActive(dir)
	if err != nil || conn == nil {
		return 0
	}
	defer conn.Close()
	return conn.PID
}

func alive(pid int, want bool) error {
	if got := syscall.Kill(pid, 0) == nil; got != want {
		return fmt.Errorf("process %d is alive: %t", pid, got)
	}
	return nil
}

func (n *node) lookUp(name string) (string, error) {
	c := &dns.Client{Timeout: 5 * time.Second}
	m, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.cfg.Addr.String())
	if err != nil {
		return "", err
	}
	return summarize(m), nil
}

func (n *node) resolves(name, want string) func() error {
	return func() error {
		got, err := n.lookUp(name)
		if err == nil && got != want {
			err = fmt.Errorf("%s: %s, want %s", name, got, want)
		}
		return err
	}
}

// queryContinuously resolves a name repeatedly over UDP and TCP, and reports every failure. The returned function stops
// it and returns the number of successful queries.
func (n *node) queryContinuously(name, want string) (stop func() int64) {
	timeout := min(speed.Scale(5*time.Second), waitTimeout)
	var stopped atomic.Bool
	var succeeded atomic.Int64
	var wg sync.WaitGroup
	for _, network := range []string{"udp", "udp", "tcp"} {
		wg.Go(func() {
			c := &dns.Client{Net: network, Timeout: timeout}
			for !stopped.Load() {
				m, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.cfg.Addr.String())
				if err != nil {
					n.t.Errorf("%s over %s: %v", name, network, err)
				} else if got := summarize(m); got != want {
					n.t.Errorf("%s over %s: %s, want %s", name, network, got, want)
				} else {
					succeeded.Add(1)
				}
			}
		})
	}
	return func() int64 {
		stopped.Store(true)
		wg.Wait()
		return succeeded.Load()
	}
}

func TestEdgeOutlivesItsAgents(t *testing.T) {
	t.Parallel()
	n := newNode(t, 1)
	p, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	n.waitFor("no problem is reported", func() error {
		if s := p.Problem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
	first := n.awaitEdge(0)
	stop := n.queryContinuously("web.prod.", "NOERROR 10.127.0.2")
	stopAgent()
	newer := testTable()
	newer.Services = newer.Services[1:]
	newer.Service(state.ServiceKey{Namespace: "default", Name: "web"}).Number = 77
	_, stopAgent = n.startAgent(newer)
	n.waitFor("the next agent's table is used", n.resolves("web.", "NOERROR 10.127.0.77"))
	if now := n.pid(); now != first {
		t.Errorf("the active edge is process %d, want %d as before", now, first)
	}

	// An agent with a newer binary replaces the edge.
	stopAgent()
	n.cfg.Exe = copyOf(t, "/proc/self/exe")
	n.startAgent(newer)
	n.awaitEdge(first)
	n.waitFor("the old edge exits", func() error { return alive(first, false) })
	if stop() == 0 {
		t.Error("no query succeeded during the test")
	}
}

func copyOf(t *testing.T, exe string) string {
	t.Helper()
	from, err := os.Open(exe)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := os.OpenFile(filepath.Join(readableDir(t), "newer"), os.O_CREATE|os.O_WRONLY, 0o755)
	if err == nil {
		_, err = io.Copy(to, from)
	}
	if err := errors.Join(err, to.Close()); err != nil {
		t.Fatal(err)
	}
	return to.Name()
}

func TestKilledEdgeIsReplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t, 2)
	n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	old := n.awaitEdge(0)
	for range 3 {
		// The query waits in the socket until the next edge responds to it.
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if got, err := n.lookUp("web."); err != nil || got != "NOERROR 10.127.0.1" {
			t.Fatalf("got %s, %v", got, err)
		}
		t.Logf("got a response %s after the kill", time.Since(start))
		old = n.awaitEdge(old)
	}
}

// allThreadsStopped returns an error unless every thread of a process has been stopped by a signal.
func allThreadsStopped(pid int) error {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, file := range files {
		if status, err := os.ReadFile(file); err == nil && !strings.Contains(string(status), "State:\tT") {
			return fmt.Errorf("%s: the thread is not stopped", file)
		}
	}
	return err
}

// A hung edge is replaced within ten seconds, and a query that was waiting gets its response.
func TestHungEdgeIsReplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t, 5)
	n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	hung := n.awaitEdge(0)
	if err := syscall.Kill(hung, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	// A thread that has not stopped yet could read the query and take it along.
	n.waitFor("all threads stop", func() error { return allThreadsStopped(hung) })
	start := time.Now()
	c := &dns.Client{Timeout: waitTimeout}
	m, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.", dns.TypeA), n.cfg.Addr.String())
	if err != nil {
		t.Fatal(err)
	}
	if err := speed.Check(time.Since(start), 10*time.Second); err != nil {
		t.Errorf("the query: %v", err)
	}
	if got := summarize(m); got != "NOERROR 10.127.0.1" {
		t.Errorf("got %s", got)
	}
	n.awaitEdge(hung)
	n.waitFor("the hung edge exits", func() error { return alive(hung, false) })
}

// Two agents in one network namespace share the DNS address. The second reports the conflict, and takes over when the
// address is free.
func TestTwoAgentsOnOneMachine(t *testing.T) {
	t.Parallel()
	first, second := newNode(t, 6), newNode(t, 6)
	_, stopAgent := first.startAgent(testTable())
	first.waitFor("a name resolves", first.resolves("web.", "NOERROR 10.127.0.1"))
	p, _ := second.startAgent(testTable())
	want := fmt.Sprintf("drover-edge (process %d) of another agent already serves DNS at 169.254.53.6",
		first.awaitEdge(0))
	second.waitFor("the problem names the other agent's edge", func() error {
		if s := p.Problem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	if p.Answers() {
		t.Error("containers of the second agent would use the first agent's DNS server")
	}
	stopAgent()
	if err := New(first.cfg).Stop(); err != nil {
		t.Fatal(err)
	}
	second.waitFor("the second takes over", func() error {
		if s := p.Problem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
}

func TestEdgeExitsWhenTheDataDirectoryIsRemoved(t *testing.T) {
	t.Parallel()
	n := newNode(t, 3)
	_, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.awaitEdge(0)
	stopAgent()
	if err := os.RemoveAll(n.cfg.Dir); err != nil {
		t.Fatal(err)
	}
	n.waitFor("the edge exits", func() error { return alive(pid, false) })
}

func TestEdgeExitsWhenTheDataDirectoryIsMoved(t *testing.T) {
	t.Parallel()
	n := newNode(t, 31)
	_, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.awaitEdge(0)
	stopAgent()
	if err := os.Rename(n.cfg.Dir, n.cfg.Dir+".old"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(n.cfg.Dir + ".old") })
	n.waitFor("the edge exits", func() error { return alive(pid, false) })
}

func TestDNSPortConflict(t *testing.T) {
	n := newNode(t, 4)
	var other net.PacketConn
	n.waitFor("the edges of other tests have exited", func() (err error) {
		other, err = net.ListenPacket("udp4", "0.0.0.0:53")
		return err
	})
	defer other.Close()
	p, _ := n.startAgent(testTable())
	want := fmt.Sprintf("(process %d) is using port 53 of 169.254.53.4 (udp)", os.Getpid())
	n.waitFor("the problem names the program", func() error {
		if s := p.Problem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	n.waitFor("a name resolves once the port is free", n.resolves("web.", "NOERROR 10.127.0.1"))
}

func TestRemovedDNSAddressIsRestored(t *testing.T) {
	t.Parallel()
	n := newNode(t, 21)
	n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrDel(lo, &netlink.Addr{IPNet: netlink.NewIPNet(n.cfg.Addr.Addr().AsSlice())})
	}
	if err != nil {
		t.Fatal(err)
	}
	n.waitFor("it resolves again", n.resolves("web.", "NOERROR 10.127.0.1"))
}
