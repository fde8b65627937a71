package pool

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/speed"
)

var measureStalls = flag.Bool("stalls", false, "measure how long snapshots block writes (takes minutes)")

func canceled(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

func snapshotNames(v Volume) (names []string) {
	for _, s := range v.Snapshots {
		names = append(names, s.Name)
	}
	return names
}

func TestRestoreKeepsThePresent(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		p := newPool()
		root := p.create(vol, 16<<20)
		write(t, root, "file", "yesterday")
		p.snapshot("daily", Scheduled)
		_, err := p.Snapshot(t.Context(), vol, Snapshot{Name: "daily"})
		wantErr(t, err, ErrExist)
		write(t, root, "file", "today")
		wantErr(t, p.Restore(t.Context(), vol, "daily", "before"), ErrBusy)
		check(t, p.Unmount(t.Context(), vol))
		wantErr(t, p.Restore(t.Context(), vol, "weekly", "before"), ErrNotFound)
		check(t, p.Restore(t.Context(), vol, "daily", "before"))
		if now, before := p.read("", "file"), p.read("before", "file"); now != "yesterday" || before != "today" {
			t.Errorf("the volume has %q, and the kept snapshot %q", now, before)
		}
		check(t, p.DeleteSnapshot(t.Context(), vol, "daily"))
		if got := snapshotNames(p.volume(vol)); !slices.Equal(got, []string{"before"}) {
			t.Errorf("snapshots %v", got)
		}
	})
}

func TestMountedSnapshotIsReadOnlyAndUnchanged(t *testing.T) {
	p := realPool(t, minImageSize)
	write(t, p.create(vol, 16<<20), "file", "data")
	p.snapshot("s", Manual)
	before := p.sum("s")
	root, err := p.MountSnapshot(t.Context(), vol, "s", "backup")
	check(t, err)
	wantErr(t, os.WriteFile(filepath.Join(root, "new"), nil, 0o600), unix.EROFS)
	if p.sum("s") != before {
		t.Error("mounting changed the snapshot")
	}
	check(t, p.DeleteSnapshot(t.Context(), vol, "s"))
	p.restart()
	handles, _ := p.SnapshotMounts(vol)
	if data, err := os.ReadFile(filepath.Join(root, "file")); string(data) != "data" || len(handles) != 1 {
		t.Errorf("after a deletion and a restart: read %q (%v), mounts %v", data, err, handles)
	}
}

// scatter overwrites n random blocks of a file.
func scatter(t testing.TB, f *os.File, rng *rand.Rand, size int64, n int) {
	block := []byte(noise(byte(rng.Int()), blockSize))
	for range n {
		_, err := f.WriteAt(block, rng.Int64N(size/blockSize)*blockSize)
		check(t, err)
	}
	check(t, f.Sync())
}

func filledFile(t testing.TB, root string, size int64) *os.File {
	f, err := os.Create(filepath.Join(root, "table"))
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	chunk := noise(0, 1<<20)
	for range size >> 20 {
		_, err := f.WriteString(chunk)
		check(t, err)
	}
	check(t, f.Sync())
	return f
}

// whileWriting calls write with 1, 2, 3 and so on for as long as during runs.
func whileWriting(t *testing.T, write func(n int) error, during func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			if err := write(n); err != nil {
				t.Error(err)
				return
			}
		}
	})
	during()
}

// A fragmented image is cloned in batches. The writer syncs the two ends of a file in turn, so a snapshot that is not
// atomic has an end that is ahead of the start.
func TestSnapshotOfFragmentedImageIsAtomic(t *testing.T) {
	const size = 32 << 20
	p := realPool(t, minImageSize)
	f := filledFile(t, p.create(vol, 64<<20), size)
	p.checkpoint()
	scatter(t, f, rand.New(rand.NewPCG(1, 1)), size, 3000)
	put := func(n int) (err error) {
		for _, offset := range []int64{0, size - blockSize} {
			_, writeErr := f.WriteAt(fmt.Appendf(nil, "%010d", n), offset)
			err = errors.Join(err, writeErr, f.Sync())
		}
		return err
	}
	check(t, put(0))
	whileWriting(t, put, func() {
		for range 4 {
			s := p.checkpoint()
			table := p.read(s.Name, "table")
			start, _ := strconv.Atoi(table[:10])
			end, err := strconv.Atoi(table[size-blockSize:][:10])
			if err != nil || end > start || end < start-1 {
				t.Errorf("the snapshot has %d at the start and %d at the end (%v)", start, end, err)
			}
			check(t, p.PruneBases(t.Context(), vol, s.ID)) // the next clone reuses an older one
		}
	})
}

