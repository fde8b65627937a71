package exec

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

const (
	// defaultPids is the default limit on a task's processes and threads. It is enough for ordinary programs and stops
	// a fork bomb.
	defaultPids = 4096
	// initThreads is added to the limit, because with v1 init's thread is in the cgroup while it starts a command.
	initThreads = 1
	minShares   = 2
	// cpuset is the controller that pins a cgroup to cores. With v1, its cgroups accept no process until they have
	// cores.
	cpuset    = "cpuset"
	maxShares = 262144
)

// cgroups manages this node's control groups through the cgroup file system.
type cgroups struct {
	version string
	// roots holds the mount points of the working controllers. With v1 the keys are "memory", "cpu", "cpuacct", "pids"
	// and "cpuset"; with v2 the only key is "".
	roots map[string]string
}

// probeCgroups finds the mounted controllers and tests that a cgroup can be created.
func probeCgroups(log hclog.Logger) cgroups {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return cgroups{version: CgroupsNone}
	}
	defer f.Close()
	g := mountedCgroups(bufio.NewScanner(f))
	if g.version == CgroupsNone {
		return g
	}
	err = g.probe()
	if err != nil && g.roots[cpuset] != "" { // inside a container, only the other controllers may be usable
		log.Debug("cpusets are not usable on this node", "error", err)
		delete(g.roots, cpuset)
		err = g.probe()
	}
	if err != nil {
		log.Debug("cgroups are not usable on this node", "version", g.version, "error", err)
		return cgroups{version: CgroupsNone}
	}
	return g
}

// mountedCgroups parses /proc/self/mountinfo. On a node with both versions, the controllers are in v1.
func mountedCgroups(lines *bufio.Scanner) cgroups {
	v1, v2 := map[string]string{}, ""
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		sep := slices.Index(f, "-")
		if sep < 6 || len(f) < sep+4 {
			continue
		}
		switch mount := f[4]; f[sep+1] {
		case "cgroup2":
			v2 = mount
		case "cgroup":
			for _, controller := range strings.Split(f[sep+3], ",") {
				if slices.Contains([]string{"memory", "cpu", "cpuacct", "pids", "cpuset"}, controller) {
					v1[controller] = mount
				}
			}
		}
	}
	switch {
	case v1["memory"] != "":
		return cgroups{version: CgroupsV1, roots: v1}
	case v2 != "":
		return cgroups{version: CgroupsV2, roots: map[string]string{"": v2}}
	}
	return cgroups{version: CgroupsNone}
}

// probe creates a cgroup, sets its limits and removes it.
func (g cgroups) probe() error {
	path := fmt.Sprintf("/drover-probe-%d", os.Getpid())
	ctx := context.Background()
	return errors.Join(g.create(ctx, path, runtime.Limits{CPUShares: 1024, MemoryMB: 64, Pids: 64}),
		g.destroy(ctx, path))
}

// create creates a cgroup with the given limits. An existing one is destroyed first, because its counters belong to an
// earlier run.
func (g cgroups) create(ctx context.Context, path string, l runtime.Limits) error {
	if path == "" {
		return nil
	}
	if filepath.Clean(path) != path || !filepath.IsAbs(path) || path == "/" {
		return fmt.Errorf("invalid cgroup path %q", path)
	}
	if err := g.remove(ctx, path); err != nil { // not its parents, which other starts may be creating
		return err
	}
	for controller, root := range g.roots {
		dir := filepath.Join(root, path)
		if err := g.mkdir(root, path, controller == cpuset); err != nil {
			return fmt.Errorf("create cgroup: %w", err)
		}
		if err := g.limit(controller, dir, l); err != nil {
			return fmt.Errorf("set cgroup limits: %w", err)
		}
	}
	return nil
}

// mkdir creates a cgroup's directory and its parents. It retries, because the cleanup of another task may remove an
// empty parent concurrently.
func (g cgroups) mkdir(root, path string, cores bool) error {
	var err error
	for range 10 {
		if err = g.mkdirOnce(root, path, cores); !wasRemoved(err) {
			return err
		}
	}
	return err
}

