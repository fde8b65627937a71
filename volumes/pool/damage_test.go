package pool

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func overwriteAt(t *testing.T, path string, offset int64, data []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_SYNC, 0)
	check(t, err)
	_, err = f.WriteAt(data, offset)
	check(t, errors.Join(err, f.Close()))
}

func TestRepair(t *testing.T) {
	p, ctx := realPool(t, minImageSize), t.Context()
	root := p.create(vol, 32<<20)
	image := filepath.Join(p.root, vol, liveFile)
	write(t, root, "file", "data")
	write(t, root, "broken", "data")
	p.checkpoint()
	check(t, p.CheckVolume(ctx, vol))

	repair := func(want ...string) {
		t.Helper()
		if _, err := p.Checkpoint(ctx, vol); err == nil {
			t.Error("a damaged volume can be replicated")
		}
		check(t, p.Unmount(ctx, vol))
		p.restart()
		_, err := p.Mount(ctx, vol)
		wantErr(t, err, ErrDamaged)

		check(t, p.Repair(ctx, vol))
		write(t, p.mount(vol), "file", "more")
		if got, err := listNames(root); !slices.Equal(got, want) {
			t.Errorf("the repaired volume has %v (%v), want %v", got, err, want)
		}
	}

	check(t, unix.Mount("", root, "", unix.MS_REMOUNT, "abort"))
	repair("broken", "file")

	check(t, p.Unmount(ctx, vol))
	check(t, runTool(ctx, "debugfs", "-w", "-R", "clri broken", image))
	if _, err := os.Stat(filepath.Join(p.mount(vol), "broken")); err == nil {
		t.Fatal("the damage has no effect")
	}
	repair("file")

	check(t, p.Unmount(ctx, vol))
	overwriteAt(t, image, 0, make([]byte, 1<<20))
	wantErr(t, p.CheckVolume(ctx, vol), ErrDamaged)
	for range 2 {
		if p.Repair(ctx, vol) == nil {
			t.Error("a volume without a superblock was repaired")
		}
	}
	if kept := p.volume(vol).History(); len(kept) != 3 || !kept[2].Damaged {
		t.Errorf("three errors left the snapshots %+v", kept)
	}
}

func TestFailedDiskReleasesItsVolumes(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 32<<20)
	check(t, p.CheckDisk(t.Context()))
	if p.sys.(*kernel).native() {
		t.Skip("the pool has no separate file system")
	}

	check(t, runTool(t.Context(), "xfs_io", "-x", "-c", "shutdown", p.root))
	wantErr(t, p.CheckDisk(t.Context()), unix.EIO)
	p.restart()
	wantErr(t, p.CheckDisk(t.Context()), unix.EIO)
	if err := p.Unmount(t.Context(), vol); err != nil || p.IsMounted(root) {
		t.Errorf("the volume is still mounted: %v", err)
	}
}

func TestVerifyNeverCopiesDamage(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		a, b := newPool(), newPool()
		write(t, a.create(vol, 16<<20), "file", noise(1, 1<<20))
		s, l := b.replicate(a, PullOptions{})
		check(t, b.Verify(t.Context(), vol, l.source))

		good := b.sum(s.Name)
		for _, damage := range [][]byte{[]byte("damage"), make([]byte, minHashBlock)} {
			overwriteAt(t, snapshotPath(filepath.Join(a.root, vol), s.Name, imageSuffix), 0, damage)
			wantErr(t, b.Verify(t.Context(), vol, l.source), ErrMismatch)
		}
		if b.sum(s.Name) != good {
			t.Error("the replica has changed")
		}
	})
}

func TestVolumeThatLostItsMountWhileFrozenIsThawed(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 32<<20)
	check(t, runTool(t.Context(), "fsfreeze", "-f", root))
	check(t, unix.Unmount(root, unix.MNT_DETACH))

	p.restart()
	if runTool(t.Context(), "fsfreeze", "-u", p.mount(vol)) == nil {
		t.Error("the volume was still frozen")
	}
}
