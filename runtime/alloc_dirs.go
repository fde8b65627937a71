package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// Names within an allocation's directory. Each task's directories are in a subdirectory named after the task.
const (
	sharedName  = "alloc"
	logsName    = "alloc/logs"
	localName   = "local"
	secretsName = "secrets"
	tmpName     = "tmp"
	marksName   = ".marks" // task names cannot start with a dot
	redactName  = ".redact"
)

// makeDir creates the allocation's directory. Other users can traverse it but cannot list it.
func (a *alloc) makeDir() error {
	if err := os.Mkdir(a.dir, 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if a.r.cfg.NoSync {
		return nil
	}
	return atomicfile.SyncDir(filepath.Dir(a.dir))
}

// makeTaskDirs creates the shared directories and those of each task. It follows no symbolic links, because a task can
// be root in its container and replace anything below the shared directory. The directories are usable by any task
// user, except for the secrets directory, whose owner the driver sets with GiveSecrets.
func makeTaskDirs(dir string, tasks []state.Task) error {
	type entry struct {
		path string
		mode uint32
	}
	entries := []entry{
		{sharedName, 0o1777}, {"alloc/data", 0o777}, {logsName, 0o755}, {"alloc/tmp", 0o1777},
	}
	for _, t := range tasks {
		entries = append(entries, entry{t.Name, 0o711}, entry{filepath.Join(t.Name, localName), 0o777},
			entry{filepath.Join(t.Name, secretsName), 0o700}, entry{filepath.Join(t.Name, tmpName), 0o1777})
	}
	for _, e := range entries {
		if err := safefs.Mkdir(dir, e.path, e.mode); err != nil {
			return fmt.Errorf("create directory %s: %w", e.path, err)
		}
	}
	return nil
}

// makeLogs creates the files that a task's output is appended to, and replaces their paths in spec with paths that no
// task can influence. Drivers and containerd's shims open the files by name as root, and by then another task may have
// replaced any part of alloc/logs with a symbolic link.
func makeLogs(dir string, spec *TaskSpec) error {
	for _, path := range []*string{&spec.Stdout, &spec.Stderr} {
		rel, err := filepath.Rel(dir, *path)
		if err != nil || *path == os.DevNull || !filepath.IsLocal(rel) {
			continue
		}

		private := filepath.Join(dir, "."+filepath.Base(rel))
		if err := linkLog(dir, rel, private); err != nil {
			return fmt.Errorf("create log file %s: %w", rel, wrapDiskFull(err))
		}
		*path = private
	}
	return nil
}

// linkLog creates the file rel below dir if it is missing, and makes link a hard link to it.
func linkLog(dir, rel, link string) error {
	f, err := safefs.Open(dir, rel, unix.O_CREAT|unix.O_WRONLY|unix.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	defer f.Close() // nothing is written

	if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	opened := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	return os.NewSyscallError("link", unix.Linkat(unix.AT_FDCWD, opened, unix.AT_FDCWD, link, unix.AT_SYMLINK_FOLLOW))
}

// removeSecrets removes the secrets and temporary files, which must not outlive the tasks.
func removeSecrets(dir string, tasks []state.Task) error {
	paths := []string{filepath.Join(dir, "alloc/tmp"), filepath.Join(dir, redactName)}
	for _, t := range tasks {
		paths = append(paths, filepath.Join(dir, t.Name, secretsName), filepath.Join(dir, t.Name, tmpName))
	}
	for _, p := range paths {
		if err := safefs.RemoveTree(p); err != nil {
			return err
		}
	}
	return nil
}
