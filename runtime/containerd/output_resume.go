package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/pkg/namespaces"

	"github.com/drover-io/drover/internal/lossy"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// closedLogInterval is how often the shims' log descriptors are checked.
const closedLogInterval = time.Second

// outputResumer copies the output that shims no longer copy. After one failed write, as on a full disk, a shim closes
// the log file but not the pipe, so the container would block forever. This concerns the shims of the
// host and of earlier releases.
type outputResumer struct {
	d       *Driver
	copying sync.Map              // the names of the pipes that it reads
	open    sync.Map              // the base names of the logs that shims write, by the path of the descriptor
	err     atomic.Pointer[error] // of the last check
}

func (d *Driver) resumeOutputLoop(ctx context.Context) {
	ctx = namespaces.WithNamespace(ctx, d.cfg.Namespace)

	var due time.Time
	for pause.Aligned(ctx, closedLogInterval) == nil {
		if s := d.conn.current(); s != nil && (d.output.forgetClosedLogs() || time.Now().After(due)) {
			due = time.Now().Add(sweepInterval)
			d.output.check(ctx, s)
		}
	}
}

// forgetClosedLogs reports whether a shim has closed a log since the last call. It is much cheaper than check.
func (r *outputResumer) forgetClosedLogs() (found bool) {
	for descriptor, log := range r.open.Range {
		if fileNameOf(descriptor.(string)) != log {
			r.open.CompareAndDelete(descriptor, log)
			found = true
		}
	}
	return found
}

// check resumes what has stopped, and leaves the result for Tidy to report.
func (r *outputResumer) check(ctx context.Context, s *session) {
	err := r.resumeAll(ctx, s)
	if ctx.Err() != nil || err != nil && images.IsDaemonUnavailable(err) { // the fingerprint reports such a daemon
		return
	}
	if err != nil {
		err = fmt.Errorf("copy the output of containers: %w", err)
	}
	r.err.Store(&err)
}

func (d *Driver) outputFailure() error {
	if err := d.output.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (r *outputResumer) resumeAll(ctx context.Context, s *session) error {
	listCtx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	list, err := s.TaskService().List(listCtx, &tasks.ListTasksRequest{})
	if err != nil {
		return images.WrapDaemonError(err, "list tasks")
	}
	return r.resumeTasks(s, list.Tasks...)
}

// checkTask starts to watch a container's logs, or saves the output that waits in its pipes.
func (r *outputResumer) checkTask(ctx context.Context, s *session, id string) {
	task, err := s.TaskService().Get(ctx, &tasks.GetRequest{ContainerID: id})
	if err != nil { // it has no task, or the caller gets the same error
		return
	}
	if err := r.resumeTasks(s, task.Process); err != nil {
		r.d.log.Warn("cannot copy the output of a container", "container", id, "error", err)
	}
}

func (r *outputResumer) resumeTasks(s *session, all ...*tasktypes.Process) error {
	all = slices.DeleteFunc(all, func(t *tasktypes.Process) bool {
		toleratesErrors := strings.HasPrefix(t.Stdout, "/proc/self/") // a pipe within the built-in shim
		return toleratesErrors || t.Terminal || t.Status == tasktypes.Status_CREATED
	})
	if len(all) == 0 {
		return nil
	}

	shims, err := findShims(s.address, r.d.cfg.Namespace)
	for _, shim := range shims {
		for _, t := range all {
			if allocOf(t.ID) == allocOf(shim.container) {
				files := openFilesOf(shim.pid)
				err = errors.Join(err, r.resume(t.ID, 1, t.Stdout, files), r.resume(t.ID, 2, t.Stderr, files))
			}
		}
	}
	return err
}

// openFilesOf returns the paths of a process's descriptors by the base names of their files, such as "pipe:[12]".
func openFilesOf(pid int) map[string]string {
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	files := map[string]string{}
	for _, path := range paths {
		if name := fileNameOf(path); name != "" {
			files[name] = path
		}
	}
	return files
}

// fileNameOf returns the base name of a descriptor's file, or "" if it is closed.
func fileNameOf(descriptor string) string {
	target, err := os.Readlink(descriptor)
	if err != nil {
		return ""
	}
	return filepath.Base(strings.TrimSuffix(target, " (deleted)"))
}

// resume starts to copy one stream of a container if its shim has closed the log file.
func (r *outputResumer) resume(id string, fd int, log string, shimFiles map[string]string) error {
	if log == "" {
		return nil
	}
	if descriptor := shimFiles[filepath.Base(log)]; descriptor != "" {
		r.open.Store(descriptor, filepath.Base(log))
		return nil
	}

	pipe, err := r.d.outputPipe(id, fd)
	if _, copying := r.copying.Load(pipe); copying || shimFiles[pipe] == "" {
		return err
	}

	from, err := os.OpenFile(shimFiles[pipe], os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) { // the container has just been removed
		return nil
	}
	if err != nil {
		return err
	}
	info, err := from.Stat()
	if err != nil || fmt.Sprintf("pipe:[%d]", info.Sys().(*syscall.Stat_t).Ino) != pipe { // the descriptor was reused
		return errors.Join(err, from.Close())
	}
	to, err := os.OpenFile(privateLog(log), os.O_WRONLY|os.O_APPEND|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return errors.Join(err, from.Close())
	}

	if _, copying := r.copying.LoadOrStore(pipe, true); copying {
		return errors.Join(from.Close(), to.Close())
	}
	r.d.background.Go(func() {
		defer r.copying.Delete(pipe)
		defer to.Close()
		defer from.Close()
		defer context.AfterFunc(r.d.ctx, func() { _ = from.Close() })()
		_ = lossy.Copy(to, from) // after a read error, the next check starts again
	})
	return nil
}

// privateLog returns a path of a log file that no task can influence. Earlier versions gave the shim the one in
// alloc/logs, and the runner has since linked that file into the allocation's directory.
func privateLog(path string) string {
	if allocDir, shared := strings.CutSuffix(filepath.Dir(path), "/alloc/logs"); shared {
		return filepath.Join(allocDir, "."+filepath.Base(path))
	}
	return path
}

// outputPipe returns the name of the pipe that a container was started with as a descriptor, or "" if it is gone.
func (d *Driver) outputPipe(id string, fd int) (string, error) {
	data, err := os.ReadFile(filepath.Join(d.runcStateDir(id), "state.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}

	var runc struct {
		Descriptors [3]string `json:"external_descriptors"`
	}
	if err == nil {
		err = json.Unmarshal(data, &runc)
	}
	return runc.Descriptors[fd], err
}
