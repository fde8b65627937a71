package node

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestAddressOfCheck checks when a check inherits the address of its service.
func TestAddressOfCheck(t *testing.T) {
	p := newProber(&Client{cfg: Config{HostIP: "10.0.0.1"}})
	ports := []state.AllocPort{
		{Label: "host", HostIP: "10.0.0.1", HostPort: 20000},
		{Label: "pod", HostIP: "10.0.0.1", HostPort: 20001, AllocIP: "10.96.0.2", To: 80},
	}
	for _, c := range []struct{ network, address, mode, port, want string }{
		{state.NetworkHost, "", "", "host", "10.0.0.1:20000"},
		{state.NetworkHost, "127.0.0.1", "", "host", "127.0.0.1:20000"},
		{state.NetworkHost, "localhost", "", "445", "localhost:445"},
		{state.NetworkHost, "nas.example.com", "", "host", "10.0.0.1:20000"},
		{state.NetworkHost, "203.0.113.9", "", "host", "10.0.0.1:20000"},
		{state.NetworkHost, "::1", "auto", "host", "[::1]:20000"},
		{state.NetworkHost, "127.0.0.1", "host", "host", "10.0.0.1:20000"},
		{state.NetworkBridge, "127.0.0.1", "", "pod", "10.96.0.2:80"},
		{state.NetworkNone, "127.0.0.1", "", "4646", ""}, // the group cannot reach the node's loopback interface
	} {
		g := &state.TaskGroup{
			Networks: []state.Network{{Mode: c.network}}, Tasks: []state.Task{{Name: "t", Driver: "exec"}},
			Services: []state.Service{{Name: "s", PortLabel: c.port, Address: c.address,
				Checks: []state.ServiceCheck{{Type: state.CheckTCP, AddressMode: c.mode}}}},
		}
		in := runtime.StepInput{Alloc: &state.Alloc{Ports: ports}, Group: g,
			Expand: func(_ string, value any) (any, error) { return value, nil }}
		if got, _ := p.resolve(in, g.Checks()[0]); got.Addr != c.want || (got.Problem == "") != (c.want != "") {
			t.Errorf("%+v: got address %q and problem %q", c, got.Addr, got.Problem)
		}
	}
}

func TestHangingChecksDelayOnlyTheirAllocation(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newProber(&Client{})
		admitted := func(allocID string, def state.GroupCheck) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := p.acquire(ctx, allocID, def)
			return err == nil
		}

		for kind, slots := range map[string]int{state.CheckScript: maxScriptProbes, state.CheckHTTP: maxNetworkProbes} {
			def := state.GroupCheck{ServiceCheck: &state.ServiceCheck{Type: kind}}
			for i := range slots + 1 {
				if got, want := admitted("hanging", def), i < slots; got != want {
					t.Errorf("%s check %d: admitted = %v, want %v", kind, i, got, want)
				}
			}
			if !admitted("other", def) {
				t.Errorf("the %s check of another allocation waits", kind)
			}

			def.Probe = &state.Probe{}
			if !admitted("hanging", def) {
				t.Errorf("the allocation's own %s probe waits", kind)
			}
		}
	})
}

func TestFullDiskDoesNotFailScriptChecks(t *testing.T) {
	full := fmt.Errorf("start command: %w", syscall.ENOSPC)
	for err, want := range map[error]bool{full: true, runtime.ErrNoCommand: false, context.DeadlineExceeded: false} {
		if got := isNodeFault(state.GroupCheck{}, err); got != want {
			t.Errorf("%v: got %t, want %t", err, got, want)
		}
	}
}
