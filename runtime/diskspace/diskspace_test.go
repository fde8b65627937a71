package diskspace

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/status/condition"
)

const mib = 1 << 20

func disk(freeMB, totalMB int64) Space {
	return Space{Total: Size{Bytes: totalMB * mib}, Free: Size{Bytes: freeMB * mib}}
}

func withoutInodes() Space {
	return Space{Total: Size{2000 * mib, 100_000}, Free: Size{1500 * mib, 10}}
}

func alloc(p Phase, usedMB int64) Alloc {
	return Alloc{ID: "id", Phase: p, Reserved: 300 * mib, Dir: Size{usedMB * mib, 20}}
}

func finished(usedMB ...int64) (all []Alloc) {
	for _, mb := range usedMB {
		all = append(all, alloc(Finished, mb))
	}
	return all
}

func TestCapacity(t *testing.T) {
	for name, tt := range map[string]struct {
		space  Space
		alloc  Alloc
		wantMB int64
	}{
		"finished":           {disk(500, 2000), alloc(Finished, 1000), 490},
		"within reservation": {disk(500, 2000), alloc(Running, 100), 590},
		"beyond reservation": {disk(500, 2000), alloc(Running, 1000), 790},
		"writable layer":     {disk(500, 2000), Alloc{Reserved: 300 * mib, Layers: 50 * mib}, 540},
		"agent restarted":    {disk(500, 2000), Alloc{Reserved: 300 * mib, Unmeasured: true}, 790},
		"sticky":             {disk(500, 2000), alloc(Sticky, 200), 690},
		"full":               {disk(1, 2000), alloc(Sticky, 1999), 0},
		"no inodes":          {withoutInodes(), Alloc{}, 0},
	} {
		c := Config{Reserved: 10 * mib}
		if got := c.Capacity(tt.space, []Alloc{tt.alloc}) / mib; got != tt.wantMB {
			t.Errorf("%s: got %d MiB, want %d", name, got, tt.wantMB)
		}
	}
}

func TestNextToDelete(t *testing.T) {
	large := Alloc{Phase: Finished, Reserved: 1500 * mib}
	for name, tt := range map[string]struct {
		space  Space
		allocs []Alloc
		want   int
	}{
		"enough space":         {disk(1000, 2000), finished(200, 200), -1},
		"oldest large one":     {disk(350, 2000), finished(10, 190, 200), 1},
		"small ones":           {disk(0, 2000), finished(1, 1), -1},
		"no gain on huge disk": {disk(1e6, 1e7), finished(200, 200), -1},
		"reaches the goal":     {disk(395, 2000), finished(10), 0},
		"not deletable":        {disk(0, 2000), []Alloc{alloc(Running, 600), alloc(Sticky, 600)}, -1},
		"already deleting":     {disk(0, 2000), append(finished(200), alloc(Deleting, 1000)), -1},
		"reserved by others":   {disk(500, 2000), append(finished(200), Alloc{Slot: "b", Reserved: 300 * mib}), 0},
		"already replaced":     {disk(500, 2000), append(finished(200), alloc(Running, 0)), -1},
		"one large result":     {disk(800, 2000), finished(1200), -1},
		"next run writes more": {disk(600, 2000), finished(700, 700), 0},
		"next run reserves":    {disk(1400, 2000), append(finished(200), large), 0},
		"inodes":               {withoutInodes(), append(finished(200), Alloc{Phase: Finished, Dir: Size{0, 9000}}), 1},
	} {
		c := Config{GCPercent: 80}
		if got := c.NextToDelete(tt.space, tt.allocs); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}

	if got := new(Config).NextToDelete(disk(350, 2000), finished(200)); got != -1 {
		t.Errorf("without a threshold: got %d, want -1", got)
	}
}

func TestLow(t *testing.T) {
	for space, want := range map[Space]bool{
		disk(320, 2000): false, disk(280, 2000): true, disk(1e6, 1e7): false, disk(4e5, 1e7): true,
		withoutInodes(): true, {}: false,
	} {
		if space.Low() != want {
			t.Errorf("%+v: want %t", space, want)
		}
	}
}

