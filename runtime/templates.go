package runtime

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// TaskFile is a rendered template or an artifact of a task.
type TaskFile struct {
	Root     string // the allocation's directory
	Path     string // relative to Root
	UID, GID int    // owner; -1 means the task's user

	downloaded bool // an artifact, which may be a directory
}

// resolvePath interpolates a path from a job file and returns it relative to the allocation's directory.
func (in envInput) resolvePath(s scope, written string,
	read func(string) (dir, rest string, err error)) (string, error) {
	dir, rest := "", ""
	expanded, err := s.expand(written)
	if err == nil && len(expanded) > unix.PathMax {
		err = fmt.Errorf("the path is longer than %d bytes", unix.PathMax)
	}
	if err == nil {
		for _, d := range [][2]string{{in.spec.Dirs.Local, localName}, {in.spec.Dirs.Secrets, secretsName},
			{in.spec.Dirs.Alloc, sharedName}} { // tasks outside containers use host paths
			if below, ok := strings.CutPrefix(expanded, d[0]); ok && d[0] != "" && (below == "" || below[0] == '/') {
				expanded = d[1] + below
				break
			}
		}
		dir, rest, err = read(expanded)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w: %w", written, err, ErrNotRetryable)
	}
	if dir == sharedName {
		return path.Join(dir, rest), nil
	}
	return path.Join(in.task.Name, dir, rest), nil
}

// templateFiles returns the destination of each of the task's templates, in job order.
func (in envInput) templateFiles(root string, s scope) ([]TaskFile, error) {
	files := make([]TaskFile, len(in.task.Templates))
	for i := range in.task.Templates {
		t := &in.task.Templates[i]
		rel, err := in.resolvePath(s, t.DestPath, state.TaskPath)
		if err != nil {
			return nil, fmt.Errorf("template: destination %w", err)
		}
		files[i] = TaskFile{Root: root, Path: rel, UID: idOf(t.Uid), GID: idOf(t.Gid)}
	}
	return files, nil
}

func idOf(id *int) int {
	if id == nil || *id < 0 {
		return -1
	}
	return *id
}

// readTemplates adds the task's template files, and the environment variables of those that are already rendered.
func (in *envInput) readTemplates(root string) error {
	if len(in.task.Templates) == 0 {
		return nil
	}
	env, err := in.environment()
	if err != nil {
		return err
	}
	files, err := in.templateFiles(root, newScope(in.node, env).forTask(in.task))
	if err != nil {
		return err
	}
	in.spec.Files, in.rendered = files, map[string]string{}
	size, secretsPending := 0, false
	for i := range in.task.Templates {
		if !in.task.Templates[i].Envvars {
			continue
		}
		text, err := files[i].read()
		if given, ok := in.texts[i]; ok {
			text, err = given, nil
		}
		if errors.Is(err, fs.ErrNotExist) {
			secretsPending = secretsPending || templates.IsSecretEnvFile(files[i].Path)
			continue // not rendered yet
		}
		if err != nil {
			return err
		}
		if size += len(text); size > templates.MaxOutput { // the task may have modified the files
			return fmt.Errorf("the templates with env = true exceed %d MiB in total: %w",
				templates.MaxOutput>>20, ErrNotRetryable)
		}
		own, err := readEnv(text, files[i].Path)
		if err != nil {
			return err
		}
		maps.Copy(in.rendered, own)
	}

	if secretsPending { // otherwise the items of the pending blocks would count as missing
		maps.DeleteFunc(in.rendered, func(name, _ string) bool { return strings.HasPrefix(name, state.SecretPrefix) })
	}
	return nil
}

// readEnv parses lines of NAME=value.
func readEnv(text []byte, name string) (map[string]string, error) {
	env, err := templates.ParseEnv(text, name)
	if err != nil {
		return nil, fmt.Errorf("%s: lines must have the form NAME=value (use toJSON to quote a value): %w: %w", name,
			err,
			ErrNotRetryable)
	}
	return env, nil
}

func (f TaskFile) read() ([]byte, error) {
	file, err := safefs.Open(f.Root, f.Path, unix.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, templates.MaxOutput+1))
	if err == nil && len(text) > templates.MaxOutput {
		err = fmt.Errorf("%s is larger than %d MiB", f.Path, templates.MaxOutput>>20)
	}
	return text, err
}

// hasContent reports whether the file has exactly this content.
func (f TaskFile) hasContent(text []byte) bool {
	old, err := f.read()
	return err == nil && bytes.Equal(old, text)
}

