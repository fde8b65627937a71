package imageleader

import (
	"testing"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestLayerSources(t *testing.T) {
	for name, c := range (cases{
		"private":                {func(*fixture) {}, "a"},
		"public":                 {func(f *fixture) { f.hold("a", "*"); f.use.Layer.Public = true }, "a"},
		"would become public":    {func(f *fixture) { f.use.Layer.Public = true }, ""},
		"of another tenant":      {func(f *fixture) { f.hold("a", "bank/7") }, ""},
		"tenant without the job": {func(f *fixture) { f.hold("a", "bank/7"); f.use.Tenant = "bank/7" }, ""},
		"other layer":            {func(f *fixture) { f.use.Layer.ID = "top" }, ""},
		"other pool":             {func(f *fixture) { f.Node("a").NodePool = "edge" }, ""},
		"other site":             {func(f *fixture) { f.Node("a").Site = "home" }, ""},
		"holder down":            {func(f *fixture) { statetest.Down("a")(f.Cluster) }, ""},
	}) {
		f := newFixture(t)
		f.use.Layer.ID = "base"
		c.change(f)
		held := &f.reports["a"].Copies[0]
		held.ID, held.Layers = "another image", []string{"base"}
		f.report()

		got := ""
		for _, h := range f.locate("b", "").Holders {
			got += h.NodeID
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLayerClaimHoldsForOneRegistry(t *testing.T) {
	for repository, want := range map[string]string{"example.com/worker": "b", "example.org/app": ""} {
		f := newFixture(t)
		other, g := repository+"@"+digest("2"), &f.Job.TaskGroups[0]
		g.Tasks = append(g.Tasks, state.Task{Name: "other", Config: map[string]any{"image": other}})
		f.use.Layer.ID = "base"
		f.locate("b", imageshare.Acquire)

		f.use.Name = other
		if got := f.locate("c", imageshare.Acquire).Claimant; got != want {
			t.Errorf("%s waits for %q, want %q", repository, got, want)
		}
	}
}
