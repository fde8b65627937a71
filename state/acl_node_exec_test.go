package state

import (
	"slices"
	"testing"
)

// TestNodeExecMigration checks that level 3 policies keep the node exec capability and later ones do not get it, even
// if an old snapshot is restored and the level is raised again.
func TestNodeExecMigration(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: 3})
	put := func(name string) {
		h.must(PutACLPolicy{Policy: &ACLPolicy{Name: name, Namespaces: []NamespaceRule{
			{Name: "a", Access: AccessWrite}, {Name: "b", Capabilities: []string{capExec}},
			{Name: "c", Access: AccessRead},
		}}})
	}
	want := func(s *Snapshot, name string, namespaces ...string) {
		t.Helper()
		var got []string
		for _, r := range s.ACLPolicy(name).Namespaces {
			if slices.Contains(r.Capabilities, capNodeExec) {
				got = append(got, r.Name)
			}
		}
		if !slices.Equal(got, namespaces) {
			t.Errorf("policy %s at level %d has %s in %v, want %v", name, s.Level(), capNodeExec, got, namespaces)
		}
	}
	put("old")
	want(h.snap(), "old")
	if h.snap().ACLPolicy("old").ExplicitNodeExec {
		t.Error("a row of level 3 has a field of level 4")
	}
	backup := readBackup(t, backedUp(t, h.snap()))
	h.raise()
	put("new")
	want(h.snap(), "old", "a", "b")
	want(h.snap(), "new")

	restored, err := h.snap().Adopt(backup, 5)
	if err != nil || restored.Level() != 3 {
		t.Fatalf("restore: %v", err)
	}
	restored, _ = restored.With(h.snap().Index()+1, 9, Lead{NodeID: "s"})
	restored, result := restored.With(h.snap().Index()+2, 9, RaiseLevel{Term: 9, Level: MaxLevel})
	if restored.Level() != MaxLevel {
		t.Fatalf("raise the level: %v", result)
	}
	want(restored, "old", "a", "b")
	want(restored, "new")
}
