package apply

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// edit changes the only group of a job.
type edit func(g *state.TaskGroup)

func request(change func(*state.VolumeRequest)) edit {
	return func(g *state.TaskGroup) {
		r := g.Volumes["data"]
		change(&r)
		g.Volumes["data"] = r
	}
}

func mount(m state.VolumeMount) edit {
	m.Volume = "data"
	return func(g *state.TaskGroup) { g.Tasks[0].VolumeMounts = []state.VolumeMount{m} }
}

func count(n int) edit             { return func(g *state.TaskGroup) { g.Count = n } }
func canary(g *state.TaskGroup)    { g.Update.Canary = 1 }
func surge(g *state.TaskGroup)     { g.Update.MaxSurge = new(1) }
func newTasks(g *state.TaskGroup)  { g.Tasks[0].Env = map[string]string{"VERSION": "2"} }
func compose(g *state.TaskGroup)   { g.Tasks[0].Config = map[string]any{"docker_defaults": true} }
func rename(g *state.TaskGroup)    { g.Name = "other" }
func notSticky(g *state.TaskGroup) { g.EphemeralDisk.Sticky = false }

func sticky(g *state.TaskGroup) {
	g.EphemeralDisk.Sticky, g.Volumes, g.Tasks[0].VolumeMounts = true, nil, nil
}

// edited returns a copy of a job after some edits.
func edited(old *state.Job, edits []edit) *state.Job {
	j, g := *old, old.TaskGroups[0]
	g.Tasks, g.Volumes = slices.Clone(g.Tasks), maps.Clone(g.Volumes)
	for _, e := range edits {
		e(&g)
	}
	j.TaskGroups = []state.TaskGroup{g}
	return &j
}

const replicas, overlap, foreign = "up to 2 allocations", "during an update", `belongs to job "db"`

func shared(g *state.TaskGroup) {
	request(func(r *state.VolumeRequest) { r.AccessMode = "single-node-multi-writer" })(g)
}

func create(g *state.TaskGroup) { request(func(r *state.VolumeRequest) { r.Create = true })(g) }

func autoscaled(g *state.TaskGroup) { g.Scaling = &state.Scaling{Max: 2} }

func staging(c *Change) { c.Job.ID = "staging" }

func renamed(c *Change) {
	c.Job.ID, c.Stops = "shop", []state.JobAt{{Namespace: state.NamespaceDefault, ID: "db"}}
}

type testCase struct {
	stored, next []edit
	cluster      st.Change
	change       func(*Change)
	want         string
}

func run(t *testing.T, cases map[string]testCase) {
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := st.New(t, st.NoSingleton)
			*c.Job = *edited(c.Job, tc.stored)
			change := Change{Job: edited(c.Job, tc.next)}
			st.All(tc.cluster)(c)
			if tc.change != nil {
				tc.change(&change)
			}

			err := CheckKeepsData(c.Snapshot(), change)
			refused := errors.Is(err, api.ErrConflict) && strings.Contains(err.Error(), tc.want)
			if (tc.want == "" && err != nil) || (tc.want != "" && !refused) {
				t.Errorf("got %v, want a refusal with %q", err, tc.want)
			}
		})
	}
}

func TestCheck(t *testing.T) {
	perAlloc := request(func(r *state.VolumeRequest) { r.PerAlloc = true })
	readOnly := request(func(r *state.VolumeRequest) { r.ReadOnly = true })
	external := request(func(r *state.VolumeRequest) { r.Create = false })

	distinct := func(g *state.TaskGroup) { g.Constraints = []state.Constraint{{Operand: "distinct_hosts"}} }

	scales := func(c *Change) { c.Scales = true }
	scaledToZero := func(c *st.Cluster) {
		current := edited(c.Job, []edit{count(0)})
		current.Version++
		c.Delete(c.Job)
		c.Add(current)
	}
	hostVolume := func(isShared bool) st.Change {
		return func(c *st.Cluster) {
			c.Delete(c.Volume)
			c.Node("a").HostVolumes = map[string]state.HostVolume{"data": {Path: "/srv", Shared: isShared}}
		}
	}

	run(t, map[string]testCase{
		"one writer":             {next: []edit{newTasks}},
		"second replica":         {next: []edit{count(2)}, want: replicas},
		"autoscaled":             {next: []edit{autoscaled}, want: replicas},
		"access mode":            {next: []edit{count(2), canary, shared}},
		"own volumes":            {next: []edit{count(2), perAlloc}},
		"readers":                {next: []edit{count(2), canary, readOnly}},
		"replicas that run":      {stored: []edit{count(2)}, next: []edit{count(3), newTasks}},
		"scaled Compose service": {stored: []edit{compose}, next: []edit{count(2)}, change: scales, want: replicas},
		"batch job":              {next: []edit{count(2)}, change: func(c *Change) { c.Job.Type = state.JobTypeBatch }},
		"before finalizing": {next: []edit{count(2)},
			cluster: func(c *st.Cluster) { c.Level = feature.GrowingVolumes - 1 }},

		"back to its replicas": {stored: []edit{compose, count(2)}, cluster: scaledToZero, change: scales},
		"back with other tasks": {stored: []edit{count(2)}, next: []edit{newTasks}, cluster: scaledToZero,
			want: replicas},
		"back to more than it had": {next: []edit{count(2)}, cluster: scaledToZero, change: scales, want: replicas},

		"canary":                      {next: []edit{canary}, want: overlap},
		"surge":                       {next: []edit{surge}, want: overlap},
		"stored canary, new tasks":    {stored: []edit{canary}, next: []edit{newTasks}, want: overlap},
		"stored canary, scaled down":  {stored: []edit{canary}, next: []edit{count(0)}},
		"canary on a host volume":     {next: []edit{canary}, cluster: hostVolume(false), want: overlap},
		"canary on a network mount":   {next: []edit{canary}, cluster: hostVolume(true)},
		"replicas with a host volume": {next: []edit{count(2)}, cluster: hostVolume(false), want: replicas},
		"replicas on distinct hosts":  {next: []edit{count(2), distinct}, cluster: hostVolume(false)},

		"renamed sticky group": {stored: []edit{sticky}, next: []edit{rename}, want: "without the sticky disk"},
		"renamed, not sticky":  {stored: []edit{sticky}, next: []edit{rename, notSticky}},
		"renamed before it ran": {stored: []edit{sticky}, next: []edit{rename},
			cluster: func(c *st.Cluster) { c.Delete(c.Alloc) }},
		"sticky canary":            {stored: []edit{sticky, canary}, next: []edit{newTasks}, want: "empty sticky disk"},
		"sticky canary, unchanged": {stored: []edit{sticky, canary}},
		"sticky update":            {stored: []edit{sticky}, next: []edit{newTasks}},

		"copy of a project": {stored: []edit{compose, create}, change: staging, want: foreign},
		"external volume":   {stored: []edit{compose, create}, next: []edit{external}, change: staging},
		"renamed project":   {stored: []edit{compose, create}, change: renamed},
		"job files":         {stored: []edit{create}, change: staging},
		"deleted project": {stored: []edit{compose, create}, change: staging,
			cluster: func(c *st.Cluster) { c.Job.Purge = true }},
		"existing mount": {stored: []edit{compose, create}, change: staging,
			cluster: func(c *st.Cluster) { c.AddJob("staging", "data") }},
	})
}

