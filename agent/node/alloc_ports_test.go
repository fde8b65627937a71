package node

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestPortNumberNeedsNoPortBlock(t *testing.T) {
	p, err := choosePort(nil, "10.64.2.5", "5432")
	if got, want := portAddrs(p), []string{"10.64.2.5:5432"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}

	for name, allocIP := range map[string]string{"5432": "", "0": "10.64.2.5", "65536": "10.64.2.5"} {
		if p, err := choosePort(nil, allocIP, name); err == nil {
			t.Errorf("port %s at %q: got %+v, want an error", name, allocIP, p)
		}
	}
}

func TestListenPortsIncludeServicePortNumbers(t *testing.T) {
	a := runtime.Local{
		Alloc: &state.Alloc{Slot: 5, Ports: []state.AllocPort{{Label: "http", AllocIP: "10.64.2.5", To: 80}}},
		Group: &state.TaskGroup{Services: []state.Service{{PortLabel: "http"}, {PortLabel: "5432"}, {}}},
	}
	if got, want := listenPorts(a), []int{80, 5432}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
