package offsite

import (
	"testing"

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