func (g cgroups) mkdirOnce(root, path string, cores bool) error {
	dir := root
	for _, part := range strings.Split(path[1:], "/") {
		if g.version == CgroupsV2 {
			if err := delegate(dir); err != nil {
				return err
			}
		}
		dir = filepath.Join(dir, part)
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if cores {
			if err := inheritCores(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// inheritCores copies the parent's cores and memory nodes to a v1 cpuset that has none yet.
func inheritCores(dir string) error {
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		current, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(current)) != "" {
			continue // a concurrent start may have set only this file, so check the next one too
		}
		parent, err := os.ReadFile(filepath.Join(filepath.Dir(dir), name))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(parent)) == "" {
			return fmt.Errorf("the parent of %s was removed and created again: %w", dir, fs.ErrNotExist)
		}
		if err := execinit.WriteKernelFile(filepath.Join(dir, name), strings.TrimSpace(string(parent))); err != nil {
			return err
		}
	}
	return nil
}

// delegate enables the controllers for the children of a v2 cgroup. Only the memory controller is required.
func delegate(dir string) error {
	file := filepath.Join(dir, "cgroup.subtree_control")
	for _, controller := range []string{"memory", "cpu", "pids", cpuset} {
		if err := execinit.WriteKernelFile(file, "+"+controller); err != nil && controller == "memory" {
			return fmt.Errorf("delegate the memory controller: %w", err)
		}
	}
	return nil
}

// limit writes the limits that belong to a controller.
func (g cgroups) limit(controller, dir string, l runtime.Limits) error {
	pids := l.Pids
	if pids <= 0 {
		pids = defaultPids
	}
	pids += initThreads
	shares := min(max(l.CPUShares, minShares), maxShares)
	memory := l.MemoryMB << 20
	set := func(name string, value int64) error {
		return execinit.WriteKernelFile(filepath.Join(dir, name), strconv.FormatInt(value, 10))
	}
	switch {
	case g.version == CgroupsV2:
		// Errors are ignored for optional controllers, whose files may not exist. delegate has verified the memory
		// controller.
		_ = set("pids.max", pids)
		if l.CPUShares > 0 {
			_ = set("cpu.weight", runtime.CPUWeight(l.CPUShares))
		}
		if err := g.pin(dir, l.Cores); err != nil {
			return err
		}
		if soft := l.MemorySoftMB << 20; soft > 0 {
			_ = set("memory.low", soft)
		}
		if memory > 0 {
			_ = set("memory.swap.max", 0)
			return set("memory.max", memory)
		}
	case controller == cpuset:
		return g.pin(dir, l.Cores)
	case controller == "pids":
		return set("pids.max", pids)
	case controller == "cpu" && l.CPUShares > 0:
		return set("cpu.shares", shares)
	case controller == "memory" && memory > 0:
		if err := set("memory.limit_in_bytes", memory); err != nil {
			return err
		}
		_ = set("memory.memsw.limit_in_bytes", memory) // exists only if the kernel accounts for swap
		if soft := l.MemorySoftMB << 20; soft > 0 {
			_ = set("memory.soft_limit_in_bytes", soft)
		}
	}
	return nil
}

// pin restricts a cgroup to the given cores. An empty list allows all cores.
func (g cgroups) pin(dir string, cores []int) error {
	if len(cores) == 0 {
		return nil
	}
	if err := execinit.WriteKernelFile(filepath.Join(dir, "cpuset.cpus"), runtime.FormatCores(cores)); err != nil {
		return fmt.Errorf("pin to cores %s: %w", runtime.FormatCores(cores), err)
	}
	return nil
}

// rootOf returns the mount point of a controller, or "" if it is not mounted.
func (g cgroups) rootOf(controller string) string { return cmp.Or(g.roots[controller], g.roots[""]) }

// mounts returns the distinct mount points. Several controllers may share one.
func (g cgroups) mounts() []string { return slices.Compact(slices.Sorted(maps.Values(g.roots))) }

// initCgroup returns the cgroup of all init processes, "/drover/exec-init", given the cgroup of any task. Their usage
// is charged to neither the tasks nor the agent.
func initCgroup(path string) string {
	top, _, _ := strings.Cut(path[1:], "/")
	return "/" + top + "/exec-init"
}

// addInit moves the init process of the task with the given cgroup into the shared init cgroup. It retries, because the
// cleanup of another task may remove that cgroup concurrently.
func (g cgroups) addInit(path string, pid int) error {
	if path == "" {
		return nil
	}
	var err error
	for range 10 {
		for controller, root := range g.roots {
			if err := g.mkdir(root, initCgroup(path), controller == cpuset); err != nil {
				return fmt.Errorf("create cgroup: %w", err)
			}
		}
		err = g.add(initCgroup(path), pid)
		recreated := errors.Is(err, syscall.ENOSPC) // a new v1 cpuset has no cores yet
		if !wasRemoved(err) && !recreated {
			return err
		}
	}
	return err
}

// entry returns how a task's commands join its cgroup.
func (g cgroups) entry(path string) execinit.CgroupEntry {
	switch {
	case path == "":
		return execinit.CgroupEntry{}
	case g.version == CgroupsV2:
		return execinit.CgroupEntry{Dir: filepath.Join(g.roots[""], path)}
	}
	var e execinit.CgroupEntry
	for _, root := range g.mounts() {
		e.In = append(e.In, filepath.Join(root, path, "tasks"))
		e.Out = append(e.Out, filepath.Join(root, initCgroup(path), "tasks"))
	}
	return e
}

// add moves a process into a cgroup.
func (g cgroups) add(path string, pid int) error {
	if path == "" {
		return nil
	}
	for _, root := range g.mounts() {
		if err := execinit.WriteKernelFile(filepath.Join(root, path, "cgroup.procs"), strconv.Itoa(pid)); err != nil {
			return fmt.Errorf("move process into cgroup: %w", err)
		}
	}
	return nil
}

// contains reports whether a process is in a cgroup.
func (g cgroups) contains(path string, pid int) bool {
	if path == "" || len(g.roots) == 0 {
		return false
	}
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for line := range strings.Lines(string(data)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3) // 4:memory:/path
		if len(f) < 3 || f[2] != path {
			continue
		}
		if g.version == CgroupsV2 && f[0] == "0" || g.version == CgroupsV1 && slices.Contains(strings.Split(f[1], ","),
			"memory") {
			return true
		}
	}
	return false
}