func TestFullPoolDeletesSnapshotsInOrder(t *testing.T) {
	const size = 40 << 20
	p := realPool(t, minImageSize)
	source := simulatedPool(t)
	source.create(vol, MinCapacity)
	check(t, p.Create(t.Context(), "former", MinCapacity, nil))
	_, err := p.Demote(t.Context(), "former", "", "lost-1")
	check(t, err)
	l := &link{from: source, snapshot: source.checkpoint().Name}
	_, err = p.Pull(t.Context(), "replica", l.source, PullOptions{})
	check(t, err)

	root := p.create(vol, 64<<20)
	overwrite := func() {
		f, err := os.OpenFile(filepath.Join(root, "file"), os.O_WRONLY|os.O_CREATE, 0o600)
		check(t, err)
		_, err = f.WriteString(noise(1, size))
		check(t, errors.Join(err, f.Sync(), f.Close()))
	}
	overwrite()
	base := p.checkpoint()
	var deleted []string
	for i := 0; ; i++ {
		overwrite()
		reclaimed, err := p.Maintain(t.Context())
		check(t, err)
		for _, r := range reclaimed {
			deleted = append(deleted, r.Snapshot.Name)
		}
		s := Snapshot{Name: fmt.Sprint("s", i), Kind: Manual, Damaged: true} // exempt from the budget
		if i < 2 {
			s.Kind = Scheduled
		}
		if _, err := p.Snapshot(t.Context(), vol, s); err != nil {
			wantErr(t, err, ErrNoSpace)
			break
		}
	}
	if want := []string{"s0", "s1", base.Name}; !slices.Equal(deleted, want) {
		t.Errorf("deleted %v, want %v", deleted, want)
	}
	if len(p.volume("former").Snapshots) != 1 || len(p.volume("replica").Snapshots) != 1 {
		t.Error("a lost snapshot or a replica's only copy was deleted")
	}
	if p.Status(t.Context()).Warning == "" {
		t.Error("the full pool has no warning")
	}
	overwrite()
}

// longestStall returns how long a snapshot delays a synchronous write.
func longestStall(t *testing.T, p *testPool, f *os.File) (longest, total time.Duration) {
	whileWriting(t, func(int) error {
		start := time.Now()
		_, err := f.WriteAt(make([]byte, blockSize), 0)
		err = errors.Join(err, unix.Fdatasync(int(f.Fd())))
		longest = max(longest, time.Since(start))
		return err
	}, func() {
		start := time.Now()
		s := p.checkpoint()
		total = time.Since(start)
		check(t, p.PruneBases(t.Context(), vol, s.ID))
	})
	return longest, total
}

func TestStalls(t *testing.T) {
	if !*measureStalls {
		t.Skip("timed; run with -stalls")
	}
	measure := func(t *testing.T, p *testPool, f *os.File, limit time.Duration) {
		var stalls []time.Duration
		for range 3 {
			stall, total := longestStall(t, p, f)
			t.Logf("the snapshot took %v and delayed a write by %v", total, stall)
			stalls = append(stalls, stall)
		}
		slices.Sort(stalls)
		if err := speed.Check(stalls[1], limit); err != nil {
			t.Errorf("the median stall: %v", err)
		}
	}
	t.Run("many files", func(t *testing.T) {
		p := realPool(t, 4<<30)
		root := p.create(vol, 1<<30)
		for i := range 100_000 {
			write(t, root, strconv.Itoa(i), "data")
		}
		check(t, p.sys.flush("", root))
		measure(t, p, filledFile(t, root, 1<<20), 100*time.Millisecond)
	})
	t.Run("fragmented", func(t *testing.T) {
		const size = 2 << 30
		p := realPool(t, 10<<30)
		f := filledFile(t, p.create(vol, 3<<30), size)
		rng := rand.New(rand.NewPCG(1, 1))
		for range 10 {
			check(t, p.PruneBases(t.Context(), vol, p.checkpoint().ID))
			scatter(t, f, rng, size, 100_000)
			_, err := p.Maintain(t.Context())
			check(t, err)
		}
		live, err := os.Open(filepath.Join(p.root, vol, liveFile))
		check(t, err)
		extents, err := p.sys.extents(live)
		check(t, errors.Join(err, live.Close()))
		t.Logf("%d extents", len(extents))
		measure(t, p, f, time.Second)
	})
}