func TestMeasureContinuesPastDeepTreesAndFollowsNoLinks(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.MkdirAll(dir+strings.Repeat("/d", maxDepth+1), 0o700), os.Mkdir(dir+"/skipped", 0o700),
		os.WriteFile(dir+"/skipped/file", nil, 0o600), os.Symlink("skipped", dir+"/link"))
	if err != nil {
		t.Fatal(err)
	}

	if got, err := Measure(t.Context(), dir, "skipped"); got.Inodes != maxDepth+2 || !errors.Is(err, ErrTooDeep) {
		t.Errorf("got %d inodes and %v, want %d and ErrTooDeep", got.Inodes, err, maxDepth+2)
	}
}

func TestWatch(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var freeMB, changes atomic.Int64
		var set condition.Set
		c := DefaultConfig(t.TempDir())
		c.Stat = func(string) (Space, error) { return disk(freeMB.Load(), 100), nil }
		c.Changed = func() { changes.Add(1) }
		if err := os.WriteFile(filepath.Join(c.DataDir, "dump"), make([]byte, 2*mib), 0o600); err != nil {
			t.Fatal(err)
		}
		go c.Watch(condition.NewContext(t.Context(), &set), func(bool) []Alloc {
			if freeMB.Load() == 4 {
				return []Alloc{alloc(Sticky, 50)}
			}
			return []Alloc{alloc(Running, 50)}
		})

		for _, step := range []struct {
			freeMB, changes int64
			want            string
		}{
			{14, 1, "running allocations (50 MiB), files outside the data directory (34 MiB), " + c.DataDir + "/dump"},
			{15, 1, "86% full, with 14 MiB free"},
			{5, 2, "95% full"},
			{4, 3, "sticky disks"},
			{20, 4, ""},
		} {
			freeMB.Store(step.freeMB)
			time.Sleep(time.Minute)

			got := ""
			for _, raised := range set.OnNode() {
				got += raised.Message + condition.DiskUsers(raised)[0].Amount
			}
			if !strings.Contains(got, step.want) || (got == "") != (step.want == "") || changes.Load() != step.changes {
				t.Errorf("got %q after %d changes, want %+v", got, changes.Load(), step)
			}
		}
	})
}

func TestImagesOnAnotherDisk(t *testing.T) {
	c, images := DefaultConfig(t.TempDir()), t.TempDir()
	c.ImageDir = func() string { return images }
	c.Stat = func(path string) (Space, error) {
		if path == images {
			return disk(1, 100), nil
		}
		return Space{Device: 1}, nil
	}

	low := c.lowDisks(nil)
	subject, _ := c.describe(t.Context(), images, low[images], []Alloc{alloc(Running, 50), {ID: "a", Layers: 9 * mib}})
	if want := images + "\na 9 MiB"; len(low) != 1 || subject != want {
		t.Errorf("got %v and the subject %q, want %q", low, subject, want)
	}
}

func TestWhatIsNotReported(t *testing.T) {
	c, space := DefaultConfig(t.TempDir()), disk(5000, 100_000)
	c.Stat = func(string) (Space, error) { return space, nil }

	for usedMB, want := range map[int64]string{100: "", 50_000: "/data\nid 48 GiB"} {
		if got, _ := c.describe(t.Context(), "/data", space, []Alloc{alloc(Running, usedMB)}); got != want {
			t.Errorf("with %d MiB in allocations: got the subject %q, want %q", usedMB, got, want)
		}
	}
}

func TestFits(t *testing.T) {
	c, allocs := Config{}, append(finished(100), alloc(Running, 100))
	if !c.Fits(disk(500, 2000), allocs, 300*mib) || c.Fits(disk(499, 2000), allocs, 300*mib) {
		t.Error("want 300 MiB to fit into exactly 500 MiB, of which 200 are reserved")
	}
}
