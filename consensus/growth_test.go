package consensus

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// Snapshots are triggered by bytes rather than by the number of entries, and less often for a large state.
func TestSnapshotDue(t *testing.T) {
	var g logGrowth
	apply := func(n, size int) {
		for range n {
			g.add(size)
		}
	}
	const threshold = 1 << 20
	apply(1000, 100)
	if g.snapshotDue(threshold) {
		t.Error("due after a thousand small entries")
	}
	apply(1, 1<<20)
	if !g.snapshotDue(threshold) {
		t.Error("not due after a large one")
	}
	upTo := g.current()
	apply(10, 100)
	g.recordSnapshot(upTo, 12<<20)
	if g.snapshotDue(1) {
		t.Error("due again right after a snapshot of 12 MiB")
	}
	apply(11, 1<<20)
	if g.snapshotDue(threshold) {
		t.Error("due after less than the last snapshot's size")
	}
	apply(1, 1<<20)
	if !g.snapshotDue(threshold) {
		t.Error("not due after the last snapshot's size")
	}
	g.recordRestore()
	if g.snapshotDue(threshold) {
		t.Error("due right after a restore")
	}
}

func TestSnapshotAfterACommand(t *testing.T) {
	m := &fsmAdapter{fsm: new(journal), snapshotAfter: func(command []byte) bool { return string(command) == "raise" }}
	isDueAfter := func(index uint64, command string) bool {
		m.Apply(&raft.Log{Index: index, Type: raft.LogCommand, Data: []byte(command)})
		return m.growth.snapshotDue(1 << 20)
	}

	if isDueAfter(1, "other") {
		t.Error("due after an ordinary command")
	}
	before := m.growth.current()
	if !isDueAfter(2, "raise") {
		t.Error("not due after the command")
	}

	m.growth.recordSnapshot(before, 1)
	if !isDueAfter(3, "other") {
		t.Error("not due after a snapshot that lacks the command")
	}
	m.growth.recordSnapshot(m.growth.current(), 1)
	if isDueAfter(4, "other") {
		t.Error("still due after a snapshot that has the command")
	}
}

// memoryLog is an in-memory log store that records deletions.
type memoryLog struct {
	*raft.InmemStore
	deletes [][2]uint64
}

func (m *memoryLog) DeleteRange(from, to uint64) error {
	m.deletes = append(m.deletes, [2]uint64{from, to})
	return m.InmemStore.DeleteRange(from, to)
}

func (m *memoryLog) Close() error { return nil }

// Fewer entries are retained after a snapshot if they are large.
func TestTrailingLogs(t *testing.T) {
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
		if got := trailingLogs(logs, 3000, 1000, bytes); got != want {
			t.Errorf("%d entries in %d bytes, want %d", got, bytes, want)
		}
	}
	if got := trailingLogs(logs, 5, 1000, 1<<30); got != 5 {
		t.Errorf("%d entries of a log of 5", got)
	}
}

// A prefix of the log is deleted in batches, and a suffix in one write.
func TestDeleteRangeInBatches(t *testing.T) {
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
	if err := w.DeleteRange(1, truncateBatch+10); err != nil {
		t.Fatal(err)
	}
	if err := w.DeleteRange(600, 2000); err != nil {
		t.Fatal(err)
	}
	want := [][2]uint64{{1, truncateBatch}, {truncateBatch + 1, truncateBatch + 10}, {600, 2000}}
	if len(m.deletes) != 3 || m.deletes[0] != want[0] || m.deletes[1] != want[1] || m.deletes[2] != want[2] {
		t.Errorf("deleted %v, want %v", m.deletes, want)
	}
}

// Large entries are replicated in requests of limited size.
func TestReplicateLargeEntries(t *testing.T) {
	if n := entriesThatFit([]*raft.Log{{Data: make([]byte, maxAppendBytes+1)}, {}}); n != 1 {
		t.Errorf("%d entries in the first request, want only the large one", n)
	}
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l := cl.leader()
		f := cl.follower()
		cl.stop(f) // so that it falls behind
		big := string(bytes.Repeat([]byte("x"), 600_000))
		for range 40 {
			cl.propose(l, big)
		}
		cl.open(f.id, f.host.IP())
		if got := cl.converged(); len(got) != 40 {
			t.Errorf("%d lines, want 40", len(got))
		}
	})
}
