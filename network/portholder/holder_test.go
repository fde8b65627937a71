package portholder

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/network/hostports"
)

// TestMain lets the test binary also run as the process. No test is parallel, because a process that is being forked
// shares all sockets.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main())
	}
	os.Exit(ownnet.Run(m))
}

type claims = map[hostports.Port]Claim

var (
	tcp, udp      = hostports.Port{Number: 8080, Protocol: "tcp"}, hostports.Port{Number: 8080, Protocol: "udp"}
	first, second = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	onAll         = Claim{Addrs: []netip.Addr{first, second}, All: true}
)

// openIn opens a Holder as an agent with the given data directory does.
func openIn(t *testing.T, dir string) *Holder {
	h := Open(Config{Dir: filepath.Join(dir, Command), Log: hclog.NewNullLogger(),
		Registry: hostports.NewRegistry(dir, netip.Addr{})})
	h.AllowProcess()
	t.Cleanup(func() { reboot(t, h) })
	return h
}

// reboot closes all sockets.
func reboot(t *testing.T, h *Holder) {
	t.Helper()
	if err := errors.Join(h.process.stop(), h.Close()); err != nil {
		t.Fatal(err)
	}
}

func hold(t *testing.T, h *Holder, c claims, want map[Endpoint]Denial) {
	t.Helper()
	if got := h.Hold(c, nil); !maps.Equal(got, want) || h.Fault() != "" {
		t.Fatalf("denied %v, want %v; the fault is %q", got, want, h.Fault())
	}
}

// canBind reports whether a program gets a port if it asks to share it.
func canBind(t *testing.T, p hostports.Port, addr netip.Addr) bool {
	t.Helper()
	kind := map[string]int{"tcp": unix.SOCK_STREAM, "udp": unix.SOCK_DGRAM}[p.Protocol]
	fd, name, err := newSocket(Endpoint{p, addr}, kind|unix.SOCK_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)

	for _, option := range []int{unix.SO_REUSEADDR, unix.SO_REUSEPORT} {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1); err != nil {
			t.Fatal(err)
		}
	}
	return unix.Bind(fd, name) == nil
}

// otherProgram makes cat listen at an address until stop is called.
func otherProgram(t *testing.T, addr string) (stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("cat")
	cmd.ExtraFiles = []*os.File{file}
	in, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start(), file.Close(), l.Close()); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = in.Close(), cmd.Wait() })
	t.Cleanup(stop)
	return stop
}

func TestHeldPortRefusesProgramsAndClients(t *testing.T) {
	h := openIn(t, t.TempDir())
	for _, c := range []Claim{onAll, {Addrs: []netip.Addr{first, netip.MustParseAddr("192.0.2.1")}}, onAll} {
		hold(t, h, claims{tcp: c, udp: c}, nil)
		for _, p := range []hostports.Port{tcp, udp} {
			if canBind(t, p, first) || canBind(t, p, everywhere) || canBind(t, p, second) == c.All {
				t.Errorf("%s is not held at exactly %v", p, c)
			}

			conn, err := net.Dial(p.Protocol, "127.0.0.1:8080")
			if err == nil {
				_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
				_, _ = conn.Write([]byte{0})
				_, err = conn.Read([]byte{0})
				_ = conn.Close()
			}
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a client of %s got %v", p, err)
			}
		}
	}

	hasUser := h.process.daemon.User != 0
	if got, err := hostports.ListeningPorts(); err != nil || (hasUser && len(got) > 0) {
		t.Errorf("the listening ports are %v: %v", got, err)
	}

	hold(t, h, nil, nil)
	if !canBind(t, tcp, first) || !canBind(t, udp, first) || h.process.isRunning() {
		t.Error("a port or the process is left")
	}
}

func TestConnectionOfThePreviousOwnerIsNoObstacle(t *testing.T) {
	l, err := net.Listen("tcp", ":8080")
	if err != nil {
		t.Fatal(err)
	}
	client, dialErr := net.Dial("tcp", "127.0.0.1:8080")
	server, err := l.Accept()
	if err := errors.Join(dialErr, err, l.Close()); err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	defer server.Close()

	hold(t, openIn(t, t.TempDir()), claims{tcp: onAll}, nil)
	if canBind(t, tcp, first) {
		t.Error("the port is not held")
	}
}

