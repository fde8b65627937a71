package consensus

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// withWAL runs a test in virtual time, in which flushDelay never passes. The log must then match the model, both
// before and after a power failure.
func withWAL(t *testing.T, test func(*testing.T, *walFixture)) {
	simtime.Test(t, func(t *testing.T) {
		r := &walFixture{t: t, rng: rand.New(rand.NewPCG(5, 5)), model: modelLog{first: 1}, term: 1}
		r.open(t.TempDir())
		defer func() { must(t, r.wal.Close()) }()

		test(t, r)
		must(t, r.check())

		r.wal.offset = r.wal.size // the torn record must not overwrite a stale one
		r.powerFail()
		must(t, r.check())
	})
}

// appendEqualRecords appends n entries in records of one size, so that each ends where a stale record begins.
func (r *walFixture) appendEqualRecords(n int) {
	r.t.Helper()
	for range n {
		l := &raft.Log{Index: r.model.last() + 1, Term: r.term, Data: []byte("data")}
		r.model.entries = append(r.model.entries, l)
		must(r.t, r.wal.StoreLog(l))
	}
}

func TestWALDoesNotReplayTruncatedEntries(t *testing.T) {
	for appended := range 2 {
		withWAL(t, func(t *testing.T, r *walFixture) {
			r.appendEqualRecords(4)
			must(t, r.wal.DeleteRange(2, 4))
			r.model.entries = r.model.entries[:1]

			r.term++
			r.appendEqualRecords(appended)
		})
	}
}

func TestWALKeepsUnflushedEntriesWhenItWraps(t *testing.T) {
	withWAL(t, func(_ *testing.T, r *walFixture) {
		r.appendEqualRecords(4)
		r.wal.size = r.wal.offset
		r.appendEqualRecords(1)
	})
}

// A follower that has installed a snapshot continues its log at a later index.
func TestWALKeepsEntriesBeforeAGap(t *testing.T) {
	withWAL(t, func(t *testing.T, r *walFixture) {
		r.appendEqualRecords(2)
		r.model = modelLog{first: 10}
		r.appendEqualRecords(1)

		var l raft.Log
		if err := r.wal.GetLog(9, &l); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("index 9 has entry %d, %v", l.Index, err)
		}
		must(t, r.wal.GetLog(2, &l), r.wal.DeleteRange(1, 2))
	})
}

func TestReadRecordsStopsAtAnInvalidRecord(t *testing.T) {
	record := func(index uint64) []byte {
		data := appendRecord(nil, []*raft.Log{{Index: index, Data: []byte("data")}})
		finishRecord(data, 1)
		return data
	}

	for name, c := range map[string]struct {
		edit func(record []byte)
		want int
	}{
		"intact":              {func([]byte) {}, 3},
		"another epoch":       {func(b []byte) { finishRecord(b, 2) }, 1},
		"damaged data":        {func(b []byte) { b[len(b)-2]++ }, 1},
		"length past the end": {func(b []byte) { b[11]++ }, 1},
	} {
		second := record(2)
		c.edit(second)
		if got := readRecords(slices.Concat(record(1), second, record(3))); len(got) != c.want {
			t.Errorf("%s: read %d entries, want %d", name, len(got), c.want)
		}
	}
}

// Writes to /dev/null succeed, and syncing it fails.
func TestWALAcknowledgesOnlySyncedEntries(t *testing.T) {
	withWAL(t, func(t *testing.T, r *walFixture) {
		null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
		must(t, err)
		file := r.wal.file

		r.wal.file = null
		if err := r.wal.StoreLogs(r.next(1, 10)); err == nil {
			t.Error("an entry was acknowledged without a sync")
		}
		r.wal.file = file
		must(t, null.Close())
	})
}
