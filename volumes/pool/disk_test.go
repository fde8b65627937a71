package pool

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestDisk(t *testing.T) {
	p, ctx := realPool(t, minImageSize), t.Context()
	root := p.create(vol, 32<<20)
	check(t, p.SetRecord(ctx, vol, []byte("record")))
	write(t, root, "old", "data")
	_, err := p.Snapshot(ctx, vol, Snapshot{Name: "first"})
	check(t, err)
	write(t, root, "new", "data")

	read := func(snapshot string, repair bool, want ...string) error {
		t.Helper()
		d, err := OpenDisk(ctx, p.cfg.Dir)
		check(t, err)
		defer d.Close()
		all, err := d.Volumes(ctx)
		if err != nil || len(all) != 1 || string(all[0].Record) != "record" {
			t.Fatalf("the disk has %+v, %v", all, err)
		}

		return d.Read(ctx, all[0].Volume, snapshot, repair, func(dir string) error {
			got, err := listNames(dir)
			if !slices.Equal(got, want) {
				t.Errorf("snapshot %q has %v, want %v", snapshot, got, want)
			}
			return err
		})
	}

	// A file that is deleted but open is not an error.
	f, err := os.Create(filepath.Join(root, "deleted"))
	check(t, err)
	check(t, os.Remove(f.Name()))
	check(t, read("", false, "new", "old"))
	check(t, f.Close())

	check(t, p.Unmount(ctx, vol))
	check(t, runTool(ctx, "debugfs", "-w", "-R", "clri old", filepath.Join(p.root, vol, liveFile)))
	check(t, p.Shutdown(ctx))
	check(t, read("first", false, "old"))
	check(t, read("", true, "lost+found", "new"))
	wantErr(t, read("", false), ErrDamaged)
	wantErr(t, read("other", false), ErrNotFound)

	_, err = OpenDisk(ctx, t.TempDir())
	wantErr(t, err, ErrNotFound)
}
