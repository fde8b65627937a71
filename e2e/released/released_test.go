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
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// unpack gives a test its own copy of what the released version wrote.
func unpack(t *testing.T, commit string) (dir string, answers map[string]json.RawMessage) {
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
	if err := json.Unmarshal(text, &answers); err != nil {
		t.Fatal(err)
	}
	return dir, answers
}

// tables are the rows and hashes that the released server had.
func tables(t *testing.T, answer json.RawMessage) map[string]string {
	t.Helper()
	var view struct {
		Tables []struct {
			Name, Hash string
			Rows       int
		}
	}
	if err := json.Unmarshal(answer, &view); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, x := range view.Tables {
		out[x.Name] = fmt.Sprintf("%d rows, hash %s", x.Rows, x.Hash)
	}
	return out
}

// compareTables leaves out the one that counts terms and restarts.
func compareTables(t *testing.T, have, want map[string]string) {
	t.Helper()
	for name := range want {
		if have[name] != want[name] && name != state.TableMeta.String() {
			t.Errorf("table %s: %s, want %s", name, have[name], want[name])
		}
	}
}

// TestBackupOpens: a backup of the released version holds the same rows today, and is saved again as the same bytes.
func TestBackupOpens(t *testing.T) {
	for _, commit := range []string{Level2, Level3} {
		t.Run(commit, func(t *testing.T) { openBackup(t, commit) })
	}
}

func openBackup(t *testing.T, commit string) {
	dir, answers := unpack(t, commit)
	backup, err := os.ReadFile(filepath.Join(dir, "backup.snap"))
	if err != nil {
		t.Fatal(err)
	}
	store := state.NewStore()
	if err := store.Restore(bytes.NewReader(backup)); err != nil {
		t.Fatal(err)
	}
	snap := store.Snapshot()
	if commit == Level3 {
		if snap, err = snap.Unsealed(credentials(t, dir).RecoveryCode); err != nil {
			t.Fatal(err)
		}
	}
	have := map[string]string{}
	for _, x := range snap.Tables() {
		have[x.Table.String()] = fmt.Sprintf("%d rows, hash %016x", x.Rows, x.Hash)
	}
	compareTables(t, have, tables(t, answers[StatePath]))
	var again bytes.Buffer
	if err := store.Snapshot().Save(&again); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(again.Bytes(), backup) {
		t.Error("the backup is saved as other bytes")
	}
}

// TestLevelRises: when the cluster of a released version learns of the pod network, its nodes get their parts of it,
// namespaces keep the use of their images, and nothing else changes.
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
		was := before.Tables()[i]
		if now != was && now.Table != state.TableMeta && now.Table != state.TableNodes &&
			now.Table.String() != "inherited-images" {
			t.Errorf("table %s: %+v, was %+v", now.Table, now, was)
		}
	}
	for n := range after.Nodes() {
		was, now := *before.Node(n.ID), *n
		if was.Number != 0 || now.Number == 0 {
			t.Errorf("node %s has number %d, had %d", n.Name, now.Number, was.Number)
		}
		now.Number, now.ModifyIndex = 0, was.ModifyIndex
		if !reflect.DeepEqual(now, was) {
			t.Errorf("node %s: %+v, was %+v", n.Name, now, was)
		}
	}
}

// TestDataDirectoriesOpen: today's agents go on with the data directories of released ones. The server knows all that
// the released one knew, also what only raft.wal has; the node finds its allocations again and starts none anew.
func TestDataDirectoriesOpen(t *testing.T) {
	dir, answers := unpack(t, Level2)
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
			_, err := Ask(t.Context(), server.API, "/v1/jobs")
			return err
		})
		compareAnswers(t, server, answers)

		running := resume(t, client)
		if running < 5 {
			t.Fatalf("%d tasks ran, want processes and containers", running)
		}
		client.Start()
		c.WaitSettled(server, running, time.Minute)
		switchToBridge(t, server.API, "box")
		c.Always(time.Minute, func() error { return c.Settled(server, running) })
		if got := c.Starts(); got != running {
			t.Errorf("tasks were started %d times, want %d: what runs is taken over", got, running)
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
			t.Errorf("tasks were started %d times, want %d: a cluster is secured without touching them", got, running)
		}
	})
}

// compareAnswers asks today's server what the released one was asked.
func compareAnswers(t *testing.T, n *agenttest.Node, answers map[string]json.RawMessage) {
	t.Helper()
	for _, path := range slices.Sorted(maps.Keys(answers)) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		answer, err := Ask(ctx, n.API, path)
		cancel()
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if path == StatePath {
			// The node got its part of the pod network when the cluster learned of that, see TestLevelRises.
			have, want := tables(t, answer), tables(t, answers[path])
			delete(want, state.TableNodes.String())
			compareTables(t, have, want)
			continue
		}
		var want, have any
		if err := errors.Join(json.Unmarshal(answers[path], &want), json.Unmarshal(answer, &have)); err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if w, ok := want.(map[string]any); ok {
			delete(w, "Index") // of the answer: starting writes to the log, too
		}
		for _, difference := range missing("", want, have) {
			if path == "/v1/nodes" && strings.HasPrefix(difference, "[0].ModifyIndex") {
				continue
			}
			t.Errorf("%s: %s", path, difference)
		}
	}
}

// missing is what an answer lacks or has otherwise. Fields that came later are no difference.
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

// resume puts the node's machine back to the moment at which its agent was killed, and says how many tasks run there.
func resume(t *testing.T, n *agenttest.Node) (tasks int) {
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
