package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func TestInvalidRunSuggestsPurgingItsParent(t *testing.T) {
	c := st.New(t, st.Running)
	c.Job.ParentID = "nightly"
	c.Node("a").Conditions = []state.Condition{{Code: state.ConditionImageInvalid, Subject: c.Alloc.ID[:8]}}
	o := newOverview(Input{Snap: c.Snapshot()})
	o.out, o.visible = new(state.Overview), func(string) bool { return true }
	o.checkImages()

	var got []string
	for _, s := range o.out.Problems[0].Suggestions {
		got = append(got, s.Command)
	}
	if want := []string{"drover job stop --purge nightly", "drover job stop --purge db"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestImageConditionsAreReportedByJob(t *testing.T) {
	type reported struct{ problems, warnings int }
	check := func(c *st.Cluster) reported {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = new(state.Overview), func(namespace string) bool { return namespace == "default" }
		o.checkConditions()
		return reported{len(o.out.Problems), len(o.out.Warnings)}
	}
	raise := func(c *st.Cluster, node string, code state.ConditionCode, ids ...string) {
		var set condition.Set
		condition.ReplaceAllocs(condition.NewContext(t.Context(), &set), code, time.Time{}, ids)
		c.Node(node).Conditions = set.OnNode()
	}
	invalid := func(c *st.Cluster) { raise(c, "a", state.ConditionImageInvalid, c.Alloc.ID) }

	st.Check(t, st.Running, check, st.Cases[reported]{
		{}: {
			"another allocation": func(c *st.Cluster) { raise(c, "a", state.ConditionImageInvalid, "ffffffff") },
			"stopped":            st.All(invalid, st.Exited),
			"node down":          st.All(invalid, st.Down("a")),
			"hidden":             st.All(invalid, func(c *st.Cluster) { c.Alloc.Namespace = "other" }),
		},
		{problems: 1}: {
			"invalid": invalid,
			"two nodes": st.All(invalid, func(c *st.Cluster) {
				raise(c, "b", state.ConditionImageInvalid, c.AddAlloc(c.Job, "b").ID)
			}),
		},
		{warnings: 1}: {
			"unverified": func(c *st.Cluster) { raise(c, "a", state.ConditionImageUnverified, c.Alloc.ID) },
		},
		{warnings: maxImageWarnings}: {
			"many jobs": func(c *st.Cluster) {
				var ids []string
				for i := range 2 * maxImageWarnings {
					ids = append(ids, c.AddAlloc(c.AddJob(fmt.Sprintf("job-%02d", i)), "b").ID)
				}
				raise(c, "b", state.ConditionImageUnverified, ids...)
			},
		},
	})
}
