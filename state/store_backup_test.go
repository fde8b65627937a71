package state

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func backedUp(t testing.TB, s *Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := s.Backup(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func readBackup(t testing.TB, data []byte) *Snapshot {
	t.Helper()
	s, err := ReadSnapshot(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// adopted restores a backup as a cluster does, through a Raft snapshot file.
func adopted(t testing.TB, store *Store, backup *Snapshot, generation uint64) *Snapshot {
	t.Helper()
	next, err := store.Snapshot().Adopt(backup, generation)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Restore(bytes.NewReader(saved(t, next))); err != nil {
		t.Fatal(err)
	}
	return store.Snapshot()
}

// TestBackupRestoreBackup checks that a backup of a restored backup has the same bytes, regardless of intervening log
// entries.
func TestBackupRestoreBackup(t *testing.T) {
	h := grownStore(t).level2()
	h.must(InitCluster{ClusterID: "herd", Epoch: "e1"})
	first := backedUp(t, h.snap())
	if len(first) == len(saved(t, h.snap())) {
		t.Error("a backup must differ from a Raft snapshot")
	}
	// These entries change no row. They only advance the index, time and term.
	h.must(Report{Time: 1 << 40, Nodes: []NodeReport{{NodeID: "n9", Boot: 1, Seq: 1}}})
	if later := backedUp(t, h.snap()); !bytes.Equal(first, later) {
		t.Errorf("the backup changed without a change:\n%s\n%s", first, later)
	}
	for generation := uint64(3); generation < 6; generation++ {
		s := adopted(t, h.store, readBackup(t, first), generation)
		if s.Generation() != generation || s.LeadTerm() != 0 || s.Epoch() != "e1" || s.LatestTime() < 1<<40 {
			t.Errorf("generation %d, term %d, epoch %q, time %d", s.Generation(), s.LeadTerm(), s.Epoch(),
				s.LatestTime())
		}
		h.index += 100
		h.store.ApplyCommand(h.index, testTerm+generation, Lead{NodeID: "n1", Time: 1 << 41})
		if again := backedUp(t, h.snap()); !bytes.Equal(first, again) {
			t.Fatalf("saved, restored and saved:\n%s\n%s", first, again)
		}
		checkInvariants(t, h.snap())
	}
}

// TestBackupIsAsNewAsItsNewestRow checks that a backup's index covers its newest row, even if that is an image.
func TestBackupIsAsNewAsItsNewestRow(t *testing.T) {
	h := grownStore(t).level2()
	h.must(UpsertImage{Image: testImage("a", app1)})
	if got := readBackup(t, backedUp(t, h.snap())).Index(); got != h.index {
		t.Errorf("the backup is of index %d, its image of %d", got, h.index)
	}
}

// TestAdoptAnotherCluster checks that restoring another cluster's backup imports its jobs, keeps the local nodes and
// marks the foreign nodes as lost.
func TestAdoptAnotherCluster(t *testing.T) {
	theirs := grownStore(t)
	ours := newTestStore(t)
	ours.must(RaiseLevel{Term: testTerm, Level: 2})
	ours.node("m1")
	ours.node("n2") // a node that has moved from the other cluster to this one
	ours.must(RegisterJob{Job: testJob("ours", 1)})
	ours.store.ApplyCommand(ours.index+1, testTerm, InitCluster{ClusterID: "herd", Epoch: "ours"})
	backup := readBackup(t, backedUp(t, theirs.snap()))
	backup.meta.ClusterID = "another"
	before := saved(t, backup)
	s := adopted(t, ours.store, backup, 7)
	if !bytes.Equal(before, saved(t, backup)) {
		t.Error("the backup itself was changed")
	}
	if s.ClusterID() != "herd" || s.Epoch() != "ours" || s.Generation() != 7 {
		t.Errorf("cluster %q, epoch %q, generation %d", s.ClusterID(), s.Epoch(), s.Generation())
	}
	if s.Job("default", "a") == nil || s.Job("default", "ours") != nil {
		t.Error("want the backup's jobs and no others")
	}
	foreign := s.Node("n1")
	if foreign == nil || foreign.Status != NodeStatusDown || foreign.PeerAddr+foreign.HTTPAddr+foreign.HostIP != "" ||
		foreign.Eligibility != NodeIneligible || !strings.Contains(foreign.StatusDescription, "another") {
		t.Errorf("the other cluster's node: %+v", foreign)
	}
	for _, id := range []string{"m1", "n2"} {
		if n := s.Node(id); n == nil || n.Status != NodeStatusReady || n.PeerAddr == "" {
			t.Errorf("local node %s: %+v", id, n)
		}
	}
	lost, kept := 0, 0
	for a := range s.Allocs() {
		switch {
		case a.NodeID == "n1" && s.ClientStatus(a) == ClientLost && !s.Holds(a):
			lost++
		case a.NodeID == "n2" && s.Live(a):
			kept++
		}
	}
	if lost != 1 || kept != 1 {
		t.Errorf("%d allocations lost with their node and %d kept, want one of each", lost, kept)
	}
	checkInvariants(t, s)
}

func TestAdoptRefuses(t *testing.T) {
	h := grownStore(t)
	backup := func(change func(*metaRow, *Snapshot)) *Snapshot {
		b := readBackup(t, backedUp(t, h.snap()))
		change(b.meta, b)
		return b
	}
	for name, tc := range map[string]struct {
		backup     *Snapshot
		generation uint64
		want       error
	}{
		"a generation that is not new": {backup(func(*metaRow, *Snapshot) {}), 0, ErrInvalid},
		"a file of a later generation": {backup(func(m *metaRow, _ *Snapshot) { m.Generation = 9 }), 9, ErrInvalid},
		"an unsupported level": {backup(func(m *metaRow, _ *Snapshot) { m.Level = MaxLevel + 1 }), 10,
			ErrLevel},
		"an index that would overflow": {backup(func(_ *metaRow, s *Snapshot) { s.index = 1 << 63 }), 10,
			ErrCorrupt},
		"a time out of range": {backup(func(m *metaRow, _ *Snapshot) { m.LatestTime = maxTime + 1 }), 10,
			ErrCorrupt},
	} {
		if _, err := h.snap().Adopt(tc.backup, tc.generation); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func TestEpochIsGivenOnce(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 2})
	h.must(InitCluster{ClusterID: "other", Epoch: "first"})
	h.must(InitCluster{ClusterID: "other", Epoch: "second"})
	if s := h.snap(); s.ClusterID() != "herd" || s.Epoch() != "first" {
		t.Errorf("cluster %q, epoch %q", s.ClusterID(), s.Epoch())
	}
	young := NewStore()
	if err, failed := young.ApplyCommand(1, 1, InitCluster{ClusterID: "c", Epoch: "e"}).(error); !failed ||
		!errors.Is(err, ErrLevel) {
		t.Errorf("an epoch in a cluster of level 1: %v", err)
	}
}

// TestGoldenSnapshots checks that snapshots of earlier versions are read and written back unchanged. See also
// TestReleasedLog.
func TestGoldenSnapshots(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("testdata", "snapshot-*.snap"))
	if err != nil || len(files) < 2 {
		t.Fatalf("golden snapshots: %v, %v", files, err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		store := NewStore()
		if err := store.Restore(bytes.NewReader(data)); err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		s := store.Snapshot()
		if s.JobCount() == 0 || s.NodeCount() == 0 || s.AllocCount() == 0 {
			t.Errorf("%s: %d jobs, %d nodes, %d allocations", file, s.JobCount(), s.NodeCount(), s.AllocCount())
		}
		if again := saved(t, s); !bytes.Equal(data, again) {
			t.Errorf("%s is written as\n%s", file, again)
		}
		checkInvariants(t, s)
	}
}

func TestBackupReportsAFullDisk(t *testing.T) {
	if err := grownStore(t).snap().Backup(&fullDisk{left: 100}); err == nil {
		t.Error("no error")
	}
	if err := grownStore(t).snap().Backup(io.Discard); err != nil {
		t.Error(err)
	}
}
