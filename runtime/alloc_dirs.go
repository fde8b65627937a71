package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/errs"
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
	volumesName = ".volumes" // see TaskSpec.ImageVolumes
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

// makeLogs creates the files that a task's output is appended to, and their links in the shared directory.
func makeLogs(dir string, spec *TaskSpec) error {
	for _, path := range []string{spec.Stdout, spec.Stderr} {
		if filepath.Dir(path) != dir {
			continue // logging is disabled
		}

		rel := filepath.Base(path)
		if err := makeLog(dir, rel); err != nil {
			return fmt.Errorf("create log file %s: %w", sharedLogPath(rel), wrapDiskFull(err))
		}
	}
	return nil
}

func makeLog(dir, rel string) error {
	if err := adoptLog(dir, rel); err != nil {
		return err
	}
	f, err := safefs.Open(dir, rel, unix.O_CREAT|unix.O_WRONLY|unix.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	defer f.Close() // nothing is written

	logs, name, err := safefs.OpenParent(dir, sharedLogPath(rel))
	if err != nil {
		return err
	}
	defer unix.Close(logs)

	var own, shared unix.Stat_t
	err = errs.First(unix.Fstat(int(f.Fd()), &own), unix.Fstatat(logs, name, &shared, unix.AT_SYMLINK_NOFOLLOW))
	if err == nil && own.Ino == shared.Ino {
		return nil // a collector would take a new link for a new file
	}
	if err := unix.Unlinkat(logs, name, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return linkFile(f, logs, name)
}

// adoptLog gives a log its logPath if it exists only in the shared directory, where older agents created it.
func adoptLog(dir, rel string) error {
	path := filepath.Join(dir, rel)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	f, err := safefs.Open(dir, sharedLogPath(rel), unix.O_PATH, 0)
	if err == nil {
		defer f.Close()
		err = linkFile(f, unix.AT_FDCWD, path)
	}

	// A task may have removed or replaced the file. EPERM is for a directory, and EEXIST for a concurrent call.
	harmless := []error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, safefs.ErrSpecialFile, unix.EPERM, unix.EEXIST}
	if slices.ContainsFunc(harmless, func(target error) bool { return errors.Is(err, target) }) {
		return nil
	}
	return err
}

// linkFile creates a hard link to an open file.
func linkFile(f *os.File, dir int, name string) error {
	opened := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	return os.NewSyscallError("link", unix.Linkat(unix.AT_FDCWD, opened, dir, name, unix.AT_SYMLINK_FOLLOW))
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
