package state

import (
	"slices"
	"testing"
)

func TestHashesWithAnotherTable(t *testing.T) {
	h := newTestStore(t)
	h.node("n1")
	older, newer := h.snap(), h.snap().clone()
	added := Table(len(newer.tables))
	newer.tables = append(newer.tables, newTable(nodePoolTable()))
	if newer.Hash() != older.Hash() {
		t.Fatal("empty tables changed the hashes")
	}

	newer.tables[added].(*table[NodePool]).insert(&NodePool{Name: "gpu"})
	got := newer.Hash().diff(older.Hash(), int(added)+1)
	if want := []Table{added - 32, added}; !slices.Equal(got, want) {
		t.Errorf("differing tables = %v, want %v", got, want)
	}
	if got, want := Table(99).String(), "table 99"; got != want {
		t.Errorf("name of an unknown table = %q, want %q", got, want)
	}
}

func TestEveryTableDeclaresItsBackupMode(t *testing.T) {
	var encrypted []string
	for _, info := range tableInfos() {
		switch info.backup {
		case backupPlain:
		case backupEncrypted:
			encrypted = append(encrypted, info.name)
		default:
			t.Errorf("table %s must set backup to backupPlain or backupEncrypted", info.name)
		}
	}

	for _, name := range []string{"keyring", "trusted-nodes", "invitations", "removed-nodes", "acl-policies",
		"acl-roles", "acl-tokens", "data-keys", "recovery"} {
		if !slices.Contains(encrypted, name) {
			t.Errorf("table %s is encrypted in released backups, and must stay so", name)
		}
	}
}

// TestClonesAreIndependent writes to an original and to two of its clones.
func TestClonesAreIndependent(t *testing.T) {
	original := newSnapshot()
	put := func(s *Snapshot, name string) {
		tableOf[ServiceName](s).insert(&ServiceName{Name: name, Jobs: []string{"job"}})
	}
	put(original, "a")
	emptied, unchanged := original.clone(), original.clone()
	put(original, "b")
	tableOf[ServiceName](emptied).remove(&tx{next: emptied}, rowKey("", "a"))

	for want, s := range []*Snapshot{emptied, unchanged, original} {
		rows := slices.Collect(s.ServiceNames("*", ""))
		if indexed := s.servicesOfJob("", "job"); len(rows) != want || !slices.Equal(indexed, rows) {
			t.Errorf("the table has %v and its index %v, want %d rows", rows, indexed, want)
		}
	}
}
