package state_test

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// describeCapacity returns the kind and the size of a volume.
func describeCapacity(v *state.Volume) string {
	switch {
	case v == nil:
		return "none"
	case v.Pool == nil:
		return "directory"
	case v.Pool.Grows:
		return fmt.Sprintf("grows from %d", v.Pool.CapacityMB)
	}
	return fmt.Sprintf("limited to %d", v.Pool.CapacityMB)
}

func TestOnlyDataGetsAPoolVolume(t *testing.T) {
	kind := func(c *statetest.Cluster) string {
		snap, r := c.Snapshot(), c.Job.TaskGroups[0].Volumes["files"]
		v := snap.NewVolume(state.NamespaceDefault, &r, 0)
		if snap.GrowsVolumes(c.Node("a")) {
			v = snap.AsGrowing(c.Job, v)
		}
		return describeCapacity(v)
	}
	request := func(change func(*state.VolumeRequest)) statetest.Change {
		return func(c *statetest.Cluster) {
			r := state.VolumeRequest{Name: "files", Type: "host", Source: "files", Create: true}
			change(&r)
			c.Job.TaskGroups[0].Volumes["files"] = r
		}
	}
	mount := func(m state.VolumeMount) statetest.Change {
		return func(c *statetest.Cluster) {
			task := &c.Job.TaskGroups[0].Tasks[0]
			m.Volume = "files"
			task.VolumeMounts, task.Templates = []state.VolumeMount{m}, []state.Template{{DestPath: "local/app/conf"}}
		}
	}

	base := statetest.All(request(func(*state.VolumeRequest) {}), mount(state.VolumeMount{}))
	statetest.Check(t, base, kind, statetest.Cases[string]{
		"grows from 256": {
			"written":            nil,
			"per_alloc":          request(func(r *state.VolumeRequest) { r.PerAlloc = true }),
			"with replicas":      request(func(r *state.VolumeRequest) { r.Replicas = 1 }),
			"a file of data":     mount(state.VolumeMount{SubPath: "app.db"}),
			"a copied directory": mount(state.VolumeMount{SubPath: "app", CopyFrom: "local/app"}),
		},
		"limited to 64": {"capacity": request(func(r *state.VolumeRequest) { r.CapacityMB = 64 })},
		"directory": {
			"only read":         mount(state.VolumeMount{ReadOnly: true}),
			"a copied file":     mount(state.VolumeMount{SubPath: "conf", CopyFrom: "local/app/conf"}),
			"named volume":      namedVolumeOn("files", "a"),
			"no pool":           func(c *statetest.Cluster) { c.Node("a").Resources.PoolMB = 0 },
			"old agent":         func(c *statetest.Cluster) { c.Node("a").Level = feature.GrowingVolumes - 1 },
			"before finalizing": func(c *statetest.Cluster) { c.Level = feature.GrowingVolumes - 1 },
		},
	})
}

func TestStatedCapacityIsALimit(t *testing.T) {
	growing := func(c *statetest.Cluster) { c.Volume.Pool.Grows = true }
	after := func(c *statetest.Cluster, cmd state.Command) string {
		snap := c.Snapshot()
		next, result := snap.With(snap.Index()+1, statetest.Term, cmd)
		if err, failed := result.(error); failed {
			t.Fatal(err)
		}
		return describeCapacity(next.Volume("data"))
	}
	withCapacity := func(j *state.Job, mb int64) *state.Job {
		r := j.TaskGroups[0].Volumes["data"]
		r.CapacityMB, r.Create = mb, true
		j.TaskGroups[0].Volumes["data"] = r
		return j
	}
	register := func(mb int64) state.Command {
		return state.RegisterJob{Job: withCapacity(statetest.New(t).Job, mb)}
	}

	for name, tc := range map[string]struct {
		before statetest.Change
		cmd    state.Command
		want   string
	}{
		"update":         {growing, state.UpdateVolume{Name: "data", CapacityMB: 200}, "limited to 200"},
		"other settings": {growing, state.UpdateVolume{Name: "data", Policy: &state.VolumePolicy{}}, "grows from 100"},
		"stated":         {growing, register(200), "limited to 200"},
		"never stated":   {nil, register(0), "limited to 100"},
		"removed":        {func(c *statetest.Cluster) { withCapacity(c.Job, 100) }, register(0), "grows from 100"},
	} {
		if got := after(statetest.New(t, tc.before), tc.cmd); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
