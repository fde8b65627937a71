package prereq

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

var plannedName = regexp.MustCompile(`Configure node (\w+)|called (\w+) here`)

// entries returns one line for each prerequisite: its jobs, the node that a plan names, and what to do.
func entries(list []state.Prerequisite) (out []string) {
	for _, p := range list {
		var words []string
		for _, j := range p.Jobs {
			words = append(words, j.ID)
		}
		if p.Kind == kindNode {
			m := plannedName.FindStringSubmatch(p.Summary)
			words = append(words, "on", m[1]+m[2])
		}
		out = append(out, strings.Join(words, " ")+": "+strings.Join(strings.Fields(p.Config+p.Command), " "))
	}
	return out
}

func TestNodePlan(t *testing.T) {
	in := func(datacenters ...string) string { return "datacenters = [" + quoteAll(datacenters, ",") + "]\n" }
	const static = "network {\nport \"dns\" { static = 5353 }\n}\n"
	for name, c := range map[string]struct {
		jobs [][2]string // the text in the job and group blocks of the jobs a, b, …
		want []string
	}{
		"a node stays in its datacenter": {
			[][2]string{{in("dc2")}, {in("dc1")}}, []string{`a on n2: datacenter = "dc2"`},
		},
		"a node stays in the default pool": {
			[][2]string{{`node_pool = "edge"`}, {}}, []string{`a on n2: client { node_pool = "edge" }`},
		},
		"only the job that needs metadata is listed with it": {
			[][2]string{{in("dc1")}, {in("dc1") + constraint("meta.a", "1")}, {in("dc2")},
				{in("dc2") + constraint("meta.b", "2")}},
			[]string{`b on n1: client { meta { a = "1" } }`, `c on n2: datacenter = "dc2"`,
				`d on n2: datacenter = "dc2" client { meta { b = "2" } }`},
		},
		"two classes": {
			[][2]string{{constraint("node.class", "big")}, {constraint("node.class", "small")}},
			[]string{`a on n1: client { node_class = "big" }`, `b on n2: client { node_class = "small" }`},
		},
		"no plan for a pattern": {[][2]string{{in("dc2")}, {in("dc*")}}, []string{`a: datacenter = "dc2"`}},
		"no plan for all pools": {
			[][2]string{{`node_pool = "edge"`}, {`node_pool = "all"`}}, []string{`a: client { node_pool = "edge" }`},
		},
		"no plan for different keys": {
			[][2]string{{constraint("meta.disk", "ssd")}, {constraint("meta.rack", "r1")}},
			[]string{`a: client { meta { disk = "ssd" } }`, `b: client { meta { rack = "r1" } }`},
		},
		"a job's requirements meet on one node": {
			[][2]string{
				{in("east")},
				{in("west") + constraint("meta.disk", "ssd"),
					volume("data") + "network {\nport \"db\" { host_network = \"vpn\" }\n}"},
			},
			[]string{
				`a on n1: datacenter = "east"`,
				`b on n2: datacenter = "west" client { meta { disk = "ssd" } ` +
					`host_network "vpn" { cidr = "192.0.2.0/24" } }`,
				"b: drover volume create data --node n2",
			},
		},
		"a job that needs a particular machine chooses first": {
			[][2]string{{in("east")}, {in("west") + constraint("attr.unique.hostname", "n1")}},
			[]string{`b on n1: datacenter = "west"`, `a on n2: datacenter = "east"`},
		},
		"a job that allows two datacenters adapts": {
			[][2]string{{in("east", "west")}, {in("west")}}, []string{`a b on n1: datacenter = "west"`},
		},
		"replicas with a static port need a node each": {
			[][2]string{{in("east"), "count = 2\n" + static}, {in("west"), volume("data")}},
			[]string{`a on n1: datacenter = "east"`, `a on n2: datacenter = "east"`, `b on NEW1: datacenter = "west"`,
				"b: drover volume create data --node NEW1"},
		},
		"jobs with the same static port": {
			[][2]string{{in("east"), static}, {in("east"), static}, {in("dc1")}},
			[]string{`a on n2: datacenter = "east"`, `b on NEW1: datacenter = "east"`},
		},
		"a job that no setting helps takes no node": {
			[][2]string{{in("east") + constraint("attr.cpu.arch", "arm64")}, {in("west")}},
			[]string{`b on n1: datacenter = "west"`, "a: "},
		},
	} {
		var jobs []*state.Job
		for i, text := range c.jobs {
			jobs = append(jobs, job(t, string(rune('a'+i)), text[0], text[1], ""))
		}
		if diff := cmp.Diff(c.want, entries(check(cluster(t, nil), jobs...))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// TestNodePlanKeepsRunningJobs checks that a node is not taken from a job that is not among the checked ones.
func TestNodePlanKeepsRunningJobs(t *testing.T) {
	snap := cluster(t, nil)
	apply := func(cmd state.Command) {
		var result any
		snap, result = snap.With(snap.Index()+1, 1, cmd)
		if err, failed := result.(error); failed {
			t.Fatal(err)
		}
	}
	old := job(t, "old", `datacenters = ["dc1"]`+"\n"+constraint("attr.unique.hostname", "n1"), "", "")
	apply(state.RegisterJob{Job: old, Time: 4})
	cmds, _, _ := sched.Reconcile(snap, sched.NewCursor(sched.Options{}), 5)
	for _, cmd := range cmds {
		apply(cmd)
	}
	got := entries(check(snap, job(t, "a", `datacenters = ["east"]`, "", "")))
	if want := []string{`a on n2: datacenter = "east"`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestFollowingTheNodePlan configures nodes as the checklist says, after which every job must have a suitable node.
func TestFollowingTheNodePlan(t *testing.T) {
	choices := [][]string{
		{`datacenters = ["dc1"]`, `datacenters = ["east"]`, `datacenters = ["west", "east"]`, `datacenters = ["*"]`},
		{"", `node_pool = "edge"`, `node_pool = "all"`},
		{"", constraint("node.class", "big"), constraint("node.class", "small")},
		{"", constraint("meta.disk.type", "ssd"), constraint("meta.disk.type", "hdd")},
	}
	rapid.Check(t, func(r *rapid.T) {
		var jobs []*state.Job
		for i := range rapid.IntRange(2, 6).Draw(r, "jobs") {
			text := ""
			for _, choice := range choices {
				text += rapid.SampledFrom(choice).Draw(r, "requirement") + "\n"
			}
			jobs = append(jobs, job(t, fmt.Sprint("j", i), text, "", ""))
		}
		snap := cluster(t, nil)
		list := check(snap, jobs...)
		nodes := follow(t, snap, list)
		for _, j := range jobs {
			on := sched.ShortfallFunc(snap, j, &j.TaskGroups[0])
			if !slices.ContainsFunc(nodes, func(n *state.Node) bool { return cmp.Equal(on(n), sched.Shortfall{}) }) {
				r.Fatalf("job %s has no node after %q", j.ID, entries(list))
			}
		}
	})
}

// follow returns the nodes after each has loaded its configuration. Entries that are not part of a plan go to all.
func follow(t *testing.T, snap *state.Snapshot, list []state.Prerequisite) (nodes []*state.Node) {
	byNode := map[string][]state.Prerequisite{"n1": nil, "n2": nil}
	for _, p := range list {
		names := []string{"n1", "n2"}
		if p.Kind == kindNode {
			m := plannedName.FindStringSubmatch(p.Summary)
			names = []string{m[1] + m[2]}
		}
		for _, name := range names {
			byNode[name] = append(byNode[name], p)
		}
	}
	for own := range maps.Values(byNode) {
		c, n := loadConfig(t, own), *slices.Collect(snap.Nodes())[0]
		n.Datacenter, n.NodePool = c.Datacenter, c.Client.NodePool
		n.NodeClass, n.Meta = c.Client.NodeClass, c.Client.Meta
		nodes = append(nodes, &n)
	}
	return nodes
}
