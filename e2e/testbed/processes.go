package testbed

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// ticksPerSecond is USER_HZ, which is the same on all current Linux architectures.
const ticksPerSecond = 100

// Process describes a process of a machine, as seen from the host.
type Process struct {
	PID     int    // in this program's PID namespace
	Start   uint64 // clock ticks since boot; with PID, it identifies the process uniquely
	Comm    string
	Args    []string
	CPUTime time.Duration // includes the children that the process has waited for
}

// Processes returns the processes in the network namespaces of the machine and of its allocations, except the machine's
// init.
func (m *Machine) Processes() []Process {
	if m.local != nil {
		return m.local.processes(m.Dir)
	}
	init := m.InitPID()
	if init == 0 {
		return nil
	}
	want, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", init))
	if err != nil {
		return nil
	}
	networks := m.podNetworks()
	networks[want] = true
	var ps []Process
	inside := map[int]bool{init: true, 0: false}
	for _, pid := range pids() {
		if pid == init {
			continue
		}
		// A process whose allocation has lost its network namespace is still found through its ancestors.
		ns, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
		if err != nil || !networks[ns] && !descends(pid, inside) {
			continue
		}
		if p, err := readProcess(pid); err == nil {
			ps = append(ps, p)
		}
	}
	return ps
}

// podNetworks returns the network namespaces of the machine's allocations, in the form of /proc/PID/ns/net links.
func (m *Machine) podNetworks() map[string]bool {
	networks := map[string]bool{}
	id, err := os.ReadFile(m.Path(filepath.Join(m.Dir, "data", "node-id"))) // machines may share /run
	if err != nil {
		return networks
	}
	paths, _ := filepath.Glob(m.PodNetNS(strings.TrimSpace(string(id)), "*")) // the pattern is valid
	for _, path := range paths {
		var st syscall.Stat_t
		if syscall.Stat(path, &st) == nil {
			networks[fmt.Sprintf("net:[%d]", st.Ino)] = true
		}
	}
	return networks
}

// descends reports whether a process has an ancestor that is true in known. It caches its results in known.
func descends(pid int, known map[int]bool) bool {
	if found, ok := known[pid]; ok {
		return found
	}
	known[pid] = false
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // empty if it has exited
	if fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])); len(fields) > 1 {
		parent, _ := strconv.Atoi(fields[1])
		known[pid] = descends(parent, known)
	}
	return known[pid]
}

// Named returns the processes whose command has the given base name.
func Named(ps []Process, name string) []Process {
	var out []Process
	for _, p := range ps {
		if len(p.Args) > 0 && filepath.Base(p.Args[0]) == name {
			out = append(out, p)
		}
	}
	return out
}

// Daemon returns the process of the machine that runs as `drover NAME`, such as the embedded containerd.
func (m *Machine) Daemon(name string) (Process, error) {
	for _, p := range m.Processes() {
		if len(p.Args) > 1 && p.Args[1] == name {
			return p, nil
		}
	}
	return Process{}, fmt.Errorf("%s is not running on %s", name, m.Name)
}

// Tasks returns the allocation ID of each process of examples/hello on the nodes. The key starts with the PID, and
// identifies the process uniquely.
func Tasks(nodes ...*Node) map[string]string {
	tasks := map[string]string{}
	for _, n := range nodes {
		for _, p := range Named(n.Processes(), "hello") {
			tasks[fmt.Sprintf("%d started at tick %d on %s", p.PID, p.Start, n.Name)] = p.AllocID()
		}
	}
	return tasks
}

// AllocID returns the ID of the process's allocation, or "" if it has none or is exiting.
func (p Process) AllocID() string { return p.Getenv("DROVER_ALLOC_ID") }

// Getenv returns the value of one of the process's environment variables.
func (p Process) Getenv(name string) string {
	environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID)) // empty if it has exited
	for pair := range strings.SplitSeq(string(environ), "\x00") {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

func pids() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			out = append(out, pid)
		}
	}
	return out
}

func readProcess(pid int) (Process, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Process{}, err
	}
	text := string(stat)
	open := strings.IndexByte(text, '(')
	end := strings.LastIndexByte(text, ')') // the name may contain spaces and parentheses
	if open < 0 || end < open {
		return Process{}, fmt.Errorf("parse /proc/%d/stat", pid)
	}
	fields := strings.Fields(text[end+1:])
	if len(fields) < 20 || fields[0] == "Z" {
		return Process{}, fmt.Errorf("process %d is a zombie", pid)
	}
	start, err := strconv.ParseUint(fields[19], 10, 64)
	if err != nil {
		return Process{}, err
	}
	var ticks uint64
	for _, f := range fields[11:15] {
		n, err := strconv.ParseUint(f, 10, 64)
		if err != nil {
			return Process{}, err
		}
		ticks += n
	}
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return Process{}, err
	}
	args := strings.Split(strings.TrimRight(string(cmdline), "\x00"), "\x00")
	return Process{PID: pid, Start: start, Comm: text[open+1 : end], Args: args,
		CPUTime: time.Duration(ticks) * time.Second / ticksPerSecond}, nil
}
