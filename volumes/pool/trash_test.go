package pool

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestDeletedVolumeYieldsItsSpace(t *testing.T) {
	ctx := t.Context()
	p := New(Config{Dir: filepath.Join(t.TempDir(), "pool"), Size: 64 << 20, Simulated: true})
	capacity, _ := p.Check()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	fill := func(dir string) error {
		data := make([]byte, 1<<20)
		rand.Read(data)
		return os.WriteFile(filepath.Join(dir, "data"), data, 0o600)
	}

	must(p.Create(ctx, "old", capacity, fill), p.Discard(ctx, "old", nil))
	must(p.Create(ctx, "new", capacity/2, nil), p.MaintainTrash(ctx))
	if ids, _ := p.Volumes(ctx); len(ids) != 1 || !p.Trash().Has("old") {
		t.Fatalf("the pool has %v, and the trash %v", ids, p.Trash().Entries())
	}

	must(p.Grow(ctx, "new", capacity), p.MaintainTrash(ctx))
	if p.Trash().Has("old") {
		t.Error("the deleted volume keeps space that another one has reserved")
	}
}
