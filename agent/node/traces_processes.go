package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/runtime"
)

// The roles of Drover's processes.
const (
	roleAgent      = "agent"
	roleEdge       = "drover-edge"
	roleTunnel     = "drover-tunnel"
	roleHolder     = "drover-holder"
	roleContainerd = "containerd"
	roleInit       = "exec-init"
)

// process is a Drover process. It is identified without reading the data directory, which may have been deleted.
type process struct {
	pid     int
	role    string
	dataDir string
	nodeID  string // set only for an init process
}

// findProcesses lists Drover's processes on this machine.
func findProcesses() (all []process) {
	locks, _ := os.ReadFile("/proc/locks") // without it, agents are found by their other processes
	fields := strings.Fields(string(locks))
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			all = append(all, identify(pid, slices.Contains(fields, e.Name()))...)
		}
	}
	return all
}

// identify returns the roles of a process.
func identify(pid int, hasLocks bool) (roles []process) {
	dir := "/proc/" + strconv.Itoa(pid)
	if !trusted(dir) {
		return nil
	}
	switch args := nulSeparated(dir + "/cmdline"); {
	case len(args) < 3:
	case args[0] == "drover" && slices.Contains([]string{edge.Command, tunnel.Command, portholder.Command}, args[1]):
		ownDir, _ := os.Readlink(fmt.Sprint(dir, "/fd/", daemon.DirFD)) // named after the subcommand
		if data, ok := strings.CutSuffix(strings.TrimSuffix(ownDir, " (deleted)"), "/"+args[1]); ok {
			return []process{{pid: pid, role: "drover-" + args[1], dataDir: data}}
		}
	case args[0] == "drover" && args[1] == roleInit:
		return identifyInit(pid, nulSeparated(dir+"/environ"))
	case len(args) > 3 && args[1] == roleContainerd && args[2] == "--config":
		if data, ok := strings.CutSuffix(args[3], "/containerd/containerd.toml"); ok {
			return []process{{pid: pid, role: roleContainerd, dataDir: data}}
		}
	}
	if hasLocks {
		return identifyAgent(pid, dir)
	}
	return nil
}

// trusted reports whether the process with the given /proc directory can belong to this Drover installation. The
// command line alone proves nothing, since any user or container can choose it. A container that runs its own Drover
// has a different /run.
func trusted(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	uid := info.Sys().(*syscall.Stat_t).Uid
	isOwnUser := int(uid) == os.Geteuid() || uid == edge.User || uid == tunnel.User || uid == hostports.HolderUser
	return isOwnUser && sameFile(dir+"/root/run", "/run")
}

func identifyInit(pid int, environment []string) []process {
	p := process{pid: pid, role: roleInit}
	for _, entry := range environment {
		var record struct{ Labels map[string]string }
		switch key, value, _ := strings.Cut(entry, "="); {
		case key == "DROVER_EXEC_DIR":
			p.dataDir = filepath.Dir(value)
		case key == "DROVER_EXEC_RECORD" && json.Unmarshal([]byte(value), &record) == nil:
			p.nodeID = record.Labels[runtime.LabelNode]
		}
	}
	if p.dataDir == "" || strings.ContainsAny(p.nodeID, "/.") {
		return nil
	}
	return []process{p}
}

// identifyAgent finds the data directories whose lock file a process has open.
func identifyAgent(pid int, dir string) (roles []process) {
	files, _ := filepath.Glob(dir + "/fd/*") // the pattern is valid
	for _, file := range files {
		path, _ := os.Readlink(file) // it may have been closed
		if data, ok := strings.CutSuffix(path, "/lock"); ok {
			if _, err := os.Stat(filepath.Join(data, "node-id")); err == nil {
				roles = append(roles, process{pid: pid, role: roleAgent, dataDir: data})
			}
		}
	}
	return roles
}

func nulSeparated(file string) []string {
	text, _ := os.ReadFile(file) // empty if the process has exited
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// kill sends SIGKILL and waits for the process to exit.
func (p process) kill(ctx context.Context) error {
	handle, err := os.FindProcess(p.pid) // holds a pidfd, so the check below stays valid
	if err != nil {
		return err
	}
	defer handle.Release()
	for slices.Contains(identify(p.pid, false), p) {
		if err := handle.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		if err := pause.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("wait for process %d to exit: %w", p.pid, err)
		}
	}
	return nil
}

// addProcesses adds the processes of a data directory that no driver accounts for, and the other agents.
func (s *inventory) addProcesses(dataDir string, all []process) {
	recorded := slices.ContainsFunc(s.own, func(t Trace) bool { return t.Runs })
	for _, p := range all {
		switch {
		case p.dataDir != dataDir && !sameFile(p.dataDir, dataDir):
			if !slices.ContainsFunc(s.others, func(t Trace) bool { return t.Name == p.dataDir }) {
				s.others = append(s.others, keptTrace(KindOtherAgent, p.dataDir,
					"stop it, and run `"+wording.Command("uninstall --data-dir", "", p.dataDir)+"`"))
			}
		case p.role == roleEdge, p.role == roleTunnel, p.role == roleHolder:
			s.own = append(s.own, Trace{Kind: "daemon", Name: p.role, Remove: p.kill})
		case p.role == roleInit && !recorded:
			s.nodeID = cmp.Or(s.nodeID, p.nodeID)
			s.own = append(s.own, Trace{Kind: "program", Name: fmt.Sprint("process ", p.pid), Runs: true,
				Remove: p.kill})
		}
	}
}
