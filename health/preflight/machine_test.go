//go:build linux

package preflight

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestOnlyBusyListenerPreventsStart(t *testing.T) {
	s := nodeSpec()
	for _, c := range []struct {
		change func(*Facts)
		want   string
		fatal  bool
	}{
		{func(*Facts) {}, "", false},
		{func(f *Facts) { f.Runc = Runc{} },
			"failed: runc is not installed, so containers cannot run\napt install runc", false},
		{func(f *Facts) { f.Cgroups.Controllers = []string{"cpu", "cpuset", "pids"} },
			"failed: cgroup v2 is missing controllers needed for task resource limits: memory", false},
		{func(f *Facts) { f.Clock = Clock{} },
			"warning: the clock is not synchronized and may drift\n" + enableNTP, false},
		{func(f *Facts) { f.Ports = []BusyPort{{Port: s.PodPorts[0], Holder: "x (PID 7)"}} },
			"warning: port 4790/udp (VXLAN) is already in use by x (PID 7), so the pod network cannot use it", false},
		{func(f *Facts) { f.Ports = []BusyPort{{Port: s.Listeners[1], Holder: "x (PID 7)"}} },
			"failed: port 4647/tcp (Raft and RPC) is already in use by x (PID 7)", true},
	} {
		f := Facts{Runc: Runc{Path: "/sbin/runc"}, Clock: Clock{Synchronized: true},
			Cgroups: Cgroups{Version: 2, Controllers: []string{"cpuset", "cpu", "io", "memory", "pids"}}}
		c.change(&f)
		found := slices.DeleteFunc(Check(s, f), func(f api.Finding) bool { return f.Status == api.FindingOK })
		if got := render(found...); got != c.want || slices.ContainsFunc(found, PreventsStart) != c.fatal {
			t.Errorf("%s\nwant (fatal: %v)\n%s", got, c.fatal, c.want)
		}
	}
}

func TestBusyPorts(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.2:4647")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := nodeSpec()
	busy := BusyPorts(s)
	if len(busy) != 1 || busy[0].String() != "4647/tcp" || !strings.Contains(busy[0].Holder, fmt.Sprint(os.Getpid())) {
		t.Errorf("on all addresses: %+v", busy)
	}
	s.Listeners[1].Addr = netip.MustParseAddrPort("127.0.0.1:4647")
	if busy := BusyPorts(s); len(busy) > 0 {
		t.Errorf("on another address: %+v", busy)
	}
}

func TestSkew(t *testing.T) {
	for _, c := range []struct {
		offset, uncertainty time.Duration
		want                string
	}{
		{time.Second, 0, "ok: the clock agrees with that of m1"},
		{-10 * time.Second, time.Second, "warning: the clock is 10s behind that of m1\n" + enableNTP},
		{time.Hour, 5 * time.Second, "failed: the clock is 1h0m0s ahead of that of m1\n" + enableNTP},
		{4 * time.Second, 5 * time.Second, "skipped: the response was too slow to compare with the clock of m1"},
	} {
		if got := render(CheckSkew(c.offset, c.uncertainty, "m1")); got != c.want {
			t.Errorf("%s ± %s: %s", c.offset, c.uncertainty, got)
		}
	}
}

func TestProbesAreGrouped(t *testing.T) {
	rpc := func(from, to, status, detail string) api.PortProbe {
		return api.PortProbe{From: from, To: to, Addr: "10.0.0." + to[1:] + ":4647", Protocol: "tcp",
			Purpose: api.PurposeRPC, Status: status, Detail: detail}
	}
	got := render(CheckProbes(MergeProbes([]api.PortProbe{
		rpc("m1", "m2", api.FindingSkipped, "x"), rpc("m3", "m2", api.FindingFailed, "timed out"),
		rpc("m1", "m2", api.FindingFailed, "timed out"), rpc("m2", "m1", api.FindingSkipped, "x"),
		rpc("m1", "m3", api.FindingSkipped, "x"), rpc("m1", "m3", api.FindingOK, ""),
	}))...)
	want := "failed m2: m1 and m3 cannot reach 4647/tcp (Raft and RPC) at 10.0.0.2: timed out\n" +
		"skipped m1: 4647/tcp (Raft and RPC) from m2: x"
	if got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestDatagrams(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	sent := make(chan error)
	go func() { sent <- SendDatagrams(ctx, netip.Addr{}, netip.MustParseAddrPort("127.0.0.1:4790"), "nonce") }()
	if arrived, err := AwaitDatagram(4790, "nonce"); !arrived || err != nil {
		t.Errorf("at the port: %v, %v", arrived, err)
	}
	if arrived, err := AwaitDatagram(4791, "nonce"); arrived || err != nil {
		t.Errorf("at another port: %v, %v", arrived, err)
	}
	stop()
	if err := <-sent; err != nil {
		t.Error(err)
	}
}
