package backupleader

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/store"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// Files at the location of a stubbedCluster, by the digit that their names repeat.
const (
	oldManifest = "1"
	newManifest = "2"
	oldData     = "3" // in the old backup
	newData     = "4" // in the new backup, and in the same repository
	deletedData = "5" // in the old backup, and alone in its repository
	imageData   = "6" // in the new backup
	foreignData = "7" // not in a repository
	allFiles    = "1234567"
)

func snapshotID(file string) string { return strings.Repeat(file, 64) }

func repositoryWith(file string) string {
	switch file {
	case oldData, newData:
		return path.Join(volumesDir, strings.Repeat("a", nameLength))
	case deletedData:
		return path.Join(volumesDir, strings.Repeat("b", nameLength))
	case foreignData:
		return path.Join(volumesDir, "photos")
	}
	return clusterRepository
}

func savedAs(file string) state.BackupVolume {
	return state.BackupVolume{Repository: repositoryWith(file), Snapshot: snapshotID(file)}
}

// stubbedCluster has an expired and a current backup in a directory, and a script in place of restic.
type stubbedCluster struct {
	*testCluster
	dir, bin string
}

func newStubbedCluster(t *testing.T) *stubbedCluster {
	c := &stubbedCluster{testCluster: newTestCluster(t, "prod"), dir: t.TempDir(), bin: t.TempDir()}
	t.Setenv("PATH", c.bin)
	c.resticRuns("echo []")
	c.ok(c.configureDir())

	for _, file := range strings.Split(allFiles, "") {
		c.write(file)
	}
	for _, b := range []*state.Backup{{
		ID: "1", Time: noon.Add(time.Hour).UnixNano(), Snapshot: snapshotID(oldManifest),
		Volumes: []state.BackupVolume{savedAs(oldData), savedAs(deletedData)},
	}, {
		ID: "2", Time: noon.Add(2 * time.Hour).UnixNano(), Snapshot: snapshotID(newManifest),
		Volumes: []state.BackupVolume{savedAs(newData)}, Images: []state.BackupImage{{Snapshot: snapshotID(imageData)}},
	}} {
		b.Finished, b.Writer = b.Time, c.snap().BackupSettings().Writer
		c.apply(state.ChangeBackups{Term: 1, Location: c.dir, Add: b})
	}
	c.elapsed.Add(int64(2 * time.Hour))
	return c
}

func (c *stubbedCluster) resticRuns(command string) {
	script := "#!/bin/sh\nif [ \"$1\" = version ]; then echo restic 0.16.0; else " + command + "; fi\n"
	c.ok(os.WriteFile(filepath.Join(c.bin, "restic"), []byte(script), 0o700))
}

func (c *stubbedCluster) configureDir() error {
	settings := api.BackupSettings{Location: c.dir, Retention: state.BackupRetention{Hourly: 1}}
	return c.Configure(c.t.Context(), settings, nil)
}

func (c *stubbedCluster) pathOf(file string) string {
	return filepath.Join(c.dir, repositoryWith(file), "snapshots", snapshotID(file))
}

func (c *stubbedCluster) write(file string) {
	c.ok(os.MkdirAll(filepath.Dir(c.pathOf(file)), 0o700))
	c.ok(os.WriteFile(c.pathOf(file), []byte(file), 0o600))
}

func (c *stubbedCluster) missing() (files string) {
	for _, file := range strings.Split(allFiles, "") {
		if _, err := os.Stat(c.pathOf(file)); err != nil {
			files += file
		}
	}
	return files
}

func (c *stubbedCluster) directory() store.Store {
	s, err := store.Open(store.Config{Location: c.dir})
	c.ok(err)
	return s
}

func (c *stubbedCluster) marker() store.Marker {
	m, _ := store.ReadMarker(c.t.Context(), c.directory()) // it may have been removed
	return m
}

func (c *stubbedCluster) mark(clusterID, writer string) {
	m := store.Marker{ClusterID: clusterID, Writer: writer, Fenced: true}
	c.ok(store.WriteMarker(c.t.Context(), c.directory(), m))
}

func takenOver(c *stubbedCluster) { c.mark("prod", "copy") }

func ofAnotherCluster(c *stubbedCluster) { c.mark("staging", c.marker().Writer) }

