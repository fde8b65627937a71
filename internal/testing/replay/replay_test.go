package replay

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// recorded returns a log that creates a node pool, first below its level and then at it.
func recorded(t *testing.T) Log {
	t.Helper()
	pool := Encoded("UpsertNodePool", 2, []byte(`{"Pool":{"Name":"gpu"}}`))

	log := Log{Name: "pools"}
	for i, data := range [][]byte{
		Encoded("Lead", 1, []byte(`{"NodeID":"s1"}`)),
		pool,
		Encoded("RaiseLevel", 1, []byte(`{"Term":1,"Level":2}`)),
		pool,
		Encoded("SetNodeStatus", 1, []byte(`{"Term":1,"Time":5}`)),
	} {
		log.Entries = append(log.Entries, Entry{Index: uint64(i + 1), Term: 1, Data: data})
	}

	if err := log.Record(); err != nil {
		t.Fatal(err)
	}
	return log
}

func TestFormatAndParse(t *testing.T) {
	binary := Entry{Index: 9, Term: 2, Data: []byte("\x01\n\t"), Level: 3, Result: Refused, Hashes: map[string]uint32{}}
	want := []Log{recorded(t), {Name: "restored", Snapshot: []byte("a\nb\n"), Entries: []Entry{binary}}}

	got, err := Parse(Format(want))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestACommandThatOnlyAdvancesTimeHasNoEffect(t *testing.T) {
	effective := map[string]bool{}
	if err := recorded(t).Check(effective); err != nil {
		t.Fatal(err)
	}

	want := map[string]bool{"Lead": true, "RaiseLevel": true, "UpsertNodePool": true}
	if diff := cmp.Diff(want, effective); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestCheckNamesTheDifference(t *testing.T) {
	const where = `log "pools", entry 4 (index 4), command UpsertNodePool at level 2: `

	for want, change := range map[string]func(*Entry){
		"table node-pools has the hash":   func(e *Entry) { delete(e.Hashes, "node-pools") },
		"table dropped has the hash 0":    func(e *Entry) { e.Hashes["dropped"] = 1 },
		"the result is applied":           func(e *Entry) { e.Result = BelowLevel },
		"the command needs level 2, want": func(e *Entry) { e.Level = 3 },
	} {
		log := recorded(t)
		change(&log.Entries[3])

		if err := log.Check(map[string]bool{}); err == nil || !strings.HasPrefix(err.Error(), where+want) {
			t.Errorf("got %v, want %s%s", err, where, want)
		}
	}
}
