package node

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime/containerd/companion"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// outdatedHelpers tracks the shims, init processes and terminal loggers that run another build than the agent. They are
// the parents of tasks or hold their output, so they cannot be replaced while the tasks run.
type outdatedHelpers struct {
	mu    sync.Mutex
	byPID map[int]string // allocation IDs
}

// find looks for the helpers that earlier agents have started.
func (o *outdatedHelpers) find() {
	found, builds := map[int]string{}, buildCache{}
	for _, pid := range proc.All() {
		if id := helperAlloc(pid); id != "" && builds.differs(fmt.Sprintf("/proc/%d/exe", pid)) {
			found[pid] = id
		}
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.byPID = found
}

// allocs forgets the helpers that have exited, and returns the value of state.AttrOutdatedAllocs.
func (o *outdatedHelpers) allocs() string {
	o.mu.Lock()
	defer o.mu.Unlock()

	var ids []string
	for pid, id := range o.byPID {
		if helperAlloc(pid) == id {
			ids = append(ids, state.ShortAllocID(id))
		} else {
			delete(o.byPID, pid)
		}
	}
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), ",")
}

// helperAlloc returns the ID of the allocation that a process is a helper of, or "".
func helperAlloc(pid int) string {
	dir := fmt.Sprint("/proc/", pid)
	if id := allocInArgs(nulSeparated(dir + "/cmdline")); id != "" && trusted(dir) {
		return id
	}
	return ""
}

func allocInArgs(args []string) string {
	var name string
	switch {
	case len(args) == 3 && (args[1] == roleInit || args[1] == companion.CopyArg):
		name = args[2]
	case len(args) > 6 && args[3] == "-id" && filepath.Dir(filepath.Dir(args[6])) == runDir: // a built-in shim
		name = args[4]
	}

	const idLength = 36
	for _, part := range slices.Backward(strings.Split(name, "/")) {
		if len(part) < idLength {
			continue
		}
		if _, err := uuid.Parse(part[:idLength]); err == nil {
			return part[:idLength]
		}
	}
	return ""
}

// buildCache holds the digests of binaries, by device and inode.
type buildCache map[[2]uint64]string

// differs reports whether a binary has other content than the agent's. A move or a rollback changes only the file.
func (b buildCache) differs(path string) bool {
	const self = "/proc/self/exe"
	var own, other unix.Stat_t
	if unix.Stat(self, &own) != nil || unix.Stat(path, &other) != nil || sameFile(self, path) {
		return false
	}
	return own.Size != other.Size || b.digest(self, &own) != b.digest(path, &other)
}

func (b buildCache) digest(path string, stat *unix.Stat_t) string {
	key := [2]uint64{stat.Dev, stat.Ino}
	if b[key] == "" {
		b[key], _ = upgrade.DigestOf(path) // fails if the process has exited
	}
	return b[key]
}
