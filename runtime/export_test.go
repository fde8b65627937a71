package runtime

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// SetFault installs a hook that is called with "save" before and "saved" after each record write.
func (c *Config) SetFault(f func(op string) error) { c.fault = f }

// TrimFile trims a log file. If holes is false, it simulates a file system without hole punching.
func TrimFile(dir, rel string, keep, cut int64, holes bool) (int64, error) {
	return trimFile(dir, rel, logLimit{maxSize: keep, extra: cut}, puncher(holes))
}

// TrimStdout trims a task's stdout and its index like TrimFile.
func (r *Runner) TrimStdout(allocID, task string, keep int64, holes bool) error {
	a, err := r.alloc(allocID)
	if err != nil {
		return err
	}
	_, err = a.taskLog(task).trim(0, logLimit{maxSize: keep}, puncher(holes))
	return err
}

func puncher(holes bool) func(*os.File, int64, int64) error {
	if holes {
		return punchHole
	}
	return func(*os.File, int64, int64) error { return errNoHoles }
}

// FileReader returns a LogReader for an arbitrary file.
func FileReader(dir, rel string, finished func() bool) *LogReader {
	return &LogReader{dir: dir, rel: rel, finished: finished}
}

// DecideRestart exposes decideRestart.
func DecideRestart(p state.RestartPolicy, since time.Time, count int, now time.Time, id TaskID, run int) (restart bool,
	delay time.Duration, reason string, left int) {
	v := decideRestart(p, restartWindow{Since: since.UnixNano(), Count: count}, now, id, run)
	return v.restart, v.delay, v.reason, v.window.Count
}

// Expand interpolates a value for a node and an environment.
func Expand(node *state.Node, env map[string]string, v any) (any, error) {
	return newScope(node, env).expandAll(v, "config")
}

// ExpandConfig interpolates a config block.
func ExpandConfig(env map[string]string, config map[string]any) (map[string]any, error) {
	return newScope(&state.Node{}, env).expandConfig(config)
}

// MakeTaskDirs and the others expose the handling of directories.
func MakeTaskDirs(dir string, tasks []state.Task) error { return makeTaskDirs(dir, tasks) }
func RemoveTree(path string) error                      { return safefs.RemoveTree(path) }

// CpusetsAt returns Cpusets that are backed by regular files.
func CpusetsAt(mount, dir string, cores []int) *Cpusets {
	return &Cpusets{sets: cgroup.Cpusets{Root: filepath.Join(mount, dir), Cores: cores}}
}

// LastLines exposes lastLines.
func LastLines(dir, rel string, from int64) ([]string, error) { return lastLines(dir, rel, from) }

// ShrinkReport exposes shrinkReport, and also returns the resulting size and the limit.
func ShrinkReport(r state.AllocReport) (out state.AllocReport, size, limit int) {
	out = shrinkReport(r)
	return out, reportSize(out), maxReportBytes
}

// FilesAt returns the Files of an allocation directory with the given tasks.
func FilesAt(dir string, tasks []string, task string) *Files {
	return &Files{dir: dir, tasks: tasks, task: task}
}

// Meter exposes meter.
type Meter struct{ m meter[string] }

// Observe adds readings and returns the sorted keys that have no rate yet.
func (m *Meter) Observe(at time.Time, counts map[string]uint64) []string {
	return slices.Sorted(slices.Values(m.m.observe(at, counts)))
}

// Rate returns a rate in percent.
func (m *Meter) Rate(k string) float64 { return m.m.rate(k) }

// SwapDigests replaces the digests of a task's templates in an allocation's record, and returns the former ones.
func SwapDigests(allocDir, task string, digests []string) ([]string, error) {
	rec, err := readRecord(allocDir)
	if err != nil {
		return nil, err
	}

	tr := rec.Tasks[task]
	tr.Rendered, digests = digests, tr.Rendered
	rec.Tasks[task] = tr
	return digests, writeRecord(allocDir, rec, false)
}

// RecordChecksInTaskState stores the results of checks where older agents did.
func (r *Runner) RecordChecksInTaskState(allocID, task string, checks []state.CheckState) error {
	a, err := r.alloc(allocID)
	if err != nil {
		return err
	}
	a.saveBestEffort(func(rec *record) { rec.setTask(task, func(t *taskRecord) { t.State.Checks = checks }) })
	return nil
}
