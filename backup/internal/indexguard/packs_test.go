package indexguard

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
)

func TestIndexIsComparedWithThePacks(t *testing.T) {
	ctx := t.Context()
	s, _ := store.Open(store.Config{Location: t.TempDir()})
	pack := func(n int) string { return fmt.Sprintf("r/data/00/%064x", n) }
	add := func(n int, sealed []byte) error { return store.Write(ctx, s, fmt.Sprintf("r/index/%064x", n), sealed) }
	err := errors.Join(store.WriteMarker(ctx, s, store.Marker{}), store.Write(ctx, s, pack(1), make([]byte, 50)),
		add(1, seal(index(1, 10), 1)), add(2, seal(index(2, 10), 1)), add(3, seal(index(3, 11), 1)))
	if err != nil {
		t.Fatal(err)
	}

	key, _ := testKey()
	x, others := Index{Store: s, Repository: "r", Key: key}, []string{pack(2), pack(3)}
	if got, err := x.Missing(ctx); err != nil || !slices.Equal(got, others) {
		t.Errorf("Missing = %v, %v; want packs 2 and 3", got, err)
	}
	if got, err := x.Unshared(ctx, others); !slices.Equal(got, others[1:]) {
		t.Errorf("Unshared = %v, %v; want pack 3", got, err)
	}

	if err := store.Write(ctx, s, pack(1), make([]byte, 49)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Missing(ctx); !errors.Is(err, restic.ErrDamaged) {
		t.Errorf("with a truncated pack: %v", err)
	}

	if err := errors.Join(s.Remove(ctx, pack(1)), add(4, []byte("junk"))); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Missing(ctx); !errors.Is(err, restic.ErrDamaged) {
		t.Errorf("with an unreadable index: %v", err)
	}
}
