package pool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

func TestSpaceIsLow(t *testing.T) {
	for _, c := range []struct {
		space      Space
		fast, want bool
	}{
		{Space{Size: gib, Free: 512 * mib}, false, false},
		{Space{Size: gib, Free: 511 * mib}, false, true},
		{Space{Size: 4 * gib, Free: gib}, false, false},
		{Space{Size: 4 * gib, Free: gib}, true, true},
		{Space{Size: 100 * gib, Free: 24 * gib}, false, true},
		{Space{Size: gib, Free: gib, Inodes: 1000, FreeInodes: 500}, false, false},
		{Space{Size: gib, Free: gib, Inodes: 1000, FreeInodes: 499}, false, true},
	} {
		if got := c.space.Low(c.fast); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestAddedSince(t *testing.T) {
	before := Space{Size: gib, Free: 900 * mib, Inodes: 1000, FreeInodes: 900}
	for name, c := range map[string]struct {
		now  Space
		want int64
	}{
		"blocks":              {Space{gib, 800 * mib, 1000, 899}, 100 * mib},
		"inodes":              {Space{gib, 900 * mib, 1000, 772}, mib},
		"deletions":           {Space{gib, gib, 1000, 1000}, 0},
		"across a step":       {Space{2 * gib, gib + 800*mib, 2000, 1900}, 100 * mib},
		"across the mounting": {Space{gib / 2, 0, 500, 0}, 0},
	} {
		if got := c.now.AddedSince(before); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestWantedStep(t *testing.T) {
	for name, c := range map[string]struct {
		capacity, room int64
		online, fast   bool
		want           int64
	}{
		"by half":              {gib, 100 * gib, true, false, gib / 2},
		"double":               {gib, 100 * gib, true, true, gib},
		"half of the rest":     {10 * gib, 4 * gib, true, true, 2 * gib},
		"small with a restart": {256 * mib, 100 * gib, false, false, 4 * gib},
		"with a restart":       {8 * gib, 100 * gib, false, false, 24 * gib},
		"large with a restart": {100 * gib, 1000 * gib, false, false, 100 * gib},
	} {
		if got := wantedStep(c.capacity, c.room, c.online, c.fast); got != c.want {
			t.Errorf("%s: got %d MiB, want %d", name, got/mib, c.want/mib)
		}
	}
}

func simulatedPoolOf(t *testing.T, size int64, online bool) *testPool {
	dir := t.TempDir()
	if !online {
		write(t, dir, "grows-offline", "")
	}
	return newTestPool(t, Config{Dir: dir, Size: size, Simulated: true})
}

// occupy makes a simulated volume look as if it held some bytes, until the end of the test.
func occupy(t *testing.T, root string, size int64) {
	write(t, root, "large", "")
	check(t, os.Truncate(filepath.Join(root, "large"), size))
	t.Cleanup(func() { _ = os.Remove(filepath.Join(root, "large")) })
}

func TestExpandTakesWhatFits(t *testing.T) {
	owes := func(n int64) func(map[string]int64) int64 { return func(map[string]int64) int64 { return n } }
	for name, c := range map[string]struct {
		poolMB, usedMB int64 // a quarter of the pool is headroom
		growth         Growth
		wantMB         int64
		wantErr        error
	}{
		"enough space":    {4000, 100, Growth{}, 256, nil},
		"whole step":      {4000, 200, Growth{}, 384, nil},
		"slow writer":     {4000, 100, Growth{Pace: 19 * mib}, 256, nil},
		"fast writer":     {4000, 100, Growth{Pace: 20 * mib}, 512, nil},
		"rest of a pool":  {448, 200, Growth{}, 336, nil},
		"full pool":       {352, 200, Growth{}, 256, ErrNoSpace},
		"promised space":  {448, 200, Growth{Owed: owes(48 * mib)}, 288, nil},
		"all is promised": {448, 200, Growth{Owed: owes(gib)}, 256, ErrNoSpace},
		"below a ceiling": {4000, 200, Growth{Ceiling: 300 * mib}, 288, nil},
		"at a ceiling":    {4000, 200, Growth{Ceiling: 256 * mib}, 256, ErrCeiling},
	} {
		t.Run(name, func(t *testing.T) {
			p := simulatedPoolOf(t, c.poolMB*mib, true)
			occupy(t, p.create(vol, 256*mib), c.usedMB*mib)

			defer p.locks.Lock(vol)() // as a snapshot does
			if got, err := p.Expand(t.Context(), vol, c.growth); got != c.wantMB*mib || !errors.Is(err, c.wantErr) {
				t.Errorf("got %d MiB, %v; want %d MiB, %v", got/mib, err, c.wantMB, c.wantErr)
			}
		})
	}
}

func TestPoolHoldsEveryCapacityWithoutMaintain(t *testing.T) {
	p := realPool(t, 4*gib)
	check(t, p.Create(t.Context(), vol, 16*mib, nil))
	for capacity := int64(256 * mib); capacity <= 2*gib; capacity += 256 * mib {
		check(t, p.Grow(t.Context(), vol, capacity))
		if st := p.Status(t.Context()); st.Free < capacity+headroom(st.Size)/2 {
			t.Fatalf("a volume has %d MiB in a pool with %d MiB free", capacity/mib, st.Free/mib)
		}
	}
}

func TestHeadStartLeavesRoomForSixtyVolumes(t *testing.T) {
	for _, c := range []struct {
		pool, wantFirst int64
		online          bool
	}{{100 * gib, gib, true}, {100 * gib, 8 * gib, false}, {30 * gib, 1792 * mib, false}} {
		p := simulatedPoolOf(t, c.pool, c.online)
		for i := range 60 { // the first capacity is that of state.Snapshot.FirstCapacityMB
			room, _, err := p.room(t.Context(), Growth{})
			check(t, err)
			check(t, p.CreateGrowing(t.Context(), fmt.Sprint("v", i), min(max(room/32, 256*mib), gib), Growth{}, nil))
		}
		if got := p.volume("v0").Capacity; got != c.wantFirst {
			t.Errorf("%+v: the first volume has %d MiB", c, got/mib)
		}
	}
}

// expand takes one step, with a remount if the kernel requires it.
func (p *testPool) expand() error {
	_, err := p.Expand(p.t.Context(), vol, Growth{})
	if errors.Is(err, ErrNeedsRemount) {
		return p.Remount(p.t.Context(), vol)
	}
	return err
}

func (p *testPool) wantClean(id string) {
	p.t.Helper()
	check(p.t, p.Unmount(p.t.Context(), id))
	check(p.t, checkImage(p.t.Context(), filepath.Join(p.root, id, liveFile)))
}

func TestWriterThatFillsThePoolHarmsNoOther(t *testing.T) {
	p := realPool(t, gib)
	neighbor := p.create("neighbor", 32*mib)
	check(t, p.CreateGrowing(t.Context(), vol, 256*mib, Growth{}, nil))
	root, chunk := p.mount(vol), []byte(noise(1, 16*mib))

	var refusal, writeErr error
	written := 0
	for ; writeErr == nil; written++ {
		refusal = p.expand()
		writeErr = os.WriteFile(filepath.Join(root, fmt.Sprint(written)), chunk, 0o600)
	}
	wantErr(t, writeErr, unix.ENOSPC)
	wantErr(t, refusal, ErrNoSpace)
	if written*16 < 600 {
		t.Errorf("only %d MiB fit", written*16)
	}

	check(t, p.flush(vol, ""))
	write(t, neighbor, "file", string(chunk))
	check(t, p.flush("neighbor", ""))
	p.wantClean(vol)
	p.wantClean("neighbor")
}

func TestFilesOfUnknownSizeFit(t *testing.T) {
	p := realPool(t, 4*gib)
	check(t, p.CreateGrowing(t.Context(), vol, 16*mib, Growth{}, nil))
	data := noise(2, mib)

	fill := func(root string, _ int64) error {
		for i := range 100 { // ext4 spreads directories over the whole image
			dir := filepath.Join(root, fmt.Sprint(i))
			check(t, os.Mkdir(dir, 0o700))
			write(t, dir, "data", data)
			for j := range 300 {
				write(t, dir, fmt.Sprint(j), "")
			}
		}
		return nil
	}
	check(t, p.ReplaceGrowing(t.Context(), vol, 0, Growth{}, fill, func(install func(string) error) error {
		return install("")
	}))

	if got := p.volume(vol).Capacity; got < 30_000*bytesPerInode*3/2 || got > 512*mib {
		t.Errorf("the capacity is %d MiB", got/mib)
	}
	root := p.mount(vol)
	for i := range 100 {
		if got, err := os.ReadFile(filepath.Join(root, fmt.Sprint(i), "data")); string(got) != data {
			t.Fatalf("directory %d has other data: %v", i, err)
		}
	}
	if names, _ := listNames(root); len(names) != 100 {
		t.Errorf("the root has %d entries", len(names))
	}
	p.wantClean(vol)
}
