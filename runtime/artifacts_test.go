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

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// fakeDownloader implements Config.Download. It records requests and writes the source URL as the file's content.
type fakeDownloader struct {
	mu       sync.Mutex
	requests []runtime.Download
	errs     map[string]error
	hangs    bool
}

func (n *fakeDownloader) get(ctx context.Context, dir string, d runtime.Download) error {
	n.mu.Lock()
	n.requests = append(n.requests, d)
	err, hangs := n.errs[d.Source], n.hangs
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

func (n *fakeDownloader) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.requests)
}

func withDownloader(t *testing.T, test func(t *testing.T, h *harness, n *fakeDownloader)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		n := &fakeDownloader{errs: map[string]error{}}
		h := newHarness(t)
		h.configure = func(c *runtime.Config) { c.Download = n.get }
		h.open()
		defer func() { h.stopRunner() }()
		test(t, h, n)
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

func TestArtifactsAreInstalledBeforeStart(t *testing.T) {
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		file := artifact("https://me:s3cret@e.org/${attr.kernel.name}?key=s3cret", "secrets/sub/key")
		file.GetterMode = state.ArtifactFile
		file.GetterHeaders = map[string]string{"X-Rack": "${meta.rack}"}
		h.run(service(withArtifacts(artifact("https://e.org/a", "local/"), artifact("https://e.org/b", "local"),
			artifact("https://e.org/c", "${NOMAD_ALLOC_DIR}/data/new/${NOMAD_TASK_NAME}"), file)))
		events := h.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifacts, runtime.EventArtifacts, runtime.EventArtifacts, runtime.EventStarted)
		if got := events[5].Message; got != "downloading https://e.org/linux?…" {
			t.Errorf("event message = %q", got)
		}
		if got := n.requests[3].Headers["X-Rack"]; got != "r7" {
			t.Errorf("header %q, want the node's rack", got)
		}
		dir := filepath.Join(h.dir, "allocs", allocID)
		for path, want := range map[string]string{"t/local/a": "https://e.org/a", "t/local/b": "https://e.org/b",
			"alloc/data/new/t/c": "https://e.org/c", "t/secrets/sub/key": "https://me:s3cret@e.org/linux?key=s3cret"} {
			if got, err := os.ReadFile(filepath.Join(dir, path)); err != nil || string(got) != want {
				t.Errorf("%s: %q, %v, want %q", path, got, err, want)
			}
		}
		if left, err := os.ReadDir(filepath.Join(dir, ".artifacts", "t")); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		h.reopen()
		h.run(service(withArtifacts()))
		if n.count() != 4 {
			t.Errorf("%d downloads after a restart of the task and of the agent, want 4", n.count())
		}
	})
}

func TestUnfinishedArtifactIsFetchedByTheNextAgent(t *testing.T) {
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		as := service(withArtifacts(artifact("https://e.org/a", "local/"), artifact("https://e.org/b", "local/")))
		n.errs["https://e.org/b"] = errors.New("broken pipe")
		h.run(as)
		n.mu.Lock()
		n.hangs = true
		n.mu.Unlock()
		h.sleep(20 * time.Second)
		if n.count() != 3 { // a, b, and b again
			t.Fatalf("%d downloads: %v", n.count(), n.requests)
		}
		h.reopen()
		n.mu.Lock()
		n.hangs, n.errs = false, nil
		n.mu.Unlock()
		h.reopen()
		h.run(as)
		h.wantStatus(allocID, state.ClientRunning)
		if last := n.requests[len(n.requests)-1].Source; last != "https://e.org/b" {
			t.Errorf("the last download was %s", last)
		}
		for _, d := range n.requests[1:] {
			if d.Source == "https://e.org/a" {
				t.Error("an installed artifact was downloaded again")
			}
		}
	})
}

func TestFailedArtifactFollowsTheRestartPolicy(t *testing.T) {
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		n.errs["https://e.org/a"] = errors.New("e.org returned 404 Not Found")
		h.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		h.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifactFailure, runtime.EventRestarting)
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientFailed)
		if n.count() != 3 || !strings.Contains(a.Description, "https://e.org/a: e.org returned 404 Not Found") {
			t.Errorf("%d downloads, want 3; %s", n.count(), a.Description)
		}
	})
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		n.errs["https://e.org/a"] = fmt.Errorf("path escapes the destination: %w", runtime.ErrNotRetryable)
		h.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientFailed)
		if n.count() != 1 {
			t.Errorf("%d downloads, want 1", n.count())
		}
	})
}

func TestStopCancelsDownload(t *testing.T) {
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		n.hangs = true
		h.run(service(withArtifacts(artifact("https://e.org/a", "local/"))))
		h.stop(allocID)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

// TestArtifactsDoNotFollowLinks checks that a task's symbolic link cannot redirect the agent's writes.
func TestArtifactsDoNotFollowLinks(t *testing.T) {
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		outside := t.TempDir()
		dir := filepath.Join(h.dir, "allocs", allocID, "alloc", "data")
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink(outside, filepath.Join(dir, "out"))); err != nil {
			t.Fatal(err)
		}
		h.run(service(withArtifacts(artifact("https://e.org/a", "alloc/data/out/x"))))
		if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
			t.Errorf("%v, %v were written outside", left, err)
		}
		h.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, runtime.EventArtifacts,
			runtime.EventArtifactFailure, runtime.EventRestarting)
	})
}

func TestOwnersOfArtifacts(t *testing.T) {
	need.Root(t)
	withDownloader(t, func(t *testing.T, h *harness, n *fakeDownloader) {
		own := artifact("https://e.org/own", "local/")
		own.Chown = true
		h.run(service(withArtifacts(own, artifact("https://e.org/other", "local/"))))
		dir := filepath.Join(h.dir, "allocs", allocID, "t", "local")
		spec, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: "t"})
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
