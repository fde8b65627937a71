package consensus

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func size(t *testing.T, s *server) int64 {
	t.Helper()
	fi, err := os.Stat(filepath.Join(s.dir, logFile))
	if err != nil {
		t.Fatal(err)
	}
	return fi.Size()
}

// faultyDisk is a log store that stalls or fails on demand.
type faultyDisk struct {
	logStore
	hang  atomic.Pointer[chan struct{}] // writes block until it is closed
	fault atomic.Pointer[error]
	slow  atomic.Int64 // duration of a write of the term or vote
}

func (b *faultyDisk) StoreLogs(l []*raft.Log) error {
	if ch := b.hang.Load(); ch != nil {
		<-*ch
	}
	if err := b.fault.Load(); err != nil {
		return *err
	}
	return b.logStore.StoreLogs(l)
}

func (b *faultyDisk) Set(key, v []byte) error {
	time.Sleep(time.Duration(b.slow.Load()))
	return b.logStore.Set(key, v)
}

func (b *faultyDisk) SetUint64(key []byte, v uint64) error {
	time.Sleep(time.Duration(b.slow.Load()))
	if err := b.fault.Load(); err != nil {
		return *err
	}
	return b.logStore.SetUint64(key, v)
}

// faultyDisks gives every server a faultyDisk and records the calls of OnStall.
type faultyDisks struct {
	mu     sync.Mutex
	disks  map[string]*faultyDisk
	stalls map[string][]error
}

func (b *faultyDisks) tune(c *Config) {
	id := c.NodeID
	c.wrapStore = func(s logStore) logStore {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.disks[id] = &faultyDisk{logStore: s}
		return b.disks[id]
	}
	c.OnStall = func(err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.stalls[id] = append(b.stalls[id], err)
	}
}

func (b *faultyDisks) stallsOf(id string) []error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.stalls[id])
}

func newFaultyDisks() *faultyDisks {
	return &faultyDisks{disks: map[string]*faultyDisk{}, stalls: map[string][]error{}}
}

func TestHungDiskOfTheLeader(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		bad := newFaultyDisks()
		cl := bootstrapped(t, 3, bad.tune)
		old := cl.leader()
		cl.propose(old, "before")
		release := make(chan struct{})
		bad.disks[old.id].hang.Store(&release)
		start := time.Now()
		_, err := old.Propose(t.Context(), []byte("hangs"))
		if !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("propose to a hung disk: %v", err)
		}
		for len(bad.stallsOf(old.id)) == 0 && time.Since(start) < time.Minute {
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(start); took < 5*time.Second || took > 6*time.Second {
			t.Errorf("watchdog after %s", took)
		}
		// The transport is closed, so the others elect a leader although this server has not stepped down.
		cl.mu.Lock()
		delete(cl.servers, old.id)
		cl.mu.Unlock()
		fresh := cl.leader()
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("new leader after %s", took)
		}
		cl.propose(fresh, "after")
		stalls := bad.stallsOf(old.id)
		if len(stalls) != 1 || !errors.Is(stalls[0], ErrStalled) {
			t.Errorf("stalls %v", stalls)
		}
		if err := old.Close(); !errors.Is(err, ErrStalled) {
			t.Errorf("close over a hung disk: %v", err)
		}
		close(release)
		time.Sleep(time.Minute)
	})
}

func TestSlowDiskIsNotHung(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		bad := newFaultyDisks()
		cl := bootstrapped(t, 1, bad.tune)
		s := cl.leader()
		for range 5 {
			release := make(chan struct{})
			bad.disks[s.id].hang.Store(&release)
			time.AfterFunc(4900*time.Millisecond, func() {
				bad.disks[s.id].hang.Store(nil)
				close(release)
			})
			cl.propose(s, "slow")
		}
		time.Sleep(time.Minute)
		if stalls := bad.stallsOf(s.id); len(stalls) != 0 {
			t.Errorf("stalls %v", stalls)
		}
	})
}

func TestFullDiskOfTheLeader(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		bad := newFaultyDisks()
		cl := bootstrapped(t, 3, bad.tune)
		old := cl.leader()
		full := error(&os.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC})
		bad.disks[old.id].fault.Store(&full)
		_, err := old.Propose(t.Context(), []byte("x"))
		if !errors.Is(err, ErrUnknownOutcome) || !strings.Contains(err.Error(), "no space left") {
			t.Errorf("propose to a full disk: %v", err)
		}
		if !errors.Is(old.StoreError(), syscall.ENOSPC) ||
			!strings.Contains(old.Stats()["store_error"], "no space left") {
			t.Errorf("store error %v", old.StoreError())
		}
		bad.disks[old.id].fault.Store(nil) // before it must save a vote
		time.Sleep(5 * time.Second)
		cl.propose(cl.leader(), "y")
		cl.converged()
		if err := old.StoreError(); err != nil {
			t.Errorf("store error after it works again: %v", err)
		}
	})
}

