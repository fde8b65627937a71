package server

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// TestReadingsDoNotDependOnBatches checks that hashes are sampled at the same entries regardless of batching, and never
// in the middle of an entry with several commands.
func TestReadingsDoNotDependOnBatches(t *testing.T) {
	var log []consensus.Committed
	for i := range uint64(5 * hashInterval) {
		if i%7 == 3 {
			continue // an internal Raft entry
		}
		data, err := state.Encode(state.Lead{NodeID: "s", Time: int64(i)})
		if err != nil {
			t.Fatal(err)
		}
		for range 1 + i%5/4*3 {
			log = append(log, consensus.Committed{Index: i + 1, Term: i + 1, Data: data})
		}
	}
	read := func(batchSize int) (out []uint64, hashes []state.Hashes) {
		counted := 0
		f := &fsm{store: state.NewStore(), count: func([]byte) { counted++ }}
		for left := log; len(left) > 0; {
			n := min(batchSize, len(left))
			for n < len(left) && left[n].Index == left[n-1].Index { // consensus delivers an entry's commands together
				n++
			}
			if got := f.Apply(left[:n]); len(got) != n {
				t.Fatalf("%d results of %d entries", len(got), n)
			}
			left = left[n:]
		}
		if counted != len(log) {
			t.Errorf("%d entries were counted, want %d", counted, len(log))
		}
		for _, r := range f.Readings() {
			out = append(out, r.Index)
			hashes = append(hashes, r.Hashes)
		}
		return out, hashes
	}
	want, wantHashes := read(1)
	if len(want) < 5 {
		t.Fatalf("readings at %v", want)
	}
	for _, batchSize := range []int{2, 64, len(log)} {
		if got, hashes := read(batchSize); !slices.Equal(got, want) || !slices.Equal(hashes, wantHashes) {
			t.Errorf("batches of %d: samples at %v, want %v, or the hashes differ", batchSize, got, want)
		}
	}
}
