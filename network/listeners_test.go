package network

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// hostProcess responds with "host" on a TCP address until the listener is closed.
func hostProcess(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = fmt.Fprint(c, "host")
			_ = c.Close()
		}
	}()
	return l
}

func TestHostListenersAreNotRedirected(t *testing.T) {
	cfg := testConfig(t)
	cfg.AgentPorts = []int{4646}
	changed := make(chan struct{}, 100)
	cfg.Busy = func() { changed <- struct{}{} }
	n := open(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	defer running.Wait()
	defer cancel()
	expect := func(addr, want string) {
		t.Helper()
		if got, err := fetch(addr); !strings.HasPrefix(got, want) {
			t.Errorf("%s responded %q (%v), want %s", addr, got, err, want)
		}
	}
	await := func(busy string) {
		t.Helper()
		for strings.Join(n.BusyPorts(), " ") != busy {
			select {
			case <-changed:
			case <-time.After(30 * time.Second):
				t.Fatalf("busy ports are %v, want %s", n.BusyPorts(), busy)
			}
		}
	}

	hostProcess(t, ":22")
	hostProcess(t, "127.0.0.1:5432")
	pod := Pod{AllocID: "pod", Slot: 5, Ports: []state.AllocPort{{HostPort: 8080, To: 80}}}
	serve(t, n, pod)
	setService(t, n, state.NetService{Name: "web", Number: 1,
		TCP:       []state.NetPort{{Port: 22, Listen: 80}, {Port: 4646, Listen: 80}, {Port: 5432, Listen: 80}},
		Endpoints: []state.Endpoint{{Node: cfg.Number, Slot: pod.Slot, Listen: 80, Port: 80}}})
	expect("172.30.0.3:22", "host")
	expect("127.0.0.1:22", "host")
	expect("127.0.0.1:5432", "host")
	expect("172.30.0.3:5432", "pod")
	expect("172.30.0.3:8080", "pod")
	if got, err := fetch("127.0.0.1:4646"); err == nil {
		t.Errorf("the port of a starting agent responded %q", got)
	}

	client, err := net.Dial("udp4", "172.30.0.3:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, _ = client.Write([]byte("to the pod"))
	udp, err := net.ListenPacket("udp4", ":8080")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	await("22/tcp 4646/tcp 4646/udp 8080/udp")
	_, _ = client.Write([]byte("to the host"))
	_ = udp.SetDeadline(time.Now().Add(30 * time.Second))
	if _, _, err := udp.ReadFrom(make([]byte, 16)); err != nil {
		t.Errorf("a UDP client is still redirected: %v", err)
	}
	expect("172.30.0.3:8080", "pod")

	later := hostProcess(t, "172.30.0.3:8080")
	await("22/tcp 4646/tcp 4646/udp 8080/tcp 8080/udp")
	expect("172.30.0.3:8080", "host")
	_ = later.Close()
	await("22/tcp 4646/tcp 4646/udp 8080/udp")
	expect("172.30.0.3:8080", "pod")

	all, err := procListeners("tcp")
	if err != nil || !slices.Contains(all, netip.MustParseAddrPort("127.0.0.1:5432")) {
		t.Errorf("/proc lists %v: %v", all, err)
	}
}

func TestReservedPortIsNotPublished(t *testing.T) {
	cfg, reserved := testConfig(t), true
	cfg.Reserved = func(protocol string, addr netip.AddrPort) bool {
		return reserved && protocol == "tcp" && addr == netip.AddrPortFrom(cfg.HostIP, 8080)
	}
	n := open(t, cfg)
	ports := []state.AllocPort{{HostPort: 8080, To: 80}, {HostPort: 81, To: 80}}
	serve(t, n, Pod{AllocID: "pod", Slot: 5, Ports: ports})
	expect := func(busy string, served map[string]bool) {
		t.Helper()
		if got := strings.Join(n.BusyPorts(), " "); got != busy {
			t.Errorf("busy ports are %q, want %q", got, busy)
		}
		for addr, want := range served {
			if got, err := fetch(addr); strings.HasPrefix(got, "pod") != want {
				t.Errorf("%s responded %q (%v), want the pod: %t", addr, got, err, want)
			}
		}
	}
	expect("8080/tcp", map[string]bool{"172.30.0.3:8080": false, "127.0.0.1:8080": false, "172.30.0.3:81": true})

	reserved = false
	if err := n.sync(); err != nil {
		t.Fatal(err)
	}
	expect("", map[string]bool{"172.30.0.3:8080": true, "127.0.0.1:8080": true})
}

func TestDiagListenersMatchProc(t *testing.T) {
	lan(t, 1500)[0].in(t, func() error {
		for i := range 300 { // a response of several parts
			addr := []string{"127.0.0.1:0", ":0"}[i%2]
			hostProcess(t, addr)
			c, err := net.ListenPacket("udp", addr)
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = c.Close() })
		}

		for _, protocol := range []string{"tcp", "udp"} {
			got, diagErr := diagListeners(protocol)
			if errors.Is(diagErr, fs.ErrNotExist) {
				t.Logf("the kernel lacks %s_diag", protocol)
				continue
			}
			want, err := procListeners(protocol)
			slices.SortFunc(got, netip.AddrPort.Compare)
			slices.SortFunc(want, netip.AddrPort.Compare)
			if err := errors.Join(diagErr, err); err != nil || len(got) < 300 || !slices.Equal(got, want) {
				t.Errorf("%s: got %v, %v, want %v", protocol, got, err, want)
			}
		}
		return nil
	})
}