// oomKills returns the number of OOM kills in a cgroup, or 0 if it does not exist.
func (g cgroups) oomKills(path string) int {
	if path == "" {
		return 0
	}
	file := "memory.oom_control"
	if g.version == CgroupsV2 {
		file = "memory.events"
	}
	data, _ := os.ReadFile(filepath.Join(g.rootOf("memory"), path, file))
	for line := range strings.Lines(string(data)) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == "oom_kill" {
			n, _ := strconv.Atoi(f[1])
			return n
		}
	}
	return 0
}

// destroy kills the processes in a cgroup and removes it, along with any parents that have become empty.
func (g cgroups) destroy(ctx context.Context, path string) error {
	if path == "" {
		return nil
	}
	if err := g.remove(ctx, path); err != nil {
		return err
	}

	for _, root := range g.roots {
		dir := filepath.Join(root, path)
		_ = syscall.Rmdir(filepath.Join(root, initCgroup(path))) // succeeds only after the last task
		for parent := filepath.Dir(dir); len(parent) > len(root); parent = filepath.Dir(parent) {
			if err := syscall.Rmdir(parent); err != nil && !errors.Is(err, fs.ErrNotExist) {
				break // in use
			}
		}
	}
	return nil
}

// remove kills the processes in a cgroup and removes it.
func (g cgroups) remove(ctx context.Context, path string) error {
	for _, root := range g.roots {
		dir := filepath.Join(root, path)
		g.halt(path)
		if err := retry(ctx, func() error { return removeGroup(dir) }); err != nil {
			return fmt.Errorf("remove cgroup %s: %w", dir, err)
		}
	}
	return nil
}

// wasRemoved reports whether an error means that a cgroup was removed, before or after its file was opened.
func wasRemoved(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV)
}

// halt forbids a cgroup to fork, so that killing terminates, and kills its current processes.
func (g cgroups) halt(path string) {
	if root := g.rootOf("pids"); root != "" && path != "" {
		_ = execinit.WriteKernelFile(filepath.Join(root, path, "pids.max"), "0")
		killGroup(filepath.Join(root, path))
	}
}

// killGroup kills the processes in a cgroup and returns their PIDs.
func killGroup(dir string) []int {
	_ = execinit.WriteKernelFile(filepath.Join(dir, "cgroup.kill"), "1") // v2, Linux 5.14
	data, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	pids := proc.ParsePIDs(strings.Fields(string(data)))
	for _, pid := range pids {
		if pid > 0 { // 0 is a process in another PID namespace
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	return pids
}

// removeGroup kills the processes in a cgroup and its descendants, and removes its directory.
func removeGroup(dir string) error {
	pids := killGroup(dir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() { // a task that can write cgroups, such as systemd, created its own
			_ = removeGroup(filepath.Join(dir, e.Name()))
		}
	}
	if err := syscall.Rmdir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w (processes %v)", err, pids)
	}
	return nil
}
