package imageleader

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const tag = "example.com/app:1"

func digest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// tagFixture is a fixture whose service runs an unpinned tag on a.
type tagFixture struct {
	*fixture
	snap    *state.Snapshot
	answer  imageshare.TagAnswer
	queries int
}

func newTagFixture(t *testing.T) *tagFixture {
	f := &tagFixture{fixture: newFixture(t), answer: imageshare.TagAnswer{Digest: digest("1")}}
	statetest.Running(f.Cluster)
	f.Job.Meta = map[string]string{"version": "1"}
	f.Job.TaskGroups[0].Tasks[0].Config["image"] = "example.com/app:${NOMAD_META_version}"
	f.pull("a", "1")
	return f
}

func (f *tagFixture) pull(nodeID, digit string) {
	f.reports[nodeID].Copies = []imageshare.ImageCopy{{
		ID: imageshare.ID(imageshare.Name(pinned(digit))), Tenants: []string{"default"},
		Tag: imageshare.ID(tag), Digest: digest(digit),
	}}
}

// settle runs the leader for a few rounds, and returns the last digit of the recorded digest.
func (f *tagFixture) settle() (digit string) {
	if f.snap == nil {
		f.snap = f.Snapshot()
	}
	f.dir.UseResolver(func(context.Context, imageshare.TaskImage) imageshare.TagAnswer {
		f.queries++
		return f.answer
	})

	for range 3 {
		f.now = f.now.Add(imageshare.MinInterval)
		for _, r := range f.reports {
			f.dir.Report(f.snap, r, f.now)
		}
		cmd := f.dir.ResolveTags(context.Background(), f.snap, f.now)
		cmd.Term = f.snap.LeadTerm()
		f.apply(cmd)
	}
	for row := range f.snap.TagDigests() {
		digit += row.Digest[len(row.Digest)-1:]
	}
	return digit
}

func (f *tagFixture) apply(cmd state.Command) {
	f.snap, _ = f.snap.With(f.snap.Index()+1, f.snap.LeadTerm(), cmd)
}

func (f *tagFixture) outage() { f.answer = imageshare.TagAnswer{} }

func TestRecordedDigest(t *testing.T) {
	type result struct {
		digit                    string
		queries, pulls, warnings int
	}
	for name, tt := range map[string]struct {
		change func(*tagFixture)
		want   result
	}{
		"confirmed": {func(*tagFixture) {}, result{"1", 1, 0, 0}},
		"moved":     {func(f *tagFixture) { f.answer.Digest = digest("2") }, result{"2", 1, 1, 0}},
		"denied":    {func(f *tagFixture) { f.answer = imageshare.TagAnswer{Denied: true} }, result{"", 1, 0, 1}},
		"stopped":   {func(f *tagFixture) { f.Job.Stop = true }, result{}},
		"batch":     {func(f *tagFixture) { f.Job.Type = state.JobTypeBatch }, result{}},
		"passive":   {func(f *tagFixture) { statetest.Passive(f.Cluster) }, result{}},

		"unverified": {func(f *tagFixture) { f.reports["a"].Copies[0].Tenants = nil }, result{"1", 1, 0, 0}},
		"never reachable, and an idle node differs": {func(f *tagFixture) {
			f.outage()
			f.pull("b", "0")
		}, result{"1", 1, 0, 0}},
		"updated": {func(f *tagFixture) {
			f.settle()
			f.pull("a", "2")
			f.answer.Digest = digest("2")
		}, result{"2", 2, 0, 0}},
		"changed during an outage": {func(f *tagFixture) {
			f.settle()
			f.outage()
			f.pull("a", "2")
			f.hold("b", "default")
		}, result{"1", 2, 0, 1}},
		"new leader": {func(f *tagFixture) {
			f.settle()
			f.dir, f.answer.Digest = Directory{}, digest("2")
		}, result{"1", 1, 0, 0}},
		"unused row": {func(f *tagFixture) {
			unused := []state.TagDigest{{Key: "purged", Digest: digest("2")}}
			f.snap = f.After(state.UpdateTagDigests{Term: statetest.Term, Put: unused})
		}, result{"1", 1, 0, 0}},
	} {
		f := newTagFixture(t)
		tt.change(f)
		digit := f.settle()

		if got := (result{digit, f.queries, len(f.dir.orders["a"].Pull), len(f.dir.Warnings(nil))}); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
		if hidden := f.dir.Warnings(func(string) bool { return false }); len(hidden) > 0 {
			t.Errorf("%s: another namespace sees %+v", name, hidden)
		}
	}
}

