package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/internal/upgrade/notice"
	"github.com/drover-io/drover/state"
)

func TestUpgradeNotices(t *testing.T) {
	namespaces := func(c *st.Cluster) (names string) {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{}, func(namespace string) bool { return namespace != "treasury" }
		o.checkUpgrade()
		for _, p := range o.out.Warnings {
			if p.Kind == state.ProblemUpgrade && p.Subject.Type == "namespace" {
				names += p.Subject.Name
			}
		}
		return names
	}

	project := func(namespace string) st.Change {
		groups := []state.TaskGroup{{Tasks: []state.Task{{Config: map[string]any{"docker_defaults": true}}}}}
		return st.All(st.Row(&state.Namespace{Name: namespace}),
			st.Row(&state.Job{Namespace: namespace, ID: "web", TaskGroups: groups}))
	}
	complete := st.Row(&state.Upgrade{Status: state.UpgradeComplete})
	previous := func(c *st.Cluster) { c.Level = notice.Level - 1 }

	st.Check(t, nil, namespaces, st.Cases[string]{
		"shop": {"not finalized": st.All(previous, complete, project("shop"))},
		"": {
			"unaffected":    st.All(previous, complete),
			"not visible":   st.All(previous, complete, project("treasury")),
			"no upgrade":    st.All(previous, project("shop")),
			"later upgrade": st.All(complete, project("shop")),
		},
	})
}
