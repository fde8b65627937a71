package state

import (
	"slices"
	"strings"
	"testing"
)

func containerTask(name string, config ...any) Task {
	t := Task{Name: name, Driver: "docker", Config: map[string]any{"image": "app:1"}}
	for i := 0; i < len(config); i += 2 {
		t.Config[config[i].(string)] = config[i+1]
	}
	return t
}

func groupWithMode(mode string, tasks ...Task) TaskGroup {
	return TaskGroup{Name: "g", Tasks: tasks, Networks: []Network{{
		Mode: mode, DynamicPorts: []Port{{Label: "http"}, {Label: "admin"}},
	}}}
}

func TestNetworkModes(t *testing.T) {
	plain := containerTask("c")
	process := Task{Name: "p", Driver: "exec"}
	with := func(mode any) Task { return containerTask("m", "network_mode", mode) }
	for _, c := range []struct {
		group TaskGroup
		want  string
	}{
		{TaskGroup{Tasks: []Task{plain}}, "host"},
		{groupWithMode(NetworkHost, plain), "host"},
		{groupWithMode(NetworkHost, with("none")), "none"},
		{groupWithMode(NetworkHost, with("bridge"), process), "bridge host"},
		{groupWithMode(NetworkBridge, plain, process), "bridge"},
		{groupWithMode(NetworkBridge, plain, with("host")), "bridge host"},
		{groupWithMode(NetworkBridge, with("${meta.mode}")), "host"},
		{groupWithMode(NetworkBridge, with([]any{"host"})), "host"},
		{groupWithMode(NetworkBridge, with("default")), "bridge"},
		{groupWithMode(NetworkNone, plain, with("bridge")), "none"},
	} {
		if got := strings.Join(c.group.NetworkModes(), " "); got != c.want {
			t.Errorf("modes of %s = %q, want %q", marshal(c.group), got, c.want)
		}
	}
}

func TestResolveNetworks(t *testing.T) {
	private := NewStore().Snapshot().clone()
	upgraded := NewStore().Snapshot()
	private.meta.PrivateNetwork = true
	plain := containerTask("c")
	process := Task{Name: "p", Driver: "raw_exec"}
	serving := containerTask("c")
	serving.Services = []Service{{Name: "web", PortLabel: "http"}}
	for name, c := range map[string]struct {
		group     TaskGroup
		modes     string
		published []string
		warns     bool // in an upgraded cluster
	}{
		"no network block": {TaskGroup{Tasks: []Task{plain}}, "bridge", nil, true},
		"declared ports":   {groupWithMode("", plain), "bridge", []string{"http", "admin"}, true},
		"host for a group": {groupWithMode(NetworkHost, plain), "host", nil, false},
		"host for a task":  {groupWithMode("", containerTask("c", "network_mode", "host")), "host", nil, false},
		"no container":     {groupWithMode("", process), "host", nil, false},
		"with a process": {groupWithMode("", containerTask("c", "ports", []any{"admin"}), process),
			"bridge host", []string{"admin"}, true},
		"service of a container": {groupWithMode("", serving, process), "bridge host", []string{"http"}, true},
		"with a prestart process": {
			groupWithMode("", plain, Task{Name: "p", Driver: "exec", Lifecycle: &Lifecycle{Hook: HookPrestart}}),
			"bridge host", []string{"http", "admin"}, true},
		"with a host container": {
			groupWithMode("", plain, containerTask("h", "network_mode", "host", "ports", []any{"http"})),
			"bridge host", nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			job := &Job{TaskGroups: []TaskGroup{c.group}}
			before := string(marshal(job))
			got, warnings := private.ResolveNetworks(job)
			g := &got.TaskGroups[0]
			var published []string
			for _, p := range g.ports() {
				if g.forwardsPort(p.Label) {
					published = append(published, p.Label)
				}
			}
			modes := strings.Join(g.NetworkModes(), " ")
			if modes != c.modes || !slices.Equal(published, c.published) || len(warnings) > 0 {
				t.Errorf("modes %q, published %v, warnings %q; want %q, %v", modes, published, warnings, c.modes,
					c.published)
			}
			for _, s := range []*Snapshot{private, upgraded} {
				if again, _ := s.ResolveNetworks(got); !again.SpecEqual(got) {
					t.Errorf("resolving again changed the job to %s", marshal(again))
				}
			}
			old, warnings := upgraded.ResolveNetworks(job)
			if old.TaskGroups[0].HasAddress() || (len(warnings) > 0) != c.warns {
				t.Errorf("upgraded cluster: %s, warnings %q", marshal(old), warnings)
			}
			if string(marshal(job)) != before {
				t.Errorf("the argument changed to %s", marshal(job))
			}
		})
	}
}

func TestNetworkDefaultSetting(t *testing.T) {
	want := func(h *testStore, mode string) {
		t.Helper()
		if got := h.store.Snapshot().DefaultNetworkMode(); got != mode {
			t.Fatalf("default network mode = %q, want %q", got, mode)
		}
	}
	created := newTestStore(t)
	created.must(RaiseLevel{Term: testTerm, Level: 4, NewCluster: true})
	want(created, NetworkBridge)
	created.mustFail(SetNetworkDefault{Mode: NetworkNone}, ErrInvalid)

	upgraded := newTestStore(t)
	upgraded.must(RaiseLevel{Term: testTerm, Level: 3})
	upgraded.mustFail(SetNetworkDefault{Mode: NetworkBridge}, ErrLevel)
	backup := upgraded.store.Snapshot()
	upgraded.must(RaiseLevel{Term: testTerm, Level: 4, NewCluster: true})
	want(upgraded, NetworkHost)
	upgraded.must(SetNetworkDefault{Mode: NetworkBridge})
	want(upgraded, NetworkBridge)

	for _, old := range []*Snapshot{backup, newTestStore(t).store.Snapshot()} {
		restored, err := created.store.Snapshot().Adopt(old, 1)
		if err != nil {
			t.Fatal(err)
		}
		restored, _ = restored.With(restored.Index()+1, 0, RaiseLevel{Level: 4, NewCluster: true})
		if restored.Level() != 4 || restored.DefaultNetworkMode() != NetworkHost {
			t.Errorf("restored from level %d: level %d, mode %q", old.Level(), restored.Level(),
				restored.DefaultNetworkMode())
		}
	}
}
