package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Stat holds the relevant fields of /proc/PID/stat.
type Stat struct {
	Parent int
	Start  uint64 // clock ticks since boot
	Exited bool   // it is a zombie, and none of its threads runs
}

// ReadStat reads the status of a process.
func ReadStat(pid int) (Stat, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Stat{}, err
	}
	return parseStat(string(data))
}

// parseStat parses /proc/PID/stat. It counts fields from the last ')', because the command name may contain spaces and
// parentheses.
func parseStat(s string) (Stat, error) {
	f := strings.Fields(s[strings.LastIndexByte(s, ')')+1:])
	if len(f) < 20 {
		return Stat{}, fmt.Errorf("read process status %q: too short", s)
	}
	parent, err := strconv.Atoi(f[1])
	if err != nil {
		return Stat{}, err
	}
	start, err := strconv.ParseUint(f[19], 10, 64)
	return Stat{Parent: parent, Start: start, Exited: f[0] == "Z" && f[17] == "1"}, err
}

// Children returns the direct children of all threads of a process.
func Children(pid int) []int {
	var pids []int
	listed := false
	for _, thread := range numberedEntries(fmt.Sprintf("/proc/%d/task", pid)) {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, thread))
		listed = listed || err == nil
		pids = append(pids, ParsePIDs(strings.Fields(string(data)))...)
	}
	if !listed {
		return childrenByParent(pid)
	}
	return pids
}

// childrenByParent implements Children for kernels without /proc/PID/task/TID/children.
func childrenByParent(pid int) []int {
	var pids []int
	for _, p := range All() {
		if st, err := ReadStat(p); err == nil && st.Parent == pid {
			pids = append(pids, p)
		}
	}
	return pids
}

// Descendants lists the children of a process, their children, and so on.
func Descendants(pid int) []int {
	all := Children(pid)
	for i := 0; i < len(all); i++ {
		all = append(all, Children(all[i])...)
	}
	return all
}

// All lists all PIDs.
func All() []int { return numberedEntries("/proc") }

// numberedEntries lists the entries of a directory whose names are integers.
func numberedEntries(path string) []int {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	return ParsePIDs(names)
}

// ParsePIDs parses the fields that are integers and skips the others.
func ParsePIDs(fields []string) []int {
	var ns []int
	for _, s := range fields {
		if n, err := strconv.Atoi(s); err == nil {
			ns = append(ns, n)
		}
	}
	return ns
}

// KillDescendants kills all descendants of a process. It first stops them until no new one appears, so that none can
// escape by forking.
func KillDescendants(pid int) {
	stopped := map[int]bool{}
	for range 100 {
		foundNew := false
		for _, p := range Descendants(pid) {
			if !stopped[p] {
				stopped[p], foundNew = true, true
				_ = syscall.Kill(p, syscall.SIGSTOP)
			}
		}
		if !foundNew {
			break
		}
	}
	for p := range stopped {
		_ = syscall.Kill(p, syscall.SIGKILL)
	}
}
