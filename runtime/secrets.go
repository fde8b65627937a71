package runtime

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// GiveSecrets changes the owner of a task's secrets directory, and of the root-owned files in it, to the task's user,
// and denies access to other users. Drivers call it before every start, because only they can resolve a user name on
// the node or in an image. It does nothing if the agent is not root, because tasks then run as the agent's user.
func GiveSecrets(dir string, uid, gid int) error {
	if dir == "" || os.Geteuid() != 0 {
		return nil
	}

	err := safefs.ReplaceOwner(filepath.Dir(filepath.Clean(dir)), filepath.Base(dir), 0, uid, gid)
	if err == nil { // a task cannot replace the directory itself
		err = errs.First(os.Chown(dir, uid, gid), os.Chmod(dir, 0o700))
	}
	if err != nil {
		return fmt.Errorf("change the owner of the secrets directory to user %d: %w", uid, err)
	}
	return nil
}

// shareSecrets lets all users of a container enter its secrets directory, because an entrypoint that starts as root may
// switch to any of them. The task's directory, which no container mounts, keeps out the node's users instead.
func shareSecrets(dir string) error {
	if err := os.Chmod(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// secretsSize limits the size of a task's secrets directory.
const secretsSize = 64 << 20

// mountSecrets mounts an in-memory file system on a task's secrets directory, so that secrets never reach a disk. It
// leaves a non-empty directory unchanged, because its task was started by an older agent.
func mountSecrets(dir, task string) error {
	parent, base, err := safefs.OpenParent(dir, filepath.Join(task, secretsName))
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	fd, err := safefs.Openat(parent, base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	secrets := os.NewFile(uintptr(fd), secretsName)
	defer secrets.Close()
	var parentStat, dirStat unix.Stat_t
	if err := errors.Join(unix.Fstat(parent, &parentStat), unix.Fstat(fd, &dirStat)); err != nil ||
		parentStat.Dev != dirStat.Dev {
		return err // already mounted
	}
	if _, err := secrets.Readdirnames(1); !errors.Is(err, io.EOF) {
		return err
	}
	target := fmt.Sprintf("/proc/self/fd/%d", fd) // unlike a path, this cannot be redirected by a task's symbolic link
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	err = unix.Mount("tmpfs", target, "tmpfs", flags, fmt.Sprintf("noswap,mode=0700,size=%d", secretsSize))
	if errors.Is(err, unix.EINVAL) { // before Linux 6.4; ramfs has no size limit, but writes count as the task's memory
		err = unix.Mount("ramfs", target, "ramfs", flags, "mode=0700")
	}
	if err != nil {
		return fmt.Errorf("mount an in-memory secrets directory for task %q: %w", task, err)
	}
	return nil
}

// renameOrCopy moves a file or directory to a name that is unused or refers to a file. It copies across file systems,
// such as into a mounted secrets directory.
func renameOrCopy(from int, name string, to int, as string) error {
	err := unix.Renameat(from, name, to, as)
	if !errors.Is(err, unix.EXDEV) {
		return err
	}

	var st unix.Stat_t
	if err := unix.Fstatat(from, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if err := unix.Unlinkat(to, as, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}

	switch perm := st.Mode & 0o777; st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		if err = unix.Mkdirat(to, as, perm); err == nil {
			err = mergeDir(from, name, to, as)
		}
	case unix.S_IFLNK:
		var target string
		if target, err = os.Readlink(fmt.Sprintf("/proc/self/fd/%d/%s", from, name)); err == nil {
			err = unix.Symlinkat(target, to, as)
		}
	default:
		err = copyFileAt(from, name, to, as, perm)
	}
	if err != nil || os.Geteuid() != 0 {
		return err
	}

	return unix.Fchownat(to, as, int(st.Uid), int(st.Gid), unix.AT_SYMLINK_NOFOLLOW)
}

func copyFileAt(from int, name string, to int, as string, perm uint32) error {
	fd, err := safefs.Openat(from, name, unix.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	source := os.NewFile(uintptr(fd), name)
	defer source.Close()

	fd, err = safefs.Openat(to, as, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_NOFOLLOW, perm)
	if err != nil {
		return err
	}
	target := os.NewFile(uintptr(fd), as)
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}

// hasSecretArtifacts reports whether a task has artifacts in its secrets directory.
func hasSecretArtifacts(t *state.Task) bool {
	return t != nil && slices.ContainsFunc(t.Artifacts, func(a state.Artifact) bool {
		dir, _, err := a.Place(a.RelativeDest)
		return err == nil && dir == secretsName
	})
}

// missingSecret returns the error for a ${secret.LABEL.ITEM} that is not in the scope.
func (s scope) missingSecret(name string) error {
	label, item, _ := strings.Cut(strings.TrimPrefix(name, state.SecretPrefix), ".")
	var items []string
	for _, known := range slices.Sorted(maps.Keys(s)) {
		if after, ok := strings.CutPrefix(known, "env."+state.SecretPrefix+label+"."); ok {
			items = append(items, after)
		}
	}
	if _, declared := s["env."+state.SecretPrefix+label]; declared && len(items) == 0 {
		return fmt.Errorf("${%s}: the variable of secret %q is empty; add the item with `drover var set`: %w", name,
			label, ErrNotRetryable)
	}
	if len(items) == 0 {
		return fmt.Errorf("${%s}: the task has no secret block %q: %w", name, label, ErrNotRetryable)
	}
	return fmt.Errorf("${%s}: the variable of secret %q has no item %q, only %s; add it with `drover var set`: %w",
		name,
		label, item, strings.Join(items, ", "), ErrNotRetryable)
}
