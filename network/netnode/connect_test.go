package netnode

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

func TestLoopbackPorts(t *testing.T) {
	connect := &state.Connect{SidecarService: &state.SidecarService{}}
	g := &state.TaskGroup{Services: []state.Service{{PortLabel: "9000"}, {Connect: connect},
		{PortLabel: "9001", Connect: connect}, {PortLabel: "http", Connect: connect}}}
	a := &state.Alloc{Ports: []state.AllocPort{{Label: "http", HostPort: 20000, To: 80, AllocIP: "10.64.2.1"}}}

	want := []network.LoopbackPort{{Port: 9001}, {Port: 80, Internal: true}}
	if got := loopbackPorts(a, g); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
