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

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const soon = 20 * time.Second

// node is a machine with an edge, which agents look after one after the other.
type node struct {
	t   *testing.T
	cfg Config
}

func newNode(t *testing.T, last byte) *node {
	t.Helper()
	dir := openDir(t)
	conf := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(conf, []byte("nameserver 127.0.1.9\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	n := &node{t, Config{Exe: "/proc/self/exe", Dir: filepath.Join(dir, "edge"), ResolvConf: conf,
		Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{169, 254, 53, last}), 53),
		Web:  netip.AddrFrom4([4]byte{127, 80, 0, last}), Access: filepath.Join(dir, "access.log"),
		Log: hclog.NewNullLogger()}}
	if os.Getuid() == 0 && os.Getenv("SUDO_USER") == "" {
		n.cfg.User = User
	}
	t.Cleanup(func() {
		pid := n.pid()
		if err := New(n.cfg).Stop(); err != nil {
			t.Error(err)
		}
		if pid != 0 {
			n.until("the edge ends", func() error { return alive(pid, false) })
		}
	})
	return n
}

// openDir is a directory whose files the edge's user may read.
func openDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// agent starts an agent's part; what it returns ends that.
func (n *node) agent(table *state.NetTable) (p *Process, end func()) {
	n.t.Helper()
	return n.agentOf(View{Table: table})
}

func (n *node) agentOf(v View) (p *Process, end func()) {
	n.t.Helper()
	p = New(n.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- p.Run(ctx) }()
	end = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) && err != nil {
			n.t.Errorf("run: %v", err)
		}
	})
	n.t.Cleanup(end)
	p.Tell(v)
	return p, end
}

func (n *node) until(what string, check func() error) {
	n.t.Helper()
	if _, err := waitfor.True(context.Background(), soon, 5*time.Millisecond, func(context.Context) error {
		return check()
	}); err != nil {
		log, _ := os.ReadFile(filepath.Join(n.cfg.Dir, "edge.log"))
		n.t.Fatalf("%s: %v\nlog of the edge: %s", what, err, log)
	}
}

// edge waits until the node has an edge that is not the process before, and returns its process.
func (n *node) edge(before int) (pid int) {
	n.t.Helper()
	n.until("there is another edge", func() error {
		if pid = n.pid(); pid == before || pid == 0 {
			return fmt.Errorf("process %d answers", pid)
		}
		return nil
	})
	return pid
}

// pid is the process that is the node's edge, 0 for none.
func (n *node) pid() int {
	dir, err := os.Open(n.cfg.Dir)
	if err != nil {
		return 0
	}
	defer dir.Close()
	l, err := dial(within(dir, placeName), 0)
	if err != nil {
		return 0
	}
	defer l.Close()
	return l.pid
}

func alive(pid int, want bool) error {
	if got := syscall.Kill(pid, 0) == nil; got != want {
		return fmt.Errorf("process %d lives: %t", pid, got)
	}
	return nil
}

func (n *node) lookUp(name string) (string, error) {
	c := &dns.Client{Timeout: 5 * time.Second}
	m, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.cfg.Addr.String())
	if err != nil {
		return "", err
	}
	return gist(m), nil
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

// ask looks a name up again and again, over UDP and TCP, until the returned function is called, which says how often
// that went well and reports every failure.
func (n *node) ask(name, want string) (stop func() int64) {
	var over atomic.Bool
	var good atomic.Int64
	var wg sync.WaitGroup
	for _, network := range []string{"udp", "udp", "tcp"} {
		wg.Go(func() {
			c := &dns.Client{Net: network, Timeout: 5 * time.Second}
			for !over.Load() {
				m, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.cfg.Addr.String())
				if err != nil {
					n.t.Errorf("%s over %s: %v", name, network, err)
				} else if got := gist(m); got != want {
					n.t.Errorf("%s over %s: %s, want %s", name, network, got, want)
				} else {
					good.Add(1)
				}
			}
		})
	}
	return func() int64 {
		over.Store(true)
		wg.Wait()
		return good.Load()
	}
}

