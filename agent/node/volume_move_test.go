package node

import (
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"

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

func TestSentDirectoryWaitsForTheLeaderAfterARestore(t *testing.T) {
	generation := uint64(0)
	v := openVolumes(t.TempDir(), nil, hclog.NewNullLogger(), func(string) string { return "" })
	v.inUse = func() []string { return nil }
	v.generation = func() uint64 { return generation }
	if _, err := v.store.Make("shop/db", "dir", "", volumes.Owner{}); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name          string
		restored      bool
		confirms      bool
		sent, refused bool
	}{
		{name: "failed move", confirms: true, sent: true},
		{name: "restored", restored: true, sent: true, refused: true},
		{name: "restored and confirmed", restored: true, confirms: true},
	} {
		if err := v.SendVolume(t.Context(), "dir", io.Discard); err != nil {
			t.Fatal(err)
		}
		if c.restored {
			generation++
		}

		order := &api.VolumeOrder{Name: "shop/db", Dir: "dir", Check: true}
		if c.confirms {
			order.Confirm = generation
		}
		if got, err := v.check(order); err != nil || got.Sent != c.sent {
			t.Errorf("%s: got %+v and error %v", c.name, got, err)
		}
		if err := v.useDir("shop/db"); (err != nil) != c.refused {
			t.Errorf("%s: starting a task: got error %v", c.name, err)
		}
	}

	if all, err := v.check(&api.VolumeOrder{Check: true}); err != nil || all.PathOf("shop/db") == "" {
		t.Errorf("the listing is %+v; error %v", all, err)
	}
}