func TestUnsavedVoteCallsOnStall(t *testing.T) {
	var stallErr error
	w := &watchedStore{logStore: &faultyDisk{}, limit: time.Second, onStall: func(err error) { stallErr = err }}
	fault := error(syscall.EIO)
	w.logStore.(*faultyDisk).fault.Store(&fault)
	if err := w.SetUint64([]byte("CurrentTerm"), 2); !errors.Is(err, syscall.EIO) || !errors.Is(stallErr, syscall.EIO) {
		t.Errorf("got %v, onStall got %v", err, stallErr)
	}
}

func TestSnapshotRestart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, func(c *Config) {
			c.SnapshotInterval = 100 * time.Millisecond
			c.SnapshotBytes = 20 * entryOverhead
			c.TrailingLogs = 5
		})
		l := cl.leader()
		for range 100 {
			cl.propose(l, "line")
		}
		time.Sleep(time.Second)
		if l.Stats()["last_snapshot_index"] == "0" {
			t.Fatal("no snapshot was taken")
		}
		want := cl.converged()
		// A restarted server restores its own snapshot, and a new server receives the leader's.
		f := cl.follower()
		applied := f.AppliedIndex()
		cl.stop(f)
		back := cl.open(f.id, f.host.IP())
		if got := back.fsm.all(); len(got) < 80 {
			t.Errorf("%d lines restored", len(got))
		}
		n4 := cl.open("n4", "10.0.0.4")
		if err := cl.leader().AddNonvoter(t.Context(), n4.id, n4.addr); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if got := cl.converged(); !slices.Equal(got, want) {
			t.Errorf("%d lines, want %d", len(got), len(want))
		}
		if back.AppliedIndex() < applied || n4.AppliedIndex() < applied {
			t.Errorf("applied %d and %d, before %d", back.AppliedIndex(), n4.AppliedIndex(), applied)
		}
	})
}

func TestOperatorRestores(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l := cl.leader()
		if _, err := l.Propose(t.Context(), []byte("a")); err != nil {
			t.Fatal(err)
		}
		cl.propose(l, "b")
		const saved = "a\nb\n"
		index := cl.propose(l, "c")
		for op, err := range map[string]error{
			"damaged":  l.RestoreSnapshot(t.Context(), 0, snapshotOf("damaged\n")),
			"unsaved":  l.RestoreSnapshot(t.Context(), 0, func(io.Writer) error { return io.ErrUnexpectedEOF }),
			"follower": cl.follower().RestoreSnapshot(t.Context(), 0, snapshotOf(saved)),
		} {
			if err == nil {
				t.Errorf("%s: restored", op)
			}
		}
		ahead := index + 5000 // the snapshot comes from a cluster with a longer log
		if err := l.RestoreSnapshot(t.Context(), ahead, snapshotOf(saved)); err != nil {
			t.Fatal(err)
		}
		if got := cl.propose(l, "d"); got <= ahead {
			t.Errorf("index went from %d to %d, want more than the file's %d", index, got, ahead)
		}
		if got := cl.converged(); !slices.Equal(got, []string{"a", "b", "d"}) {
			t.Errorf("got %q", got)
		}
		left, err := filepath.Glob(filepath.Join(l.dir, "restore-*"))
		if err != nil || len(left) != 0 {
			t.Errorf("left behind %v, %v", left, err)
		}
	})
}

// snapshotOf returns a function that writes text as a snapshot.
func snapshotOf(text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}
}

// A transport need not be a ContextDialer, and Close closes every connection.
func TestStreamsCloseEverything(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := newCluster(t, nil)
		cfg, s := cl.config("n1", "10.0.0.1")
		cfg.Transport = struct{ raft.StreamLayer }{cfg.Transport}
		cfg.Address = "n1.example:4647"
		st := newStreamLayer(cfg)
		if st.Addr().String() != "n1.example:4647" || st.Addr().Network() != "tcp" {
			t.Errorf("address %s", st.Addr())
		}
		other := cl.net.Host("10.0.0.2")
		ln, err := other.Listen(t.Context(), ":4647")
		if err != nil {
			t.Fatal(err)
		}
		out, err := st.Dial("10.0.0.2:4647", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := st.Dial("10.0.0.9:4647", time.Second); err == nil {
			t.Error("dialed an address without a listener")
		}
		theirs, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		in, err := other.Dial(t.Context(), s.addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := st.Accept(); err != nil {
			t.Fatal(err)
		}
		if err := st.Close(); err != nil {
			t.Fatal(err)
		}
		for _, c := range []net.Conn{theirs, in} {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("read: %v", err)
			}
		}
		if _, err := out.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("write: %v", err)
		}
		if _, err := st.Dial("10.0.0.2:4647", time.Second); !errors.Is(err, net.ErrClosed) {
			t.Errorf("dial after close: %v", err)
		}
	})
}
