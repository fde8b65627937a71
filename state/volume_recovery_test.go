package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func awaitsAdoption(c *st.Cluster) { c.Volume.Pool.Created, c.Volume.Pool.ImageFound = false, true }

func foreignImage(c *st.Cluster) {
	c.Add(&state.VolumeOwner{Name: "data", Key: "data", FoundImage: "found"})
}

func TestReportedImageReplacesOnlyAnEmptyVolume(t *testing.T) {
	adopts := func(id string) func(*st.Cluster) bool {
		reports := []state.PoolReport{{Key: "data", ID: id, Status: state.PoolStatus{Generation: 1}}}
		cmd := state.ReportPoolVolumes{Term: st.Term, NodeID: "c", Reports: reports}
		return func(c *st.Cluster) bool { return c.After(cmd).Volume("data").Pool.ID == id }
	}
	base := st.All(st.Restored, func(c *st.Cluster) { c.Volume.Pool.Created = false })

	st.Check(t, base, adopts("a/b"), st.Cases[bool]{false: {"no file name": nil}})
	st.Check(t, base, adopts("found"), st.Cases[bool]{
		true: {"empty": nil},
		false: {
			"created":           func(c *st.Cluster) { c.Volume.Pool.Created = true },
			"converting":        func(c *st.Cluster) { c.Volume.Dir = "first" },
			"deleted":           func(c *st.Cluster) { c.Volume.Deleted = true },
			"never restored":    func(c *st.Cluster) { c.Generation = 0 },
			"of another volume": func(c *st.Cluster) { c.AddVolume("found") },
			"a user decides":    awaitsAdoption,
			"backup requested":  st.Row(&state.VolumeRestore{Key: "data", Requested: true}),
		},
	})
}

func TestAdoptionReplacesOnlyAnEmptyVolume(t *testing.T) {
	adopt := state.AdoptVolume{
		Namespace: state.NamespaceDefault, Name: "data", NodeID: "c", ID: "found", CapacityMB: 1, Replicated: true,
	}
	st.Check(t, nil, changes(adopt), st.Cases[bool]{
		true: {"unused name": st.Stateless, "waiting": awaitsAdoption},
		false: {
			"pool":            nil,
			"directory":       directory,
			"other namespace": st.All(awaitsAdoption, func(c *st.Cluster) { c.Volume.Namespace = "team" }),
			"old agent":       st.All(awaitsAdoption, func(c *st.Cluster) { c.Node("c").Level = 4 }),
		},
	})

	if st.New(t, st.Stateless).After(adopt).Volume("data").Pool.Policy.Replicas != 1 {
		t.Error("the other copy of the image would be deleted")
	}
}

func TestJobsDoNotStartEmptyByAccident(t *testing.T) {
	waits := func(cmd state.Command) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool { return c.After(cmd).AwaitsData("data") }
	}
	create := state.CreateVolume{Volume: &state.Volume{Name: "data", Copy: &state.VolumeCopy{NodeID: "a", Dir: "new"}}}
	lost := st.Row(&state.VolumeOwner{Name: "data", Key: "data", Namespace: state.NamespaceDefault, DataLost: true})
	st.Check(t, func(c *st.Cluster) { c.Delete(c.Volume) }, waits(create), st.Cases[bool]{
		true:  {"lost": lost, "foreign image": foreignImage},
		false: {"new": nil, "lost and unused": st.All(lost, st.Stateless)},
	})

	report := state.ReportPoolVolumes{Term: st.Term, NodeID: "c", Reports: []state.PoolReport{
		{Key: "data", ID: "found", Foreign: true, Status: state.PoolStatus{Generation: 1}},
	}}
	st.Check(t, nil, waits(report), st.Cases[bool]{
		true:  {"being created": func(c *st.Cluster) { c.Volume.Pool.Created = false }},
		false: {"created": nil},
	})

	st.Check(t, lost, changes(state.ResumeVolume{Key: "data"}), st.Cases[bool]{
		true:  {"resumed": nil},
		false: {"being restored": restoring},
	})
}

func TestRestoreOverwritesOnlyAnIdleVolume(t *testing.T) {
	backup := &state.Backup{ID: "b"}
	start := state.StartRestore{Namespace: state.NamespaceDefault, Name: "data", Backup: backup.ID}
	start.From.NodeID = "a"
	base := st.All(st.Exited, st.Row(backup), func(c *st.Cluster) { c.Job.Stop = true })

	st.Check(t, base, changes(start), st.Cases[bool]{
		true: {"pool": nil, "directory": directory, "named": namedVolume},
		false: {
			"pool in use":      st.Stopping,
			"directory in use": st.All(directory, st.Stopping),
			"named in use":     st.All(namedVolume, st.Stopping),
			"node down":        st.Down("a"),
			"deleted":          st.All(directory, func(c *st.Cluster) { c.Volume.Deleted = true }),
			"share":            share,
			"being restored":   restoring,
			"foreign image":    st.All(st.Stateless, foreignImage),
			"expired backup":   func(c *st.Cluster) { c.Delete(backup) },
		},
	})

	start.Copy = true
	st.Check(t, base, changes(start), st.Cases[bool]{true: {"copy": st.Stateless}, false: {"name taken": nil}})
}

func TestRestoreCompletesOnlyWhereItWrote(t *testing.T) {
	restore := &state.VolumeRestore{Key: "data"}
	target := st.New(t).Snapshot().RestoreTarget(restore)
	complete := state.UpdateRestore{
		Term: st.Term, Restore: state.RestoreRef{Key: "data"}, Op: state.RestoreComplete, Target: target,
	}
	st.Check(t, st.Row(restore), changes(complete), st.Cases[bool]{
		true:  {"same primary": nil},
		false: {"failed over": func(c *st.Cluster) { c.Volume.NodeID, c.Volume.Pool.Generation = "b", 3 }},
	})

	if st.New(t, st.Row(restore)).After(complete).Volume("data").Pool.Member("b").Verified() {
		t.Error("a failover would undo the restore")
	}
}