func unmarked(c *stubbedCluster) { c.ok(os.Remove(filepath.Join(c.dir, "drover.json"))) }

func pauseBackups(c *stubbedCluster) { c.edit(func(s *state.BackupSettings) { s.Paused = true }) }

func failedVerification(file string) func(*stubbedCluster) {
	return func(c *stubbedCluster) {
		c.edit(func(s *state.BackupSettings) { s.Verification.Errors = map[string]string{repositoryWith(file): "bad"} })
	}
}

func TestPruningDeletesOnlyWhatHasExpired(t *testing.T) {
	loses := func(file string) func(*stubbedCluster) {
		return func(c *stubbedCluster) { c.ok(os.Remove(c.pathOf(file))) }
	}
	for name, tc := range map[string]struct {
		missing string
		change  func(*stubbedCluster)
	}{
		"healthy":            {oldManifest + oldData + deletedData, func(*stubbedCluster) {}},
		"paused":             {"", pauseBackups},
		"taken over":         {"", takenOver},
		"of another cluster": {"", ofAnotherCluster},
		"no marker":          {"", unmarked},
		"during a restore":   {"", func(c *stubbedCluster) { c.pruning.pause() }},
		"damaged manifests":  {"", failedVerification(newManifest)},
		"damaged volume":     {"", failedVerification(newData)},
		"damage has expired": {oldManifest + oldData + deletedData, failedVerification(deletedData)},
		"lost manifest":      {newManifest, loses(newManifest)},
		"lost data":          {oldManifest + newData + deletedData, loses(newData)},
		"leadership lost":    {"", func(c *stubbedCluster) { c.reject = func(state.Command) bool { return true } }},
		"unreadable manifest": {"", func(c *stubbedCluster) {
			c.write("8")
			c.resticRuns("exit 1")
		}},
		"taken over meanwhile": {"", func(c *stubbedCluster) {
			c.reject = func(state.Command) bool {
				takenOver(c)
				return false
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newStubbedCluster(t)
			tc.change(c)
			c.expireNow(t.Context(), true)
			if got := c.missing(); got != tc.missing {
				t.Errorf("the files %q are missing, want %q; conditions: %v", got, tc.missing, c.cfg.Conditions.List())
			}
		})
	}
}

func TestPruningKeepsTheKeyOfAClusterWithoutBackups(t *testing.T) {
	c, key := newStubbedCluster(t), path.Join(clusterRepository, "keys", snapshotID("9"))
	c.ok(store.Write(t.Context(), c.directory(), key, []byte("key")))
	c.apply(state.ChangeBackups{Term: 1, Location: c.dir, Remove: []string{"1", "2"}})

	c.ok(c.perform(t.Context(), opPrune, c.pruneAll))
	_, err := c.directory().Size(t.Context(), key)
	c.ok(err)
}

func TestRestoreKeepsItsSnapshot(t *testing.T) {
	kept := func(c *st.Cluster) int { return len(referenced(c.Snapshot())[repositoryWith(oldData)]) }
	st.Check(t, nil, kept, st.Cases[int]{
		1: {"running": st.Row(&state.VolumeRestore{From: savedAs(oldData)})},
		0: {"ended": st.Row(&state.VolumeRestore{From: savedAs(oldData), Ended: 1})},
	})
}

func TestVerificationRecordsDamage(t *testing.T) {
	const failsIfAllIsRead = `case "$*" in *subset=1/1*) exit 1; esac`
	c := newStubbedCluster(t)
	damaged := func() bool {
		c.ok(c.perform(t.Context(), opVerify, c.verifyPart))
		return c.snap().BackupSettings().Verification.Errors[repositoryWith(newData)] != ""
	}

	c.ok(os.Remove(c.pathOf(newData)))
	if !damaged() {
		t.Error("a missing snapshot is not noticed")
	}

	c.write(newData)
	c.resticRuns(failsIfAllIsRead)
	if !damaged() {
		t.Error("reading a part of the data has cleared the damage")
	}

	c.resticRuns("true")
	if damaged() {
		t.Error("the damage outlasts its repair")
	}

	c.resticRuns(failsIfAllIsRead)
	c.ok(c.perform(t.Context(), opVerify, c.verifyAll))
	if len(c.snap().BackupSettings().Verification.Errors) == 0 {
		t.Error("a full verification has read only a part of the data")
	}
}
