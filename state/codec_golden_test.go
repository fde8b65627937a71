package state

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// releasedHashes are the hashes that the released version computes from its own log, for each of its tables and for its
// events.
var releasedHashes = map[string]string{
	"meta":         "7c00bbb4db75c338",
	"jobs":         "46b71f749c1045fb",
	"job-versions": "6ed6870814ed061c",
	"nodes":        "d9ea128076692823",
	"allocs":       "dd6cb3af17716863",
	"requests":     "988f4ccbf2973ddb",
	"node-pools":   "0348ff422900a268",
	"images":       "15306d55892de618",
	"events":       "36024df378681244",
}

// TestReleasedLog replays the log of a released version. Entries, rows, hashes and events must be identical, because
// servers of both versions run in one cluster. The files are never regenerated, so they lack newer tables.
func TestReleasedLog(t *testing.T) {
	text, err := os.ReadFile("testdata/released.log")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/released.snap")
	if err != nil {
		t.Fatal(err)
	}
	store := NewStore()
	cursor := store.EventCursor(1)
	for i, line := range bytes.Split(bytes.TrimSpace(text), []byte("\n")) {
		data := releasedEntry(t, line)
		if err, failed := store.Apply(uint64(i+1), testTerm, data).(error); failed {
			t.Fatalf("entry %d: %v", i+1, err)
		}
	}
	if got := saved(t, store.Snapshot()); !bytes.Equal(want, got) {
		t.Errorf("the snapshot (-released +now):\n%s", cmp.Diff(string(want), string(got)))
	}
	restored := NewStore()
	if err := restored.Restore(bytes.NewReader(want)); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Snapshot{store.Snapshot(), restored.Snapshot()} {
		checkHashes(t, s)
		checkInvariants(t, s)
	}
	batches, _, gap := store.Events(cursor)
	encodedEvents, err := json.Marshal(batches)
	if err != nil || gap != nil {
		t.Fatalf("events: %v, gap %+v", err, gap)
	}
	if got := fmt.Sprintf("%016x", hashRow(json.RawMessage(encodedEvents))); got != releasedHashes["events"] {
		t.Errorf("events hash to %s, want %s", got, releasedHashes["events"])
	}
}

// releasedEntry decodes an entry, which is JSON or packed in hexadecimal, and checks that it still encodes to the same
// bytes.
func releasedEntry(t *testing.T, line []byte) []byte {
	t.Helper()
	data, encode := line, Encode
	if line[0] != '{' {
		data = make([]byte, len(line)/2)
		encode = EncodeCompact
		if _, err := hex.Decode(data, line); err != nil {
			t.Fatal(err)
		}
	}
	cmd, err := Decode(data)
	if err != nil {
		t.Fatalf("read %s: %v", line, err)
	}
	if c, ok := cmd.(ApplyPlan); ok && bytes.Contains(data, []byte(`"Columns"`)) {
		cmd = c.toColumns()
	}
	if again, err := encode(cmd); err != nil || !bytes.Equal(data, again) {
		t.Errorf("an entry is written as\n%s\nthe released version wrote\n%s\n%v", again, data, err)
	}
	return data
}

func checkHashes(t *testing.T, s *Snapshot) {
	t.Helper()
	for _, table := range s.Tables() {
		want, had := releasedHashes[table.Table.String()]
		if !had && table.Rows == 0 {
			continue // the table is newer than the release
		}
		if got := fmt.Sprintf("%016x", table.Hash); got != want {
			t.Errorf("table %s has the hash %s, want %s", table.Table, got, want)
		}
	}
}
