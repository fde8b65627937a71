//go:build linux

package hostports

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// listen returns a listener of this process.
func listen(t *testing.T, network, addr string) (*net.TCPListener, Port) {
	t.Helper()
	l, err := net.Listen(network, addr)
	if err != nil && network == "tcp6" {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener), Port{l.Addr().(*net.TCPAddr).Port, "tcp"}
}

// giveAway makes the program cat the only one that has a listener, until stop is called.
func giveAway(t *testing.T, l *net.TCPListener) (stop func()) {
	t.Helper()
	file, err := l.File()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("cat")
	cmd.ExtraFiles = []*os.File{file}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start(), file.Close(), l.Close()); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = in.Close(), cmd.Wait() })
	t.Cleanup(stop)

	_, writeErr := in.Write([]byte{0})
	if _, err := out.Read([]byte{0}); err != nil || writeErr != nil { // the process has its name once it runs
		t.Fatal(err, writeErr)
	}
	return stop
}

func observe(t *testing.T, r *Registry, p Port) {
	t.Helper()
	if err := r.Observe([]Port{p}, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func TestPortStaysReservedUntilItIsReleased(t *testing.T) {
	for network, addr := range map[string]string{"tcp4": "127.0.0.1:0", "tcp6": "[::1]:0"} {
		t.Run(network, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "ports")
			l, port := listen(t, network, addr)
			stop := giveAway(t, l)
			r := NewRegistry(dir, netip.Addr{})
			observe(t, r, port)
			if _, err := r.Release([]int{port.Number}); !errors.Is(err, ErrInUse) || r.Allows(port) {
				t.Fatalf("releasing a port that is in use: %v", err)
			}

			stop()
			r = NewRegistry(dir, netip.Addr{})
			if r.Allows(port) {
				t.Error("the port is allowed before the files are read")
			}
			observe(t, r, port)
			if r.Allows(port) {
				t.Error("the port is allowed after a restart")
			}

			got, err := r.Release([]int{port.Number})
			if err != nil || !slices.Equal(got, []Reservation{{port, "cat"}}) || !r.Allows(port) {
				t.Fatalf("released %v: %v", got, err)
			}
			r = NewRegistry(dir, netip.Addr{})
			observe(t, r, port)
			if !r.Allows(port) {
				t.Error("a restart has restored the reservation")
			}
		})
	}
}

func TestHarmlessListenersReserveNothing(t *testing.T) {
	r := NewRegistry(t.TempDir(), netip.MustParseAddr("127.0.0.1"))
	_, own := listen(t, "tcp4", "127.0.0.1:0")
	l, elsewhere := listen(t, "tcp4", "127.0.0.2:0")
	giveAway(t, l)

	observe(t, r, own)
	observe(t, r, elsewhere)
	if got := r.Reservations(); len(got) > 0 {
		t.Errorf("reserved %v", got)
	}
}

func TestIsDrover(t *testing.T) {
	for _, c := range []struct {
		name, cgroups string
		want          bool
	}{
		{"drover-edge", "0::/system.slice/drover.service\n", true},
		{"nginx", "0::/drover/node/alloc/task\n", true},
		{"nginx", "0::/system.slice/nginx.service\n", false},
		{"docker-proxy", "0::/system.slice/docker.service\n", false},
	} {
		if got := isDrover(c.name, c.cgroups); got != c.want {
			t.Errorf("%s in %q: got %t", c.name, c.cgroups, got)
		}
	}
}

func TestSocketOfAnExitingProcessReservesNothing(t *testing.T) {
	r, start := NewRegistry(t.TempDir(), netip.Addr{}), time.Now()
	unowned := []Listener{{Socket: Socket{Port: Port{80, "tcp"}, Inode: "1"}}}
	for i, want := range []int{0, 0, 1} {
		r.reserve(unowned, start.Add(time.Duration(i)*exitGrace/2))
		if got := len(r.Reservations()); got != want {
			t.Errorf("observation %d: %d reservations, want %d", i, got, want)
		}
	}
}

func TestReservationAppliesToTheProgramsAddresses(t *testing.T) {
	dir, node, other := t.TempDir(), netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")
	l, port := listen(t, "tcp4", "127.0.0.53:0")
	giveAway(t, l)
	r := NewRegistry(dir, netip.Addr{})
	if err := r.Reserve(blocking(t, port, node)); err != nil || len(r.Reservations()) > 0 {
		t.Fatalf("a listener at another address has reserved %v: %v", r.Reservations(), err)
	}

	l, _ = listen(t, "tcp4", netip.AddrPortFrom(node, uint16(port.Number)).String())
	stop := giveAway(t, l)
	if err := r.Reserve(blocking(t, port, node)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Release([]int{port.Number}); !errors.Is(err, ErrInUse) {
		t.Errorf("releasing a port that is in use: %v", err)
	}

	stop()
	r = NewRegistry(dir, netip.Addr{})
	if at, elsewhere := r.Owner(port, node), r.Owner(port, other); at != "cat" || elsewhere != "" {
		t.Errorf("after a restart, the owners are %q and %q, want only the first", at, elsewhere)
	}
	if _, err := r.Release([]int{port.Number}); err != nil || r.Owner(port, node) != "" {
		t.Errorf("the listener at another address prevents the release: %v", err)
	}

	observe(t, r, port) // as the ingress does, which needs all addresses
	if got := r.Owner(port, node); r.Allows(port) || got != "" {
		t.Errorf("the ingress may use the port: %t; at the node's address, it belongs to %q", r.Allows(port), got)
	}
}

func TestDamagedFileReservesAllAddresses(t *testing.T) {
	for _, content := range []string{"", "nginx\n", "nginx\n127.0\n"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "80.tcp"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if NewRegistry(dir, netip.Addr{}).Owner(Port{80, "tcp"}, netip.MustParseAddr("192.0.2.1")) == "" {
			t.Errorf("%q reserves nothing", content)
		}
	}
}

func blocking(t *testing.T, port Port, addr netip.Addr) []Socket {
	t.Helper()
	sockets, err := Blocking([]Port{port}, addr)
	if err != nil {
		t.Fatal(err)
	}
	return sockets
}
