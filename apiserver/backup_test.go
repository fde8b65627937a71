package apiserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// backupsFake takes 2.5 seconds for a backup, and as long to fail a verification.
type backupsFake struct{}

func (backupsFake) Configure(context.Context, api.BackupSettings, *api.BackupCredentials) error {
	return nil
}

func (backupsFake) Disable(context.Context) error { return nil }

func (backupsFake) Cancel(context.Context) error { return nil }

func (backupsFake) Resume(context.Context) error { return nil }

func (backupsFake) Create(ctx context.Context) (*state.Backup, error) {
	return partialBackup(), pause.For(ctx, 2500*time.Millisecond)
}

func (backupsFake) Verify(ctx context.Context) (state.BackupVerification, error) {
	_ = pause.For(ctx, 2500*time.Millisecond)
	return state.BackupVerification{}, api.NewError(api.CodeUnavailable, "", "the bucket is unreachable")
}

func (backupsFake) Activity() (*api.BackupProgress, int64, string) {
	return &api.BackupProgress{Operation: "backup"}, 9, "the bucket is full"
}

func partialBackup() *state.Backup {
	return &state.Backup{ID: "1", Time: 5, Images: []state.BackupImage{{Bytes: 7}}, Volumes: []state.BackupVolume{{
		Key: "db", Namespace: "default", Name: "db", Type: "pool", Repository: "volumes/a", Snapshot: "s", Time: 3,
		Bytes: 100, Error: "its node is down",
	}}}
}

// Backups returns the fixtures of the backup routes.
func (fixtureSets) Backups() map[string]fixture {
	return map[string]fixture{
		"backup.configure": {body: func(*matrix) any { return api.BackupSettingsRequest{Location: "/mnt"} }},
	}
}

func TestBackupsShowOnlyWhatTheCallerMayRead(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.SetBackupSettings{Settings: state.BackupSettings{Location: "/mnt",
			Verification: state.BackupVerification{Time: 6, Errors: map[string]string{"volumes/a": "damaged"}}}})
		h.must(state.ChangeBackups{Term: testTerm, Location: "/mnt", Add: partialBackup()})

		for token, want := range map[string]*api.BackupStatus{
			"elsewhere": {Configured: true, Last: 5, Complete: 5, Next: 9, Volumes: []api.BackupVolumeStatus{}},
			"viewer": {
				Configured: true, Last: 5, Next: 9, Damaged: true, Error: "the bucket is full",
				Settings: &api.BackupSettings{Location: "/mnt"}, Progress: &api.BackupProgress{Operation: "backup"},
				Volumes: []api.BackupVolumeStatus{{Key: "db", Namespace: "default", Name: "db", Type: "pool",
					Coverage: api.BackupDeleted, Time: 3, Bytes: 100, VerifiedAt: 6, VerifyError: "damaged"}},
				Verification: &api.BackupVerification{Time: 6, Errors: []api.BackupVerifyError{
					{Repository: "volumes/a", Namespace: "default", Volume: "db", Error: "damaged"},
				}},
			},
		} {
			got, _, err := h.as("s1", token).BackupStatus(t.Context(), api.QueryOptions{})
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Errorf("%s: %v\n%s", token, err, diff)
			}
		}

		for token, want := range map[string]int64{"elsewhere": 0, "developer": 100, "viewer": 107} {
			list, _, err := h.as("s1", token).Backups(t.Context(), api.QueryOptions{})
			if err != nil || len(list) != 1 || list[0].Bytes != want {
				t.Errorf("%s sees %+v, %v, want %d bytes", token, list, err, want)
			}
		}
	})
}

func TestBackupProgressReachesAWorker(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		client := h.as("c1", "management")

		updates := 0
		b, err := client.CreateBackup(t.Context(), func(api.BackupProgress) { updates++ })
		if err != nil || !b.Partial || updates != 2 {
			t.Errorf("got %+v, %v after %d updates", b, err, updates)
		}

		if _, err := client.VerifyBackups(t.Context(), nil); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("a failure after the first line: got %v", err)
		}
	})
}

func (backupsFake) Compare(context.Context) (*api.BackupComparison, []api.BackupVerifyError, error) {
	return &api.BackupComparison{Equal: 1}, []api.BackupVerifyError{{Error: "differs"}}, nil
}

type damagedBackups struct{ backupsFake }

func (damagedBackups) Verify(context.Context) (state.BackupVerification, error) {
	return state.BackupVerification{Time: 1, Errors: map[string]string{"cluster": "damaged"}}, nil
}

func TestComparisonReportsDifferencesAndDamage(t *testing.T) {
	got, err := compareBackup(t.Context(), &Backend{Backups: damagedBackups{}, State: state.NewStore()})
	if v := got.Verification; err != nil || len(v.Errors) != 2 || v.Comparison.Equal != 1 {
		t.Errorf("got %+v, %v", v, err)
	}
}
