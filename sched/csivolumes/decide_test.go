package csivolumes

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestControllerFor(t *testing.T) {
	p := &state.CSIPlugin{}
	for _, name := range []string{"a", "b", "c", "down"} {
		p.Controllers = append(p.Controllers, state.CSIPluginTask{HostName: name, CSIPluginInfo: state.CSIPluginInfo{
			Type: state.CSIPluginMonolith, Healthy: name != "down", Topology: map[string]string{"node": name}}})
	}
	on := func(node string) []state.CSITopology {
		return []state.CSITopology{{Segments: map[string]string{"node": node}}}
	}
	for _, c := range []struct {
		name   string
		volume state.CSIVolume
		want   string
	}{
		{"no topology", state.CSIVolume{}, "a"},
		{"required", state.CSIVolume{Step: state.CSIStepCreate, Required: on("b")}, "b"},
		{"preferred", state.CSIVolume{Step: state.CSIStepCreate, Required: append(on("b"), on("c")...),
			Preferred: on("c")}, "c"},
		{"created", state.CSIVolume{Preferred: on("c"), Topologies: on("b")}, "b"},
		{"unhealthy in the topology", state.CSIVolume{Topologies: on("down")}, "a"},
	} {
		if got := controllerFor(&c.volume, p); got == nil || got.HostName != c.want {
			t.Errorf("%s: got %+v, want the task on %s", c.name, got, c.want)
		}
	}
	if got := controllerFor(&state.CSIVolume{}, nil); got != nil {
		t.Errorf("got %+v without a plugin", got)
	}
}
