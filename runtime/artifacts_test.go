package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// internet has files by their sources; a name with a slash at its end stands for a directory with a file "in".
type internet struct {
	mu    sync.Mutex
	asked []runtime.Download
	fails map[string]error
	hangs bool
}

func (n *internet) get(ctx context.Context, dir string, d runtime.Download) error {
	n.mu.Lock()
	n.asked = append(n.asked, d)
	err, hangs := n.fails[d.Source], n.hangs
	n.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	to := filepath.Join(dir, runtime.Fetched)
	if d.Mode != state.ArtifactFile && err == nil {
		err = os.Mkdir(to, 0o755)
		to = filepath.Join(to, filepath.Base(d.Source))
	}
	if err == nil {
		err = os.WriteFile(to, []byte(d.Source), 0o644)
	}
	if err == nil && os.Geteuid() == 0 {
		err = errors.Join(os.Chown(to, runtime.DownloadUser, runtime.DownloadUser),
			os.Chown(filepath.Join(dir, runtime.Fetched), runtime.DownloadUser, runtime.DownloadUser))
	}
	return err
}

func (n *internet) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.asked)
}

func online(t *testing.T, test func(t *testing.T, g *harness, n *internet)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		n := &internet{fails: map[string]error{}}
		g := newHarness(t)
		g.change = func(c *runtime.Config) { c.Download = n.get }
		g.open()
		defer func() { g.end() }()
		test(t, g, n)
	})
}

func artifact(source, dest string) state.Artifact {
	return state.Artifact{GetterSource: source, RelativeDest: dest, GetterMode: state.ArtifactAny}
}

func withArtifacts(all ...state.Artifact) state.Task {
	t := task("t", nil)
	t.Artifacts = all
	return t
}

func TestArtifactsAreThereBeforeTheTask(t *testing.T) {
	online(t, func(t *testing.T, g *harness, n *internet) {
		file := artifact("https://me:s3cret@e.org/${attr.kernel.name}?key=s3cret", "secrets/sub/key")
		file.GetterMode = state.ArtifactFile
		file.GetterHeaders = map[string]string{"X-Rack": "${meta.rack}"}
		g.run(service(withArtifacts(artifact("https://e.org/a", "local/"), artifact("https://e.org/b", "local"),
			artifact("https://e.org/c", "${NOMAD_ALLOC_DIR}/data/new/${NOMAD_TASK_NAME}"), file)))
		events := g.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifacts, runtime.EventArtifacts, runtime.EventArtifacts, runtime.EventStarted)
		if got := events[5].Message; got != "downloading https://e.org/linux?…" {
			t.Errorf("the event says %q", got)
		}
		if got := n.asked[3].Headers["X-Rack"]; got != "r7" {
			t.Errorf("header %q, want the node's rack", got)
		}
		dir := filepath.Join(g.dir, "allocs", allocID)
		for path, want := range map[string]string{"t/local/a": "https://e.org/a", "t/local/b": "https://e.org/b",
			"alloc/data/new/t/c": "https://e.org/c", "t/secrets/sub/key": "https://me:s3cret@e.org/linux?key=s3cret"} {
			if got, err := os.ReadFile(filepath.Join(dir, path)); err != nil || string(got) != want {
				t.Errorf("%s: %q, %v, want %q", path, got, err, want)
			}
		}
		if left, err := os.ReadDir(filepath.Join(dir, ".artifacts", "t")); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
		if err := g.r.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		g.reopen()
		g.run(service(withArtifacts()))
		if n.count() != 4 {
			t.Errorf("%d downloads after a restart of the task and of the agent, want 4", n.count())
		}
	})
}

func TestUnfinishedArtifactIsFetchedByTheNextAgent(t *testing.T) {
	online(t, func(t *testing.T, g *harness, n *internet) {
		as := service(withArtifacts(artifact("https://e.org/a", "local/"), artifact("https://e.org/b", "local/")))
		n.fails["https://e.org/b"] = errors.New("broken pipe")
		g.run(as)
		n.mu.Lock()
		n.hangs = true
		n.mu.Unlock()
		g.sleep(20 * time.Second)
		if n.count() != 3 { // a, b, and b again
			t.Fatalf("%d downloads: %v", n.count(), n.asked)
		}
		g.reopen()
		n.mu.Lock()
		n.hangs, n.fails = false, nil
		n.mu.Unlock()
		g.reopen()
		g.run(as)
		g.wantStatus(allocID, state.ClientRunning)
		if last := n.asked[len(n.asked)-1].Source; last != "https://e.org/b" {
			t.Errorf("the last download was %s", last)
		}
		for _, d := range n.asked[1:] {
			if d.Source == "https://e.org/a" {
				t.Error("what was there was fetched again")
			}
		}
	})
}

func TestFailedArtifactFollowsTheRestartPolicy(t *testing.T) {
	online(t, func(t *testing.T, g *harness, n *internet) {
		n.fails["https://e.org/a"] = errors.New("e.org answers 404 Not Found")
		g.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		g.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifactFailure, runtime.EventRestarting)
		g.sleep(time.Minute)
		a := g.wantStatus(allocID, state.ClientFailed)
		if n.count() != 3 || !strings.Contains(a.Description, "https://e.org/a: e.org answers 404 Not Found") {
			t.Errorf("%d downloads, want 3; %s", n.count(), a.Description)
		}
	})
	online(t, func(t *testing.T, g *harness, n *internet) {
		n.fails["https://e.org/a"] = fmt.Errorf("it leads out: %w", runtime.ErrNotRetryable)
		g.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		g.sleep(time.Minute)
		g.wantStatus(allocID, state.ClientFailed)
		if n.count() != 1 {
			t.Errorf("%d downloads, want 1", n.count())
		}
	})
}

func TestDownloadEndsWithItsAllocation(t *testing.T) {
	online(t, func(t *testing.T, g *harness, n *internet) {
		n.hangs = true
		g.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		g.stop(allocID)
		g.wantStatus(allocID, state.ClientComplete)
	})
}

// TestArtifactsDoNotFollowLinks: a task that shares its directory must not lead the agent elsewhere.
func TestArtifactsDoNotFollowLinks(t *testing.T) {
	online(t, func(t *testing.T, g *harness, n *internet) {
		outside := t.TempDir()
		dir := filepath.Join(g.dir, "allocs", allocID, "alloc", "data")
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink(outside, filepath.Join(dir, "out"))); err != nil {
			t.Fatal(err)
		}
		g.run(service(withArtifacts(artifact("https://e.org/a", "alloc/data/out/x"))))
		if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
			t.Errorf("%v, %v were written outside", left, err)
		}
		g.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifactFailure, runtime.EventRestarting)
	})
}

func TestOwnersOfArtifacts(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: without, all belongs to the agent's user")
	}
	online(t, func(t *testing.T, g *harness, n *internet) {
		own := artifact("https://e.org/own", "local/")
		own.Chown = true
		g.run(service(withArtifacts(own, artifact("https://e.org/other", "local/"))))
		dir := filepath.Join(g.dir, "allocs", allocID, "t", "local")
		spec, _ := g.m.Spec(runtime.TaskID{AllocID: allocID, Task: "t"})
		if err := runtime.Give(spec, 1000, 1001); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]uint32{"own": 1000, "other": 0} {
			info, err := os.Stat(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if st := info.Sys().(*syscall.Stat_t); st.Uid != want || info.Mode()&fs.ModePerm != 0o644 {
				t.Errorf("%s belongs to %d, want %d", name, st.Uid, want)
			}
		}
	})
}
