package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// admits reports whether a namespace with some limits allows the job.
func admits(n state.Namespace) func(*st.Cluster) bool {
	n.Name = state.NamespaceDefault
	return func(c *st.Cluster) bool {
		c.Add(&n)
		return c.Snapshot().CheckNamespace(c.Job) == nil
	}
}

func mainTask(c *st.Cluster) *state.Task { return &c.Job.TaskGroups[0].Tasks[0] }

func option(key string, value any) st.Change {
	return func(c *st.Cluster) { mainTask(c).Config = map[string]any{key: value} }
}

func network(mode string, ports ...state.Port) st.Change {
	return func(c *st.Cluster) {
		c.Job.TaskGroups[0].Networks = []state.Network{{Mode: mode, ReservedPorts: ports}}
	}
}

func TestNamespaceWithoutHostAccess(t *testing.T) {
	type block = map[string]any
	confined := state.Namespace{Quota: "small", Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}
	inlineShare := block{"volume_options": block{"driver_config": block{"options": block{"type": "nfs"}}}}

	st.Check(t, network(state.NetworkBridge), admits(confined), st.Cases[bool]{
		true: {"container": nil, "own directory": option("mount", block{"source": "../alloc/data"})},
		false: {
			"exec":           func(c *st.Cluster) { mainTask(c).Driver = "exec" },
			"plugin":         func(c *st.Cluster) { mainTask(c).CSIPlugin = &state.CSIPluginConfig{} },
			"local artifact": func(c *st.Cluster) { mainTask(c).Artifacts = []state.Artifact{{GetterSource: "/srv"}} },
			"host network":   network(state.NetworkHost),
			"PID namespace":  option("pid_mode", "host"),
			"IPC namespace":  option("ipc_mode", "host"),
			"UTS namespace":  option("uts_mode", "host"),
			"cgroups":        option("cgroupns", "host"),
			"many PIDs":      option("pids_limit", 4097),
			"any PIDs":       option("pids_limit", "${meta.pids}"),
			"nice":           option("ulimit", block{"nice": "40"}),
			"real time":      option("ulimit", block{"rtprio": "99"}),
			"local image":    option("image", "oci-archive:/srv/app.tar"),
			"any image":      option("image", "oci-${meta.rest}"),
			"host path":      option("mounts", block{"source": "/srv"}),
			"parent path":    option("mount", block{"source": "../alloc/../.."}),
			"any path":       option("mount", block{"source": "${meta.path}"}),
			"any mount":      option("mount", "${meta.mount}"),
			"inline share":   option("mount", inlineShare),
			"more memory":    option("memory_hard_limit", 1),
			"all memory":     option("memory_hard_limit", -1),
			"any memory":     option("memory_hard_limit", "${meta.mb}"),
			"mount flags": st.Request(func(r *state.VolumeRequest) {
				r.MountOptions = &state.CSIMountOptions{MountFlags: []string{"dev"}}
			}),
		},
	})

	downloads := func(c *st.Cluster) bool { return c.Snapshot().ConfinesDownloads("team") }
	st.Check(t, nil, downloads, st.Cases[bool]{
		true:  {"confined downloads": st.Row(&state.Namespace{Name: "team", Capabilities: confined.Capabilities})},
		false: {"any downloads": st.Row(&state.Namespace{Name: "team"})},
	})
}

func TestNamespaceListsWhatItAllows(t *testing.T) {
	for _, limits := range []state.NamespaceCapabilities{
		{EnabledTaskDrivers: []string{"docker"}, EnabledNetworkModes: []string{state.NetworkBridge}},
		{DisabledTaskDrivers: []string{"exec"}, DisabledNetworkModes: []string{state.NetworkHost}},
	} {
		limits.StaticPorts = state.PortRanges{"80-81"}
		st.Check(t, network(state.NetworkBridge), admits(state.Namespace{Capabilities: &limits}), st.Cases[bool]{
			true: {"allowed": network(state.NetworkBridge, state.Port{Value: 80})},
			false: {
				"raw_exec":     func(c *st.Cluster) { mainTask(c).Driver = "raw_exec" },
				"host network": network(state.NetworkHost),
				"lower port":   network(state.NetworkBridge, state.Port{Value: 79}),
				"higher port":  network(state.NetworkBridge, state.Port{Value: 82}),
			},
		})
	}

	noContainers := state.Namespace{Capabilities: &state.NamespaceCapabilities{DisabledTaskDrivers: []string{"podman"}}}
	st.Check(t, nil, admits(noContainers), st.Cases[bool]{false: {"other name of a driver": nil}})
}

func TestNamespaceKeepsJobsAndVolumesInItsNodePools(t *testing.T) {
	in := func(pool string) st.Change {
		return func(c *st.Cluster) { c.Job.NodePool, c.Node("a").NodePool = pool, pool }
	}
	for _, pools := range []state.NamespaceNodePools{{Allowed: []string{"a*"}}, {Denied: []string{"gpu"}}} {
		n := state.Namespace{Name: state.NamespaceDefault, NodePoolConfiguration: &pools}
		st.Check(t, nil, admits(n), st.Cases[bool]{
			true:  {"default": nil, "allowed": in("apps")},
			false: {"denied": in("gpu"), "all": in(state.NodePoolAll)},
		})

		stores := func(c *st.Cluster) bool { return c.Snapshot().CheckVolumeNode(c.Volume, "a") == nil }
		st.Check(t, st.Row(&n), stores, st.Cases[bool]{true: {"volume": in("apps")}, false: {"no volume": in("gpu")}})
	}
}

func TestNamespaceWithDataIsNotDeleted(t *testing.T) {
	volume := func(c *st.Cluster) {
		c.Volume.Namespace = "team"
		c.Add(&state.VolumeOwner{Name: "data", Key: "data", Namespace: "team"})
	}
	st.Check(t, st.Row(&state.Namespace{Name: "team"}), changes(state.DeleteNamespace{Name: "team"}), st.Cases[bool]{
		true: {"empty": nil},
		false: {
			"job":      func(c *st.Cluster) { c.AddJob("web").Namespace = "team" },
			"variable": st.Row(&state.Variable{Namespace: "team", Path: "secret", Version: 1}),
			"volume":   volume,
		},
	})
}

func TestImageFileBehindRegistryPrefix(t *testing.T) {
	confined := state.Namespace{Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}
	file := option("image", "docker://file:///a.tar")

	st.Check(t, network(state.NetworkBridge), admits(confined), st.Cases[bool]{
		true: {
			"registry":         option("image", "docker://redis:${meta.tag}"),
			"entry of level 5": st.All(file, func(c *st.Cluster) { c.Level = 5 }),
		},
		false: {
			"docker":            file,
			"https":             option("image", "https://file:///a.tar"),
			"expression":        option("image", "docker://${meta.image}"),
			"within the prefix": option("image", "ht${meta.rest}"),
		},
	})
}
