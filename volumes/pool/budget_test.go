package pool

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// rewrite overwrites a range of a file in place. The units are MiB.
func rewrite(root string, offset, length int) error {
	f, err := os.OpenFile(filepath.Join(root, "file"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	chunk := []byte(noise(1, 1<<20))
	for i := 0; i < length && err == nil; i++ {
		_, err = f.WriteAt(chunk, int64(offset+i)<<20)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// The model numbers every block that is written. A step must be refused exactly if the volumes and the distinct blocks
// of manual snapshots would exceed the pool.
func TestBudgetMatchesModel(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		b := budget{limit: 640} // 480 for volumes, and 10 more for snapshots
		var live []extent
		var set blockSet
		kept, next := map[int64]bool{}, int64(0)
		for range 60 {
			for range min(len(live), rng.IntN(30)) {
				live[rng.IntN(len(live))].address, next = next, next+1
			}

			var growth, added int64
			if rng.IntN(3) == 0 {
				growth = 1 + rng.Int64N(60)
			}
			image := live[:0]
			if growth == 0 {
				image = live[:rng.IntN(len(live)+1)]
			}
			for _, e := range image {
				if !kept[e.address] {
					added++
				}
			}

			want := b.promised+growth <= 480 && b.promised+growth+int64(len(kept))+added <= 490
			if err := b.allow(growth, set.with(image).size()-set.size()); (err == nil) != want {
				t.Fatalf("seed %d: %+v with %d and %d more: %v", seed, b, growth, added, err)
			} else if err != nil {
				continue
			}

			for _, e := range image {
				kept[e.address] = true
			}
			for range growth {
				live, next = append(live, extent{span{0, 1}, next}), next+1
			}
			set = set.with(image)
			b.promised, b.permanent = b.promised+growth, set.size()
		}
	}
}

func TestVolumesCanBeRewrittenAfterAnyAcceptedSteps(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p, rng := realPool(t, minImageSize), rand.New(rand.NewPCG(seed, 1))
			fill := func(id string) { check(t, rewrite(p.mount(id), 0, int(p.volume(id).Capacity>>20)*8/10)) }
			ids := []string{"a", "b"}
			for _, id := range ids {
				p.create(id, 80<<20)
				fill(id)
			}

			refused := 0
			for step := range 30 {
				id := ids[rng.IntN(len(ids))]
				check(t, rewrite(p.mount(id), rng.IntN(16), rng.IntN(32)))
				if err := p.randomStep(rng, id, fmt.Sprint("n", step)); err != nil {
					wantErr(t, err, ErrNoSpace)
					refused++
				}
				ids, _ = p.Volumes(t.Context())
			}

			for _, id := range ids {
				fill(id)
			}
			p.restart()
			if b, _, err := p.measure(t.Context()); err != nil || !b.fits() || refused == 0 {
				t.Errorf("after %d refusals, the budget is %+v (%v)", refused, b, err)
			}
		})
	}
}

func (p *testPool) randomStep(rng *rand.Rand, id, name string) (err error) {
	ctx, v := p.t.Context(), p.volume(id)
	check(p.t, p.Unmount(ctx, id))
	switch n := rng.IntN(10); {
	case n == 0:
		err = p.Create(ctx, name, 64<<20, nil)
	case n == 1:
		err = p.Grow(ctx, id, v.Capacity+16<<20)
	case n == 2 && len(v.Snapshots) > 0:
		err = p.DeleteSnapshot(ctx, id, v.Snapshots[0].Name)
	case n == 3 && len(v.Snapshots) > 1:
		err = p.Restore(ctx, id, v.Snapshots[0].Name, name)
	case n == 4:
		err = p.Replace(ctx, id, func(dir string) error { return rewrite(dir, 0, 20) },
			func(install func(string) error) error { return install(name) })
	case n == 5:
		_, err = p.SnapshotAll(ctx, []string{"a", "b"}, Snapshot{Name: name})
	case n == 6:
		p.restart()
	default:
		_, err = p.Snapshot(ctx, id, Snapshot{Name: name})
	}
	return err
}

