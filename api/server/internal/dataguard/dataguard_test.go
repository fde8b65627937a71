package dataguard

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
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

func TestCheck(t *testing.T) {
	const replicas, overlap, foreign = "up to 2 allocations", "during an update", `belongs to job "db"`
	shared := request(func(r *state.VolumeRequest) { r.AccessMode = "single-node-multi-writer" })
	perAlloc := request(func(r *state.VolumeRequest) { r.PerAlloc = true })
	readOnly := request(func(r *state.VolumeRequest) { r.ReadOnly = true })
	create := request(func(r *state.VolumeRequest) { r.Create = true })
	external := request(func(r *state.VolumeRequest) { r.Create = false })
	autoscaled := func(g *state.TaskGroup) { g.Scaling = &state.Scaling{Max: 2} }

	scales := func(c *Change) { c.Scales = true }
	staging := func(c *Change) { c.Job.ID = "staging" }
	renamed := func(c *Change) {
		c.Job.ID, c.Stops = "shop", []state.JobAt{{Namespace: state.NamespaceDefault, ID: "db"}}
	}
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

	for name, tc := range map[string]struct {
		stored, next []edit
		cluster      st.Change
		change       func(*Change)
		want         string
	}{
		"one writer":             {next: []edit{newTasks}},
		"second replica":         {next: []edit{count(2)}, want: replicas},
		"autoscaled":             {next: []edit{autoscaled}, want: replicas},
		"access mode":            {next: []edit{count(2), canary, shared}},
		"own volumes":            {next: []edit{count(2), perAlloc}},
		"readers":                {next: []edit{count(2), canary, readOnly}},
		"replicas that run":      {stored: []edit{count(2)}, next: []edit{count(3), newTasks}},
		"replicas in Compose":    {stored: []edit{compose}, next: []edit{count(2)}},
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
		"replicas with a host volume": {next: []edit{count(2)}, cluster: hostVolume(false)},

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
	} {
		t.Run(name, func(t *testing.T) {
			c := st.New(t, st.NoSingleton)
			*c.Job = *edited(c.Job, tc.stored)
			change := Change{Job: edited(c.Job, tc.next)}
			st.All(tc.cluster)(c)
			if tc.change != nil {
				tc.change(&change)
			}

			err := Check(c.Snapshot(), change)
			refused := errors.Is(err, api.ErrConflict) && strings.Contains(err.Error(), tc.want)
			if (tc.want == "" && err != nil) || (tc.want != "" && !refused) {
				t.Errorf("got %v, want a refusal with %q", err, tc.want)
			}
		})
	}
}
