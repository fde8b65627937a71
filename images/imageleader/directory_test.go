package imageleader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func pinned(digit string) string { return "example.com/app:1@sha256:" + strings.Repeat(digit, 64) }

// fixture is a cluster of the nodes a, b and c, in which a has pulled the private image of a service.
type fixture struct {
	*statetest.Cluster
	dir     Directory
	now     time.Time
	use     imageshare.ImageUse
	reports map[string]*imageshare.CopyReport
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{
		Cluster: statetest.New(t, statetest.Stateless), now: time.Unix(1e9, 0),
		use:     imageshare.ImageUse{Name: imageshare.Name(pinned("1")), Tenant: "default"},
		reports: map[string]*imageshare.CopyReport{},
	}
	f.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": pinned("1")}
	for _, id := range []string{"a", "b", "c"} {
		f.Node(id).Drivers = map[string]state.DriverInfo{"containerd": {Healthy: true}}
		f.reports[id] = &imageshare.CopyReport{NodeID: id, Room: 100}
	}
	f.hold("a", "default")
	return f
}

func (f *fixture) hold(nodeID string, tenants ...string) {
	f.reports[nodeID].Copies = []imageshare.ImageCopy{{ID: imageshare.ID(f.use.Name), Size: 10, Tenants: tenants}}
}

// report sends two rounds of reports, and returns the orders of the second.
func (f *fixture) report() string {
	snap := f.Snapshot()
	var all []string
	for range 2 {
		all, f.now = nil, f.now.Add(imageshare.MinInterval)
		for id, r := range f.reports {
			orders := f.dir.Report(snap, r, f.now)
			if len(orders.Keep) > 0 {
				all = append(all, id+" keeps")
			}
			if len(orders.Fetch) > 0 {
				all = append(all, id+" fetches")
			}
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func (f *fixture) locate(nodeID string, claim imageshare.ClaimAction) *imageshare.ImageSources {
	return f.dir.Locate(f.Snapshot(), &imageshare.SourceQuery{NodeID: nodeID, Use: f.use, Claim: claim}, f.now)
}

type cases map[string]struct {
	change func(*fixture)
	want   string
}

func otherArch(f *fixture) { f.Node("b").Attributes = map[string]string{"cpu.arch": "arm64"} }

func TestSources(t *testing.T) {
	for name, c := range (cases{
		"private":                {func(*fixture) {}, "a default"},
		"public":                 {func(f *fixture) { f.hold("a", "*", "bank/7") }, "a *"},
		"of another tenant":      {func(f *fixture) { f.hold("a", "bank/7") }, ""},
		"tenant without the job": {func(f *fixture) { f.hold("a", "bank/7"); f.use.Tenant = "bank/7" }, ""},
		"holder in another pool": {func(f *fixture) { f.Node("a").NodePool = "edge" }, ""},
		"reader in another pool": {func(f *fixture) { f.Node("b").NodePool = "edge" }, ""},
		"holder down":            {func(f *fixture) { statetest.Down("a")(f.Cluster) }, ""},
		"other architecture":     {otherArch, ""},
		"own site first":         {func(f *fixture) { f.hold("c", "*"); f.Node("a").Site = "home" }, "c * a default"},
		"public in another pool": {func(f *fixture) {
			f.hold("a", "*")
			f.Job.NodePool, f.Node("b").NodePool = state.NodePoolAll, "edge"
		}, "a default"},
		"holder silent": {func(f *fixture) {
			f.report()
			delete(f.reports, "a")
			f.now = f.now.Add(reportSlack)
		}, ""},
	}) {
		f := newFixture(t)
		c.change(f)
		f.report()

		var got []string
		for _, h := range f.locate("b", "").Holders {
			got = append(append(got, h.NodeID), h.Copy.Tenants...)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSpares(t *testing.T) {
	for name, c := range (cases{
		"one copy":           {func(*fixture) {}, "a keeps, b fetches"},
		"two copies":         {func(f *fixture) { f.hold("b", "*") }, "a keeps, b keeps"},
		"three copies":       {func(f *fixture) { f.hold("b", "*"); f.hold("c", "*") }, "a keeps, b keeps"},
		"no room":            {func(f *fixture) { f.reports["b"].Room = 9 }, "a keeps, c fetches"},
		"other pool":         {func(f *fixture) { f.Node("b").NodePool = "edge" }, "a keeps, c fetches"},
		"other architecture": {otherArch, "a keeps, c fetches"},
		"partial":            {func(f *fixture) { f.reports["a"].Copies[0].Partial = true }, "a fetches"},
		"stopped":            {func(f *fixture) { f.Job.Stop = true }, "a keeps, b fetches"},
		"purged":             {func(f *fixture) { f.Job.Stop, f.Job.Purge = true, true }, ""},
		"batch":              {func(f *fixture) { f.Job.Type = state.JobTypeBatch }, ""},
		"renamed": {func(f *fixture) {
			f.Job.Stop, f.Job.ReplacedBy = true, []string{"next"}
		}, "a keeps, b fetches"},
		"failed": {func(f *fixture) {
			f.reports["b"].Failed = []string{imageshare.ID(f.use.Name)}
		}, "a keeps, c fetches"},
	}) {
		f := newFixture(t)
		f.Node("c").Eligibility = state.NodeIneligible
		c.change(f)
		if got := f.report(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOneNodeFetchesForItsSite(t *testing.T) {
	f := newFixture(t)
	f.Node("c").Site = "home"
	check := func(nodeID string, claim imageshare.ClaimAction, want string) {
		t.Helper()
		if got := f.locate(nodeID, claim).Claimant; got != want {
			t.Errorf("%s waits for %q, want %q", nodeID, got, want)
		}
	}

	check("a", imageshare.Acquire, "")
	check("c", imageshare.Acquire, "")
	check("b", imageshare.Release, "a")
	check("b", imageshare.Acquire, "a")
	check("a", imageshare.Release, "")
	check("b", imageshare.Acquire, "")
	check("a", imageshare.Acquire, "b")

	f.now = f.now.Add(imageshare.ClaimTTL + time.Second)
	check("a", imageshare.Acquire, "")
}

func TestNewLeaderWaitsForReports(t *testing.T) {
	f := newFixture(t)
	delete(f.reports, "c")
	if orders := f.report(); orders != "" || !f.locate("b", "").Incomplete {
		t.Errorf("the directory is complete without c, and orders %q", orders)
	}

	f.now = f.now.Add(reportSlack)
	if f.report() == "" || f.locate("b", "").Incomplete {
		t.Error("the directory still waits for c")
	}
}

func TestPreviousRelease(t *testing.T) {
	version := func(digit, status string) *state.Job {
		tasks := []state.Task{{Config: map[string]any{"image": pinned(digit)}}}
		return &state.Job{Rollout: &state.Rollout{Status: status}, TaskGroups: []state.TaskGroup{{Tasks: tasks}}}
	}
	versions := []*state.Job{
		version("4", state.RolloutSuccessful), version("4", state.RolloutSuccessful), version("3", state.RolloutFailed),
		version("2", state.RolloutSuccessful), version("1", state.RolloutSuccessful),
	}
	if got := slices.Index(versions, previousRelease(versions[0], versions)); got != 3 {
		t.Errorf("got version %d of the list, want 3", got)
	}
}