func TestPinTag(t *testing.T) {
	type query = imageshare.SourceQuery
	reschedule := func(f *tagFixture, q *query) { f.Alloc.PrepareFirst, q.Tag.Start.Replaces = true, f.Alloc.ID }
	deploying := &state.Rollout{Status: state.RolloutRunning}
	for name, tt := range map[string]struct {
		change func(*tagFixture, *query)
		want   bool
	}{
		"failover":              {func(*tagFixture, *query) {}, true},
		"rescheduled by a user": {reschedule, false},
		"and then stopped": {func(f *tagFixture, q *query) {
			reschedule(f, q)
			statetest.Stopping(f.Cluster)
		}, true},

		"restart":      {func(_ *tagFixture, q *query) { q.Tag.Start = imageshare.Start{} }, false},
		"update":       {func(f *tagFixture, _ *query) { f.Job.Rollout = deploying }, false},
		"any build":    {func(f *tagFixture, q *query) { f.Job.Rollout, q.Tag.Newest = deploying, false }, true},
		"other tenant": {func(_ *tagFixture, q *query) { q.Use.Tenant = "bank/7" }, false},
		"other pool":   {func(f *tagFixture, _ *query) { f.Node("b").NodePool = "edge" }, false},
		"no holder":    {func(f *tagFixture, _ *query) { f.answer.Digest = digest("2") }, false},
	} {
		f := newTagFixture(t)
		q := &query{NodeID: "b", Use: imageshare.ImageUse{Name: tag, Tenant: "default"}}
		q.Tag = &imageshare.TagQuery{Newest: true, Start: imageshare.Start{Namespace: "default", JobID: f.Job.ID}}
		tt.change(f, q)
		f.settle()

		if got := f.dir.Locate(f.snap, q, f.now).Pinned; (got != "") != tt.want || tt.want && got != f.use.Name {
			t.Errorf("%s: got %q, want pinned = %t", name, got, tt.want)
		}
		if spares := len(f.dir.orders["b"].Fetch) + len(f.dir.orders["c"].Fetch); tt.want && spares != 1 {
			t.Errorf("%s: %d nodes fetch a spare copy", name, spares)
		}
	}
}

func TestNewerCachedBuildIsKept(t *testing.T) {
	f := newTagFixture(t)
	f.settle()
	f.apply(state.SetDates{Term: f.snap.LeadTerm(), Ahead: 48 * time.Hour, Stepped: true, Time: f.now.UnixNano()})

	q := &imageshare.SourceQuery{NodeID: "b", Use: imageshare.ImageUse{Name: tag, Tenant: "default"}}
	for age, want := range map[time.Duration]string{time.Second: "2", time.Hour: "1", -time.Hour: "1"} {
		q.Tag = &imageshare.TagQuery{Cached: digest("2"), CachedFor: age}
		if got := f.dir.Locate(f.snap, q, f.now).Pinned; got != imageshare.Name(pinned(want)) {
			t.Errorf("cached for %s: got %s, want build %s", age, got, want)
		}
	}
}

