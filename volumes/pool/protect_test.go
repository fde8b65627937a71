package pool

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// migratingPool returns a pool whose volume has a protected snapshot and too much data to be rewritten beside it.
func migratingPool(t *testing.T, protection Protection, mb int) (p *testPool, root string) {
	p = realPool(t, minImageSize)
	root = p.create(vol, 380<<20)
	write(t, root, "note", "old")
	check(t, rewrite(root, 0, mb))
	check(t, errOf(p.Snapshot(t.Context(), vol, Snapshot{Name: "update", Kind: Scheduled, Protection: protection})))
	return p, root
}

// migrate rewrites the data in steps, and returns the first error of a write.
func (p *testPool) migrate(t *testing.T, root string, mb int) error {
	for offset := 0; offset < mb; offset += 10 {
		if err := rewrite(root, offset, 10); err != nil {
			return err
		}
		check(t, errOf(p.Maintain(t.Context())))
	}
	return nil
}

func TestPinnedSnapshotHaltsItsVolume(t *testing.T) {
	ctx := t.Context()
	p, root := migratingPool(t, Pinned, 240)
	if err := p.migrate(t, root, 240); err == nil || p.HaltedFor(vol) != "update" {
		t.Fatalf("the migration ended with %v, and the volume is halted for %q", err, p.HaltedFor(vol))
	}
	if st := p.Status(ctx); st.Free < critical(st.Size)/2 {
		t.Errorf("only %d bytes are left for other volumes", st.Free)
	}

	check(t, p.CheckVolume(ctx, vol))
	check(t, p.Unmount(ctx, vol))
	p.restart()
	p.volume(vol)
	check(t, errOf(p.Maintain(ctx)))
	if p.HaltedFor(vol) == "" {
		t.Error("a restart has ended the halt")
	}

	check(t, p.Restore(ctx, vol, "update", "migrated"))
	data, err := os.ReadFile(filepath.Join(p.mount(vol), "note"))
	if err != nil || string(data) != "old" || p.HaltedFor(vol) != "" {
		t.Errorf("got %q (%v) after the restore, halted for %q", data, err, p.HaltedFor(vol))
	}
}

func TestDeletingThePinnedSnapshotEndsTheHalt(t *testing.T) {
	ctx := t.Context()
	p, root := migratingPool(t, Pinned, 240)
	if p.migrate(t, root, 240) == nil {
		t.Fatal("the migration was not stopped")
	}

	check(t, errors.Join(p.DeleteSnapshot(ctx, vol, "update"), p.Unmount(ctx, vol)))
	check(t, errOf(p.Maintain(ctx)))
	if p.HaltedFor(vol) != "" {
		t.Fatal("the volume is still halted")
	}
	check(t, errors.Join(p.CheckVolume(ctx, vol), p.migrate(t, p.mount(vol), 40)))
}

func TestNeededSnapshotYieldsToWrites(t *testing.T) {
	p, root := migratingPool(t, Needed, 240)
	check(t, p.migrate(t, root, 110))
	if len(p.volume(vol).Snapshots) != 1 {
		t.Error("the snapshot was deleted before half of the headroom was in use")
	}

	check(t, p.migrate(t, root, 240))
	if got := p.volume(vol).Snapshots; len(got) != 0 {
		t.Errorf("%v remain", got)
	}
}

func TestSmallUpdateOfAFullVolumeKeepsItsSnapshot(t *testing.T) {
	p, root := migratingPool(t, Pinned, 325)
	check(t, p.migrate(t, root, 10))
	if len(p.volume(vol).Snapshots) != 1 || p.HaltedFor(vol) != "" {
		t.Errorf("the volume has %v, and is halted for %q", p.volume(vol).Snapshots, p.HaltedFor(vol))
	}
}
