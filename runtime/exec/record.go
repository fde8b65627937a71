package exec

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// recordFile is the file in a task's state directory that holds its record. Init writes the other files.
const recordFile = "state.json"

// nameSeparator separates the allocation ID from the task name in a directory name. Allocation IDs do not contain it.
const nameSeparator = "~"

// record is the content of state.json, which lets a restarted agent find the task.
type record struct {
	ID         runtime.TaskID
	Labels     map[string]string
	BootID     string // of the kernel
	Cgroup     string `json:",omitempty"`
	Namespaces bool   // init is PID 1 of its own namespace, so all processes die with it
	PID        int    // of the init process; 0 until there is one
	StartTime  uint64 // of the init process, clock ticks since boot: field 22 of /proc/PID/stat
	StartedAt  int64  // the node's wall clock, nanoseconds since the Unix epoch
}

// task is a record with the directory that it was read from.
type task struct {
	dir string
	rec record
}

// taskName returns the name of a task's state directory, which also marks the task's processes.
func taskName(id runtime.TaskID) (string, error) {
	for _, s := range []string{id.AllocID, id.Task} {
		if s == "" || len(s) > 128 || strings.ContainsAny(s, "/\x00") || strings.Contains(id.AllocID, nameSeparator) {
			return "", fmt.Errorf("invalid task ID %q/%q: %w", id.AllocID, id.Task, runtime.ErrNotRetryable)
		}
	}
	return id.AllocID + nameSeparator + id.Task, nil
}

// load reads a task's record. It returns ErrNotFound if the record does not exist, was torn by a power failure, or is
// from another boot.
func (d *Driver) load(name string) (*task, error) {
	t := &task{dir: d.dir(name)}
	data, err := os.ReadFile(filepath.Join(t.dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, runtime.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &t.rec); err != nil {
		return nil, fmt.Errorf("read %s: %w: %w", t.dir, err, runtime.ErrNotFound)
	}
	if t.rec.BootID != d.boot {
		return nil, fmt.Errorf("the node rebooted: %w", runtime.ErrNotFound)
	}
	return t, nil
}

// save writes the record.
func (t *task) save(flags int) error {
	data, err := json.Marshal(t.rec)
	if err != nil {
		return err
	}
	dir, err := os.Open(t.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return execinit.WriteFileAt(int(dir.Fd()), recordFile, recordFile+".tmp", data, flags)
}

// ran reports whether the command was, or may have been, started.
func (t *task) ran() bool {
	if t.rec.PID == 0 {
		return false
	}
	x, ok := t.exit()
	return !ok || !x.Aborted
}

// exit reads the exit file. ok is false if there is none.
func (t *task) exit() (x execinit.Exit, ok bool) {
	data, err := os.ReadFile(filepath.Join(t.dir, execinit.ExitFile))
	return x, err == nil && json.Unmarshal(data, &x) == nil
}

// started reads the started file. ok is false if there is none.
func (t *task) started() (s execinit.Started, ok bool) {
	data, err := os.ReadFile(filepath.Join(t.dir, execinit.StartedFile))
	return s, err == nil && json.Unmarshal(data, &s) == nil
}

// process opens the task's init process. It returns nil if init has exited.
func (t *task) process() *process {
	if t.rec.PID == 0 {
		return nil
	}
	return openProcess(t.rec.PID, t.rec.StartTime)
}

// hostPID returns the command's PID in the agent's PID namespace, or 0 if the command is not running.
func (t *task) hostPID() int {
	s, ok := t.started()
	if !ok {
		return 0
	}
	for _, pid := range proc.Children(t.rec.PID) {
		if innerPID(pid) == s.PID {
			return pid
		}
	}
	return 0
}

// command opens the task's main process. It returns nil if the process has exited.
func (t *task) command() *process {
	pid := t.hostPID()
	if pid == 0 {
		return nil
	}
	st, err := proc.ReadStat(pid)
	if err != nil {
		return nil
	}
	p := openProcess(pid, st.Start)
	if p != nil && t.hostPID() != pid { // the PID was reused before it was opened
		p.close()
		return nil
	}
	return p
}

// exitResult converts the exit file to the result of Wait.
func exitResult(x execinit.Exit, oom bool) runtime.Exit {
	return runtime.Exit{Code: x.Code, Signal: x.Signal, OOM: oom, At: time.Unix(0, x.At)}
}
