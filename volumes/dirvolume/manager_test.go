package dirvolume

import (
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes"
)

func TestRepeatedMoveNeedsNoSource(t *testing.T) {
	m := &Manager{store: volumes.Open(t.TempDir())}
	want, err := m.store.Make("db", "moved", "", volumes.Owner{})
	if err != nil {
		t.Fatal(err)
	}

	op := &operation{order: api.VolumeOrder{Name: "db", Dir: "moved", FromDir: "deleted"}}
	if got, err := m.copy(t.Context(), op); got != want || err != nil {
		t.Errorf("got %q and error %v, want %q", got, err, want)
	}
}

func TestSentDirectoryWaitsForTheLeaderAfterARestore(t *testing.T) {
	generation := uint64(0)
	m := Open(t.TempDir(), nil, hclog.NewNullLogger(), func(string) string { return "" })
	m.InUse = func() []string { return nil }
	m.Generation = func() uint64 { return generation }
	if _, err := m.store.Make("shop/db", "dir", "", volumes.Owner{}); err != nil {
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
		if err := m.SendVolume(t.Context(), "dir", io.Discard); err != nil {
			t.Fatal(err)
		}
		if c.restored {
			generation++
		}

		order := &api.VolumeOrder{Name: "shop/db", Dir: "dir", Check: true}
		if c.confirms {
			order.Confirm = generation
		}
		if got, err := m.check(order); err != nil || got.Sent != c.sent {
			t.Errorf("%s: got %+v and error %v", c.name, got, err)
		}
		if err := m.UseDir("shop/db"); (err != nil) != c.refused {
			t.Errorf("%s: starting a task: got error %v", c.name, err)
		}
	}

	if all, err := m.check(&api.VolumeOrder{Check: true}); err != nil || all.PathOf("shop/db") == "" {
		t.Errorf("the listing is %+v; error %v", all, err)
	}
}
