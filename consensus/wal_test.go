package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// modelLog is the reference model of a wal and its store.
type modelLog struct {
	first   uint64
	entries []*raft.Log
}

func (p *modelLog) last() uint64 { return p.first + uint64(len(p.entries)) - 1 }

// walFixture runs a wal next to its model and simulates power failures.
type walFixture struct {
	t     *testing.T
	rng   *rand.Rand
	dir   string
	disk  *faultyDisk
	wal   *wal
	model modelLog
	term  uint64
}

func (r *walFixture) open(dir string) {
	r.t.Helper()
	bolt, err := openBolt(filepath.Join(dir, logFile), time.Second, true)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := bolt.SetUint64(keyTerm, 1); err != nil {
		r.t.Fatal(err)
	}
	r.disk = &faultyDisk{logStore: bolt}
	if r.wal, err = openWAL(dir, 1<<20, r.disk); err != nil {
		r.t.Fatal(err)
	}
	r.dir = dir
}

// powerFail simulates a power failure: a new wal opens a copy of the files, with a torn record at the end.
func (r *walFixture) powerFail() {
	r.t.Helper()
	next := r.t.TempDir()
	r.wal.flushMu.Lock() // torn bbolt writes are not under test
	for _, name := range []string{logFile, walFile} {
		data, err := os.ReadFile(filepath.Join(r.dir, name))
		if err != nil {
			r.t.Fatal(err)
		}
		if name == walFile {
			half := r.next(3, 100)
			half[2].Extensions = []byte("its last byte is missing")
			torn := appendRecord(nil, half)
			finishRecord(torn, r.wal.epoch)
			copy(data[r.wal.offset:], torn[:r.rng.IntN(len(torn))])
		}
		if err := os.WriteFile(filepath.Join(next, name), data, 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
	r.wal.flushMu.Unlock()
	if err := r.wal.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.open(next)
}

// next returns n random entries that follow the last one.
func (r *walFixture) next(n, size int) (logs []*raft.Log) {
	for i := range n {
		l := &raft.Log{Index: r.model.last() + 1 + uint64(i), Term: r.term, Type: raft.LogType(r.rng.IntN(3)),
			Data: make([]byte, r.rng.IntN(size))}
		for i := range l.Data {
			l.Data[i] = byte(r.rng.Uint32())
		}
		if r.rng.IntN(2) == 0 {
			l.Extensions, l.AppendedAt = []byte("more"), time.Unix(0, r.rng.Int64N(1<<60))
		}
		logs = append(logs, l)
	}
	return logs
}

func (r *walFixture) step() (op string, err error) {
	switch n := r.rng.IntN(20); {
	case n < 12:
		size := 2000
		if r.rng.IntN(20) == 0 {
			size = 2 * walMaxBatch
		}
		logs := r.next(1+r.rng.IntN(4), size)
		r.model.entries = append(r.model.entries, logs...)
		return fmt.Sprintf("store %d from %d on", len(logs), logs[0].Index), r.wal.StoreLogs(logs)
	case n < 13 && len(r.model.entries) > 0: // a new leader overwrites a suffix
		r.term++
		keep := r.rng.IntN(len(r.model.entries))
		from, to := r.model.first+uint64(keep), r.model.last()
		r.model.entries = r.model.entries[:keep:keep]
		return fmt.Sprintf("remove the end from %d on", from), r.wal.DeleteRange(from, to)
	case n < 15 && len(r.model.entries) > 0: // a snapshot covers a prefix
		drop := 1 + r.rng.IntN(len(r.model.entries))
		from := r.model.first
		r.model.first = from + uint64(drop)
		r.model.entries = r.model.entries[drop:]
		return fmt.Sprintf("trim %d from %d on", drop, from), r.wal.DeleteRange(from, r.model.first-1)
	case n < 16 && len(r.model.entries) == 0: // the leader's snapshot skips ahead
		r.model.first += uint64(r.rng.IntN(100))
		return fmt.Sprintf("continue at %d", r.model.first), nil
	case n < 18:
		return "move", r.wal.flush()
	default:
		r.powerFail()
		return "power failure", nil
	}
}

// check compares the wal with the model.
func (r *walFixture) check() error {
	first, err1 := r.wal.FirstIndex()
	last, err2 := r.wal.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if len(r.model.entries) == 0 {
		if first != 0 || last != 0 {
			return fmt.Errorf("log has %d to %d, want no entries", first, last)
		}
		return nil
	}
	if first != r.model.first || last != r.model.last() {
		return fmt.Errorf("log has %d to %d, want %d to %d", first, last, r.model.first, r.model.last())
	}
	for i, want := range r.model.entries {
		var got raft.Log
		if err := r.wal.GetLog(r.model.first+uint64(i), &got); err != nil {
			return fmt.Errorf("entry %d: %w", want.Index, err)
		}
		if got.Index != want.Index || got.Term != want.Term || got.Type != want.Type ||
			!bytes.Equal(got.Data, want.Data) ||
			!bytes.Equal(got.Extensions, want.Extensions) || !got.AppendedAt.Equal(want.AppendedAt) {
			return fmt.Errorf("entry %d is %+v, want %+v", want.Index, got, *want)
		}
	}
	return nil
}

// The wal matches the model under random appends, truncations and power failures.
func TestWALMatchesModel(t *testing.T) {
	for seed := range uint64(6) {
		r := &walFixture{t: t, rng: rand.New(rand.NewPCG(seed, 0)), model: modelLog{first: 1}, term: 1}
		r.open(t.TempDir())
		var steps []string
		for range 120 {
			op, err := r.step()
			steps = append(steps, op)
			if err = errors.Join(err, r.check()); err != nil {
				t.Fatalf("seed %d: %v after %q", seed, err, steps)
			}
		}
		if err := r.wal.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// When the file is full, the wal starts again at offset 0 and ignores the stale records that follow.
func TestWALWrapsAround(t *testing.T) {
	r := &walFixture{t: t, rng: rand.New(rand.NewPCG(1, 1)), model: modelLog{first: 1}, term: 1}
	r.open(t.TempDir())
	for wraps := 0; wraps < 2; {
		before := r.wal.offset
		logs := r.next(2, walMaxBatch)
		r.model.entries = append(r.model.entries, logs...)
		if err := r.wal.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		if r.wal.offset < before {
			wraps++
			r.powerFail()
		}
	}
	if err := r.check(); err != nil {
		t.Error(err)
	}
	if err := r.wal.Close(); err != nil {
		t.Fatal(err)
	}
}

// After a failed flush, acknowledged entries are kept and no more are accepted until the store works again.
func TestWALReportsFlushError(t *testing.T) {
	r := &walFixture{t: t, rng: rand.New(rand.NewPCG(2, 2)), model: modelLog{first: 1}, term: 1}
	r.open(t.TempDir())
	store := func() error {
		logs := r.next(1, 100)
		err := r.wal.StoreLogs(logs)
		if err == nil {
			r.model.entries = append(r.model.entries, logs...)
		}
		return err
	}
	full := errors.New("no space left")
	r.disk.fault.Store(&full)
	if err := store(); err != nil {
		t.Fatal(err)
	}
	if err := r.wal.flush(); !errors.Is(err, full) {
		t.Errorf("moved: %v", err)
	}
	if err := store(); !errors.Is(err, full) {
		t.Errorf("stored in a full log: %v", err)
	}
	r.disk.fault.Store(nil)
	if err := errors.Join(store(), r.check()); err != nil {
		t.Error(err)
	}
	if err := r.wal.Close(); err != nil {
		t.Fatal(err)
	}
}

// If raft.db is removed, the records of the old log are not replayed into the new one.
func TestWALOfAnotherLog(t *testing.T) {
	r := &walFixture{t: t, rng: rand.New(rand.NewPCG(3, 3)), model: modelLog{first: 1}, term: 1}
	dir := t.TempDir()
	r.open(dir)
	if err := errors.Join(r.wal.StoreLogs(r.next(3, 100)), r.wal.Close(),
		os.Remove(filepath.Join(dir, logFile))); err != nil {
		t.Fatal(err)
	}
	for range 2 { // not even after the new log has a term
		bolt, err := openBolt(filepath.Join(dir, logFile), time.Second, true)
		if err != nil {
			t.Fatal(err)
		}
		if r.wal, err = openWAL(dir, 1<<20, bolt); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(r.check(), r.wal.SetUint64(keyTerm, 2), r.wal.Close()); err != nil {
			t.Error(err)
		}
	}
}

// A record whose write failed may be on disk. Once Raft has overwritten its first entry, the rest belongs to an older
// term and must not be replayed after a power failure.
func TestWALDiscardsFailedWrite(t *testing.T) {
	r := &walFixture{t: t, rng: rand.New(rand.NewPCG(4, 4)), model: modelLog{first: 1}, term: 2}
	r.open(t.TempDir())
	refused := r.next(3, 100)
	record := appendRecord(nil, refused)
	finishRecord(record, r.wal.epoch)
	good := r.wal.file
	bad, err := os.Open(good.Name()) // read-only
	if err != nil {
		t.Fatal(err)
	}
	if _, err := good.WriteAt(record, r.wal.offset); err != nil {
		t.Fatal(err)
	}
	r.wal.file = bad
	if err := r.wal.StoreLogs(refused); err == nil {
		t.Error("stored in a file that cannot be written")
	}
	r.wal.file = good
	r.term++
	other := r.next(1, 100)
	other[0].Data = make([]byte, 2*walMaxBatch) // bypasses the write-ahead log
	r.model.entries = append(r.model.entries, other...)
	if err := errors.Join(bad.Close(), r.wal.StoreLogs(other)); err != nil {
		t.Fatal(err)
	}
	r.wal.offset += int64(len(record)) // put the torn record after the failed one, so that it does not overwrite it
	r.powerFail()
	if err := errors.Join(r.check(), r.wal.Close()); err != nil {
		t.Error(err)
	}
}