func TestReplicasOfAComposeService(t *testing.T) {
	defaultOrder := func(g *state.TaskGroup) { g.Update.MaxSurge = nil }
	failsOver := func(g *state.TaskGroup) {
		shared(g)
		g.Singleton, g.Update.MaxSurge = true, new(0)
	}
	seeded := mount(state.VolumeMount{ReadOnly: true, CopyFromImage: new(true)})
	copied := mount(state.VolumeMount{CopyFrom: "local/conf"})
	addsReplicatedGroup := func(c *Change) {
		c.Job.TaskGroups = append(c.Job.TaskGroups, edited(c.Job, []edit{rename, count(2)}).TaskGroups...)
	}

	run(t, map[string]testCase{
		"replicas in Compose":   {stored: []edit{compose}, next: []edit{count(2)}, want: replicas},
		"autoscaled in Compose": {stored: []edit{compose}, next: []edit{autoscaled}, want: replicas},
		"renamed service":       {stored: []edit{compose}, next: []edit{count(2), rename}, want: replicas},
		"replicated volume":     {stored: []edit{compose, failsOver}, next: []edit{count(2)}, want: replicas},
		"project under another name": {stored: []edit{compose}, next: []edit{count(2)}, change: renamed,
			want: replicas},
		"project applied again": {stored: []edit{compose}, next: []edit{count(2)}, change: staging,
			cluster: func(c *st.Cluster) { c.Volume.HadOneWriter = true }, want: replicas},
		"scaled while stopped": {next: []edit{count(2)}, change: func(c *Change) { c.Job.Stop, c.Scales = true, true },
			want: replicas},

		"start-first":            {stored: []edit{compose}, next: []edit{count(2), surge}},
		"start-first, singleton": {stored: []edit{compose, failsOver}, next: []edit{count(2), defaultOrder}},
		"replicas from the start": {stored: []edit{compose, create}, next: []edit{count(2)},
			cluster: func(c *st.Cluster) { c.Delete(c.Volume) }},
		"next to another service": {stored: []edit{compose}, change: addsReplicatedGroup},
		"read-only mount":         {stored: []edit{compose, create, seeded}, next: []edit{count(2)}},
		"configuration file":      {stored: []edit{compose, create, copied}, next: []edit{count(2)}},
	})
}

func TestRevertedVersionStopsFirst(t *testing.T) {
	for name, tc := range map[string]struct {
		edits      []edit
		wantCanary int
	}{
		"database": {edits: []edit{canary, newTasks}},
		"shared":   {edits: []edit{canary, newTasks, shared}, wantCanary: 1},
	} {
		c := st.New(t, st.NoSingleton)
		snap, stored := c.Snapshot(), edited(c.Job, tc.edits)
		reverted := *stored
		warnings := StopFirst(snap, &reverted)

		if err := CheckKeepsData(snap, Change{Job: &reverted}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := reverted.TaskGroups[0].Update.Canary; got != tc.wantCanary || len(warnings) != 1-got {
			t.Errorf("%s: got %d canaries and the warnings %q", name, got, warnings)
		}
		if stored.TaskGroups[0].Update.Canary != 1 {
			t.Errorf("%s: the stored version has changed", name)
		}
	}
}
