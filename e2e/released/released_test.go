package released

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// unpack extracts a release's archive into a temporary directory, and returns the directory and the recorded responses.
func unpack(t *testing.T, commit string) (dir string, responses map[string]json.RawMessage) {
	t.Helper()
	dir = t.TempDir()
	f, err := os.Open(filepath.Join("testdata", commit+".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zip, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(r)
		path := filepath.Join(dir, filepath.Clean("/"+h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(path, 0o755)
		} else {
			err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755),
				os.WriteFile(path, data, h.FileInfo().Mode().Perm()))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "answers.json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &responses); err != nil {
		t.Fatal(err)
	}
	return dir, responses
}

// tables returns the row count and hash of each table in a response from StatePath.
func tables(t *testing.T, response json.RawMessage) map[string]string {
	t.Helper()
	var view struct {
		Tables []struct {
			Name, Hash string
			Rows       int
		}
	}
	if err := json.Unmarshal(response, &view); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, x := range view.Tables {
		out[x.Name] = fmt.Sprintf("%d rows, hash %s", x.Rows, x.Hash)
	}
	return out
}

// compareTables compares all tables except the meta table, which counts terms and restarts.
func compareTables(t *testing.T, have, want map[string]string) {
	t.Helper()
	for name := range want {
		if have[name] != want[name] && name != state.TableMeta.String() {
			t.Errorf("table %s: %s, want %s", name, have[name], want[name])
		}
	}
}

// TestBackupOpens checks that a release's backup restores to the same rows and is saved again byte for byte.
func TestBackupOpens(t *testing.T) {
	for _, commit := range All() {
		t.Run(commit, func(t *testing.T) { openBackup(t, commit) })
	}
}

func openBackup(t *testing.T, commit string) {
	dir, responses := unpack(t, commit)
	backup, err := os.ReadFile(filepath.Join(dir, "backup.snap"))
	if err != nil {
		t.Fatal(err)
	}
	store := state.NewStore()
	if err := store.Restore(bytes.NewReader(backup)); err != nil {
		t.Fatal(err)
	}
	snap := store.Snapshot()
	if commit != Level2 {
		if snap, err = snap.Unsealed(credentials(t, dir).RecoveryCode); err != nil {
			t.Fatal(err)
		}
	}
	have := map[string]string{}
	for _, x := range snap.Tables() {
		have[x.Table.String()] = fmt.Sprintf("%d rows, hash %016x", x.Rows, x.Hash)
	}
	compareTables(t, have, tables(t, responses[StatePath]))
	var saved bytes.Buffer
	if err := store.Snapshot().Save(&saved); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(saved.Bytes(), backup) {
		t.Error("the saved backup differs from the original")
	}
}

// TestRiseKeepsJobFiles checks that the rise, which adds a record to each stored job file, changes none of them.
func TestRiseKeepsJobFiles(t *testing.T) {
	files := 0
	for _, commit := range All() {
		dir, _ := unpack(t, commit)
		backup, err := os.ReadFile(filepath.Join(dir, "backup.snap"))
		store := state.NewStore()
		if err := errors.Join(err, store.Restore(bytes.NewReader(backup))); err != nil {
			t.Fatal(err)
		}

		before := store.Snapshot()
		after, result := before.With(before.Index()+1, before.LeadTerm(), state.RaiseLevel{
			Term: before.LeadTerm(), Level: state.MaxLevel, Time: before.LatestTime(),
		})
		if err, failed := result.(error); failed {
			t.Fatalf("%s: %v", commit, err)
		}

		for j := range before.Jobs() {
			for _, v := range before.JobVersions(j.Namespace, j.ID) {
				want := before.Submission(j.Namespace, j.ID, v.Version)
				if got := after.Submission(j.Namespace, j.ID, v.Version); !reflect.DeepEqual(got, want) {
					t.Errorf("%s: version %d of job %s has the file %+v, want %+v", commit, v.Version, j.ID, got, want)
				}
				if want != nil {
					files++
				}
			}
		}
	}
	if files == 0 {
		t.Error("no release has stored a job file")
	}
}

// TestLevelRises checks that raising the feature level of a released cluster assigns pod network numbers to its nodes
// and lets namespaces keep using their images, and changes nothing else.
func TestLevelRises(t *testing.T) {
	dir, _ := unpack(t, Level2)
	backup, err := os.ReadFile(filepath.Join(dir, "backup.snap"))
	if err != nil {
		t.Fatal(err)
	}
	store := state.NewStore()
	if err := store.Restore(bytes.NewReader(backup)); err != nil {
		t.Fatal(err)
	}
	before := store.Snapshot()
	after, result := before.With(before.Index()+1, before.LeadTerm(), state.RaiseLevel{
		Term: before.LeadTerm(), Level: state.MaxLevel, Time: before.LatestTime(),
	})
	if err, failed := result.(error); failed || after.Level() <= before.Level() {
		t.Fatalf("level %d was %d: %v", after.Level(), before.Level(), err)
	}
	for i, now := range after.Tables() {
		old := before.Tables()[i]
		if now != old && now.Table != state.TableMeta && now.Table != state.TableNodes &&
			now.Table.String() != "inherited-images" {
			t.Errorf("table %s: %+v, was %+v", now.Table, now, old)
		}
	}
	for n := range after.Nodes() {
		old, now := *before.Node(n.ID), *n
		if old.Number != 0 || now.Number == 0 {
			t.Errorf("node %s has number %d, had %d", n.Name, now.Number, old.Number)
		}
		now.Number, now.ModifyIndex = 0, old.ModifyIndex
		if !reflect.DeepEqual(now, old) {
			t.Errorf("node %s: %+v, was %+v", n.Name, now, old)
		}
	}
}

// TestDataDirectoriesOpen checks that current agents start from the data directories of released ones. The server has
// all the old state, including entries that are only in raft.wal, and the node reattaches to its allocations without
// restarting any.
func TestDataDirectoriesOpen(t *testing.T) {
	dir, responses := unpack(t, Level2)
	for part, name := range map[string]string{"server": "10.99.0-n1", "client": "10.99.0-n2"} {
		if err := os.Rename(filepath.Join(dir, part), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	simtime.Test(t, func(t *testing.T) {
		c := agenttest.New(t, dir, agenttest.Options{
			Servers: 1, Clients: 1, Idle: true, Subnet: "10.99.0", Drivers: []string{"exec", "containerd"},
			Config: func(i int, cfg *config.Config) { cfg.Client.Enabled = i == 1 },
		})
		defer c.Close()
		server, client := c.Nodes[0], c.Nodes[1]
		server.Name, client.Name = "m1", "m2"
		server.Start()
		c.Eventually(10*time.Second, func() error {
			if c.Leader() == nil {
				return errors.New("no leader")
			}
			_, err := Get(t.Context(), server.API, "/v1/jobs")
			return err
		})
		compareResponses(t, server, responses)

		running := restoreMachine(t, client)
		if running < 5 {
			t.Fatalf("%d tasks ran, want processes and containers", running)
		}
		client.Start()
		c.WaitSettled(server, running, time.Minute)
		switchToBridge(t, server.API, "box")
		c.Always(time.Minute, func() error { return c.Settled(server, running) })
		if got := c.Starts(); got != running {
			t.Errorf("tasks were started %d times, want %d: the agent must reattach to running tasks", got, running)
		}

		if _, err := client.API.Secure(t.Context(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error {
			v, err := client.API.Keys(t.Context())
			if err == nil && (!v.Secured || v.Members != 2) {
				err = fmt.Errorf("%+v", *v)
			}
			return err
		})
		c.Always(time.Minute, func() error { return c.Settled(server, running) })
		if got := c.Starts(); got != running {
			t.Errorf("tasks were started %d times, want %d: securing a cluster must not restart tasks", got, running)
		}
	})
}

// compareResponses compares the current server's responses with those recorded from the release.
func compareResponses(t *testing.T, n *agenttest.Node, responses map[string]json.RawMessage) {
	t.Helper()
	for _, path := range slices.Sorted(maps.Keys(responses)) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		response, err := Get(ctx, n.API, path)
		cancel()
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if path == StatePath {
			// Raising the feature level assigned the node its pod network number. See TestLevelRises.
			have, want := tables(t, response), tables(t, responses[path])
			delete(want, state.TableNodes.String())
			delete(want, "submissions") // see TestRiseKeepsJobFiles
			compareTables(t, have, want)
			continue
		}
		var want, have any
		if err := errors.Join(json.Unmarshal(responses[path], &want), json.Unmarshal(response, &have)); err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if w, ok := want.(map[string]any); ok {
			delete(w, "Index") // the response's index differs, because starting writes to the log
		}
		for _, difference := range missing("", want, have) {
			if path == "/v1/nodes" && strings.HasPrefix(difference, "[0].ModifyIndex") {
				continue
			}
			t.Errorf("%s: %s", path, difference)
		}
	}
}

// missing returns the values of want that are absent or different in have. It ignores fields that only have contains.
func missing(at string, want, have any) (out []string) {
	switch w := want.(type) {
	case map[string]any:
		h, ok := have.(map[string]any)
		if !ok {
			break
		}
		for _, key := range slices.Sorted(maps.Keys(w)) {
			out = append(out, missing(at+"."+key, w[key], h[key])...)
		}
		return out
	case []any:
		h, ok := have.([]any)
		if !ok || len(h) != len(w) {
			break
		}
		for i := range w {
			out = append(out, missing(fmt.Sprintf("%s[%d]", at, i), w[i], h[i])...)
		}
		return out
	}
	if !reflect.DeepEqual(want, have) {
		out = append(out, fmt.Sprintf("%s is %v, want %v", at, have, want))
	}
	return out
}

// restoreMachine restores the node's fake machine to the moment when its agent was killed, and returns the number of
// running tasks.
func restoreMachine(t *testing.T, n *agenttest.Node) (tasks int) {
	t.Helper()
	read := func(path string, into any) {
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.NewDecoder(bytes.NewReader(text)).Decode(into)
		}
		if err != nil {
			t.Fatal(path, err)
		}
	}
	var node struct{ BootID string }
	read(filepath.Join(n.Dir, "node.json"), &node)
	n.BootID = node.BootID
	records, err := filepath.Glob(filepath.Join(n.Dir, "client", "allocs", "*", "alloc.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range records {
		var file struct {
			Record struct {
				Tasks map[string]struct{ Phase string }
			}
		}
		read(path, &file)
		for name, task := range file.Record.Tasks {
			if task.Phase == "dead" {
				continue
			}
			id := runtime.TaskID{AllocID: filepath.Base(filepath.Dir(path)), Task: name}
			if err := n.Machine.Put(runtime.TaskSpec{ID: id}); err != nil {
				t.Fatal(err)
			}
			tasks++
		}
	}
	return tasks
}
