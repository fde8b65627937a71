package runtime

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// maxSecrets bounds the files that are looked at below a task's secrets.
const maxSecrets = 10_000

// GiveSecrets gives a task's secrets directory, and what the agent has put there, to the user that the task runs as.
// Drivers call it before every start: only they know what a user's name means, on the node or in an image. Nobody
// else may look into it. What belongs to another user than root already is left alone. An agent that is not root runs
// tasks as its own user, who has the directory already.
func GiveSecrets(dir string, uid, gid int) error {
	if dir == "" || os.Geteuid() != 0 {
		return nil
	}
	root, err := os.OpenRoot(dir) // links below it do not lead out of it, and are not followed
	if err != nil {
		return fmt.Errorf("give the secrets directory to user %d: %w", uid, err)
	}
	defer root.Close()
	seen := 0
	err = fs.WalkDir(root.FS(), ".", func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		seen++
		if seen > maxSecrets {
			return fmt.Errorf("more than %d files", maxSecrets)
		}
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if st, ok := info.Sys().(*syscall.Stat_t); path != "." && (!ok || st.Uid != 0) {
			return nil
		}
		return root.Lchown(path, uid, gid)
	})
	if err == nil {
		err = root.Chmod(".", 0o700)
	}
	if err != nil {
		return fmt.Errorf("give the secrets directory to user %d: %w", uid, err)
	}
	return nil
}

// secretsSize bounds what a task keeps in its secrets directory.
const secretsSize = 64 << 20

// holdSecrets has a task's secrets directory be in memory, so that no disk keeps what it holds. One with files is left
// as it is: those are of a task that an older agent started.
func holdSecrets(dir, task string) error {
	parent, base, err := safefs.OpenParent(dir, filepath.Join(task, secretsName))
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	fd, err := safefs.Openat(parent, base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	own := os.NewFile(uintptr(fd), secretsName)
	defer own.Close()
	var above, here unix.Stat_t
	if err := errors.Join(unix.Fstat(parent, &above), unix.Fstat(fd, &here)); err != nil || above.Dev != here.Dev {
		return err // it is there already
	}
	if _, err := own.Readdirnames(1); !errors.Is(err, io.EOF) {
		return err
	}
	at := fmt.Sprintf("/proc/self/fd/%d", fd) // no link that a task has put there leads elsewhere
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	err = unix.Mount("tmpfs", at, "tmpfs", flags, fmt.Sprintf("noswap,mode=0700,size=%d", secretsSize))
	if errors.Is(err, unix.EINVAL) { // before Linux 6.4; ramfs has no size, but what a task writes counts as its memory
		err = unix.Mount("ramfs", at, "ramfs", flags, "mode=0700")
	}
	if err != nil {
		return fmt.Errorf("keep the secrets of task %q in memory: %w", task, err)
	}
	return nil
}

// rename moves a file or a directory to a name that is free or a file's, also into the memory of secrets.
func rename(from int, name string, to int, as string) error {
	err := unix.Renameat(from, name, to, as)
	if !errors.Is(err, unix.EXDEV) {
		return err
	}
	source, err := safefs.Openat(from, name, unix.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(source), name)
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.CopyFS(fmt.Sprintf("/proc/self/fd/%d/%s", to, as), os.DirFS(fmt.Sprintf("/proc/self/fd/%d", source)))
	}
	if err := unix.Unlinkat(to, as, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	fd, err := safefs.Openat(to, as, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_NOFOLLOW, uint32(info.Mode().Perm()))
	if err != nil {
		return err
	}
	target := os.NewFile(uintptr(fd), as)
	_, err = io.Copy(target, f)
	return errors.Join(err, target.Close())
}

// fetchesSecrets reports whether a task has artifacts in its secrets directory.
func fetchesSecrets(t *state.Task) bool {
	return t != nil && slices.ContainsFunc(t.Artifacts, func(a state.Artifact) bool {
		dir, _, err := a.Place(a.RelativeDest)
		return err == nil && dir == secretsName
	})
}
