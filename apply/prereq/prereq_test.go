package prereq

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// cluster returns a snapshot with the nodes n1 and n2, which edit may change.
func cluster(t *testing.T, edit func(*state.Node)) *state.Snapshot {
	t.Helper()
	store := state.NewStore()
	commands := []state.Command{
		state.InitCluster{ClusterID: "c", Time: 1}, state.Lead{NodeID: "s1", Time: 2},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel},
	}
	for i, name := range []string{"n1", "n2"} {
		n := &state.Node{
			ID: fmt.Sprintf("00000000-0000-4000-8000-00000000000%d", i), Name: name, Datacenter: "dc1",
			NodePool: "default", Region: "global", PeerAddr: name + ":4647", Level: state.MaxLevel, Boot: 1,
			Drivers:    map[string]state.DriverInfo{"containerd": {Detected: true, Healthy: true}},
			Attributes: map[string]string{"unique.hostname": name, "cpu.arch": "amd64"},
			Resources:  state.NodeResources{CPU: 1000, MemoryMB: 1024, DiskMB: 1024},
		}
		if edit != nil {
			edit(n)
		}
		commands = append(commands, state.RegisterNode{Node: n, Time: 3})
	}
	for _, cmd := range commands {
		if err, failed := store.ApplyCommand(store.Snapshot().Index()+1, 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}
	return store.Snapshot()
}

// job parses a job with one container. The arguments are added to its job, group and config blocks.
func job(t *testing.T, id, inJob, inGroup, inConfig string) *state.Job {
	t.Helper()
	text := fmt.Sprintf("job %q {\n%s\ngroup \"g\" {\n%s\ntask \"t\" {\ndriver = \"docker\"\nconfig {\n"+
		"image = \"app:1\"\n%s\n}\n}\n}\n}\n", id, inJob, inGroup, inConfig)
	j, diags := jobspecs.Parse(jobspecs.Source{Name: id, Data: []byte(text)}, jobspecs.Inputs{})
	if j == nil {
		t.Fatal(diags)
	}
	return j
}

func volume(name string) string {
	return fmt.Sprintf("volume %[1]q {\ntype = \"host\"\nsource = %[1]q\n}\n", name)
}

func constraint(attribute, value string) string {
	return fmt.Sprintf("constraint {\nattribute = \"${%s}\"\nvalue = %q\n}\n", attribute, value)
}

// check returns the prerequisites of jobs, other than the creation of their node pools.
func check(snap *state.Snapshot, jobs ...*state.Job) []state.Prerequisite {
	return slices.DeleteFunc(Check(snap, jobs, func(*state.Variable) []string { return nil }),
		func(p state.Prerequisite) bool { return p.Blocking })
}

func commands(list []state.Prerequisite) (out []string) {
	for _, p := range list {
		out = append(out, p.Command)
	}
	return out
}

// loadConfig loads the configuration of all prerequisites as an agent does, one file each.
func loadConfig(t *testing.T, list []state.Prerequisite) config.Config {
	t.Helper()
	dir := t.TempDir()
	for i, p := range list {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".hcl")), []byte(p.Config), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, warnings, err := config.Load(config.Sources{Files: []string{dir}})
	if err != nil || len(warnings) > 0 {
		t.Fatalf("load %+v: %v, warnings %q", list, err, warnings)
	}
	return c
}

func TestNothingMissing(t *testing.T) {
	if got := check(cluster(t, nil), job(t, "web", constraint("attr.cpu.arch", "amd64"), "", "")); len(got) > 0 {
		t.Errorf("got %+v, want nothing", got)
	}
}

// TestNodeConfiguration checks that one pass finds everything that nodes lack, and that agents accept the
// configuration.
func TestNodeConfiguration(t *testing.T) {
	web := job(t, "web", `datacenters = ["home"]`+"\nnode_pool = \"edge\"\n"+constraint("meta.disk", "ssd")+
		constraint("meta.zone.name", "a")+constraint("node.class", "big"),
		"network {\nport \"http\" { host_network = \"public\" }\n}", "")
	db := job(t, "db", "node_pool = \"edge\"\n"+constraint("meta.disk", "ssd"), "", "")
	got := check(cluster(t, nil), web, db)
	c := loadConfig(t, got)
	wantMeta := map[string]string{"disk": "ssd", "zone.name": "a"}
	if c.Datacenter != "home" || c.Client.NodePool != "edge" || c.Client.NodeClass != "big" ||
		!cmp.Equal(c.Client.Meta, wantMeta) || len(c.Client.HostNetworks) != 1 {
		t.Errorf("the configuration of %+v results in %+v", got, c)
	}
	disk := slices.IndexFunc(got, func(p state.Prerequisite) bool { return strings.Contains(p.Summary, "meta.disk") })
	if len(got) != 6 || len(got[disk].Jobs) != 2 {
		t.Errorf("got %+v, want 6 entries, and both jobs in the one for meta.disk", got)
	}
}