func TestOnlyRecoveryExceedsBudget(t *testing.T) {
	ctx := t.Context()
	p := newTestPool(t, Config{Dir: t.TempDir(), Size: 12 << 20, Simulated: true}) // 1 MiB besides the volume
	root := p.create(vol, MinCapacity)
	write(t, root, "file", noise(1, 1<<20))
	p.snapshot("first", Manual)
	p.snapshot("same", Manual)
	wantErr(t, p.Grow(ctx, vol, 9<<20), ErrNoSpace)

	write(t, root, "file", noise(2, 1<<20))
	p.snapshot("auto", Scheduled)
	_, err := p.Snapshot(ctx, vol, Snapshot{Name: "second"})
	wantErr(t, err, ErrNoSpace)
	_, err = p.Snapshot(ctx, vol, Snapshot{Name: "first", Replace: true}) // which stays, and is restored below
	wantErr(t, err, ErrNoSpace)
	check(t, p.Unmount(ctx, vol))
	wantErr(t, p.Replace(ctx, vol, nil, nil), ErrNoSpace)
	wantErr(t, p.Restore(ctx, vol, "first", "before"), ErrNoSpace)

	check(t, p.DeleteSnapshot(ctx, vol, "same"))
	check(t, p.Restore(ctx, vol, "first", "before"))
	write(t, p.mount(vol), "file", noise(3, 1<<20))
	check(t, p.Unmount(ctx, vol))
	wantErr(t, p.markDamaged(filepath.Join(p.root, vol)), ErrDamaged)
	check(t, p.Repair(ctx, vol))
	if got, err := p.Measure(ctx); err != nil || got>>20 != 2 || p.Status(ctx).Snapshots != got {
		t.Errorf("snapshots reserve %d bytes (%v), want almost 3 MiB", got, err)
	}

	for _, s := range p.volume(vol).Snapshots {
		check(t, p.DeleteSnapshot(ctx, vol, s.Name))
	}
	check(t, p.Grow(ctx, vol, 9<<20))
}

// The size of a native pool follows from the free space, which shrinks as a snapshot stops sharing its blocks.
func TestNativePoolCountsSnapshotsOnce(t *testing.T) {
	disk := realPool(t, 1<<30)
	disk.create("unused", MinCapacity)
	p := newTestPool(t, Config{Dir: filepath.Join(disk.cfg.Dir, imageMountPoint, "native")})
	root := p.create(vol, 256<<20)
	check(t, rewrite(root, 0, 200))
	p.snapshot("s", Manual)
	before := p.Status(t.Context())

	check(t, rewrite(root, 0, 200))
	_, err := p.Measure(t.Context())
	if after := p.Status(t.Context()); err != nil || after.Capacity != before.Capacity {
		t.Errorf("the status changed from %+v to %+v (%v)", before, after, err)
	}
}

func TestMountedSnapshotsYieldToWriters(t *testing.T) {
	p, ctx := realPool(t, minImageSize), t.Context()
	root := p.create("a", 96<<20)
	check(t, rewrite(p.create("idle", 160<<20), 0, 120))
	_, err := p.MountSnapshot(ctx, "idle", "", "reader")
	check(t, err)

	var readers []string
	for round := range 7 {
		for offset := 0; offset < 70; offset += 10 {
			_, err := p.Maintain(ctx)
			check(t, errors.Join(err, rewrite(root, offset, 10)))
		}
		dir, err := p.MountSnapshot(ctx, "a", "", fmt.Sprint("reader", round))
		check(t, err)
		readers = append(readers, filepath.Join(dir, "file"))
	}

	check(t, p.CheckSnapshotMount("idle", "reader")) // it has the largest volume, but holds no space
	revoked := 0
	for round, file := range readers {
		_, listErr := os.ReadDir(filepath.Dir(file))
		if err := p.CheckSnapshotMount("a", fmt.Sprint("reader", round)); (err == nil) != (listErr == nil) {
			t.Errorf("reader %d: the check returns %v, and listing %v", round, err, listErr)
		} else if err != nil {
			revoked++
		}
	}
	if revoked == 0 {
		t.Error("no snapshot was freed")
	}
	if data, err := os.ReadFile(readers[6]); err != nil || string(data[:1<<20]) != noise(1, 1<<20) {
		t.Errorf("the last reader got %d bytes: %v", len(data), err)
	}
}
