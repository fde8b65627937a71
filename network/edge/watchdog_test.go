package edge

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// starve keeps a process from running until the returned function is called. It uses the freezer of cgroup v1, which
// shows the process as waiting for a disk. The freezer of cgroup v2 would show it as sleeping, and a CPU quota would
// leave it enough time to respond.
func starve(t *testing.T, pid int) (release func()) {
	t.Helper()
	const root, file, limit, free = "/sys/fs/cgroup/freezer", "freezer.state", "FROZEN", "THAWED"
	dir := filepath.Join(root, fmt.Sprint("drover-test-", pid))
	write := func(dir, file, text string) error { return os.WriteFile(filepath.Join(dir, file), []byte(text), 0) }
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("cannot use the freezer of cgroup v1: %v", err)
	}
	release = func() { _ = errors.Join(write(dir, file, free), write(root, "cgroup.procs", strconv.Itoa(pid))) }
	t.Cleanup(func() {
		release()
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	if err := errors.Join(write(dir, "cgroup.procs", strconv.Itoa(pid)), write(dir, file, limit)); err != nil {
		t.Skipf("cannot limit a process: %v", err)
	}
	return release
}

func TestStarvedEdgeIsReportedAndNotKilled(t *testing.T) {
	t.Parallel()
	n := newNode(t, 22)
	p, stopAgent := n.startAgent(testTable())
	n.waitFor("a name resolves", n.resolves("web.", "NOERROR 10.127.0.1"))
	pid := n.awaitEdge(0)
	release := starve(t, pid)
	fault := func(want string) func() error {
		return func() error {
			if got := p.Fault(); !strings.Contains(got, want) || want == "" && got != "" {
				return fmt.Errorf("the fault is %q, want %q", got, want)
			}
			return nil
		}
	}
	n.waitFor("the slow edge is reported", fault("does not respond"))
	if err := p.Free(t.Context(), 20000); err != nil {
		t.Errorf("Free failed for a port that the edge never uses: %v", err)
	}

	stopAgent() // the next agent waits for it too
	p, _ = n.startAgent(testTable())
	n.waitFor("the next agent reports it", fault("does not respond"))
	if !p.Answers() {
		t.Error("containers that start now would never use the cluster's DNS")
	}
	release()
	n.waitFor("the fault is cleared", fault(""))
	n.waitFor("a name resolves again", n.resolves("web.", "NOERROR 10.127.0.1"))
	if now := n.pid(); now != pid {
		t.Errorf("process %d responds, want %d as before", now, pid)
	}
}
