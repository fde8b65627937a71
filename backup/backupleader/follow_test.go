package backupleader

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestMoveOrDeletionDuringABackupIsNoFailure(t *testing.T) {
	c := newBackedUpCluster(t)
	c.addVolume("data", []byte("content"))
	c.apply(state.RegisterNode{Node: &state.Node{
		ID: "n2", Name: "n2", Datacenter: "dc1", NodePool: "default", PeerAddr: "n2", HostIP: "10.0.0.2",
		Level: state.MaxLevel, Boot: 1,
	}})
	move := func(node, dir string) error {
		return errors.Join(
			c.commit(t.Context(), state.MoveVolume{Name: "data", To: state.VolumeDir{NodeID: node, Dir: dir}}),
			c.commit(t.Context(), state.TendVolume{Term: 1, Name: "data", Dir: dir, Path: "/" + dir}))
	}
	c.ok(move("n2", "away"))
	c.ok(os.Rename(filepath.Join(c.volumes, "data"), filepath.Join(c.volumes, "back")))

	c.onSave = func(req *api.NodeBackupRequest) error {
		if req.Volumes[0].Volume.Dir == "back" {
			return nil
		}
		return errors.Join(os.ErrNotExist, move("n1", "back"))
	}
	c.ok(c.tryBackup())
	if b := c.newest(); b.Partial() || len(b.Volumes) != 1 || b.Volumes[0].NodeID != "n1" || b.Volumes[0].Bytes != 7 {
		t.Errorf("after a move: got %+v, want 7 bytes from n1", b.Volumes)
	}

	c.onSave = func(*api.NodeBackupRequest) error {
		return errors.Join(os.ErrNotExist, c.commit(t.Context(), state.DeleteVolume{Name: "data"}))
	}
	c.ok(c.tryBackup())
	if b := c.newest(); len(b.Volumes) != 0 {
		t.Errorf("after a deletion: got %+v, want no volumes", b.Volumes)
	}
}
