package edge

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/state"
)

// lookupFunc resolves a name with one resolver library, and returns the duration of the fastest of several attempts.
type lookupFunc func(name string) (took time.Duration, addrs []string, err error)

// libcLookup returns a lookupFunc that uses a C library.
func libcLookup(t *testing.T, compiler string, flags ...string) lookupFunc {
	t.Helper()
	bin := filepath.Join(t.TempDir(), "lookup")
	out, err := exec.Command(compiler, append(flags, "-o", bin, "testdata/lookup.c")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", compiler, err, out)
	}
	return func(name string) (time.Duration, []string, error) {
		out, err := exec.Command(bin, name).Output()
		f := strings.Fields(string(out))
		if err != nil {
			return 0, nil, fmt.Errorf("%s", out)
		}
		us, err := strconv.Atoi(f[0])
		return time.Duration(us) * time.Microsecond, f[1:], err
	}
}

func goLookup(name string) (took time.Duration, addrs []string, err error) {
	took = time.Hour
	for range 5 {
		start := time.Now()
		addrs, err = (&net.Resolver{PreferGo: true}).LookupHost(context.Background(), name)
		if err != nil {
			return 0, nil, err
		}
		took = min(took, time.Since(start))
	}
	return took, addrs, nil
}

func TestResolverLibraries(t *testing.T) {
	up := newMockResolver(t, "127.0.1.7", func(name string) (int, []string) {
		if name == "example.com." {
			return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
		}
		return dns.RcodeNameError, nil
	})
	at := netip.AddrPortFrom(netip.MustParseAddr(state.ResolverAddr), 53)
	s := startServer(t, up.addr)
	s.self = at.Addr()
	if err := addLoopbackAddr(at.Addr()); err != nil {
		t.Fatal(err)
	}
	udp, tcp := listen(t, at.String())
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.serve(ctx, udp, tcp) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	s.snapshot.Store(View{Table: testTable(), Pods: map[netip.Addr]string{at.Addr(): "prod"}}.snapshot(nil))
	file := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(file, []byte(ResolvConf("nameserver "+up.addr+"\n", "prod")), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(file, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := unix.Unmount("/etc/resolv.conf", unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	}()
	libraries := map[string]lookupFunc{"Go": goLookup}
	for name, compiler := range map[string][]string{"glibc": {"gcc"}, "musl": {"musl-gcc", "-static"}} {
		if _, err := exec.LookPath(compiler[0]); err != nil {
			t.Run(name, func(t *testing.T) { need.Program(t, compiler[0]) })
			continue
		}
		libraries[name] = libcLookup(t, compiler[0], compiler[1:]...)
	}
	for name, want := range map[string]string{
		"web": "10.127.0.2", "web.prod": "10.127.0.2", "web.default": "10.127.0.1", "idle.default": "10.127.0.5",
		"web.default.drover.internal": "10.127.0.1", "web.default.drover.internal.": "10.127.0.1",
		"web.service.consul": "10.127.0.2", "web.service.nomad": "10.127.0.2", "cache.service.consul": "10.127.0.4",
		"pods.web": "10.64.6.9", "0.web": "10.64.6.9", "0.web.default": "10.64.2.2",
		"pods.web.default.drover.internal": "10.64.2.2 10.64.6.1", "example.com": "192.0.2.80",
	} {
		for library, find := range libraries {
			took, got, err := find(name)
			slices.Sort(got)
			if err != nil || strings.Join(got, " ") != want {
				t.Errorf("%s resolved %s to %v, %v, want %s", library, name, got, err, want)
			} else if speed.CheckCapped(took, time.Second, 2*time.Second) != nil { // musl retries after 2.5 s
				t.Errorf("%s resolved %s after %s, which suggests that a query timed out", library, name, took)
			}
		}
	}
	for library, find := range libraries {
		if _, got, err := find("nobody"); err == nil {
			t.Errorf("%s resolved a name that does not exist to %v", library, got)
		}
	}
}
