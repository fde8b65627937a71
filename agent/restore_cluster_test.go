package agent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// backUpOpenCluster writes a backup whose state has another location, another recovery code and an expired backup.
func backUpOpenCluster(t *testing.T, to store.Store, code string) {
	cluster := state.NewStore()
	for i, cmd := range []state.Command{
		state.InitCluster{ClusterID: "c", Time: 1},
		state.Lead{NodeID: "a", Time: 2},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel},
		state.TurnDataKey{ID: "k", Key: make([]byte, trust.DataKeySize)},
		state.SetBackupSettings{Settings: state.BackupSettings{Location: "/former"}},
		state.ChangeBackups{Term: 1, Location: "/former", Add: &state.Backup{ID: "expired", Snapshot: "gone"}},
	} {
		if err, failed := cluster.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}

	snap := cluster.Snapshot()
	m := backup.Manifest{ClusterID: "c", Backup: state.Backup{ID: "newest"}, RecoveryCode: snap.RecoveryCode()}
	cfg := rest.Config{Store: to, Repository: backup.ClusterRepository, Mode: rest.Full}
	err := rest.Serve(t.Context(), cfg, func(ctx context.Context, url string) error {
		r := &restic.Repository{URL: url, Password: code}
		marker := store.Marker{ClusterID: "c", Writer: "w"}
		if err := errors.Join(store.WriteMarker(ctx, to, marker), r.Init(ctx)); err != nil {
			return err
		}
		_, err := backup.WriteManifest(ctx, r, m, snap.Backup)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRestoredClusterKeepsWhatOpenedTheLocation(t *testing.T) {
	tier.Slow(t, "runs restic")
	need.Program(t, "restic")
	const code = "dr1-aaaaaaaa-bbbbbbbb-cccccccc-dddddddd"
	bucket := s3test.Start(t)
	fetch := func(code string) (*backup.Fetched, error) {
		return backup.Fetch(t.Context(), bucket.Config, code, time.Time{})
	}
	if _, err := fetch(code); !errors.Is(err, store.ErrLocation) {
		t.Errorf("an unused location: %v", err)
	}

	backUpOpenCluster(t, bucket.Store(t), code)
	bucket.Fail(s3test.ReadOnly)
	if _, err := fetch(strings.Replace(code, "a", "e", 1)); !errors.Is(err, backup.ErrRecoveryCode) {
		t.Errorf("a wrong code: %v", err)
	}
	fetched, err := fetch(strings.ToUpper(code) + "\n")
	if err != nil {
		t.Fatal(err)
	}
	saved, err := (&Membership{Backup: fetched}).savedState(&trust.Member{NodeID: "new"})
	if err != nil {
		t.Fatal(err)
	}

	snap := saved.Refounded(state.TrustedNode{NodeID: "new"}, "epoch", 2, 3)
	s, key := snap.BackupSettings(), snap.NewestDataKey().Key
	if s.Location != bucket.Config.Location || !s.Paused || !snap.Secured() {
		t.Errorf("location %s, paused %t, secured %t", s.Location, s.Paused, snap.Secured())
	}
	password, _ := trust.Open(key, state.SealedBackupPassword, s.Password.Sealed)
	if string(password) != code || snap.RecoveryCode() != code {
		t.Errorf("password %q and recovery code %q, want %q", password, snap.RecoveryCode(), code)
	}
	credentials, _ := trust.Open(key, state.SealedBackupCredentials, s.Credentials.Sealed)
	if !strings.Contains(string(credentials), bucket.Config.Credentials.SecretAccessKey) {
		t.Errorf("credentials = %q", credentials)
	}
	if all := snap.Backups(); len(all) != 1 || all[0].ID != "newest" || all[0].Snapshot == "" {
		t.Errorf("backups = %+v, want only the restored one", all)
	}
}
