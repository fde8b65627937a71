package state

import (
	"strings"
	"testing"
)

func containerJob(config map[string]any) *Job {
	j := testJob("a", 1)
	g := &j.TaskGroups[0]
	g.Networks = []Network{{Mode: NetworkBridge}}
	g.Tasks[0].Driver = "docker"
	g.Tasks[0].Config = map[string]any{"image": "app:1"}
	for key, v := range config {
		g.Tasks[0].Config[key] = v
	}
	return j
}

func TestRestrictedContainerOptions(t *testing.T) {
	n := &Namespace{Name: "shop", Quota: "shop", Capabilities: RestrictedCapabilities()}
	bind := func(source string) map[string]any { return map[string]any{"type": "bind", "source": source} }
	for key, c := range map[string]struct{ allowed, refused []any }{
		"privileged":   {[]any{false, "false"}, []any{true, "true", "${meta.x}", 1}},
		"pid_mode":     {[]any{""}, []any{"host", "${meta.x}"}},
		"ipc_mode":     {[]any{"private", "none"}, []any{"host"}},
		"uts_mode":     {nil, []any{"host"}},
		"cgroupns":     {[]any{"private"}, []any{"host"}},
		"network_mode": {[]any{"bridge", "none"}, []any{"host", "${meta.x}"}},
		"cap_add":      {[]any{[]any{"CAP_CHOWN"}}, []any{[]any{"chown", "net_raw"}, "all"}},
		"security_opt": {[]any{[]any{"no-new-privileges"}}, []any{[]any{"seccomp=unconfined"}, "apparmor=x"}},
		"devices":      {[]any{[]any{}}, []any{[]any{map[string]any{"host_path": "/dev/fuse"}}}},
		"pids_limit":   {[]any{100, 4096.0}, []any{4097, 1e9, "${meta.x}"}},
		"ulimit":       {[]any{map[string]any{"nofile": "10"}}, []any{map[string]any{"rtprio": "99"}}},
		"image":        {[]any{"files:1", "app:${meta.x}"}, []any{"file:///a.tar", "${meta.x}", "fi${meta.x}"}},
		"volumes": {
			[]any{"data:/d", "local/a:/a:ro", "../alloc/data:/d", "local/a:${NOMAD_TASK_DIR}/b"},
			[]any{"/etc:/e", []any{"data:/d", "../../x:/x"}, "../alloc/../../x:/x", "${meta.x}:/x", "a${meta.x}"},
		},
		"mount":             {[]any{bind("local/a"), map[string]any{"type": "tmpfs"}}, []any{bind("/"), "${meta.x}"}},
		"mounts":            {nil, []any{[]any{bind("local/../../..")}}},
		"memory_hard_limit": {[]any{256}, []any{257, -1, "${meta.x}"}},
	} {
		for _, v := range c.allowed {
			if got := n.Refuses(containerJob(map[string]any{key: v})); len(got) > 0 {
				t.Errorf("%s = %v is refused: %q", key, v, got)
			}
		}
		for _, v := range c.refused {
			if len(n.Refuses(containerJob(map[string]any{key: v}))) == 0 {
				t.Errorf("%s = %v is allowed", key, v)
			}
		}
	}
	for source, allowed := range map[string]bool{
		"https://example.com/${meta.x}": true, "git::ssh://git@example.com/a": true, "git@example.com:a/b": true,
		"github.com/a/b": true, "file:///etc/passwd": false, "git::file:///a": false, "git::/a": false,
		"${meta.x}": false, "/etc": false, "../a/b": false, "file::https://example.com": false,
	} {
		j := containerJob(nil)
		j.TaskGroups[0].Tasks[0].Artifacts = []Artifact{{GetterSource: source}}
		if got := n.Refuses(j); allowed != (len(got) == 0) {
			t.Errorf("artifact %s: refused for %q", source, got)
		}
	}
}