// write replaces the file atomically, without following symbolic links. Unless the template sets an owner, the file
// keeps its current one, which is the task's user.
func (f TaskFile) write(text []byte, mode uint32) error {
	if err := mkdirsBelow(f.Root, path.Dir(f.Path)); err != nil {
		return fmt.Errorf("create directory for %s: %w", f.Path, err)
	}
	parent, base, err := safefs.OpenParent(f.Root, f.Path)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	tmp := fmt.Sprintf(".%.200s.%x.tmp", base, rand.Uint32())
	fd, err := safefs.Openat(parent, tmp, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return &fs.PathError{Op: "create", Path: filepath.Join(f.Root, f.Path), Err: err}
	}
	defer unix.Close(fd)
	uid, gid := f.owner(parent, base)
	err = writeAll(fd, text)
	if err == nil && unix.Geteuid() == 0 && (uid >= 0 || gid >= 0) {
		err = unix.Fchown(fd, uid, gid)
	}
	if err == nil {
		err = unix.Fchmod(fd, mode)
	}
	if err == nil {
		err = unix.Renameat(parent, tmp, parent, base)
	}
	if err != nil {
		_ = unix.Unlinkat(parent, tmp, 0) // best effort; err takes precedence
		return fmt.Errorf("write %s: %w", f.Path, wrapDiskFull(err))
	}
	return nil
}

// owner returns the owner for a new version of the file. -1 means the agent's user.
func (f TaskFile) owner(parent int, base string) (uid, gid int) {
	uid, gid = f.UID, f.GID
	var old unix.Stat_t
	if err := unix.Fstatat(parent, base, &old, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return uid, gid
	}
	if uid < 0 {
		uid = int(old.Uid)
	}
	if gid < 0 {
		gid = int(old.Gid)
	}
	return uid, gid
}

func writeAll(fd int, text []byte) error {
	for len(text) > 0 {
		n, err := unix.Write(fd, text)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		text = text[max(0, n):]
	}
	return nil
}

// Give changes the owner of a task's secrets (see GiveSecrets), of spec.Files and of new pool volumes to the task's
// user. The volumes of a pod belong to root instead.
func Give(spec TaskSpec, uid, gid int) error {
	if err := GiveSecrets(spec.Dirs.Secrets, uid, gid); err != nil || unix.Geteuid() != 0 {
		return err
	}
	if spec.ImageDefaults && uid == 0 {
		if err := shareSecrets(spec.Dirs.Secrets); err != nil {
			return fmt.Errorf("open the secrets directory to the container's users: %w", err)
		}
	}
	for _, root := range spec.PoolVolumes {
		if err := giveNewVolume(root, uid, gid); err != nil {
			return fmt.Errorf("change the owner of a new volume to user %d: %w", uid, err)
		}
	}
	for _, f := range spec.VolumeFiles {
		if err := giveVolumeFile(f, uid, gid); err != nil {
			return fmt.Errorf("change the owner of %s in a volume to user %d: %w", f.Path, uid, err)
		}
	}
	for _, f := range spec.Files {
		if err := f.chown(uid, gid); err != nil {
			return fmt.Errorf("change the owner of %s to user %d: %w", f.Path, uid, err)
		}
	}
	return ownPodFiles(spec)
}

// chown changes the file's owner to the configured one, or else to uid and gid.
func (f TaskFile) chown(uid, gid int) error {
	if f.UID >= 0 {
		uid = f.UID
	}
	if f.GID >= 0 {
		gid = f.GID
	}
	if f.downloaded {
		return chownDownloaded(f.Root, f.Path, uid, gid)
	}
	file, err := safefs.Open(f.Root, f.Path, unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return errors.Join(file.Chown(uid, gid), file.Chmod(info.Mode())) // chown clears the setuid and setgid bits
}

// mayBeBindMounted reports whether a task of the group may have the file as the source of a bind mount. It compares
// base names only, because a false positive merely makes the write non-atomic.
func mayBeBindMounted(g *state.TaskGroup, s scope, f TaskFile) bool {
	for i := range g.Tasks {
		for _, source := range mountSources(g.Tasks[i].Config) {
			expanded, err := s.expand(source)
			if err != nil {
				return true // the source uses a variable of another task and may be any file
			}
			if expanded, _, _ = strings.Cut(expanded, ":"); path.Base(expanded) == path.Base(f.Path) {
				return true
			}
		}
	}
	return false
}

// mountSources returns the entries of volumes and the sources of the mount blocks in a task's config.
func mountSources(config map[string]any) (sources []string) {
	var collect func(v any)
	collect = func(v any) {
		switch v := v.(type) {
		case string:
			sources = append(sources, v)
		case []string:
			sources = append(sources, v...)
		case map[string]any:
			collect(v["source"])
		case []map[string]any:
			for _, block := range v {
				collect(block)
			}
		case []any:
			for _, item := range v {
				collect(item)
			}
		}
	}
	for _, key := range []string{"volumes", "mount", "mounts"} {
		collect(config[key])
	}
	return sources
}

// overwrite changes the file in place, because a bind mount would stay on the old inode after a rename. A file that is
// missing, or that has other hard links, is replaced instead.
func (f TaskFile) overwrite(text []byte, mode uint32) error {
	file, err := safefs.Open(f.Root, f.Path, unix.O_WRONLY, 0)
	if err != nil {
		return f.write(text, mode)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil || st.Nlink != 1 {
		return errors.Join(file.Close(), f.write(text, mode))
	}
	_, err = file.WriteAt(text, 0)
	if err == nil {
		err = file.Truncate(int64(len(text)))
	}
	if err == nil {
		err = unix.Fchmod(int(file.Fd()), mode)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", f.Path, wrapDiskFull(err))
	}
	return nil
}
