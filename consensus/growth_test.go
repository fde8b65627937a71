package consensus

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestGrowthIsOfBytes: few large entries make a snapshot due as many small ones do, and a large state makes it due
// later.
func TestGrowthIsOfBytes(t *testing.T) {
	var g growth
	apply := func(n, size int) {
		for range n {
			g.add(size)
		}
	}
	const least = 1 << 20
	apply(1000, 100)
	if g.due(least) {
		t.Error("due after a thousand small entries")
	}
	apply(1, 1<<20)
	if !g.due(least) {
		t.Error("not due after a large one")
	}
	upTo := g.now()
	apply(10, 100)
	g.saved(upTo, 12<<20)
	if g.due(1) {
		t.Error("due again right after a snapshot of 12 MiB")
	}
	apply(11, 1<<20)
	if g.due(least) {
		t.Error("due after less than the last snapshot's size")
	}
	apply(1, 1<<20)
	if !g.due(least) {
		t.Error("not due after the last snapshot's size")
	}
	g.restored()
	if g.due(least) {
		t.Error("due right after a restore")
	}
}

// memoryLog is a log without a disk.
type memoryLog struct {
	*raft.InmemStore
	deletes [][2]uint64
}

func (m *memoryLog) DeleteRange(from, to uint64) error {
	m.deletes = append(m.deletes, [2]uint64{from, to})
	return m.InmemStore.DeleteRange(from, to)
}

func (m *memoryLog) Close() error { return nil }

// TestTrailingIsOfBytes: large entries are kept behind a snapshot in smaller numbers.
func TestTrailingIsOfBytes(t *testing.T) {
	logs := raft.NewInmemStore()
	for i := range uint64(3000) {
		size := 10
		if i >= 2000 {
			size = 1000
		}
		if err := logs.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	for want, bytes := range map[uint64]int{0: 999, 1: 1000, 50: 50_500, 1000: 1 << 30} {
		if got := trailing(logs, 3000, 1000, bytes); got != want {
			t.Errorf("%d entries in %d bytes, want %d", got, bytes, want)
		}
	}
	if got := trailing(logs, 5, 1000, 1<<30); got != 5 {
		t.Errorf("%d entries of a log of 5", got)
	}
}

// TestTrimIsInPieces: the beginning of a log goes a piece at a time, its end at once.
func TestTrimIsInPieces(t *testing.T) {
	m := &memoryLog{InmemStore: raft.NewInmemStore()}
	w := &watchedStore{logStore: struct {
		*memoryLog
		raft.StableStore
	}{m, nil}, limit: time.Second}
	for i := range uint64(2000) {
		if err := w.StoreLog(&raft.Log{Index: i + 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.DeleteRange(1, trimAtOnce+10); err != nil {
		t.Fatal(err)
	}
	if err := w.DeleteRange(600, 2000); err != nil {
		t.Fatal(err)
	}
	want := [][2]uint64{{1, trimAtOnce}, {trimAtOnce + 1, trimAtOnce + 10}, {600, 2000}}
	if len(m.deletes) != 3 || m.deletes[0] != want[0] || m.deletes[1] != want[1] || m.deletes[2] != want[2] {
		t.Errorf("deleted %v, want %v", m.deletes, want)
	}
}

// TestLargeEntriesTravel: messages are bounded in bytes, and everything arrives.
func TestLargeEntriesTravel(t *testing.T) {
	if n := fitting([]*raft.Log{{Data: make([]byte, maxAppendBytes+1)}, {}}); n != 1 {
		t.Errorf("%d entries in the first message, want the large one alone", n)
	}
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l := cl.leader()
		f := cl.follower()
		cl.stop(f) // so that it has a lot to be sent
		big := string(bytes.Repeat([]byte("x"), 600_000))
		for range 40 {
			cl.propose(l, big)
		}
		cl.open(f.id, f.host.IP())
		if got := cl.same(); len(got) != 40 {
			t.Errorf("%d lines, want 40", len(got))
		}
	})
}
