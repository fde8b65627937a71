package node

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes"
)

func TestRepeatedMoveNeedsNoSource(t *testing.T) {
	v := &volumeManager{store: volumes.Open(t.TempDir())}
	want, err := v.store.Make("db", "moved", "", volumes.Owner{})
	if err != nil {
		t.Fatal(err)
	}

	op := &volumeOp{order: api.VolumeOrder{Name: "db", Dir: "moved", FromDir: "deleted"}}
	if got, err := v.copy(t.Context(), op); got != want || err != nil {
		t.Errorf("got %q and error %v, want %q", got, err, want)
	}
}
