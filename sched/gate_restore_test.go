package sched

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// Only v1 mounts the volume "up", so the revert does not restore it, and waits for its snapshot instead.
func TestUndoneVersionDoesNotRunWhileARevertWaits(t *testing.T) {
	w := newSnapshotWorld(t, func(j *state.Job, g *state.TaskGroup) {
		unlisted(j, g)
		if g.Tasks[0].Config["image"] == "v1" {
			both := poolJob(0, "data", "up").TaskGroups[0]
			g.Volumes, g.Tasks[0].VolumeMounts = both.Volumes, both.Tasks[0].VolumeMounts
		}
	})
	w.update("v2")
	w.want("v2", 0)

	first := new(*w.snap().JobVersion("default", "db", 0))
	first.ClearClusterFields()
	first.CreateIndex, first.TaskGroups = w.db().CreateIndex, slices.Clone(first.TaskGroups)
	u := w.db().Rollout.Snapshots[0]
	w.must(state.RegisterJob{Job: first, Restore: planRevert(t, w), Time: w.now})

	r := w.snap().RestoreOf(u.Volume)
	restored := slices.Clone(r.Volumes)
	restored[0].RestoredIn, restored[0].KeptID = w.data().Pool.Generation, "kept"
	w.must(state.AdvanceSnapshotRestore{Term: w.term, CreateIndex: r.CreateIndex, ModifyIndex: r.ModifyIndex,
		Phase: state.RestoreDone, Volumes: restored, Time: w.now})
	w.settle()
	w.want("", 1)

	w.take("")
	w.want("v1", 0)
}

func planRevert(t *testing.T, w snapshotWorld) *state.SnapshotRestore {
	t.Helper()
	revert, err := snaprestore.Default(w.snap(), w.db())
	if err != nil {
		t.Fatal(err)
	}

	plan, err := snaprestore.Plan(w.snap(), []snaprestore.Revert{revert})
	if err != nil {
		t.Fatal(err)
	}
	return plan
}