func TestRollbackHasRunButUpdateHasNot(t *testing.T) {
	f := newTagFixture(t)
	f.Job.Rollout = &state.Rollout{Status: state.RolloutSuccessful}
	f.Job.TaskGroups[0].Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: "checks"}
	statetest.Exited(f.Cluster)
	f.snap = f.Snapshot()
	check := func(build string, version uint64, want bool) {
		t.Helper()
		j := *f.Job
		j.Meta = map[string]string{"version": build}
		f.apply(state.RegisterJob{Job: &j})

		start := imageshare.Start{Namespace: j.Namespace, JobID: j.ID, Version: f.snap.Job(j.Namespace, j.ID).Version}
		if got := hasRun(f.snap, start, tag); got != want || start.Version != version {
			t.Errorf("got %t for version %d, want %t for %d", got, start.Version, want, version)
		}
	}

	check("1", 0, true)
	check("2", 1, false)
	check("1", 2, true)

	f.apply(state.StopJob{Namespace: "default", JobID: f.Job.ID})
	check("1", 3, false)
	check("2", 4, false)
	check("1", 5, false) // nothing has started since the stop
}

func TestEarlierFailureDoesNotMakeResumingAFailover(t *testing.T) {
	for name, tt := range map[string]struct {
		change statetest.Change
		want   bool
	}{
		"lost":          {statetest.Stopping, false},
		"failed":        {func(c *statetest.Cluster) { c.Alloc.ClientStatus = state.ClientFailed }, false},
		"never stopped": {statetest.Running, true},
	} {
		f := newTagFixture(t)
		f.Job.Rollout = &state.Rollout{Status: state.RolloutSuccessful}
		tt.change(f.Cluster)
		f.snap = f.Snapshot()
		f.apply(state.StopJob{Namespace: "default", JobID: f.Job.ID})
		f.apply(state.RegisterJob{Job: f.Job})

		if got := hasRun(f.snap, imageshare.Start{Namespace: "default", JobID: f.Job.ID}, tag); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

func TestOtherImageDoesNotMakeAStartAFailover(t *testing.T) {
	const other = "example.com/other:latest"
	for _, rollout := range []*state.Rollout{nil, {Status: state.RolloutSuccessful}} {
		f := newTagFixture(t)
		g := &f.Job.TaskGroups[0]
		g.Tasks = append(g.Tasks, g.Tasks[0])
		g.Tasks[1].Name, g.Tasks[1].Config = "other", map[string]any{"image": other}
		f.Job.Rollout = rollout
		if rollout != nil { // it was resumed
			f.Job.StartIndex = 1000
		}
		f.snap = f.Snapshot()

		start := imageshare.Start{Namespace: "default", JobID: f.Job.ID}
		if !hasRun(f.snap, start, tag) || hasRun(f.snap, start, other) {
			t.Errorf("with the rollout %v, the tags are not told apart", rollout)
		}
	}
}

func TestScalingDoesNotMakeResumingAFailover(t *testing.T) {
	f := newTagFixture(t)
	f.Job.Rollout = &state.Rollout{Status: state.RolloutSuccessful}
	statetest.Stopping(f.Cluster)
	f.snap = f.Snapshot()
	f.apply(state.StopJob{Namespace: "default", JobID: f.Job.ID})
	f.apply(state.RegisterJob{Job: f.Job})

	scaled := newTagFixture(t).Job
	scaled.TaskGroups[0].Count++
	f.apply(state.RegisterJob{Job: scaled, Scales: true})
	for version := range uint64(2) { // a pull may have begun before
		if hasRun(f.snap, imageshare.Start{Namespace: "default", JobID: f.Job.ID, Version: version}, tag) {
			t.Errorf("version %d may start with the recorded build", version)
		}
	}
}

func TestWithdrawnStopIsNoNewStart(t *testing.T) {
	f := newTagFixture(t)
	statetest.Running(f.Cluster)
	f.snap = f.Snapshot()
	f.apply(state.StopJob{Namespace: "default", JobID: f.Job.ID})
	f.apply(state.RegisterJob{Job: f.Job})

	if index := f.snap.Job("default", f.Job.ID).StartIndex; index != 0 {
		t.Errorf("StartIndex is %d, so a failover of the running allocation would need the registry", index)
	}
}
