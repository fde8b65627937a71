package consensus

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// An entry with several commands, as written by earlier versions, is applied command by command. Each counts toward the
// next snapshot.
func TestEntryOfSeveralCommands(t *testing.T) {
	m := &fsmAdapter{fsm: &journal{}}
	l := raft.Log{Index: 7, Data: []byte("onetwo"), Extensions: []byte{3, 3}}
	if results := m.ApplyBatch([]*raft.Log{&l}); len(results) != 1 || !slices.Equal(results[0].([]any), []any{1, 2}) {
		t.Errorf("results %v", results)
	}
	if got, want := m.growth.current(), int64(2*(3+entryOverhead)); got != want || m.applied.Load() != 7 {
		t.Errorf("the log grew by %d, want %d", got, want)
	}
}

// An entry whose sizes do not match its data is treated as one command.
func TestBrokenSizes(t *testing.T) {
	for _, sizes := range [][]byte{{1}, {1, 1, 1}, {200}, {0x80}, {2, 0, 1}, bytes.Repeat([]byte{0xff}, 11)} {
		if got := splitCommands(&raft.Log{Data: []byte("ab"), Extensions: sizes}); len(got) != 1 ||
			string(got[0]) != "ab" {
			t.Errorf("%v: %q", sizes, got)
		}
	}
}
