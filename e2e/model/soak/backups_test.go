package soak

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestFaultsExplainOnlyIncompleteBackups(t *testing.T) {
	for id, want := range map[string]bool{"partial": true, "overdue": true, "damaged": false} {
		p := state.Problem{Kind: state.ProblemBackup, Subject: state.Subject{Type: "cluster", ID: id}, Why: "m1 died"}
		if got := (&backups{disturbed: true}).explains(p); got != want {
			t.Errorf("%s after a fault: got %t, want %t", id, got, want)
		}
		if new(backups).explains(p) {
			t.Errorf("%s is tolerated without a fault", id)
		}
		if namesNode([]state.Problem{p}, "m1") {
			t.Errorf("%s counts as the report of a node's fault", id)
		}
	}
}

func TestCheckBackup(t *testing.T) {
	m := &model{records: []entry{{name: "1ms", acked: time.Unix(0, 1)}, {name: "3ms", acked: time.Unix(0, 3)}}}
	for name, change := range map[string]func(*api.Backup){
		"":                func(*api.Backup) {},
		"partial":         func(b *api.Backup) { b.Partial = true },
		"missing volume":  func(b *api.Backup) { b.Volumes = b.Volumes[:2] },
		"missing records": func(b *api.Backup) { b.Time = 4 },
	} {
		b := &api.Backup{Time: 2}
		for _, volume := range []string{"records", "ledger", "ledger-wal"} {
			b.Volumes = append(b.Volumes, state.BackupVolume{Namespace: "default", Name: volume, Bytes: 5})
		}

		change(b)
		if err := m.checkBackup(b); (err == nil) != (name == "") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}
