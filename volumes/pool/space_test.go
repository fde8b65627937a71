package pool

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
)

func TestExpendableSnapshots(t *testing.T) {
	history := []Snapshot{{Name: "manual", Kind: Manual}, {Name: "lost", Kind: Lost},
		{Name: "s1", Kind: Scheduled}, {Name: "s2", Kind: Scheduled}}
	all := append([]Snapshot{{Name: "b1", Kind: Base}, {Name: "b2", Kind: Base}}, history...)

	for name, c := range map[string]struct {
		volume Volume
		want   string
	}{
		"mounted primary":       {Volume{Primary: true, Mounted: true, Snapshots: all}, "s1 s2 b1 b2"},
		"sealed primary":        {Volume{Primary: true, Snapshots: all}, "s1 s2 b1"},
		"replica":               {Volume{Snapshots: all}, "s1 s2 b1"},
		"primary without bases": {Volume{Primary: true, Snapshots: history}, "s1 s2"},
		"only history":          {Volume{Snapshots: history}, "s1"},
	} {
		var names []string
		for _, r := range expendable([]Volume{c.volume}) {
			names = append(names, r.Snapshot.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// fullWhile is a system that has no free space while a file exists.
type fullWhile struct {
	system
	path string
}

func (f fullWhile) usage() (size, free int64, err error) {
	size, free, err = f.system.usage()
	if exists(f.path) {
		free = 0
	}
	return size, free, err
}

func TestFullPoolRefusesSnapshotsAndDeletesOnlyWhatItMust(t *testing.T) {
	ctx, p := t.Context(), simulatedPool(t)
	p.create(vol, MinCapacity)
	p.snapshot("old", Scheduled)
	p.snapshot("new", Scheduled)
	p.sys = fullWhile{p.sys, snapshotPath(filepath.Join(p.root, vol), "old", imageSuffix)}

	wantErr(t, errOf(p.Snapshot(ctx, vol, Snapshot{Name: "more", Kind: Scheduled})), ErrNoSpace)
	wantErr(t, errOf(p.Checkpoint(ctx, vol)), ErrNoSpace)
	wantErr(t, errOf(p.MountAll(ctx, []string{vol}, "test")), ErrNoSpace)

	check(t, errOf(p.Maintain(ctx)))
	if got := p.volume(vol).Snapshots; len(got) != 1 || got[0].Name != "new" {
		t.Errorf("%v remain", got)
	}
}

func TestLastBaseOfADamagedVolumeIsKept(t *testing.T) {
	p, _, _ := primaryAndReplica(t)
	write(t, p.mount(vol), "file", "new")
	check(t, p.Unmount(t.Context(), vol))
	wantErr(t, p.markDamaged(filepath.Join(p.root, vol)), ErrDamaged)

	if got := p.outdatedBases([]Volume{p.volume(vol)}); got != nil {
		t.Errorf("%v is expendable", got)
	}
}

func TestSnapshotWithDamagedDescriptionIsKept(t *testing.T) {
	p, _, s := primaryAndReplica(t)
	write(t, snapshotDir(filepath.Join(p.root, vol)), s.Name+metaSuffix, `{"Kind":"base","Seq":"x"}`)

	check(t, p.PruneBases(t.Context(), vol))
	if got := p.volume(vol).Snapshots; len(got) != 1 || got[0].Kind != Manual {
		t.Errorf("%v remain", got)
	}
}

// discardCounter counts how often the pool's own image is deleted.
type discardCounter struct {
	system
	count int
}

func (d *discardCounter) close(ctx context.Context, discard bool) error {
	if discard {
		d.count++
	}
	return d.system.close(ctx, discard)
}

func TestPoolIsDiscardedOnlyWithItsLastVolume(t *testing.T) {
	ctx, p := t.Context(), simulatedPool(t)
	discards := &discardCounter{system: p.sys}
	p.sys = discards
	for _, id := range unit {
		check(t, p.Create(ctx, id, MinCapacity, nil))
	}

	for want, id := range unit {
		check(t, p.Remove(ctx, id))
		if discards.count != want {
			t.Errorf("after removing %s, the pool was discarded %d times, want %d", id, discards.count, want)
		}
	}
}

func TestTooSmallVolumeIsRefused(t *testing.T) {
	if simulatedPool(t).Create(t.Context(), vol, MinCapacity/2, nil) == nil {
		t.Error("created a volume that no replica would accept")
	}
}
