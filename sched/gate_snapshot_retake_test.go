package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func (w snapshotWorld) announceRetake() {
	w.must(state.RecordSnapshots{Term: w.term, Namespace: "default", JobID: "db", JobVersion: w.db().Version,
		Volume: "data", Retake: true, Time: w.now})
}

func TestVersionWaitsForARetakeDespiteAnotherWriter(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.deploy("v2")
	w.take("")
	w.want("", 1)
	w.announceRetake()

	other := w.release("other")
	other.ID, other.Name = "other", "other"
	w.register(other)
	w.settle()
	w.want("other", 1)

	w.take("")
	w.want("other v2", 0)
	w.wantSnapshot(false, true)
}

func TestRollbackKeepsItsFirstSnapshotIfThatIsIntact(t *testing.T) {
	for _, intact := range []bool{true, false} {
		w := newSnapshotWorld(t, nil)
		w.update("v2")
		w.register(w.snap().JobVersion("default", "db", 0))
		w.settle()
		w.take("")
		w.announceRetake()

		w.must(state.RecordSnapshots{Term: w.term, Namespace: "default", JobID: "db", JobVersion: 2, Volume: "data",
			Error: "no space", Intact: intact, Time: w.now})
		w.settle()
		w.want("v1", 0)
		if u := w.db().Rollout.Snapshots[0]; u.Taken() != intact || !u.Used {
			t.Errorf("intact %t: the snapshot is %+v", intact, u)
		}
	}
}