func TestManyPortsOutliveTheAgentAndTheProcess(t *testing.T) {
	dir, all := t.TempDir(), claims{}
	for number := 8000; number < 8000+2*maxPerPart; number++ {
		all[hostports.Port{Number: number, Protocol: "tcp"}] = onAll
	}
	h := openIn(t, dir)
	h.maxSockets = len(all) - 1
	if denied := h.Hold(all, nil); len(denied) > 0 || !strings.Contains(h.Fault(), "LimitNOFILE") {
		t.Errorf("without enough files, denied %v; the fault is %q", denied, h.Fault())
	}
	h.maxSockets++
	hold(t, h, all, nil)

	if err := errors.Join(h.process.conn.Kill(), h.process.conn.AwaitExit(responseTimeout)); err != nil {
		t.Fatal(err)
	}
	h.Retry()
	if err := h.Close(); err != nil || canBind(t, tcp, first) {
		t.Fatalf("the port is not held without the agent: %v", err)
	}

	h = openIn(t, dir)
	if got := len(h.Ports()); got != len(all) {
		t.Errorf("adopted %d ports", got)
	}
	h.Hold(nil, map[int]bool{tcp.Number: true})
	if len(h.Ports()) != 1 || canBind(t, tcp, first) {
		t.Errorf("retained %v", h.Ports())
	}
}

func TestPortClosesWithTheAgentUntilTheProcessIsAllowed(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		h := openIn(t, t.TempDir())
		h.mayLaunch.Store(false)
		hold(t, h, claims{udp: onAll}, nil)

		if allowed {
			h.AllowProcess()
		}
		h.Retry()
		if canBind(t, udp, first) {
			t.Errorf("allowed %t: the agent does not hold the port", allowed)
		}

		if err := h.Close(); err != nil || canBind(t, udp, first) == allowed {
			t.Errorf("allowed %t: without the agent, the port is free: %t (%v)", allowed, allowed, err)
		}
		reboot(t, Open(h.cfg))
	}
}

func TestProgramThatHadThePortFirstKeepsIt(t *testing.T) {
	dir, reserved := t.TempDir(), map[Endpoint]Denial{{tcp, first}: Reserved}
	stop := otherProgram(t, "127.0.0.1:8080")
	h := openIn(t, dir)
	hold(t, h, claims{tcp: onAll}, reserved)

	stop()
	reboot(t, h)
	h = openIn(t, dir)
	hold(t, h, claims{tcp: onAll}, reserved)
	if !canBind(t, tcp, first) || canBind(t, tcp, second) {
		t.Error("the addresses are not divided between the program and the node")
	}

	if _, err := h.cfg.Registry.Release([]int{tcp.Number}); err != nil {
		t.Fatal(err)
	}
	hold(t, h, claims{tcp: onAll}, nil)
	if canBind(t, tcp, first) {
		t.Error("the port is not held after the handover")
	}
}

func TestPortReturnsFromAProgramThatStartedEarlier(t *testing.T) {
	dir := t.TempDir()
	h := openIn(t, dir)
	hold(t, h, claims{tcp: onAll}, nil)
	reboot(t, h)

	stop := otherProgram(t, ":8080")
	h = openIn(t, dir)
	hold(t, h, claims{tcp: onAll}, map[Endpoint]Denial{{tcp, first}: Occupied, {tcp, second}: Occupied})
	stop()
	if !h.Retry() || canBind(t, tcp, first) {
		t.Fatal("the port has not returned")
	}

	// The node's precedence ends with the job.
	hold(t, h, nil, nil)
	otherProgram(t, ":8080")
	hold(t, h, claims{tcp: onAll}, map[Endpoint]Denial{{tcp, first}: Reserved, {tcp, second}: Reserved})
}
