package backupleader

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestTargetOfARestoredMoveIsKept(t *testing.T) {
	for name, abort := range map[string]state.Command{
		"failed":   state.TendVolume{Term: 1, Name: "db", Dir: "moved", Problem: "the destination node is down"},
		"canceled": state.MoveVolume{Name: "db", To: state.VolumeDir{NodeID: "n1", Dir: "x"}},
	} {
		c := newTestCluster(t, "prod")
		c.addVolume("db", nil)
		c.join("n2")
		move := state.MoveVolume{Name: "db", To: state.VolumeDir{NodeID: "n2", Dir: "moved"}}
		c.apply(move)

		c.restoreState("n3", false)
		c.apply(abort)
		if v := c.snap().Volume("db"); v.Copy != nil || len(v.Old) > 0 {
			t.Errorf("%s move from before the restore: got %+v, want nothing to be deleted", name, v)
		}

		c.apply(move, state.TendVolume{Term: 1, Name: "db", Dir: "moved", Total: 1}, abort)
		if v := c.snap().Volume("db"); len(v.Old) != 1 {
			t.Errorf("%s later move: got %+v, want its target to be deleted", name, v)
		}
	}
}

func TestDoubtfulDirectoryIsNeitherMovedNorConverted(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.addVolume("db", nil)
	c.join("n2")
	c.restoreState("n3", false)
	c.fails(c.commit(t.Context(), state.AdoptDirectory{Key: "db", NodeID: "n1"}), "has not returned")
	c.join("n1")
	move := state.MoveVolume{Name: "db", To: state.VolumeDir{NodeID: "n2", Dir: "x"}}
	sent := state.NoteVolumeDir{Term: 1, Key: "db", Dir: "db", Sent: true}

	c.apply(sent)
	c.fails(c.commit(t.Context(), move), "newer data")

	c.apply(state.AdoptDirectory{Key: "db", NodeID: "n1"}, sent)
	note, _ := c.snap().Volume("db").NoteCopy("n4", "/data/moved")
	note.Term = 1
	c.apply(note)
	c.fails(c.commit(t.Context(), state.ConvertVolume{Name: "db", ID: "id", CapacityMB: 100}), "newer data")

	c.apply(state.AdoptDirectory{Key: "db", NodeID: "n1"}, move)
}

func TestConvertedNamedVolumeWinsOverTheBackup(t *testing.T) {
	for _, originReturns := range []bool{false, true} {
		c := newTestCluster(t, "prod")
		c.join("n2", "db")
		c.restoreState("n3", !originReturns, state.BackupVolume{Key: "db", NodeID: "n2", Snapshot: "s"})
		c.cfg.Peer = newMovedCluster(t, map[string]string{"n4": "moved"}).cfg.Peer
		c.join("n4")
		if originReturns {
			c.join("n2")
		}

		c.advanceRestores()
		if all := c.snap().VolumeRestores(); len(all) != 1 || !all[0].Standby {
			t.Fatalf("the restores are %+v, want one on standby", all)
		}
		c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "node n4 has it as a directory volume")

		c.apply(state.NoteUnlistedCopy{Term: 1, Key: "db", NodeID: "n4", Path: "/data/moved"})
		c.fails(c.commit(t.Context(), state.AdoptDirectory{Key: "db", NodeID: "n1"}), "has no copy")
		c.apply(state.AdoptDirectory{Key: "db", NodeID: "n4"})
		if v := c.snap().Volume("db"); v.NodeID != "n4" || v.Dir != "moved" || c.snap().AwaitsData("db") {
			t.Errorf("got %+v, want the directory on n4", v)
		}
	}
}

func TestConvertedDirectoryHoldsBackTheRestore(t *testing.T) {
	c := newMovedCluster(t, nil)
	c.cfg.Orphans = func(*state.Snapshot) []api.OrphanedImage {
		return []api.OrphanedImage{{Namespace: "default", Name: "db", NodeName: "n4"}}
	}
	c.join("n4")
	c.apply(state.RemoveLostNodes{})

	c.advanceRestores()
	c.fails(errors.New(c.snap().VolumeRestores()[0].Problem), "node n4 has it as a pool volume")
}

func TestNewVolumeDoesNotHideAnUnlistedDirectory(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.join("n2", "db")
	c.join("n4")
	c.apply(state.NoteUnlistedCopy{Term: 1, Key: "db", NodeID: "n4", Path: "/data/moved"})

	empty := &state.Volume{Name: "db", Copy: &state.VolumeCopy{NodeID: "n4", Dir: "new"}}
	c.fails(c.commit(t.Context(), state.CreateVolume{Volume: empty}), "has earlier data")
}

func TestOldAgentIsNotAskedForADirectory(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.cfg.Peer = nil // a request would panic

	_, err := c.findDirectory(t.Context(), &state.Node{Name: "n2", Level: 4}, api.VolumeOrder{Name: "db"})
	c.fails(err, "the agent of node n2 is too old")
}
