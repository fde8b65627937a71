package restic

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
)

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
	if got != nil {
		t.Log(got)
	}
}

// fixture is a repository with one snapshot of dir.
type fixture struct {
	server  *s3test.Server
	dir     string
	content []byte // of dir/file
	saved   Summary
}

func (f *fixture) open(t *testing.T, mode rest.Mode) (context.Context, *Repository) {
	h, ctx := rest.New(t.Context(), rest.Config{Store: f.server.Store(t), Repository: "r", Mode: mode})
	l, err := rest.Listen(h)
	expect(t, err, nil)
	t.Cleanup(func() {
		l.Close()
		expect(t, h.Finish(nil), nil)
	})
	return ctx, &Repository{URL: l.URL, Password: "password", TempDir: t.TempDir()}
}

// TestRepository uses the restic in $PATH. Its steps share a repository, because creating one takes seconds.
func TestRepository(t *testing.T) {
	tier.Slow(t, "each start of restic derives a key")
	need.Program(t, "restic")
	t.Setenv("RESTIC_PASSWORD_COMMAND", "false")

	f := &fixture{server: s3test.Start(t), dir: t.TempDir(), content: make([]byte, 1<<20)}
	rand.Read(f.content)
	expect(t, os.WriteFile(filepath.Join(f.dir, "file"), f.content, 0o600), nil)

	ctx, r := f.open(t, rest.Full)
	_, err := r.Snapshots(ctx, "")
	expect(t, err, ErrNoRepository)
	expect(t, store.Write(ctx, f.server.Store(t), "r/keys/"+strings.Repeat("0", 64), []byte("interrupted")), nil)
	expect(t, errors.Join(r.Init(ctx), r.Init(ctx)), nil)

	var done int64
	f.saved, err = r.Backup(ctx, Source{Dir: f.dir, Parent: "expired", Progress: func(n, _ int64) { done = n }})
	if len(f.saved.Snapshot) != 64 || f.saved.Bytes != 1<<20 || f.saved.Uploaded < 1<<20 || done != 1<<20 {
		t.Fatalf("Backup = %+v, %v, with progress %d", f.saved, err, done)
	}

	t.Run("unchanged", f.unchanged)
	t.Run("stream", f.stream)
	t.Run("full", f.full)
	t.Run("prune", f.prune)
	t.Run("damage", f.damage)
	t.Run("keys", f.keys)
}

func (f *fixture) unchanged(t *testing.T) {
	ctx, r := f.open(t, rest.Append)
	if got, err := r.Backup(ctx, Source{Dir: f.dir, Parent: f.saved.Snapshot}); err != nil || got.Uploaded != 0 {
		t.Errorf("Backup = %+v, %v; want no upload", got, err)
	}
}

func (f *fixture) stream(t *testing.T) {
	ctx, r := f.open(t, rest.Append)
	src := Source{Stdin: iotest.TimeoutReader(strings.NewReader("part")), Name: "a.tar", Tags: []string{"image"}}
	_, err := r.Backup(ctx, src)
	expect(t, err, iotest.ErrTimeout)

	src.Stdin = strings.NewReader("whole")
	saved, err := r.Backup(ctx, src)
	expect(t, err, nil)
	var got strings.Builder
	if err := r.Dump(ctx, saved.Snapshot, "a.tar", &got); err != nil || got.String() != "whole" {
		t.Errorf("Dump = %q, %v", &got, err)
	}
}

func (f *fixture) full(t *testing.T) {
	ctx, r := f.open(t, rest.Append)
	f.server.Fail(s3test.Full)
	defer f.server.Fail(s3test.None)
	_, err := r.Backup(ctx, Source{Dir: f.dir})
	expect(t, err, store.ErrFull)
}

func (f *fixture) prune(t *testing.T) {
	ctx, r := f.open(t, rest.Full)
	images, err := r.Snapshots(ctx, "image")
	if len(images) != 1 {
		t.Fatalf("Snapshots = %v, %v; want only the whole stream", images, err)
	}
	expect(t, errors.Join(r.Forget(ctx, images[0].ID), r.Prune(ctx)), nil)

	ctx, r = f.open(t, rest.Read)
	dir := t.TempDir()
	expect(t, r.Restore(ctx, images[0].ID, dir, nil), ErrDamaged)
	expect(t, errors.Join(r.Check(ctx, 1, 1), r.Restore(ctx, f.saved.Snapshot, dir, nil)), nil)
	if got, err := os.ReadFile(filepath.Join(dir, "file")); !bytes.Equal(got, f.content) {
		t.Errorf("the restored file differs: %v", err)
	}
}

func (f *fixture) damage(t *testing.T) {
	ctx, r := f.open(t, rest.Read)
	s := f.server.Store(t)
	packs, err := s.List(ctx, "r/data")
	expect(t, err, nil)
	for _, pack := range packs {
		body, _, err := s.Get(ctx, pack.Name, 0, 0)
		expect(t, err, nil)
		if data, _ := io.ReadAll(body); len(data) > 1<<18 {
			data[1000]++
			expect(t, store.Write(ctx, s, pack.Name, data), nil)
		}
	}

	expect(t, r.Check(ctx, 1, 1), ErrDamaged)
	expect(t, r.Restore(ctx, f.saved.Snapshot, t.TempDir(), nil), ErrDamaged)
}

func (f *fixture) keys(t *testing.T) {
	ctx, old := f.open(t, rest.Full)
	next := *old
	next.Password = "next"
	expect(t, errors.Join(old.AddKey(ctx, "next"), next.RemoveOtherKeys(ctx), old.AddKey(ctx, "next")), nil)
	_, err := old.Snapshots(ctx, "")
	expect(t, err, ErrPassword)
}
