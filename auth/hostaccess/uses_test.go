package hostaccess

import (
	"fmt"
	"maps"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func attribute(name, value string) st.Change {
	return func(c *st.Cluster) { c.Node("b").Attributes = map[string]string{name: value} }
}

func TestPorts(t *testing.T) {
	listens := func(ports string) st.Change { return attribute(state.AttrListeningPorts, ports) }
	otherPool := func(c *st.Cluster) { c.Node("b").NodePool = "other" }
	routed := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Services = []state.Service{{Name: "db", PortLabel: "80", Ingress: &state.Ingress{}}}
	}
	published := func(c *st.Cluster) {
		c.AddJob("web").TaskGroups[0].Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 9000}}}}
	}
	assigned := st.Row(&state.Namespace{Name: "default", Ingress: &state.NamespaceIngress{Ports: []int{22}}})

	for name, tt := range map[string]struct {
		port    int
		cluster st.Change
		want    bool // it needs host access
	}{
		"unused":            {8080, listens("22/tcp,808/tcp,18080/tcp"), false},
		"unused low port":   {25, st.All(), false},
		"unused web port":   {443, st.All(), false},
		"ingress":           {443, routed, true},
		"web server":        {80, attribute(state.AttrForeignPorts, "80/tcp"), true},
		"SSH":               {22, st.All(), true},
		"assigned":          {22, assigned, false},
		"DNS":               {53, st.All(), true},
		"catalog":           {8500, st.All(), true},
		"moved catalog":     {8501, attribute(state.AttrCatalogPorts, "8501"), true},
		"refused anyway":    {4790, listens("4790/tcp"), false},
		"program":           {9000, listens("22/tcp,9000/tcp"), true},
		"other protocol":    {9000, listens("9000/udp"), false},
		"other pool":        {9000, st.All(listens("9000/tcp"), otherPool), false},
		"node is down":      {9000, st.All(listens("9000/tcp"), st.Down("b")), false},
		"program came late": {9000, st.All(listens("9000/tcp"), published), false},
	} {
		job := sample{network: fmt.Sprintf("port \"p\" {\nstatic = %d\nprotocol = \"tcp\"\n}", tt.port)}.parse(t)
		if got := NewUses(st.New(t, tt.cluster).Snapshot(), developer(), job); (len(got) > 0) != tt.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// inContainer makes a job of statetest unprivileged.
func inContainer(j *state.Job) {
	j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}}
}

func TestVariableReader(t *testing.T) {
	reads := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ nomadVar "app/script" }}`}}
	}
	protected := func(c *st.Cluster) bool {
		return VariableReader(c.Snapshot(), developer(), "default", "app/script") != nil
	}

	st.Check(t, reads, protected, st.Cases[bool]{
		true: {"host network": nil, "stopped": func(c *st.Cluster) { c.Job.Stop = true }},
		false: {
			"container":        func(c *st.Cluster) { inContainer(c.Job) },
			"another variable": func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Templates[0].EmbeddedTmpl = `"db"` },
		},
	})
}

func TestVolumeUser(t *testing.T) {
	protected := func(c *st.Cluster) bool {
		return VolumeUser(c.Snapshot(), developer(), "data", []string{"default"}) != nil
	}

	st.Check(t, st.All(), protected, st.Cases[bool]{
		true: {"host network": nil, "another volume": func(c *st.Cluster) { inContainer(c.AddJob("web", "other")) }},
		false: {
			"container":                 func(c *st.Cluster) { inContainer(c.Job) },
			"a container writes it too": func(c *st.Cluster) { inContainer(c.AddJob("web", "data")) },
		},
	})
}

func TestSharedVolumeMakesAGroupPrivileged(t *testing.T) {
	withBackup := func(c *st.Cluster) {
		backup := c.Job.TaskGroups[0]
		backup.Name, backup.Volumes = "backup", maps.Clone(backup.Volumes)
		inContainer(c.Job)
		c.Job.TaskGroups = append(c.Job.TaskGroups, backup)
	}
	protected := func(c *st.Cluster) bool {
		return len(GroupUses(c.Snapshot(), developer(), c.Job, &c.Job.TaskGroups[0])) > 0
	}

	st.Check(t, withBackup, protected, st.Cases[bool]{
		true: {"host network": nil},
		false: {
			"read-only":  st.ReadOnly,
			"not shared": func(c *st.Cluster) { c.Job.TaskGroups[1].Volumes = nil },
			"container":  func(c *st.Cluster) { c.Job.TaskGroups[1].Networks = c.Job.TaskGroups[0].Networks },
		},
	})
}

func TestKeptInputsAreProtected(t *testing.T) {
	protected := func(c *st.Cluster) bool {
		return VariableReader(c.Snapshot(), developer(), "default", "nomad/jobs/db/env-file/v-aaaaaaaaaa") != nil
	}

	st.Check(t, st.All(), protected, st.Cases[bool]{
		true:  {"host network": nil},
		false: {"only another job is privileged": func(c *st.Cluster) { inContainer(c.Job); c.AddJob("web") }},
	})
}
