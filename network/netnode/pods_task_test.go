package netnode

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestHostGateway(t *testing.T) {
	got := withHostGateway([]string{"a:host-gateway", "b=host-gateway", "host-gateway:10.0.0.9"}, "192.0.2.1")
	if want := []string{"a:192.0.2.1", "b=192.0.2.1", "host-gateway:10.0.0.9"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDNSServersOnTheNode(t *testing.T) {
	for written, want := range map[string]string{
		"172.17.0.1":                        state.ResolverAddr,
		"172.26.64.1 169.254.1.1 10.0.0.53": state.ResolverAddr + " 10.0.0.53",
		"192.0.2.1 10.0.0.53":               "192.0.2.1 " + state.ResolverAddr + " 10.0.0.53",
		"10.0.0.53":                         "10.0.0.53",
	} {
		if got := strings.Join(withClusterResolver(strings.Fields(written), "192.0.2.1"), " "); got != want {
			t.Errorf("%s becomes %s, want %s", written, got, want)
		}
	}
}

func TestHostnameInTheNodesNetwork(t *testing.T) {
	volumes := map[string]state.VolumeRequest{"data": {}}
	for _, c := range []struct {
		jobType  string
		defaults int
		volumes  map[string]state.VolumeRequest
		want     any
	}{
		{state.JobTypeService, feature.ImageDefaults, volumes, "mq-0"},
		{state.JobTypeService, feature.ImageDefaults, nil, nil},
		{state.JobTypeService, 0, volumes, nil},
		{state.JobTypeSystem, feature.ImageDefaults, volumes, nil},
	} {
		j := &state.Job{ID: "mq", Type: c.jobType, Defaults: c.defaults}
		g := &state.TaskGroup{Name: "mq", Volumes: c.volumes, Tasks: []state.Task{{Name: "t", Driver: "docker"}}}
		spec := runtime.TaskSpec{ID: runtime.TaskID{Task: "t"}, Config: map[string]any{}, ImageDefaults: c.defaults > 0}

		new(Pods).Complete(runtime.StepInput{Job: j, Group: g, Alloc: &state.Alloc{}}, &spec)
		if got := spec.Config["hostname"]; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