func TestNamespaceRefuses(t *testing.T) {
	type limits = NamespaceCapabilities
	static := func(port int) func(*Job) {
		return func(j *Job) { j.TaskGroups[0].Networks[0].ReservedPorts = []Port{{Label: "a", Value: port}} }
	}
	ingress := func(port int) func(*Job) {
		return func(j *Job) {
			j.TaskGroups[0].Tasks[0].Services = []Service{{Name: "db", Ingress: &Ingress{Port: port}}}
		}
	}
	host := func(j *Job) { j.TaskGroups[0].Networks = nil }
	ranges := limits{StaticPorts: PortRanges{"443", "8000-8099"}}
	for name, c := range map[string]struct {
		limits limits
		change func(*Job)
		want   string
	}{
		"any port":          {limits{}, static(22), ""},
		"no port":           {limits{StaticPorts: PortRanges{}}, static(8000), "static port 8000"},
		"end of a range":    {ranges, static(8099), ""},
		"beyond a range":    {ranges, static(8100), "static port 8100"},
		"ingress port":      {ranges, ingress(5432), "ingress port 5432"},
		"listed port":       {ranges, ingress(6379), ""},
		"highest priority":  {limits{MaxPriority: 50}, func(*Job) {}, ""},
		"priority":          {limits{MaxPriority: 49}, func(*Job) {}, "priority 50"},
		"mode not enabled":  {limits{EnabledNetworkModes: []string{"bridge"}}, host, `mode "host"`},
		"mode disabled":     {limits{DisabledNetworkModes: []string{"bridge"}}, func(*Job) {}, `mode "bridge"`},
		"host access: mode": {limits{DisableHostAccess: true}, host, `mode "host"`},
		"host access: exec": {limits{DisableHostAccess: true},
			func(j *Job) { j.TaskGroups[0].Tasks[0].Driver = "exec" }, `driver "exec"`},
	} {
		n := &Namespace{Name: "shop", Capabilities: &c.limits, Ingress: &NamespaceIngress{Ports: []int{6379}}}
		j := containerJob(nil)
		c.change(j)
		if got := strings.Join(n.Refuses(j), "; "); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: refused for %q, want %q", name, got, c.want)
		}
	}
}

func TestDispatchKeepsMaxPriority(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutNamespace{Namespace: &Namespace{Name: "default", Capabilities: &NamespaceCapabilities{MaxPriority: 60}}})
	j := testJob("a", 1)
	j.Type = JobTypeBatch
	j.ParameterizedJob = &ParameterizedJob{Payload: "optional"}
	h.job(j)
	h.mustFail(DispatchJob{Namespace: "default", JobID: "a", RunID: "a/dispatch-1-00000001", Priority: 61}, ErrConflict)
	h.must(DispatchJob{Namespace: "default", JobID: "a", RunID: "a/dispatch-1-00000001", Priority: 60})
}

func TestNamespaceWithoutHostNetworkIsPrivate(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(SetNetworkDefault{Mode: NetworkHost})
	h.must(PutNamespace{Namespace: &Namespace{Name: "shop", Capabilities: RestrictedCapabilities()}})
	if s := h.snap(); !s.PrivateNetworkDefault("shop") || s.PrivateNetworkDefault("default") {
		t.Error("only shop should have the private default")
	}
}

// TestScaleDownBeyondLimits checks that a job that predates its namespace's limits can shrink, but not grow or change.
func TestScaleDownBeyondLimits(t *testing.T) {
	h := newTestStore(t).raise()
	scaled := func(count, priority int) RegisterJob {
		j := testJob("web", count)
		j.Priority = priority
		return RegisterJob{Job: j, Scales: true}
	}
	h.must(RegisterJob{Job: scaled(3, 80).Job})
	h.must(PutNamespace{Namespace: &Namespace{Name: NamespaceDefault,
		Capabilities: &NamespaceCapabilities{MaxPriority: 50}}})
	h.mustFail(scaled(4, 80), ErrConflict)
	h.mustFail(scaled(2, 90), ErrConflict)
	h.must(scaled(0, 80))
	h.mustFail(scaled(1, 80), ErrConflict)
}

func TestDescribeOption(t *testing.T) {
	got := describeOption("mount", map[string]any{"type": "volume", "source": "d-${meta.x}"})
	if want := "mount.source = d-${meta.x}, whose expression could have any value"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
