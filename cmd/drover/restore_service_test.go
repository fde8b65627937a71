package main

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// backUpEmptyCluster writes a backup and returns its recovery code.
func backUpEmptyCluster(t *testing.T, to store.Store) string {
	cluster := state.NewStore()
	for i, cmd := range []state.Command{
		state.InitCluster{ClusterID: "c"}, state.Lead{NodeID: "a"}, state.RaiseLevel{Term: 1, Level: state.MaxLevel},
		state.TurnDataKey{ID: "k", Key: make([]byte, 32)},
	} {
		cluster.ApplyCommand(uint64(i+1), 1, cmd)
	}

	snap := cluster.Snapshot()
	m := backup.Manifest{ClusterID: "c", Backup: state.Backup{ID: "1"}, RecoveryCode: snap.RecoveryCode()}
	cfg := rest.Config{Store: to, Repository: backup.ClusterRepository, Mode: rest.Full}
	err := rest.Serve(t.Context(), cfg, func(ctx context.Context, url string) error {
		r := &restic.Repository{URL: url, Password: m.RecoveryCode}
		prepared := errors.Join(store.WriteMarker(ctx, to, store.Marker{ClusterID: "c", Writer: "w"}), r.Init(ctx))
		_, err := backup.WriteManifest(ctx, r, m, snap.Backup)
		return errors.Join(prepared, err)
	})
	if err != nil {
		t.Fatal(err)
	}
	return m.RecoveryCode
}

func TestRestoredServiceHasNoSecretsInItsFiles(t *testing.T) {
	tier.Slow(t, "runs restic")
	need.Program(t, "restic")
	bucket := s3test.Start(t)
	code, key := backUpEmptyCluster(t, bucket.Store(t)), bucket.Config.Credentials
	env := map[string]string{"AWS_ACCESS_KEY_ID": key.AccessKeyID, "AWS_SECRET_ACCESS_KEY": key.SecretAccessKey}

	var out lockedBuffer
	a := cli.NewApp(strings.NewReader(""), &out, &out)
	a.Getenv = func(name string) string { return env[name] }
	a.Machine = cli.Machine{Root: t.TempDir(), Systemctl: func(context.Context, ...string) error { return nil }}
	a.Inspector = daemon.Inspector{Facts: func(context.Context, preflight.Spec) (none preflight.Facts) { return none }}
	if err := os.MkdirAll(a.Machine.Path("/run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}

	exit := execute(t.Context(), a, []string{"up", "--service", "--bind", "127.0.0.1", "--lost-nodes",
		"--restore", bucket.Config.Location, "--recovery-code", code})
	if exit != 0 || !a.Machine.Exists(cli.UnitPath) {
		t.Fatalf("exit code %d\n%s", exit, out.String())
	}

	err := filepath.WalkDir(a.Machine.Path("/etc"), func(path string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(path) // it may be a directory
		for _, unwanted := range []string{code, key.SecretAccessKey, bucket.Config.Location, "lost-nodes"} {
			if bytes.Contains(text, []byte(unwanted)) {
				t.Errorf("%s contains %q", path, unwanted)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
