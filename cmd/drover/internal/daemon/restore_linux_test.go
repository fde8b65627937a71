package daemon

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestRestoreNamesWhatIsStale(t *testing.T) {
	var got strings.Builder
	describeRestore(&got, &state.Backup{
		ID: "19700101-000100", Time: 60e9,
		Volumes: []state.BackupVolume{
			{Name: "current", Namespace: "a", Snapshot: "s"},
			{Name: "stale", Namespace: "a", Snapshot: "s", Time: 1e9, Error: "down"},
			{Name: "new", Namespace: "b", Error: "down"},
		},
		Images: []state.BackupImage{{Digest: "sha256:1"}, {Digest: "sha256:2", Error: "down"}},
	}, true)

	const want = `Restoring backup 19700101-000100, taken at 1970-01-01T00:01:00Z.
This backup is partial:
  volume "stale" in namespace "a" has its data of 1970-01-01T00:00:01Z
  volume "new" in namespace "b" has never been saved
  image sha256:2 is missing; import it again
The restored cluster takes no backups`
	if !strings.HasPrefix(got.String(), want) {
		t.Errorf("got:\n%s\nwant:\n%s", &got, want)
	}
}

func TestRestoreWarnsOfRevokedTokens(t *testing.T) {
	store := state.NewStore()
	store.ApplyCommand(1, 1, state.InitCluster{ClusterID: "c", Time: 60e9})
	var saved bytes.Buffer
	path := filepath.Join(t.TempDir(), "night.snap")
	if err := errors.Join(store.Snapshot().Save(&saved), os.WriteFile(path, saved.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}

	var fromFile, fromBackup strings.Builder
	if _, err := (&restoreFlags{from: path, code: func() string { return "" }}).membership(
		&cli.App{Out: &fromFile}, &cobra.Command{}); err != nil {
		t.Fatal(err)
	}
	describeAccess(&fromBackup, &backup.Fetched{Backup: &state.Backup{Time: 1e9}, AccessAsOf: 60e9})
	for _, got := range []string{fromFile.String(), fromBackup.String()} {
		if !strings.Contains(got, "revoked since the backup of 1970-01-01T00:01:00Z are valid again") ||
			!strings.Contains(got, "drover sso list") {
			t.Errorf("no warning in:\n%s", got)
		}
	}
}
