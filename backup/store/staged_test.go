package store_test

import (
	"errors"
	"io"
	"io/fs"
	"testing"

	"github.com/drover-io/drover/backup/store"
)

func TestStagedChangesStayInMemory(t *testing.T) {
	ctx, stored := t.Context(), open(t, store.Config{Location: t.TempDir()})
	staged := store.Stage(stored)
	expect(t, errors.Join(store.WriteMarker(ctx, stored, store.Marker{}),
		store.Write(ctx, stored, "r/old", []byte("old")),
		store.Write(ctx, staged, "r/new", []byte("new")), staged.Remove(ctx, "r/old")), nil)

	for s, want := range map[store.Store]string{stored: "r/old", staged: "r/new"} {
		if got, err := s.List(ctx, "r"); len(got) != 1 || got[0].Name != want {
			t.Errorf("List = %v, %v; want %s", got, err, want)
		}
	}
	_, err := staged.Size(ctx, "r/old")
	expect(t, err, fs.ErrNotExist)

	body, _, err := staged.Get(ctx, "r/new", 1, 1)
	expect(t, err, nil)
	if got, _ := io.ReadAll(body); string(got) != "e" {
		t.Errorf("read %q, want the second byte", got)
	}
}
