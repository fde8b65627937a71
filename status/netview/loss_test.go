package netview

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestLost(t *testing.T) {
	const down, disconnected = state.ImpairedDown, state.ImpairedDisconnected
	pod, host := state.Endpoint{Node: 2, Slot: 5, Port: 80}, state.Endpoint{Node: 2, Port: 80}
	otherHost := state.Endpoint{Node: 2, Port: 81}

	for name, c := range map[string]struct {
		asked, listed state.Endpoint
		impairment    state.Impairment
		dead          []int
		want          bool
	}{
		"draining":                    {asked: pod},
		"draining behind a dead path": {asked: pod, dead: []int{2}},
		"draining without an agent":   {asked: pod, impairment: disconnected},
		"isolated":                    {asked: pod, impairment: state.ImpairedIsolated, dead: []int{2}},
		"held by the guard":           {asked: pod, listed: pod, impairment: disconnected, dead: []int{2}},
		"only the pods are down":      {asked: host, listed: otherHost, impairment: down},

		"pod on a down node":  {asked: pod, impairment: down, want: true},
		"port of a down node": {asked: host, impairment: down, want: true},
		"removed node":        {asked: state.Endpoint{Node: 3, Slot: 1}, want: true},
		"replaced while held": {asked: host, listed: otherHost, impairment: disconnected, dead: []int{2}, want: true},
	} {
		table := &state.NetTable{Nodes: []state.NetNode{{Number: 1}, {Number: 2}}, DeadPaths: c.dead,
			Impaired: map[int]state.Impairment{2: c.impairment},
			Services: []state.NetService{{Endpoints: []state.Endpoint{c.listed}}}}
		if got := LossIn(table).Lost(c.asked); got != c.want {
			t.Errorf("%s: lost is %v, want %v", name, got, c.want)
		}
	}

	if LossIn(&state.NetTable{}).Lost(pod) {
		t.Error("an endpoint is lost before the node has a table")
	}
}