func TestConstraintWithoutSetting(t *testing.T) {
	got := check(cluster(t, nil), job(t, "web", constraint("attr.cpu.arch", "arm64"), "", ""))
	if len(got) != 1 || got[0].Config != "" || !strings.Contains(got[0].Summary, `"${attr.cpu.arch} = arm64"`) {
		t.Errorf("got %+v", got)
	}
}

// TestContainerSettings checks that the configuration keeps what nodes allow already, and names only nodes that lack
// something.
func TestContainerSettings(t *testing.T) {
	snap := cluster(t, func(n *state.Node) {
		n.Attributes["driver.containerd.allow_devices"] = "/dev/fuse"
		n.Attributes["driver.docker.privileged.enabled"] = "true"
	})
	got := check(snap,
		job(t, "vpn", constraint("attr.unique.hostname", "n2"), "",
			"cap_add = [\"NET_ADMIN\"]\nprivileged = true\ndevices = [{ host_path = \"/dev/net/tun\" }]"),
		job(t, "media", constraint("attr.unique.hostname", "n2"), "", `volumes = ["/srv/media:/media"]`),
		job(t, "web", "", "", `volumes = ["local/conf:/conf"]`))
	if len(got) != 1 || len(got[0].Jobs) != 2 || !strings.Contains(got[0].Summary, "on node n2.") {
		t.Fatalf("got %+v, want one entry for two jobs on n2", got)
	}
	p := loadConfig(t, got).Drivers.Containers.Policy()
	if p.Privileged || !p.HostPaths || !slices.Equal(p.Devices, []string{"/dev/fuse", "/dev/net/tun"}) ||
		!slices.Contains(p.Caps, "net_admin") || !slices.Contains(p.Caps, "chown") {
		t.Errorf("got policy %+v from\n%s", p, got[0].Config)
	}
}

