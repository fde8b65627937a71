package server

import (
	"errors"
	"io"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// hashInterval is the number of log entries between two samples of the state hash.
const hashInterval = 256

// hashHistory is how many samples a server keeps.
const hashHistory = 64

// fsm applies the Raft log to the store. It samples the state hash at the same entries on every server, so that
// divergence can be detected.
type fsm struct {
	store *state.Store
	// onUnsupportedLevel is called when the cluster's feature level exceeds what this binary can apply. The local state
	// is stale from then on.
	onUnsupportedLevel func(error)
	// wrapSave wraps the function that writes a snapshot.
	wrapSave func(save func(io.Writer) error) func(io.Writer) error
	// count, if not nil, is called for every entry.
	count func(data []byte)

	mu   sync.Mutex
	next uint64 // the next sample is taken at or after this index
	ring []api.HashReading
}

// Apply applies committed entries. It is called from a single goroutine.
func (f *fsm) Apply(entries []consensus.Committed) []any {
	results := make([]any, 0, len(entries))
	for len(entries) > 0 {
		n := f.batchSize(entries)
		batch := make([]state.Entry, n)
		for i, e := range entries[:n] {
			batch[i] = state.Entry(e)
		}
		results = append(results, f.store.ApplyAll(batch)...)
		f.sampleHash(entries[n-1].Index)
		if f.count != nil {
			for _, e := range entries[:n] {
				f.count(e.Data)
			}
		}
		entries = entries[n:]
	}
	for _, r := range results {
		if err, failed := r.(error); failed && errors.Is(err, state.ErrOutgrown) {
			f.onUnsupportedLevel(err)
		}
	}
	return results
}

// batchSize returns how many commands can be applied together, which is up to the end of the next entry at which the
// hash is sampled.
func (f *fsm) batchSize(entries []consensus.Committed) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, e := range entries {
		if e.Index >= f.next && (i+1 == len(entries) || entries[i+1].Index > e.Index) {
			return i + 1
		}
	}
	return len(entries)
}

// sampleHash records the state hash at the first entry at or after each multiple of hashInterval. All servers apply the
// same entries, so they sample at the same indexes.
func (f *fsm) sampleHash(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if index < f.next {
		return
	}
	f.next = (index/hashInterval + 1) * hashInterval
	f.ring = append(f.ring, api.HashReading{Index: index, Hashes: f.store.Snapshot().Hash()})
	if len(f.ring) > hashHistory {
		f.ring = f.ring[1:]
	}
}

// Readings returns the recent hash samples, oldest first.
func (f *fsm) Readings() []api.HashReading {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]api.HashReading(nil), f.ring...)
}

// Snapshot captures the current state and returns a function that writes it.
func (f *fsm) Snapshot() func(io.Writer) error { return f.wrapSave(f.store.Snapshot().Save) }

// Restore replaces the state.
func (f *fsm) Restore(r io.Reader) error {
	if err := f.store.Restore(r); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// Reset sampling, so that the next sample's index does not depend on the state before the restore.
	f.ring, f.next = nil, (f.store.Snapshot().Index()/hashInterval+1)*hashInterval
	return nil
}