func TestEdgeOutlivesItsAgents(t *testing.T) {
	t.Parallel()
	n := newNode(t, 1)
	p, end := n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	n.until("nothing is wrong", func() error {
		if s := p.Problem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
	first := n.edge(0)
	stop := n.ask("web.prod.", "NOERROR 10.127.0.2")
	end()
	newer := shop()
	newer.Services = newer.Services[1:]
	newer.Service(state.ServiceKey{Namespace: "default", Name: "web"}).Number = 77
	_, end = n.agent(newer)
	n.until("the next agent's table counts", n.resolves("web.", "NOERROR 10.127.0.77"))
	if now := n.pid(); now != first {
		t.Errorf("process %d answers, want %d as before", now, first)
	}

	// A newer program takes over.
	end()
	n.cfg.Exe = copyOf(t, "/proc/self/exe")
	n.agent(newer)
	n.edge(first)
	n.until("the old one ends", func() error { return alive(first, false) })
	if stop() == 0 {
		t.Error("no name was looked up meanwhile")
	}
}

func copyOf(t *testing.T, exe string) string {
	t.Helper()
	from, err := os.Open(exe)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := os.OpenFile(filepath.Join(openDir(t), "newer"), os.O_CREATE|os.O_WRONLY, 0o755)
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
	n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	old := n.edge(0)
	for range 3 {
		// Sent before it dies or while there is none: what waits in the socket is answered by the next.
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if got, err := n.lookUp("web."); err != nil || got != "NOERROR 10.127.0.1" {
			t.Fatalf("got %s, %v", got, err)
		}
		t.Logf("answered %s after the kill", time.Since(began))
		old = n.edge(old)
	}
}

// An edge that hangs is replaced within ten seconds, and a question that waited meanwhile is answered.
func TestHungEdgeIsReplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t, 5)
	n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	hung := n.edge(0)
	if err := syscall.Kill(hung, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	c := &dns.Client{Timeout: soon}
	m, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.", dns.TypeA), n.cfg.Addr.String())
	if err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); gist(m) != "NOERROR 10.127.0.1" || took > 10*time.Second {
		t.Errorf("got %s after %s", gist(m), took)
	}
	n.edge(hung)
	n.until("the hung one has ended", func() error { return alive(hung, false) })
}

// Two agents in one network have one address for names between them: the second says so, and goes on when it is free.
func TestTwoAgentsOnOneMachine(t *testing.T) {
	t.Parallel()
	first, second := newNode(t, 6), newNode(t, 6)
	_, end := first.agent(shop())
	first.until("a name resolves", first.resolves("web.", "NOERROR 10.127.0.1"))
	p, _ := second.agent(shop())
	want := fmt.Sprintf("drover-edge (process %d) of another agent answers names at 169.254.53.6", first.edge(0))
	second.until("it names the other agent's", func() error {
		if s := p.Problem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	if p.Answers() {
		t.Error("containers of the second agent would be sent to the first one's names")
	}
	end()
	if err := New(first.cfg).Stop(); err != nil {
		t.Fatal(err)
	}
	second.until("the second takes over", func() error {
		if s := p.Problem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
}

func TestEdgeEndsWithTheDataDirectory(t *testing.T) {
	t.Parallel()
	n := newNode(t, 3)
	_, end := n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.edge(0)
	end()
	if err := os.RemoveAll(n.cfg.Dir); err != nil {
		t.Fatal(err)
	}
	n.until("the edge ends", func() error { return alive(pid, false) })
}

func TestEdgeEndsWhenTheDataDirectoryIsMoved(t *testing.T) {
	t.Parallel()
	n := newNode(t, 31)
	_, end := n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.edge(0)
	end()
	if err := os.Rename(n.cfg.Dir, n.cfg.Dir+".old"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(n.cfg.Dir + ".old") })
	n.until("the edge ends", func() error { return alive(pid, false) })
}

func TestPortTakenByAnother(t *testing.T) {
	n := newNode(t, 4)
	var other net.PacketConn
	n.until("the edges of other tests have ended", func() (err error) {
		other, err = net.ListenPacket("udp4", "0.0.0.0:53")
		return err
	})
	defer other.Close()
	p, _ := n.agent(shop())
	want := fmt.Sprintf("(process %d) has port 53 of 169.254.53.4 (udp)", os.Getpid())
	n.until("the program is named", func() error {
		if s := p.Problem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	n.until("a name resolves once the port is free", n.resolves("web.", "NOERROR 10.127.0.1"))
}

func TestRemovedDNSAddressIsRestored(t *testing.T) {
	t.Parallel()
	n := newNode(t, 21)
	n.agent(shop())
	n.until("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrDel(lo, &netlink.Addr{IPNet: netlink.NewIPNet(n.cfg.Addr.Addr().AsSlice())})
	}
	if err != nil {
		t.Fatal(err)
	}
	n.until("it resolves again", n.resolves("web.", "NOERROR 10.127.0.1"))
}
