package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// TestTasksLeaveMemoryForSystem checks that all tasks of a node together are limited to less than its memory.
func TestTasksLeaveMemoryForSystem(t *testing.T) {
	t.Parallel()
	n := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd}).Nodes[0]
	command(t, n, 0, "job", "run", helloJob{ID: "hello", Count: 1, Image: helloImage(t)}.file(t))
	id, err := os.ReadFile(filepath.Join(n.Dir, "data", "node-id"))
	must(t, err)

	group := "/drover/" + strings.TrimSpace(string(id))
	text, err := os.ReadFile("/sys/fs/cgroup" + group + "/memory.max")
	if err != nil {
		text, err = os.ReadFile("/sys/fs/cgroup/memory" + group + "/memory.limit_in_bytes")
	}
	must(t, err)

	var info syscall.Sysinfo_t
	must(t, syscall.Sysinfo(&info))
	total := info.Totalram * uint64(info.Unit)
	if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err != nil || limit >= total {
		t.Errorf("the tasks may use %q of %d bytes", text, total)
	}
}
