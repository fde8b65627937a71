package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestAllocColumns checks that similar allocations take about 100 bytes each in a snapshot, and that they are restored
// exactly.
func TestAllocColumns(t *testing.T) {
	h := runningStore(t, 20, 3000)
	rng := rand.New(rand.NewPCG(1, 2))
	checkColumns(t, h.snap(), 150)
	// Now some of them finish, lose a task state, are marked to stop, or get a port.
	for a := range h.snap().Allocs() {
		c := *a
		switch rng.IntN(40) {
		case 0:
			c.ClientStatus = ClientFailed
		case 1:
			c.TaskStates = TaskStates{}
		case 2:
			c.DesiredStatus = DesiredStop
			c.DesiredDescription = "job stopped"
		case 3:
			c.Ports = []AllocPort{{Label: "http", HostPort: 20000 + a.Index, To: 1}}
		case 4:
			c.Name = "odd"
		case 5:
			c.PreviousAllocation = a.ID
		case 6:
			c.CreateTime = -1 << 63
			c.ClientModifyTime = 1<<63 - 1
			c.ReportSeq = 1<<64 - 1
		case 7:
			g := *a.AllocGroup
			c.AllocGroup = &g // an equal value from a separate report
		case 8:
			n := *a.AllocNode
			n.NodeName = "renamed"
			c.AllocNode = &n
		default:
			continue
		}
		tr := &tx{next: h.snap().clone(), index: h.index}
		tr.putAlloc(&c)
		h.store.publish([]applyStep{{prev: h.snap(), next: tr.next, changes: tr.changes}})
	}
	checkColumns(t, h.snap(), 1000)
}

func checkColumns(t *testing.T, s *Snapshot, limit int) {
	t.Helper()
	data := saved(t, s)
	if per := len(data) / s.AllocCount(); per > limit {
		t.Errorf("%d bytes per allocation, want at most %d", per, limit)
	}
	records, err := CountRecords(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		if r.Kind == TableAllocs.String() && r.Count != s.AllocCount() {
			t.Errorf("the file reports %d allocations, want %d", r.Count, s.AllocCount())
		}
	}
	store := NewStore()
	if err := store.Restore(bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	back := store.Snapshot()
	if got, want := back.Hash(), s.Hash(); got != want {
		t.Errorf("hashes differ in %v", got.Diff(want))
	}
	for a := range s.Allocs() {
		if got, want := marshal(back.Alloc(a.ID)), marshal(a); !bytes.Equal(got, want) {
			t.Fatalf("restored as\n%s\nwant\n%s", got, want)
		}
	}
	for n := range s.Nodes() {
		got, want := back.HeldOn(n.ID), s.HeldOn(n.ID)
		if got.Orders.Run != want.Orders.Run || got.CPU != want.CPU || got.Allocs != want.Allocs {
			t.Fatalf("node %s holds %+v, want %+v", n.ID, got, want)
		}
	}
	if again := saved(t, back); !bytes.Equal(data, again) {
		t.Error("saving again produced a different file")
	}
	checkInvariants(t, back)
}

// TestForgedAllocColumnsAreRejected checks that inconsistent columns are rejected even with a valid checksum.
func TestForgedAllocColumnsAreRejected(t *testing.T) {
	var records []string
	at := -1
	for i, line := range strings.Split(strings.TrimSpace(string(saved(t, runningStore(t, 3, 1000).snap()))), "\n") {
		_, record, _ := strings.Cut(line, " {")
		records = append(records, "{"+record)
		if strings.HasPrefix(record, `"Kind":"copies"`) {
			at = i
		}
	}
	records = records[:len(records)-1] // without its trailer
	refused := func(name, says string, records ...string) {
		t.Helper()
		err := NewStore().Restore(bytes.NewReader(forgeSnapshot(records...)))
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := NewStore().Restore(bytes.NewReader(forgeSnapshot(records...))); err != nil {
		t.Fatal(err)
	}
	var good struct{ Row allocColumns }
	for name, tc := range map[string]struct {
		corrupt func(*allocColumns)
		says    string
	}{
		"none":              {func(c *allocColumns) { *c = allocColumns{} }, "invalid row count"},
		"too many":          {func(c *allocColumns) { c.Count = maxColumnRows + 1 }, "invalid row count"},
		"one more":          {func(c *allocColumns) { c.Count++ }, "ID column"},
		"a short column":    {func(c *allocColumns) { c.Index = c.Index[1:] }, "column"},
		"a short time":      {func(c *allocColumns) { c.Times[0] = c.Times[0][1:] }, "column"},
		"a time missing":    {func(c *allocColumns) { c.Times = c.Times[1:] }, "times"},
		"no such node":      {func(c *allocColumns) { c.Node[0] = 9 }, "node"},
		"a negative node":   {func(c *allocColumns) { c.Node[0] = -1 }, "node"},
		"a node twice":      {func(c *allocColumns) { c.Nodes = append(c.Nodes, c.Nodes[0]) }, "duplicate node"},
		"an ID that is not": {func(c *allocColumns) { c.IDs = "x" + c.IDs[1:] }, "ID"},
		"an ID twice":       {func(c *allocColumns) { c.IDs = c.IDs[36:72] + c.IDs[36:] }, "duplicate row"},
	} {
		if err := json.Unmarshal([]byte(records[at]), &good); err != nil {
			t.Fatal(err)
		}
		tc.corrupt(&good.Row)
		corrupted := append([]string{}, records...)
		corrupted[at] = string(marshal(outRecord{Kind: recordAllocColumns, Row: &good.Row}))
		refused(name, tc.says, corrupted...)
		good.Row = allocColumns{}
	}
	refused("twice", "no preceding full row", append(append(append([]string{}, records[:at+1]...), records[at]),
		records[at+1:]...)...)
	refused("behind no row", "out of order", append(append([]string{}, records[:2]...), records[at])...)
	odd := append([]string{}, records...)
	odd[at-1] = strings.Replace(odd[at-1], `[0]"`, `[7]"`, 1)
	refused("behind a row that is not ordinary", "no preceding full row", odd...)
}
