package pool

import (
	"sync"
	"testing"
)

// primaryAndReplica returns a primary whose volume is mounted, a replica of it, and their common snapshot.
func primaryAndReplica(t *testing.T) (primary, replica *testPool, s Snapshot) {
	primary, replica = simulatedPool(t), simulatedPool(t)
	write(t, primary.create(vol, MinCapacity), "file", "data")
	s = primary.checkpoint()
	_, err := replica.Pull(t.Context(), vol, (&link{from: primary, snapshot: s.Name}).source, PullOptions{})
	check(t, err)
	return primary, replica, s
}

func errOf[T any](_ T, err error) error { return err }

func TestExistingImagesAreNotReplaced(t *testing.T) {
	ctx := t.Context()
	a, b, s := primaryAndReplica(t)
	a.snapshot("taken", Manual)
	a.create("plain", MinCapacity)

	wantErr(t, a.Create(ctx, "plain", MinCapacity, nil), ErrExist)
	wantErr(t, b.Create(ctx, vol, MinCapacity, nil), ErrExist)
	wantErr(t, a.Promote(ctx, vol, s.Name), ErrExist)
	wantErr(t, errOf(a.SnapshotAll(ctx, []string{"plain", vol}, Snapshot{Name: "taken"})), ErrExist)
	check(t, a.Unmount(ctx, vol))
	wantErr(t, errOf(a.Demote(ctx, vol, "", "taken")), ErrExist)
}

func TestMountedVolumeIsNeitherRemovedNorRepaired(t *testing.T) {
	p, _, _ := primaryAndReplica(t)
	wantErr(t, p.Remove(t.Context(), vol), ErrBusy)
	wantErr(t, p.Repair(t.Context(), vol), ErrBusy)
}

func TestTransferExcludesOtherChanges(t *testing.T) {
	ctx := t.Context()
	a, b, s := primaryAndReplica(t)
	source := (&link{from: a, snapshot: s.Name}).source
	staged, err := b.Stage(ctx, vol, source, PullOptions{})
	check(t, err)
	defer staged.Close()

	wantErr(t, errOf(b.Pull(ctx, vol, source, PullOptions{})), ErrBusy)
	wantErr(t, b.Remove(ctx, vol), ErrBusy)

	check(t, b.Promote(ctx, vol, s.Name))
	wantErr(t, b.Commit(ctx, staged), ErrExist)
}

func TestDemoteKeepsWhatWasNotHandedOver(t *testing.T) {
	for name, change := range map[string]func(*testPool){
		"":                 func(*testPool) {},
		"written":          func(p *testPool) { write(t, p.mount(vol), "file", "new") },
		"grown":            func(p *testPool) { check(t, p.Grow(t.Context(), vol, 2*MinCapacity)) },
		"later checkpoint": func(p *testPool) { write(t, p.mount(vol), "file", "new"); p.checkpoint() },
	} {
		p, _, handedOver := primaryAndReplica(t)
		change(p)
		check(t, p.Unmount(t.Context(), vol))

		if kept, err := p.Demote(t.Context(), vol, handedOver.ID, "lost"); err != nil || kept != (name != "") {
			t.Errorf("%q: kept = %t, %v", name, kept, err)
		}
	}
}

func TestLatestOfAPrimaryIsItsPresentState(t *testing.T) {
	p, _, _ := primaryAndReplica(t)
	write(t, p.mount(vol), "file", "new")

	latest, err := p.Latest(t.Context(), []string{vol})
	check(t, err)
	if got := p.read(latest[vol].Name, "file"); got != "new" {
		t.Errorf("the file has %q", got)
	}
}

// withErrors is a system whose file systems all have errors.
type withErrors struct{ system }

func (withErrors) hasErrors(_, _ string) bool { return true }

func TestDamageReachesNeitherTasksNorCopies(t *testing.T) {
	ctx, p := t.Context(), simulatedPool(t)
	p.create("other", MinCapacity)
	p.create(vol, MinCapacity)
	intact := p.sys
	p.sys = withErrors{intact}
	check(t, p.Unmount(ctx, vol))
	p.sys = intact // only the mount knew of the errors

	wantErr(t, errOf(p.Mount(ctx, vol)), ErrDamaged)
	wantErr(t, errOf(p.Checkpoint(ctx, vol)), ErrDamaged)
	wantErr(t, errOf(p.Snapshot(ctx, vol, Snapshot{Name: "s", Kind: Scheduled})), ErrDamaged)
	wantErr(t, errOf(p.CheckpointAll(ctx, []string{"other", vol})), ErrDamaged)
	wantErr(t, errOf(p.MountAll(ctx, []string{vol}, "test")), ErrDamaged)

	check(t, p.Repair(ctx, vol))
	p.mount(vol)
	if got := p.volume(vol).History(); len(got) != 1 || !got[0].Damaged {
		t.Errorf("the repair has left the snapshots %v", got)
	}
}

func TestUnitIncludesWritesBetweenItsClones(t *testing.T) {
	for _, hasCheckpoint := range []bool{false, true} {
		p := simulatedPool(t)
		root := p.create(vol, MinCapacity)
		p.create("other", MinCapacity)
		write(t, root, "file", "old")
		if hasCheckpoint {
			p.checkpoint()
		}

		p.sys = &observedSystem{system: p.sys, afterFlush: sync.OnceFunc(func() { write(t, root, "file", "new") })}
		all, err := p.CheckpointAll(t.Context(), []string{vol, "other"})
		check(t, err)
		if got := p.read(all[0].Name, "file"); got != "new" {
			t.Errorf("with an earlier checkpoint = %t, the file has %q", hasCheckpoint, got)
		}
	}
}
