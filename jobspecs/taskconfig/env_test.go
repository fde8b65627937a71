package taskconfig

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestAllocIP(t *testing.T) {
	for _, c := range []struct{ mode, address, want string }{
		{state.NetworkBridge, "10.64.2.1", "10.64.2.1"},
		{state.NetworkHost, "", "192.0.2.1"},
		{state.NetworkNone, "", "127.0.0.1"},
	} {
		task := Env{
			Job: &state.Job{}, Group: &state.TaskGroup{Networks: []state.Network{{Mode: c.mode}}}, Task: &state.Task{},
			Alloc: &state.Alloc{AllocGroup: &state.AllocGroup{}}, Node: &state.Node{HostIP: "192.0.2.1"},
			Address: c.address,
		}
		if got := task.Variables()["ALLOC_IP"]; got != c.want {
			t.Errorf("mode %s: got %q, want %q", c.mode, got, c.want)
		}
	}
}
