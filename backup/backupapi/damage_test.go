package backupapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestDamagedBackupIsNotComplete(t *testing.T) {
	b := &state.Backup{ID: "1", Time: 1, Volumes: []state.BackupVolume{
		{Key: "data", Namespace: "default", Name: "data", Repository: "own", Snapshot: "1"},
		{Key: "other", Namespace: "shop", Name: "other", Repository: "hidden", Snapshot: "2"},
	}}

	for repository, want := range map[string]struct{ backup, volume bool }{
		"own": {true, true}, "hidden": {true, false}, "cluster": {true, false}, "replaced": {false, false},
	} {
		settings := &state.BackupSettings{Location: "/backups"}
		settings.Verification.Errors = map[string]string{repository: "bad"}
		snap := st.New(t, st.Row(b), st.Row(settings)).Snapshot()

		check := func(w Viewer, damaged bool) {
			listed, s := w.Backup(snap, b), w.Status(snap, nil)
			if slices.Contains(listed.Damaged, repository) != damaged || listed.Partial != damaged {
				t.Errorf("%s: got %+v, want damaged = %t", repository, listed, damaged)
			}
			if s.Damaged != damaged || (s.Complete == 0) != damaged || (s.Verification != nil) != w.Operator {
				t.Errorf("%s: got %+v, want damaged = %t", repository, s, damaged)
			}
		}
		isDefault := func(namespace string) bool { return namespace == "default" }
		check(Everything(), want.backup)
		check(Viewer{Namespace: isDefault, Inherited: snap.OfDeletedNamespace}, want.volume)

		choice, err := ChooseRestore(snap, "default", "data", &api.BackupRestoreRequest{As: "copy"}, true)
		if err != nil || (len(choice.Warnings) > 0) != want.volume {
			t.Errorf("%s: the restore has the warnings %q and the error %v", repository, choice.Warnings, err)
		}
		if advice := snap.RestoreCommand("default", "data"); strings.Contains(advice, "damaged") != want.volume {
			t.Errorf("%s: the advice is %q", repository, advice)
		}
	}
}

func TestRestoredClusterListsBackupsAsUnverified(t *testing.T) {
	b := &state.Backup{ID: "1", Time: 1, Volumes: []state.BackupVolume{{Key: "data", Repository: "own", Snapshot: "1"}}}
	cluster := func(paused bool, suspects ...string) *state.Snapshot {
		settings := &state.BackupSettings{Location: "/backups", Paused: paused}
		settings.Verification = state.BackupVerification{Time: 2, Suspects: suspects}
		return st.New(t, st.Row(b), st.Row(settings)).Snapshot()
	}
	operator := Viewer{Operator: true, Namespace: func(string) bool { return true }}

	for name, tc := range map[string]struct {
		snap *state.Snapshot
		want bool
	}{
		"original":          {cluster(false), false},
		"restored":          {cluster(false).Refounded(state.TrustedNode{}, "new", 2, 3), true},
		"restored and read": {cluster(true), false},
		"suspect volume":    {cluster(false, "own"), true},
		"suspect state":     {cluster(false, "cluster"), true},
		"unrelated suspect": {cluster(false, "other"), false},
	} {
		if got := operator.Backup(tc.snap, b).Unverified; got != tc.want {
			t.Errorf("%s: got Unverified = %t, want %t", name, got, tc.want)
		}
	}
}
