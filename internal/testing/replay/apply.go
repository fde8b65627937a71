package replay

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state"
)

// Result says whether apply accepted an entry.
type Result string

// The results of an entry.
const (
	Applied    Result = "applied"
	Refused    Result = "refused"
	BelowLevel Result = "below-level" // refused because the cluster's feature level is too low
)

// ResultOf classifies a value that Store.Apply returned.
func ResultOf(value any) Result {
	err, _ := value.(error)
	switch {
	case err == nil:
		return Applied
	case errors.Is(err, state.ErrLevel):
		return BelowLevel
	}
	return Refused
}

var emptySnapshot = sync.OnceValue(func() *state.Snapshot { return state.NewStore().Snapshot() })

// LevelOf returns the feature level that a command needs, by proposing it to a cluster at level 1.
func LevelOf(cmd state.Command) int {
	_, value := emptySnapshot().With(1, 1, cmd)
	err, _ := value.(error)
	if tooLow := (state.LevelError{}); errors.As(err, &tooLow) {
		return tooLow.Required
	}
	return 1
}

// Encoded returns the log entry for a command with the given JSON body. Unlike state.Encode, it does not validate.
func Encoded(kind string, level int, body []byte) []byte {
	return fmt.Appendf(nil, `{"Kind":%q,"Level":%d,"Body":%s}`, kind, level, body)
}

// ZeroCommand returns the zero value of a kind of command.
func ZeroCommand(kind string) (state.Command, error) {
	return state.Decode(Encoded(kind, 1, []byte("{}")))
}

// HasEffect reports whether an entry changed more than any command does: the cluster time and the request results.
func HasEffect(kind string, before, after *state.Snapshot) bool {
	old := before.Tables()
	for i, table := range after.Tables() {
		if table.Hash == old[i].Hash || table.Table == state.TableRequests {
			continue
		}

		mayBeOnlyTime := table.Table == state.TableMeta && before.LatestTime() != after.LatestTime()
		if !mayBeOnlyTime || kind == "NoteTime" {
			return true
		}
	}
	return false
}

// Open returns a store with the state that the log starts from.
func (l Log) Open() (*state.Store, error) {
	store := state.NewStore()
	if l.Snapshot == nil {
		return store, nil
	}
	return store, store.Restore(bytes.NewReader(l.Snapshot))
}

// Record applies the entries, and stores in each what the state machine did.
func (l Log) Record() error {
	store, err := l.Open()
	if err != nil {
		return fmt.Errorf("log %q: %w", l.Name, err)
	}

	previous := map[string]uint32{}
	for i := range l.Entries {
		e := &l.Entries[i]
		cmd, err := state.Decode(e.Data)
		if err != nil {
			return fmt.Errorf("log %q, entry %d: %w", l.Name, i+1, err)
		}
		e.Level, e.Result = LevelOf(cmd), ResultOf(store.Apply(e.Index, e.Term, e.Data))

		current := hashesOf(store.Snapshot())
		e.Hashes = maps.Clone(current)
		maps.DeleteFunc(e.Hashes, func(table string, hash uint32) bool { return previous[table] == hash })
		previous = current
	}
	return nil
}

// Check applies the entries, and returns an error for the first that differs from its recording. It adds the kinds of
// the commands that had an effect to effective.
func (l Log) Check(effective map[string]bool) error {
	store, err := l.Open()
	if err != nil {
		return fmt.Errorf("log %q: restore its snapshot: %w", l.Name, err)
	}

	want := map[string]uint32{}
	for i, e := range l.Entries {
		kind, before := state.KindOf(e.Data), store.Snapshot()
		where := fmt.Sprintf("log %q, entry %d (index %d), command %s at level %d",
			l.Name, i+1, e.Index, kind, before.Level())
		cmd, err := state.Decode(e.Data)
		if err != nil {
			return fmt.Errorf("%s: %w", where, err)
		}

		value := store.Apply(e.Index, e.Term, e.Data)
		maps.Copy(want, e.Hashes)

		differences := diffHashes(hashesOf(store.Snapshot()), want)
		if got := ResultOf(value); got != e.Result {
			differences = append(differences, fmt.Sprintf("the result is %s (%v), want %s", got, value, e.Result))
		}
		if got := LevelOf(cmd); got != e.Level {
			differences = append(differences, fmt.Sprintf("the command needs level %d, want %d", got, e.Level))
		}
		if len(differences) > 0 {
			return fmt.Errorf("%s: %s", where, strings.Join(differences, "; "))
		}

		if HasEffect(kind, before, store.Snapshot()) {
			effective[kind] = true
		}
	}
	return nil
}

func hashesOf(s *state.Snapshot) map[string]uint32 {
	hashes := map[string]uint32{}
	for _, table := range s.Tables() {
		hashes[table.Table.String()] = uint32(table.Hash)
	}
	return hashes
}

// diffHashes describes the tables that differ. A table that only one version has equals an empty one.
func diffHashes(got, want map[string]uint32) []string {
	var differences []string
	for _, tables := range []map[string]uint32{got, want} {
		for table := range tables {
			if got[table] != want[table] {
				differences = append(differences,
					fmt.Sprintf("table %s has the hash %x, want %x", table, got[table], want[table]))
			}
		}
	}

	slices.Sort(differences)
	return slices.Compact(differences)
}
