package exec

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// Environment variables of an init process, in addition to execinit.Marker. They let the driver find a running task
// after its state directory is lost, for example because the agent's data was wiped.
const (
	envDirPrefix    = "DROVER_EXEC_DIR="
	envRecordPrefix = "DROVER_EXEC_RECORD="
)

// identityEnv returns the variables that identify the task's init process. They hold no secrets, because the command's
// environment is sent through the pipe.
func (t *task) identityEnv() ([]string, error) {
	data, err := json.Marshal(t.rec)
	return []string{envDirPrefix + filepath.Dir(t.dir), envRecordPrefix + string(data)}, err
}

// adopt restores the records of running tasks that have lost them. The exit status of such a task will be unknown,
// because the directory that init writes to is gone.
func (d *Driver) adopt() error {
	for _, pid := range proc.All() {
		t, ok := d.taskFromEnv(pid)
		if !ok {
			continue
		}
		name := filepath.Base(t.dir)
		if _, err := d.load(name); err == nil {
			continue
		}
		if err := os.MkdirAll(t.dir, 0o700); err != nil {
			return err
		}
		if err := t.save(execinit.WriteDurable); err != nil {
			return err
		}
		if err := t.restoreStarted(); err != nil {
			return err
		}
		d.log.Warn("found a task whose state is lost; its exit code will be unknown", "task", name, "pid", pid)
	}
	return nil
}

// taskFromEnv reads the record from the environment of a process, if it is one of this driver's init processes.
func (d *Driver) taskFromEnv(pid int) (*task, bool) {
	// Another user's process could forge the variables and make the driver kill the cgroup that it names.
	info, err := os.Stat(fmt.Sprintf("/proc/%d", pid))
	if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return nil, false
	}
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil || !strings.Contains(string(data), envDirPrefix+d.cfg.Dir+"\x00") {
		return nil, false
	}
	t := &task{}
	for _, entry := range strings.Split(string(data), "\x00") {
		if text, ok := strings.CutPrefix(entry, envRecordPrefix); ok && json.Unmarshal([]byte(text), &t.rec) != nil {
			return nil, false
		}
	}
	name, err := taskName(t.rec.ID)
	st, statErr := proc.ReadStat(pid)
	if err != nil || statErr != nil || t.rec.BootID != d.boot {
		return nil, false
	}
	// So could a root process in a container. Trust the cgroup only if the process is in the init cgroup or, like the
	// init of earlier versions, in that cgroup itself, where it can only harm itself.
	if c := t.rec.Cgroup; c == "" || !d.groups.contains(initCgroup(c), pid) && !d.groups.contains(c, pid) {
		t.rec.Cgroup = ""
	}
	t.dir = d.dir(name)
	t.rec.PID = pid
	t.rec.StartTime = st.Start
	return t, true
}

// restoreStarted recreates the started file. The command is init's oldest child.
func (t *task) restoreStarted() error {
	var command, oldest = 0, uint64(0)
	for _, pid := range proc.Children(t.rec.PID) {
		if st, err := proc.ReadStat(pid); err == nil && (command == 0 || st.Start < oldest) {
			command, oldest = pid, st.Start
		}
	}
	if command == 0 {
		return nil // init is about to exit, or has not received the go byte
	}
	data, err := json.Marshal(execinit.Started{PID: innerPID(command)})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.dir, execinit.StartedFile), data, 0o600)
}
