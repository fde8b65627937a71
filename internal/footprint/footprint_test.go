package footprint

import (
	"slices"
	"testing"
)

func TestShouldFree(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		name   string
		lowest uint64
		steps  []usage
		want   []bool
	}{
		{"after startup", 0, []usage{{20 * mb, 20 * mb}, {20 * mb, 20 * mb}}, []bool{false, true}},
		{"busy", 10 * mb, []usage{{5 * mb, 50 * mb}, {10 * mb, 90 * mb}}, []bool{false, false}},
		{"slow growth", 10 * mb, []usage{{mb, 11 * mb}, {2 * mb, 12 * mb}}, []bool{false, true}},
		{"recently freed", 10 * mb, []usage{{mb, 14 * mb}, {mb, 14 * mb}}, []bool{false, true}},
		{"fast growth", 10 * mb, []usage{{mb, 16 * mb}}, []bool{true}},
		{"large heap", 1000 * mb, []usage{{mb, 1100 * mb}, {mb, 1100 * mb}}, []bool{false, false}},
		{"shrunken heap", 1000 * mb, []usage{{mb, 10 * mb}, {2 * mb, 12 * mb}}, []bool{false, true}},
	} {
		for wasBusy, rest := range map[bool]int{true: restIntervals, false: idleRestIntervals} {
			h := history{lowest: c.lowest, intervals: rest - 2, wasBusy: wasBusy}
			for i, u := range c.steps {
				if got := h.shouldFree(u); got != c.want[i] {
					t.Errorf("%s, busy before: %t, step %d: got %v, want %v", c.name, wasBusy, i, got, c.want[i])
				}
			}
		}
	}
}

func TestPeriodicWorkInLargeHeap(t *testing.T) {
	const mb, heap = 1 << 20, 120 << 20

	// Every third interval has a scan, during which nothing is freed. The idle rest ends with one.
	for first, want := range map[uint64]int{5 * mb: idleRestIntervals + 1, 20 * mb: restIntervals} {
		h, garbage := history{lowest: heap}, first
		for h.intervals < 2*idleRestIntervals && !h.shouldFree(usage{allocated: garbage, held: heap + garbage}) {
			if h.intervals%3 == 0 {
				garbage += 5 * mb
			}
		}

		if h.intervals != want {
			t.Errorf("%d MB at first: freed after %d intervals, want %d", first/mb, h.intervals, want)
		}
	}
}

func TestCleanMappings(t *testing.T) {
	entry := func(head, file, anonymous, swap string) string {
		return head + " 00000000 fe:00 12   " + file + "\nAnonymous:   " + anonymous + " kB\nSwap:   " + swap +
			" kB\nVmFlags: rd mr\n"
	}
	const exe = "/my bin/drover (deleted)"
	smaps := entry("1000-2000 r-xp", exe, "0", "0") + entry("2000-3000 r--p", exe, "40", "0") +
		entry("3000-4000 r--p", exe, "0", "4") + entry("4000-5000 rw-p", exe, "0", "0") +
		entry("5000-6000 r--p", exe, "0", "0") + entry("6000-7000 r--s", "/raft.db", "0", "0")

	want := []mapping{{0x1000, 0x2000}, {0x5000, 0x6000}}
	if got := cleanMappings(smaps, exe); !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}
