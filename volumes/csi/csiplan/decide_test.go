package csiplan

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// TestDeletionWaitsForTheTopology checks that a volume on a local disk is not deleted through another node's task.
func TestDeletionWaitsForTheTopology(t *testing.T) {
	v := &state.Volume{CSI: &state.CSIVolume{Deleting: true,
		Topologies: []state.CSITopology{{Segments: map[string]string{"node": "b"}}}}}
	task := func(node string, healthy bool) state.CSIPluginTask {
		return state.CSIPluginTask{HostName: node, CSIPluginInfo: state.CSIPluginInfo{
			Type: state.CSIPluginMonolith, Healthy: healthy, Topology: map[string]string{"node": node}}}
	}
	controller := state.CSIPluginTask{HostName: "a", CSIPluginInfo: state.CSIPluginInfo{Healthy: true}}
	const waits = "plugin disks has no healthy task in the volume's topology; start one, or deregister the volume"
	for name, c := range map[string]struct {
		tasks []state.CSIPluginTask
		want  string // the node that is called, or the problem
	}{
		"healthy":                   {[]state.CSIPluginTask{task("a", true), task("b", true)}, "b"},
		"unhealthy":                 {[]state.CSIPluginTask{task("a", true), task("b", false)}, waits},
		"gone":                      {[]state.CSIPluginTask{task("a", true)}, waits},
		"a controller for any node": {[]state.CSIPluginTask{controller}, "a"},
	} {
		p := &state.CSIPlugin{ID: "disks", ControllerRequired: true, Controllers: c.tasks}
		var d decider
		d.advanceVolume(v, p)
		got := v.CSIProblem(p)
		for _, call := range d.calls {
			got += call.Controller.HostName
		}
		if got != c.want || len(d.commands) > 0 {
			t.Errorf("%s: got %q and the commands %v, want %q", name, got, d.commands, c.want)
		}
	}
}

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

// TestControllerOnEachNode covers a plugin for local disks whose controllers are separate tasks without a topology.
func TestControllerOnEachNode(t *testing.T) {
	p := &state.CSIPlugin{ControllerRequired: true}
	for _, name := range []string{"a", "b", "down"} {
		task := state.CSIPluginTask{HostID: name, CSIPluginInfo: state.CSIPluginInfo{Healthy: name != "down"}}
		p.Controllers = append(p.Controllers, task)
		task.Topology = map[string]string{"node": name}
		p.Nodes = append(p.Nodes, task)
	}
	for _, n := range p.Nodes {
		var d decider
		d.advanceVolume(&state.Volume{CSI: &state.CSIVolume{Deleting: true,
			Topologies: []state.CSITopology{{Segments: n.Topology}}}}, p)
		if called := len(d.calls) > 0; called != n.Healthy || called && d.calls[0].Controller.HostID != n.HostID {
			t.Errorf("the calls for a volume on %s are %+v", n.HostID, d.calls)
		}
	}
}

func TestZonalMonolithServesOtherZones(t *testing.T) {
	for key, want := range map[string]bool{"topology.ebs.csi.aws.com/zone": true, "topology.hostpath.csi/node": false} {
		task := state.CSIPluginTask{CSIPluginInfo: state.CSIPluginInfo{Healthy: true,
			Topology: map[string]string{key: "a"}}}
		p := &state.CSIPlugin{Controllers: []state.CSIPluginTask{task}, Nodes: []state.CSIPluginTask{task}}
		v := &state.CSIVolume{Required: []state.CSITopology{{Segments: map[string]string{key: "b"}}}}
		if got := p.ControllerFor(v) != nil; got != want {
			t.Errorf("%s: has a controller: %v, want %v", key, got, want)
		}
	}
}
