package state

import "testing"

func TestTableStatsMatchHashes(t *testing.T) {
	s := NewStore()
	s.ApplyCommand(1, 1, InitCluster{ClusterID: "c", Time: 1})
	snap := s.Snapshot()
	var sums Hashes
	for i, table := range snap.Tables() {
		sums[i%len(sums)] += table.Hash
		if table.Table != Table(i) {
			t.Errorf("table %d: got %+v", i, table)
		}
	}
	if sums != snap.Hash() {
		t.Errorf("the tables' hashes add up to %x, want %x", sums, snap.Hash())
	}
	if got := snap.Tables()[TableMeta].Rows; got != 1 {
		t.Errorf("rows of meta: got %d, want 1", got)
	}
}

func TestKindOf(t *testing.T) {
	data, err := Encode(Lead{NodeID: "n", Time: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ data, want string }{
		{string(data), "Lead"}, {"", ""}, {`{"Kind":"Lead`, ""}, {`{"Kind":"Nonsense","Level":1}`, ""}, {"noise", ""},
	} {
		if got := KindOf([]byte(tc.data)); got != tc.want {
			t.Errorf("kind of %q: got %q, want %q", tc.data, got, tc.want)
		}
	}
	for _, kind := range Kinds() {
		if KindOf([]byte(`{"Kind":"`+kind+`"`)) != kind {
			t.Errorf("kind %s is not found", kind)
		}
	}
}
