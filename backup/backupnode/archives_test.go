package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

func directoryVolume() *api.VolumeDataRequest { return &api.VolumeDataRequest{Key: "d", Dir: "d-1"} }

// startWriter simulates the start of a task that uses the directory volume.
func startWriter(m *Manager) { m.InUse = func() []string { return []string{"d"} } }

func extractFile(dir string, _ volumes.Limits) error { return os.WriteFile(dir+"/file", nil, 0o600) }

func backupsOf(t *testing.T, m *Manager) *Backups {
	b := m.OpenBackups(BackupConfig{Dir: t.TempDir() + "/backup", Changed: func() {}})
	must(t, os.MkdirAll(b.restoreDir(directoryVolume().Key).path, 0o700))
	return b
}

func TestDirectoryIsReplacedOnlyIfUnusedAndComplete(t *testing.T) {
	t.Chdir(t.TempDir()) // an unknown volume has the empty path

	for name, c := range map[string]struct {
		dir              string
		writer           bool
		extractErr, want error
	}{
		"unused":         {dir: "d-1"},
		"earlier volume": {dir: "d-0", want: pool.ErrNotFound},
		"unknown volume": {want: pool.ErrNotFound},
		"a task starts":  {dir: "d-1", writer: true, want: pool.ErrBusy},
		"incomplete":     {dir: "d-1", extractErr: io.ErrUnexpectedEOF, want: io.ErrUnexpectedEOF},
	} {
		for _, operation := range []string{"import", "restore"} {
			m := newManager(t)
			replace := m.importDirectory
			if operation == "restore" {
				replace = backupsOf(t, m).restoreDirectory
			}
			extract := func(dir string, limits volumes.Limits) error {
				if c.writer {
					startWriter(m)
				}
				return errors.Join(extractFile(dir, limits), c.extractErr)
			}

			_, err := replace(t.Context(), &api.VolumeDataRequest{Key: "d", Dir: c.dir}, extract)
			if empty, _ := isEmpty(m.Store.Path("d")); !errors.Is(err, c.want) || empty != (c.want != nil) {
				t.Errorf("%s, %s: got %v and empty = %t, want %v", operation, name, err, empty, c.want)
			}
		}
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestExportFailsIfATaskWrites(t *testing.T) {
	m, writes := newManager(t), 0
	w := writerFunc(func(p []byte) (int, error) {
		writes++
		startWriter(m)
		return len(p), nil
	})

	for _, when := range []string{"during", "before"} {
		if err := m.Export(t.Context(), directoryVolume(), w); !errors.Is(err, api.ErrConflict) || writes != 1 {
			t.Errorf("a task starts %s the export: got %v after %d writes", when, err, writes)
		}
	}

	forced := directoryVolume()
	forced.Force = true
	must(t, m.Export(t.Context(), forced, w))
}

func TestImportsOfAVolumeDoNotOverlap(t *testing.T) {
	m := newManager(t)
	must(t, m.startImport("d"))

	_, importErr := m.Import(t.Context(), directoryVolume(), strings.NewReader(""))
	_, restoreErr := backupsOf(t, m).Restore(t.Context(), &api.NodeRestoreRequest{Volume: *directoryVolume()}, nil)
	if !errors.Is(importErr, api.ErrConflict) || !errors.Is(restoreErr, api.ErrConflict) {
		t.Errorf("an import gets %v, and a restore %v", importErr, restoreErr)
	}
}

func TestRestoreKeepsExistingFiles(t *testing.T) {
	ctx, m := t.Context(), newManager(t)
	b, image := backupsOf(t, m), &api.VolumeDataRequest{Key: "a", PoolID: "a", KeepAs: "before"}
	for want := range 2 { // the first restore replaces an empty volume
		_, err := b.restoreImage(ctx, image, 1, extractFile)
		must(t, err)
		wantSnapshots(t, m, "a", want)
	}

	must(t, extractFile(m.Store.Path("d"), volumes.Limits{}))
	for _, v := range []*api.VolumeDataRequest{image, directoryVolume()} {
		res, err := b.Restore(ctx, &api.NodeRestoreRequest{Volume: *v, IfEmpty: true}, nil)
		if err != nil || !res.Skipped {
			t.Errorf("%s: got %+v, %v", v.Key, res, err)
		}
	}
}

func TestExportOfAPrimaryHasItsPresentState(t *testing.T) {
	ctx, m := t.Context(), newManager(t)
	_, err := m.Pools.Pool().Checkpoint(ctx, "a")
	must(t, err)
	root, err := m.Pools.Pool().Mount(ctx, "a")
	must(t, err)
	must(t, os.WriteFile(root+"/file", []byte("last write"), 0o600))

	var out strings.Builder
	must(t, m.Export(ctx, &api.VolumeDataRequest{PoolID: "a"}, &out))
	if !strings.Contains(out.String(), "last write") {
		t.Error("the archive lacks the last write")
	}
}

func TestReplacedDirectoriesAreLimited(t *testing.T) {
	m := newManager(t)
	kept := filepath.Join(m.Store.Path("d"), "../.before-restore/d-1")
	for i := range 10 {
		must(t, os.MkdirAll(fmt.Sprint(kept, "/", i), 0o700))
	}

	_, err := backupsOf(t, m).restoreDirectory(t.Context(), directoryVolume(), extractFile)
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want ErrConflict", err)
	}
}

func (oneUnit) Grows(id string) bool { return id == "b" }

func (u oneUnit) Replace(ctx context.Context, id string, size int64, fill func(string, int64) error,
	finish func(func(string) error) error) error {
	if u.Grows(id) {
		return u.pool.ReplaceGrowing(ctx, id, size, pool.Growth{}, fill, finish)
	}
	return u.pool.Replace(ctx, id, func(dir string) error { return fill(dir, pool.MinCapacity) }, finish)
}

func TestRestoreOfManySmallFilesFitsIntoAVolumeThatGrows(t *testing.T) {
	b := backupsOf(t, newManager(t))
	needsInodes := func(dir string, limits volumes.Limits) error {
		if limits.Bytes < 1<<30 {
			return errDoesNotFit(1)
		}
		return extractFile(dir, limits)
	}

	for id, fits := range map[string]bool{"a": false, "b": true} {
		v := &api.VolumeDataRequest{Key: id, PoolID: id, KeepAs: "old"}
		if _, err := b.restoreImage(t.Context(), v, 1, needsInodes); (err == nil) != fits {
			t.Errorf("volume %s: %v", id, err)
		}
	}
}
