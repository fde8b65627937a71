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

// plainLog is what a log is: the slow twin of a wal and its store.
type plainLog struct {
	first   uint64
	entries []*raft.Log
}

func (p *plainLog) last() uint64 { return p.first + uint64(len(p.entries)) - 1 }

// walRig is a wal that loses its power now and then.
type walRig struct {
	t    *testing.T
	rng  *rand.Rand
	dir  string
	disk *badDisk
	wal  *wal
	twin plainLog
	term uint64
}

func (r *walRig) open(dir string) {
	r.t.Helper()
	bolt, err := openBolt(filepath.Join(dir, logFile), time.Second, true)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := bolt.SetUint64(keyTerm, 1); err != nil {
		r.t.Fatal(err)
	}
	r.disk = &badDisk{logStore: bolt}
	if r.wal, err = openWAL(dir, 1<<20, r.disk); err != nil {
		r.t.Fatal(err)
	}
	r.dir = dir
}

// cut takes the power away: another wal opens the files as they are, with what was being written half there.
func (r *walRig) cut() {
	r.t.Helper()
	next := r.t.TempDir()
	r.wal.moving.Lock() // what is half in a file of bbolt's is bbolt's affair
	for _, name := range []string{logFile, walFile} {
		data, err := os.ReadFile(filepath.Join(r.dir, name))
		if err != nil {
			r.t.Fatal(err)
		}
		if name == walFile {
			half := r.next(3, 100)
			half[2].Extensions = []byte("its last byte is missing")
			torn := appendRecord(nil, half)
			sealRecord(torn, r.wal.epoch)
			copy(data[r.wal.at:], torn[:r.rng.IntN(len(torn))])
		}
		if err := os.WriteFile(filepath.Join(next, name), data, 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
	r.wal.moving.Unlock()
	if err := r.wal.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.open(next)
}

// next makes entries that follow the newest.
func (r *walRig) next(n, size int) (logs []*raft.Log) {
	for i := range n {
		l := &raft.Log{Index: r.twin.last() + 1 + uint64(i), Term: r.term, Type: raft.LogType(r.rng.IntN(3)),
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

func (r *walRig) step() (what string, err error) {
	switch n := r.rng.IntN(20); {
	case n < 12:
		size := 2000
		if r.rng.IntN(20) == 0 {
			size = 2 * walMost
		}
		logs := r.next(1+r.rng.IntN(4), size)
		r.twin.entries = append(r.twin.entries, logs...)
		return fmt.Sprintf("store %d from %d on", len(logs), logs[0].Index), r.wal.StoreLogs(logs)
	case n < 13 && len(r.twin.entries) > 0: // another leader knows better
		r.term++
		keep := r.rng.IntN(len(r.twin.entries))
		from, to := r.twin.first+uint64(keep), r.twin.last()
		r.twin.entries = r.twin.entries[:keep:keep]
		return fmt.Sprintf("remove the end from %d on", from), r.wal.DeleteRange(from, to)
	case n < 15 && len(r.twin.entries) > 0: // a snapshot has them
		drop := 1 + r.rng.IntN(len(r.twin.entries))
		from := r.twin.first
		r.twin.first = from + uint64(drop)
		r.twin.entries = r.twin.entries[drop:]
		return fmt.Sprintf("trim %d from %d on", drop, from), r.wal.DeleteRange(from, r.twin.first-1)
	case n < 16 && len(r.twin.entries) == 0: // a snapshot of the leader's has more
		r.twin.first += uint64(r.rng.IntN(100))
		return fmt.Sprintf("go on at %d", r.twin.first), nil
	case n < 18:
		return "move", r.wal.move()
	default:
		r.cut()
		return "cut the power", nil
	}
}

// check compares everything with the twin.
func (r *walRig) check() error {
	first, err1 := r.wal.FirstIndex()
	last, err2 := r.wal.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if len(r.twin.entries) == 0 {
		if first != 0 || last != 0 {
			return fmt.Errorf("it has %d to %d, want nothing", first, last)
		}
		return nil
	}
	if first != r.twin.first || last != r.twin.last() {
		return fmt.Errorf("it has %d to %d, want %d to %d", first, last, r.twin.first, r.twin.last())
	}
	for i, want := range r.twin.entries {
		var got raft.Log
		if err := r.wal.GetLog(r.twin.first+uint64(i), &got); err != nil {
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

// TestWALIsALog: whatever is stored, removed and trimmed, and whenever the power is cut, it holds what a plain list
// would.
func TestWALIsALog(t *testing.T) {
	for seed := range uint64(6) {
		r := &walRig{t: t, rng: rand.New(rand.NewPCG(seed, 0)), twin: plainLog{first: 1}, term: 1}
		r.open(t.TempDir())
		var steps []string
		for range 120 {
			what, err := r.step()
			steps = append(steps, what)
			if err = errors.Join(err, r.check()); err != nil {
				t.Fatalf("seed %d: %v after %q", seed, err, steps)
			}
		}
		if err := r.wal.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestWALBeginsAnew: when the file is full, its beginning is used again, and the records behind it are of the past.
func TestWALBeginsAnew(t *testing.T) {
	r := &walRig{t: t, rng: rand.New(rand.NewPCG(1, 1)), twin: plainLog{first: 1}, term: 1}
	r.open(t.TempDir())
	for began := 0; began < 2; {
		before := r.wal.at
		logs := r.next(2, walMost)
		r.twin.entries = append(r.twin.entries, logs...)
		if err := r.wal.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		if r.wal.at < before {
			began++
			r.cut()
		}
	}
	if err := r.check(); err != nil {
		t.Error(err)
	}
	if err := r.wal.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestWALSaysThatTheLogIsFull: what was promised stays, and nothing more is promised until the log can be written
// again.
func TestWALSaysThatTheLogIsFull(t *testing.T) {
	r := &walRig{t: t, rng: rand.New(rand.NewPCG(2, 2)), twin: plainLog{first: 1}, term: 1}
	r.open(t.TempDir())
	store := func() error {
		logs := r.next(1, 100)
		err := r.wal.StoreLogs(logs)
		if err == nil {
			r.twin.entries = append(r.twin.entries, logs...)
		}
		return err
	}
	full := errors.New("no space left")
	r.disk.fault.Store(&full)
	if err := store(); err != nil {
		t.Fatal(err)
	}
	if err := r.wal.move(); !errors.Is(err, full) {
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

// TestWALOfAnotherLog: who moves raft.db away begins anew, and nothing comes back.
func TestWALOfAnotherLog(t *testing.T) {
	r := &walRig{t: t, rng: rand.New(rand.NewPCG(3, 3)), twin: plainLog{first: 1}, term: 1}
	dir := t.TempDir()
	r.open(dir)
	if err := errors.Join(r.wal.StoreLogs(r.next(3, 100)), r.wal.Close(),
		os.Remove(filepath.Join(dir, logFile))); err != nil {
		t.Fatal(err)
	}
	for range 2 { // nor when it has a term, later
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

// TestWALForgetsWhatItRefused: a record whose write failed may be on the disk. Once raft has put another entry in the
// place of its first one, the rest must not follow that after a power cut: it is of an older term.
func TestWALForgetsWhatItRefused(t *testing.T) {
	r := &walRig{t: t, rng: rand.New(rand.NewPCG(4, 4)), twin: plainLog{first: 1}, term: 2}
	r.open(t.TempDir())
	refused := r.next(3, 100)
	record := appendRecord(nil, refused)
	sealRecord(record, r.wal.epoch)
	good := r.wal.file
	bad, err := os.Open(good.Name()) // for reading only
	if err != nil {
		t.Fatal(err)
	}
	if _, err := good.WriteAt(record, r.wal.at); err != nil {
		t.Fatal(err)
	}
	r.wal.file = bad
	if err := r.wal.StoreLogs(refused); err == nil {
		t.Error("stored in a file that cannot be written")
	}
	r.wal.file = good
	r.term++
	other := r.next(1, 100)
	other[0].Data = make([]byte, 2*walMost) // goes to the log at once
	r.twin.entries = append(r.twin.entries, other...)
	if err := errors.Join(bad.Close(), r.wal.StoreLogs(other)); err != nil {
		t.Fatal(err)
	}
	r.wal.at += int64(len(record)) // what is half written when the power goes is behind it, and does not hide it
	r.cut()
	if err := errors.Join(r.check(), r.wal.Close()); err != nil {
		t.Error(err)
	}
}
