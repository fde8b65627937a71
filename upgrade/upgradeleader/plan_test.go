package upgradeleader

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestPlan(t *testing.T) {
	req := &api.UpgradeRequest{Files: []state.UpgradeFile{
		{Arch: "amd64", Digest: "binary", Size: 100 << 20}, {Arch: "amd64", Format: "deb", Digest: "deb", Size: 1},
		{Arch: "riscv64", Digest: "unused", Size: 1},
	}}
	type cluster struct {
		follower, worker *api.UpgradeReport
		third            *Machine
		workerIsAbsent   bool
	}

	for name, c := range map[string]struct {
		change func(*cluster)
		worker api.UpgradeAction
		err    string
		files  int
	}{
		"all is well":   {func(*cluster) {}, api.UpgradeNow, "", 1},
		"a package":     {func(c *cluster) { c.worker.Format = "deb" }, api.UpgradeNow, "", 2},
		"no package":    {func(c *cluster) { c.worker.Format = "rpm" }, api.UpgradeImpossible, "no .rpm file", 1},
		"architecture":  {func(c *cluster) { c.worker.Arch = "arm64" }, api.UpgradeImpossible, "linux/arm64", 1},
		"a full disk":   {func(c *cluster) { c.worker.DataFree = 150 << 20 }, api.UpgradeImpossible, "free space", 1},
		"upgraded":      {func(c *cluster) { c.worker.Digest = "binary" }, api.UpgradeUnchanged, "", 1},
		"absent":        {func(c *cluster) { c.workerIsAbsent = true }, api.UpgradeOnReturn, "", 2},
		"refusal":       {func(c *cluster) { c.follower.Refusal = "no" }, api.UpgradeNow, "by hand first", 1},
		"a dead server": {func(c *cluster) { c.third.CaughtUp = false }, api.UpgradeNow, "lose quorum", 1},
	} {
		t.Run(name, func(t *testing.T) {
			report := func() *api.UpgradeReport {
				return &api.UpgradeReport{Arch: "amd64", DataFree: 1e9, InstallFree: 1e9}
			}
			server := func(id string) *Machine { return &Machine{ID: id, Server: true, Voter: true, CaughtUp: true} }
			in := cluster{follower: report(), worker: report(), third: server("s3")}
			c.change(&in)

			seen := map[string]observation{"s1": {report: report()}, "s2": {report: in.follower},
				"s3": {report: report()}, "w": {report: in.worker}}
			if in.workerIsAbsent {
				seen["w"] = observation{}
			}
			p := plan(req, []*Machine{server("s1"), server("s2"), in.third, {ID: "w", Arch: "amd64"}}, seen)

			errs := strings.Join(p.Errors, "\n")
			if got := p.Nodes[3].Action; got != c.worker || len(p.Files) != c.files {
				t.Errorf("got %s and %d files, want %s and %d", got, len(p.Files), c.worker, c.files)
			}
			if !strings.Contains(errs, c.err) || (errs == "") != (c.err == "") {
				t.Errorf("got the errors %q, want %q", errs, c.err)
			}
		})
	}
}

func TestALateNodeKeepsABinaryThatAnOperatorInstalled(t *testing.T) {
	u := &state.Upgrade{ID: "u", Status: state.UpgradeFinalized, BatchSize: 1, Nodes: []state.UpgradeNode{
		{ID: "w", From: "0.5.0", Status: state.UpgradeNodePending, Unreachable: true},
	}}

	for version, want := range map[string]state.UpgradeNodeStatus{
		"0.5.0": state.UpgradeNodePending, "0.9.0": state.UpgradeNodeManual,
	} {
		seen := map[string]observation{"w": {report: &api.UpgradeReport{Version: version}}}
		update, _ := decide(u, 0, map[string]*Machine{"w": {ID: "w"}}, seen, 1)
		if got := update.Nodes[0].Status; got != want {
			t.Errorf("a node that returns with %s is %s, want %s", version, got, want)
		}
	}
}

func TestAnOldWorkerPreventsTheUpgrade(t *testing.T) {
	snap := st.New(t, func(c *st.Cluster) {
		c.Node("b").Level = feature.MinLevel - 1
		for _, id := range []string{"a", "b", "c"} {
			c.Node(id).PeerAddr = "" // so that no agent is asked
		}
	}).Snapshot()
	c := New(Config{Snapshot: func() *state.Snapshot { return snap }, Servers: func() []Machine { return nil }})

	const want = "too old for this version: b"
	if p := c.Plan(t.Context(), &api.UpgradeRequest{}); len(p.Errors) != 1 || !strings.Contains(p.Errors[0], want) {
		t.Errorf("the plan has the errors %q, want %q", p.Errors, want)
	}
	if _, err := c.Prepare(t.Context(), &api.UpgradeRequest{}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}