func TestVolumes(t *testing.T) {
	snap := cluster(t, nil)
	const perAlloc = "count = 2\nvolume \"d\" {\ntype = \"host\"\nsource = \"d\"\nper_alloc = true\n}"
	for name, c := range map[string]struct {
		jobs []*state.Job
		want []string
	}{
		"unrelated volumes are spread": {
			[]*state.Job{job(t, "a", "", volume("x"), ""), job(t, "b", `namespace = "shop"`, volume("x"), "")},
			[]string{"drover volume create x --node n1", "drover volume create x --node n2 --namespace shop"},
		},
		"a later job ties two volumes to its node": {
			[]*state.Job{job(t, "a", "", volume("x"), ""), job(t, "b", "", volume("y"), ""),
				job(t, "c", constraint("attr.unique.hostname", "n2"), volume("x")+volume("y"), "")},
			[]string{"drover volume create x --node n2", "drover volume create y --node n2"},
		},
		"per_alloc": {
			[]*state.Job{job(t, "a", "", perAlloc, "")},
			[]string{"drover volume create 'd[0]' --node n1", "drover volume create 'd[1]' --node n2"},
		},
	} {
		if diff := cmp.Diff(c.want, commands(check(snap, c.jobs...))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	got := check(snap, job(t, "agent", `type = "system"`, volume("logs"), ""))
	if c := loadConfig(t, got); len(got) != 1 || len(c.Client.HostVolumes) != 1 {
		t.Errorf("a system job needs a host_volume block, got %+v", got)
	}
}

// TestVariablesOfSeveralJobs checks that one command writes the items of all jobs.
func TestVariablesOfSeveralJobs(t *testing.T) {
	reads := func(id, template string) *state.Job {
		j := job(t, id, "", "", "")
		j.TaskGroups[0].Tasks[0].Templates = []state.Template{{DestPath: "secrets/a", EmbeddedTmpl: template}}
		return j
	}
	got := check(cluster(t, nil),
		reads("a", `{{ with nomadVar "app/db" }}{{ .user }}{{ end }}{{ keyOrDefault "optional" "" }}`),
		reads("b", `{{ with nomadVar "app/db" }}{{ .password }}{{ end }}{{ key "app/port" }}`))
	want := []string{"drover var put app/db password=VALUE user=VALUE", "drover var put app/port value=VALUE"}
	if diff := cmp.Diff(want, commands(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestVolumeOfJobThatNeedsNodeSettings(t *testing.T) {
	got := check(cluster(t, nil), job(t, "db", `datacenters = ["home"]`, volume("x"), ""))
	if len(got) != 2 || !strings.Contains(got[1].Summary, "on a node that gets the settings above") {
		t.Errorf("got %+v", got)
	}
}

func TestProxyJobs(t *testing.T) {
	const static = "network {\nport \"http\" { static = 80 }\n}"
	for _, c := range []struct {
		image, group, config string
		reported             bool
	}{
		{"traefik:v3.1", static, "", true},
		{"docker.io/library/traefik", "", `network_mode = "host"`, true},
		{"fabiolb/fabio:1@sha256:00", `network { mode = "host" }`, "", true},
		{"traefik:v3.1", "", "", false},
		{"traefik/whoami", static, "", false},
		{"traefik:5000/app", static, "", false},
		{"thomseddon/traefik-forward-auth:2", static, "", false},
	} {
		j := job(t, "proxy", "", c.group, c.config)
		j.TaskGroups[0].Tasks[0].Config["image"] = c.image
		got := check(cluster(t, nil), j)
		if reported := len(got) == 1 && got[0].Kind == kindProxy; reported != c.reported {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

// TestSetConstraintsShareOneValue checks that following one entry does not undo another.
func TestSetConstraintsShareOneValue(t *testing.T) {
	needs := func(id, operator, roles string) *state.Job {
		return job(t, id, fmt.Sprintf("constraint {\nattribute = \"${meta.roles}\"\noperator = %q\nvalue = %q\n}",
			operator, roles), "", "")
	}
	got := check(cluster(t, nil), needs("a", "set_contains_any", "web,edge"), needs("b", "set_contains", "db, ssd"))
	if len(got) != 2 || got[0].Config != got[1].Config || loadConfig(t, got).Client.Meta["roles"] != "db,ssd,web" {
		t.Errorf("got %+v", got)
	}
}

// TestVolumeOfReplicas checks that replicas which cannot share a node are not given a volume on a single node.
func TestVolumeOfReplicas(t *testing.T) {
	for inGroup, hostVolumes := range map[string]int{
		"count = 2\nnetwork {\nport \"db\" { static = 5432 }\n}\n": 1,
		"count = 2\nconstraint { distinct_hosts = true }\n":        1,
		"count = 1\nconstraint { distinct_hosts = true }\n":        0,
		"count = 2\n": 0,
	} {
		got := check(cluster(t, nil), job(t, "db", "", inGroup+volume("data"), ""))
		if len(got) != 1 || len(loadConfig(t, got).Client.HostVolumes) != hostVolumes {
			t.Errorf("%s: got %+v", inGroup, got)
		}
	}
}

func TestInterpolatedNodeMeta(t *testing.T) {
	snap := cluster(t, func(n *state.Node) {
		n.Meta = map[string]string{"rack": "r1", "disk": "ssd"}
		if n.Name == "n1" {
			n.Meta["peer"] = "n2"
		}
	})
	got := check(snap, job(t, "db", constraint("meta.zone", "a"), "",
		`args = ["${meta.rack}", "--peer=${meta.peer}", "${meta.zone}"]`))
	if len(got) != 2 || !strings.Contains(got[1].Summary, "${meta.peer}, which is not set on node n2.") {
		t.Fatalf("got %+v, want entries for the constraint and for meta.peer", got)
	}
	if meta := loadConfig(t, got).Client.Meta; !cmp.Equal(meta, map[string]string{"zone": "a", "peer": "VALUE"}) {
		t.Errorf("got metadata %v", meta)
	}
}

func TestNetworkShares(t *testing.T) {
	share := func(kind string) string { return strings.Replace(volume(kind+"-data"), `"host"`, `"`+kind+`"`, 1) }
	inline := "mount {\ntarget = \"/m\"\nvolume_options {\ndriver_config {\n" +
		"options = { type = \"nfs\", device = \"nas:/m\" }\n}\n}\n}"
	j := job(t, "web", "", share("nfs")+share("smb"), inline)
	snap := cluster(t, nil)
	list := check(snap, j)
	want := []string{"", "drover volume create nfs-data --type nfs --source HOST:/PATH",
		"drover volume create smb-data --type smb --source //HOST/SHARE --credentials VARIABLE"}
	if got := commands(list); !slices.Equal(got, want) || !loadConfig(t, list).Drivers.Containers.HostVolumes {
		t.Fatalf("got %+v, want the commands %q and volumes.enabled", list, want)
	}
	snap, _ = snap.With(snap.Index()+1, 1, state.CreateVolume{Volume: &state.Volume{Name: "nfs-data",
		Network: &state.NetworkVolume{Type: state.VolumeTypeNFS, Source: "nas:/data"}}})
	if got := commands(check(snap, j)); !slices.Equal(got, []string{"", want[2]}) {
		t.Errorf("after creating the NFS volume: %q", got)
	}
}

func TestNodeCanRefuseRawExec(t *testing.T) {
	for _, disabled := range []bool{false, true} {
		snap := cluster(t, func(n *state.Node) {
			n.Drivers["exec"] = state.DriverInfo{Detected: true, Healthy: true}
			if disabled {
				n.Drivers["raw_exec"] = state.DriverInfo{}
			}
		})

		for driver, refused := range map[string]bool{"exec": false, "raw_exec": disabled} {
			j := job(t, "a", "", "", "")
			j.TaskGroups[0].Tasks[0].Driver = driver
			if got := check(snap, j); (len(got) > 0) != refused {
				t.Errorf("%s, raw_exec disabled: %t: got %+v", driver, disabled, got)
			}
		}
	}
}
