package usage_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/drover-io/drover/metrics/usage"
)

func open(t *testing.T, dir string) *usage.Store {
	t.Helper()
	s, err := usage.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func read(t *testing.T, s *usage.Store, now time.Time, ago time.Duration) usage.History {
	t.Helper()
	h, err := s.Read(now, now.Add(-ago), func(string) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// sample returns the n-th sample of task a, which is busy every other half hour.
func sample(n int) usage.Use {
	return usage.Use{
		CPU: uint64(100 + 400*(n/180%2)), Memory: uint64(262_144 + 7*n), Processes: 3, NetIn: uint64(n % 7),
	}
}

// TestHistorySurvives checks that crashes in the middle of a frame over four days lose only those frames. The last hour
// must have every sample, and the last three days every step with its maximum.
func TestHistorySurvives(t *testing.T) {
	dir, start := t.TempDir(), time.Unix(1_800_000_000, 0)
	s := open(t, dir)
	now := start
	days := 4 * 24 * 360
	for n := range days {
		now = start.Add(time.Duration(n) * usage.Every)
		uses := map[string]usage.Use{"a": sample(n), "": {CPU: 1}}
		if n%1000 > 500 { // an intermittent series
			uses["b"] = usage.Use{Memory: uint64(n)}
		}
		if err := s.Add(now, uses); err != nil {
			t.Fatal(err)
		}
		if n%5000 == 4999 {
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			appendPartialFrame(t, dir)
			s = open(t, dir)
		}
	}
	defer s.Close()
	hour := read(t, s, now, time.Hour)
	if got := len(hour.Series["a"]); hour.Step != usage.Every || got < 360 || got > 361 {
		t.Errorf("the last hour has %d steps of %s", got, hour.Step)
	}
	for i, p := range hour.Series["a"] {
		n := days - len(hour.Series["a"]) + i
		want := sample(n)
		want.Memory = want.Memory / 1000 * 1000 // three significant digits
		if p.Mean != want || p.Max != want || !p.Time.Equal(start.Add(time.Duration(n)*usage.Every)) {
			t.Fatalf("sample %d is %+v, want %+v", n, p, want)
		}
	}
	long := read(t, s, now, usage.Coarse)
	if got := len(long.Series["a"]); long.Step != usage.Step || got < 862 || got > 864 {
		t.Errorf("three days have %d steps of %s", got, long.Step)
	}
	for _, p := range long.Series["a"] {
		if p.Mean.CPU != 100 && p.Mean.CPU != 500 || p.Max.CPU != p.Mean.CPU || p.Mean.Processes != 3 {
			t.Fatalf("a step is %+v", p)
		}
	}
	if got := len(long.Series["b"]); got > 500 || got < 400 {
		t.Errorf("task b has %d steps; want none for the periods in which it did not run", got)
	}
	if files, _ := os.ReadDir(dir); len(files) > 2+7 {
		t.Errorf("%d files are kept", len(files))
	}
}

// appendPartialFrame appends an incomplete frame to the newest file, as a crash would.
func appendPartialFrame(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "fine-*"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	f, err := os.OpenFile(slices.Max(files), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write([]byte{40, 0, 0, 0, 1, 2, 3, 4, 5, 6}); err != nil {
		t.Fatal(err)
	}
}

// TestHistoryIsSmall checks the size on disk of 100 constantly changing series.
func TestHistoryIsSmall(t *testing.T) {
	dir, now := t.TempDir(), time.Unix(1_800_000_000, 0)
	s := open(t, dir)
	defer s.Close()
	for n := range 2 * 360 {
		uses := map[string]usage.Use{}
		for i := range 100 {
			u := sample(n + i)
			u.CPU += uint64(n * i % 13)
			uses[string(rune('a'+i))+"0b5c9f7e-1111-8222-8333-444455556666/web"] = u
		}
		if err := s.Add(now.Add(time.Duration(n)*usage.Every), uses); err != nil {
			t.Fatal(err)
		}
	}
	size := int64(0)
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	if size > 600<<10 {
		t.Errorf("two hours of 100 tasks take %d KiB", size>>10)
	}
	h := read(t, s, now.Add(2*time.Hour), time.Hour)
	if got := len(slices.Collect(maps.Keys(h.Series))); got != 100 {
		t.Errorf("%d series", got)
	}
}

// TestClockSetBack checks that recording continues after the clock is set back, and that samples from the future are
// dropped.
func TestClockSetBack(t *testing.T) {
	s, now := open(t, t.TempDir()), time.Unix(1_800_000_000, 0)
	defer s.Close()
	for _, at := range []time.Time{now.Add(48 * time.Hour), now, now.Add(usage.Every)} {
		if err := s.Add(at, map[string]usage.Use{"a": {CPU: 1}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(read(t, s, now.Add(time.Minute), time.Hour).Series["a"]); got != 2 {
		t.Errorf("%d samples", got)
	}
}

// TestReadSkipsOtherSeries checks that reading one series does not copy the samples of the others.
func TestReadSkipsOtherSeries(t *testing.T) {
	const series, samples = 50, 100
	s, now := open(t, t.TempDir()), time.Unix(1_800_000_000, 0)
	defer s.Close()
	for n := range samples {
		uses := map[string]usage.Use{}
		for i := range series {
			uses[strconv.Itoa(i)] = usage.Use{Processes: uint64(i + n)}
		}
		now = now.Add(usage.Every)
		if err := s.Add(now, uses); err != nil {
			t.Fatal(err)
		}
	}
	allocs := testing.AllocsPerRun(1, func() {
		h, err := s.Read(now, now.Add(-time.Hour), func(name string) bool { return name == "7" })
		got := h.Series["7"]
		if err != nil || len(h.Series) != 1 || len(got) != samples || got[9].Mean.Processes != 16 {
			t.Errorf("got %v, %v", h, err)
		}
	})
	if allocs > series*samples/2 {
		t.Errorf("got %v heap allocations for %d samples", allocs, samples)
	}
}

func TestWrongClockKeepsHistory(t *testing.T) {
	for _, skew := range []time.Duration{-48 * time.Hour, 48 * time.Hour} {
		s, now := open(t, t.TempDir()), time.Unix(1_800_000_000, 0)
		defer s.Close()
		for _, at := range []time.Time{now, now.Add(skew), now.Add(usage.Every)} {
			if err := s.Add(at, map[string]usage.Use{"a": {CPU: 1}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := len(read(t, s, now.Add(time.Minute), time.Hour).Series["a"]); got != 2 {
			t.Errorf("%d samples after an error of %s", got, skew)
		}
	}
}

func TestRestartsAfterAWrongClockKeepHistory(t *testing.T) {
	dir, now := t.TempDir(), time.Unix(1_800_000_000, 0)
	for i := range 20 {
		s, at := open(t, dir), now.Add(time.Duration(i)*usage.Every)
		if i == 0 {
			at = at.AddDate(1, 0, 0)
		}
		if err := s.Add(at, map[string]usage.Use{"a": {CPU: 1}}); err != nil {
			t.Fatal(err)
		}
		if got := len(read(t, s, at, time.Hour).Series["a"]); i > 0 && got != i {
			t.Errorf("%d samples, want %d", got, i)
		}
		s.Close()
	}
}
