package netnode

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestNewPodWaitsForItsRules(t *testing.T) {
	shop := state.JobKey{Namespace: "team", ID: "shop"}
	table := &state.NetTable{Isolation: &state.NetIsolation{
		Namespaces: []string{"default", "team"},
		Groups: []state.NetGroup{
			{Job: state.JobKey{Namespace: "team", ID: "blog"}, Group: "db"},
			{Job: shop, Group: "db", Closed: true, Version: 2},
		},
	}}

	for name, c := range map[string]struct {
		table          *state.NetTable
		namespace, job string
		version        uint64
		closed, want   bool
	}{
		"no table":        {nil, "team", "web", 0, false, false},
		"level 7 server":  {&state.NetTable{}, "bank", "web", 0, false, true},
		"known namespace": {table, "team", "web", 0, false, true},
		"new namespace":   {table, "bank", "web", 0, false, false},
		"new project":     {table, "team", "wiki", 0, true, false},
		"just closed":     {table, "team", "blog", 0, true, false},
		"known version":   {table, "team", "shop", 2, true, true},
		"new version":     {table, "team", "shop", 3, true, false},
		"one-off job":     {table, "team", "shop/exec-1", 3, true, true},
	} {
		a := &state.Alloc{AllocGroup: &state.AllocGroup{
			Namespace: c.namespace, JobID: c.job, TaskGroup: "db", JobVersion: c.version,
		}}
		if got := hasRules(c.table, a, c.closed); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
