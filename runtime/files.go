package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// Errors of access to an allocation's files; test for them with errors.Is.
var (
	// ErrForbidden means that a file is secret or is outside the allocation.
	ErrForbidden = errors.New("access denied")
	// ErrBadPath means that a path is invalid or refers to the wrong type of file.
	ErrBadPath = errors.New("bad path")
)

const (
	maxLinks  = 40     // symbolic links followed to resolve one path
	maxPath   = 4096   // bytes
	maxListed = 10_000 // entries in one directory
)

// Files gives users access to an allocation's shared directory and task directories, except for secrets. A task can be
// root in its container and create any file there, so each path component is opened relative to the previous one, and
// symbolic links are resolved manually and never leave the allocation. Files is safe for concurrent use.
type Files struct {
	dir   string
	tasks []string
	task  string // the task that /local and /tmp refer to; "" if ambiguous
}

// FileInfo describes a file.
type FileInfo struct {
	Name    string
	Mode    fs.FileMode
	Size    int64
	ModTime time.Time
	Link    string // target of a symbolic link
}

// Files returns access to an allocation's files. task may be "". It returns ErrNotFound if the allocation or task is
// not on this node.
func (r *Runner) Files(allocID, task string) (*Files, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, fmt.Errorf("find files: %w", err)
	}
	f := &Files{dir: a.dir, task: task}
	if rec := a.record(); rec != nil {
		f.tasks = namesOf(rec.group().Tasks)
	}
	if task != "" && !slices.Contains(f.tasks, task) {
		return nil, fmt.Errorf("find files: allocation %s has no task %q: %w", allocID, task, ErrNotFound)
	}
	if len(f.tasks) == 1 {
		f.task = f.tasks[0]
	}
	return f, nil
}

func namesOf(tasks []state.Task) []string {
	names := make([]string, len(tasks))
	for i, t := range tasks {
		names[i] = t.Name
	}
	return names
}

// cursor is a resolved location in the allocation: a chain of open directories and a name in the last one.
type cursor struct {
	f        *Files
	fds      []int    // open directories, starting with the allocation's
	dirNames []string // names of those directories; the first is ""
	base     string   // "" means the directory itself
}

func (c *cursor) close() {
	for _, fd := range c.fds {
		_ = unix.Close(fd) // opened read-only
	}
	c.fds = nil
}

func (c *cursor) top() int { return c.fds[len(c.fds)-1] }

// displayPath returns the cursor's path for messages.
func (c *cursor) displayPath() string {
	return "/" + filepath.Join(append(slices.Clone(c.dirNames[1:]), c.base)...)
}

// resolve walks a path and returns its cursor. followLast specifies whether a final symbolic link is followed.
func (f *Files) resolve(path string, followLast bool) (*cursor, error) {
	parts, err := f.split(path)
	if err != nil {
		return nil, err
	}
	root, err := safefs.Openat(unix.AT_FDCWD, f.dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, wrapPathError(path, err)
	}
	c := &cursor{f: f, fds: []int{root}, dirNames: []string{""}}
	for links := 0; len(parts) > 0; {
		part := parts[0]
		parts = parts[1:]
		target, err := c.step(part, len(parts) == 0, followLast)
		if err == nil && target != "" {
			links++
			if links > maxLinks {
				err = unix.ELOOP
			} else {
				parts, err = c.follow(target, parts)
			}
		}
		if err != nil {
			c.close()
			return nil, wrapPathError(path, err)
		}
	}
	return c, nil
}

// split splits a path into components. A path as a task sees it, such as /local/x, maps to that task's directory.
func (f *Files) split(path string) ([]string, error) {
	if len(path) > maxPath || strings.ContainsRune(path, 0) {
		return nil, fmt.Errorf("path of %d bytes: %w", len(path), ErrBadPath)
	}
	parts := strings.Split(strings.Trim(filepath.Clean("/"+path), "/"), "/")
	if parts[0] == "" {
		return nil, nil
	}
	taskRelative := slices.Contains([]string{localName, secretsName, tmpName}, parts[0]) && !slices.Contains(f.tasks,
		parts[0])
	if taskRelative && f.task == "" {
		return nil, fmt.Errorf("path %s belongs to a task; specify one of %s: %w", path, strings.Join(f.tasks, ", "),
			ErrBadPath)
	}
	if taskRelative {
		parts = append([]string{f.task}, parts...)
	}
	return parts, nil
}

// step advances the cursor by one path component. If the component is a symbolic link to follow, it returns the target
// instead.
func (c *cursor) step(part string, final, followLast bool) (target string, err error) {
	switch {
	case part == "" || part == ".":
		return "", nil
	case part == ".." && len(c.fds) == 1:
		return "", fmt.Errorf("the path is outside the allocation: %w", ErrForbidden)
	case part == "..":
		_ = unix.Close(c.top()) // opened read-only
		c.fds, c.dirNames = c.fds[:len(c.fds)-1], c.dirNames[:len(c.dirNames)-1]
		return "", nil
	}
	if err := c.checkVisible(part); err != nil {
		return "", err
	}
	var st unix.Stat_t
	if err := unix.Fstatat(c.top(), part, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return "", err
	}
	kind := st.Mode & unix.S_IFMT
	if kind == unix.S_IFLNK && (followLast || !final) {
		return readlinkat(c.top(), part)
	}
	if final && kind != unix.S_IFDIR {
		c.base = part
		return "", nil
	}
	fd, err := safefs.Openat(c.top(), part, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return "", err
	}
	c.fds, c.dirNames = append(c.fds, fd), append(c.dirNames, part)
	return "", nil
}

// checkVisible returns an error if users must not see the given entry of the cursor's directory.
func (c *cursor) checkVisible(part string) error {
	switch {
	case len(c.dirNames) == 1 && part != sharedName && !slices.Contains(c.f.tasks, part):
		return unix.ENOENT // the agent's own files
	case len(c.dirNames) == 2 && part == secretsName && c.dirNames[1] != sharedName:
		return fmt.Errorf("the secrets directory is only accessible to its task: %w", ErrForbidden)
	}
	return nil
}

// follow returns the components that remain to be resolved after a symbolic link. It interprets an absolute target as
// the task would.
func (c *cursor) follow(target string, remaining []string) ([]string, error) {
	if !filepath.IsAbs(target) {
		return append(strings.Split(target, "/"), remaining...), nil
	}
	inside := &Files{tasks: c.f.tasks, task: c.f.task}
	if len(c.dirNames) > 1 && c.dirNames[1] != sharedName {
		inside.task = c.dirNames[1]
	}
	parts, err := inside.split(target)
	if err != nil || len(parts) == 0 || len(parts) > 0 && parts[0] != sharedName && parts[0] != inside.task {
		return nil, fmt.Errorf("the link target %s is outside the allocation: %w", target, ErrForbidden)
	}
	for _, fd := range c.fds[1:] {
		_ = unix.Close(fd) // opened read-only
	}
	c.fds, c.dirNames = c.fds[:1], c.dirNames[:1]
	return append(parts, remaining...), nil
}

func readlinkat(fd int, name string) (string, error) {
	buf := make([]byte, maxPath)
	n, err := unix.Readlinkat(fd, name, buf)
	if err != nil {
		return "", err
	}
	if n == 0 || n == len(buf) {
		return "", unix.ENAMETOOLONG
	}
	return string(buf[:n]), nil
}

// wrapPathError converts a system error for a path to an error of this package.
func wrapPathError(path string, err error) error {
	switch {
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("file %s does not exist in the allocation: %w", path, ErrNotFound)
	case errors.Is(err, unix.ENOTDIR):
		return fmt.Errorf("%s: a path component is not a directory: %w", path, ErrBadPath)
	case errors.Is(err, unix.ENAMETOOLONG):
		return fmt.Errorf("%.100s…: a path component is too long: %w", path, ErrBadPath)
	case errors.Is(err, unix.ELOOP):
		return fmt.Errorf("%s: too many levels of symbolic links: %w", path, ErrBadPath)
	}
	return fmt.Errorf("%s: %w", path, wrapDiskFull(err))
}

// Stat describes a file. It follows a final symbolic link.
func (f *Files) Stat(path string) (FileInfo, error) {
	c, err := f.resolve(path, true)
	if err != nil {
		return FileInfo{}, err
	}
	defer c.close()
	info, err := c.info(c.base)
	if err != nil {
		return info, wrapPathError(path, err)
	}
	if c.base == "" {
		info.Name = c.dirNames[len(c.dirNames)-1]
	}
	return info, nil
}

// info describes an entry of the cursor's directory, or the directory itself if name is "".
func (c *cursor) info(name string) (FileInfo, error) {
	var st unix.Stat_t
	var err error
	if name == "" {
		err = unix.Fstat(c.top(), &st)
	} else {
		err = unix.Fstatat(c.top(), name, &st, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return FileInfo{}, err
	}
	info := FileInfo{Name: name, Mode: modeOf(st.Mode), Size: st.Size, ModTime: time.Unix(st.Mtim.Unix())}
	if info.Mode&fs.ModeSymlink != 0 {
		info.Link, err = readlinkat(c.top(), name)
	}
	return info, err
}

// modeOf converts a Unix file mode to an fs.FileMode.
func modeOf(mode uint32) fs.FileMode {
	m := fs.FileMode(mode & 0o777)
	for bit, flag := range map[uint32]fs.FileMode{unix.S_ISUID: fs.ModeSetuid, unix.S_ISGID: fs.ModeSetgid,
		unix.S_ISVTX: fs.ModeSticky} {
		if mode&bit != 0 {
			m |= flag
		}
	}
	switch mode & unix.S_IFMT {
	case unix.S_IFDIR:
		m |= fs.ModeDir
	case unix.S_IFLNK:
		m |= fs.ModeSymlink
	case unix.S_IFIFO:
		m |= fs.ModeNamedPipe
	case unix.S_IFSOCK:
		m |= fs.ModeSocket
	case unix.S_IFCHR:
		m |= fs.ModeDevice | fs.ModeCharDevice
	case unix.S_IFBLK:
		m |= fs.ModeDevice
	}
	return m
}

// List returns the entries of a directory, sorted by name.
func (f *Files) List(path string) ([]FileInfo, error) {
	c, err := f.resolve(path, true)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if c.base != "" {
		return nil, fmt.Errorf("%s is not a directory: %w", path, ErrBadPath)
	}
	names, err := c.names()
	if err != nil {
		return nil, wrapPathError(path, err)
	}
	list := make([]FileInfo, 0, len(names))
	for _, name := range names {
		info, err := c.info(name)
		if errors.Is(err, unix.ENOENT) {
			continue // deleted concurrently
		}
		if err != nil {
			return nil, wrapPathError(filepath.Join(path, name), err)
		}
		list = append(list, info)
	}
	return list, nil
}

// names returns the visible entries of the cursor's directory, sorted.
func (c *cursor) names() ([]string, error) {
	fd, err := safefs.Openat(c.top(), ".", unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	dir := os.NewFile(uintptr(fd), c.displayPath())
	defer dir.Close()
	names, err := dir.Readdirnames(maxListed + 1)
	if len(names) > maxListed {
		return nil, fmt.Errorf("the directory has more than %d files; list them with a command in the task: %w",
			maxListed,
			ErrBadPath)
	}
	if err != nil && len(names) > 0 || errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return c.checkVisible(name) != nil }), nil
}

// Open opens a regular file for reading.
func (f *Files) Open(path string) (*os.File, error) {
	c, err := f.resolve(path, true)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if c.base == "" {
		return nil, fmt.Errorf("%s is a directory: %w", path, ErrBadPath)
	}
	file, err := c.open(c.base, unix.O_RDONLY, 0)
	if err != nil {
		return nil, wrapPathError(path, err)
	}
	return file, nil
}

// open opens a regular file in the cursor's directory.
func (c *cursor) open(name string, flags int, mode uint32) (*os.File, error) {
	fd, err := safefs.OpenEntry(c.top(), name, flags, mode)
	if errors.Is(err, safefs.ErrSpecialFile) {
		return nil, fmt.Errorf("%w: %w", err, ErrBadPath)
	}
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	if err == nil && st.Mode&unix.S_IFMT != unix.S_IFREG {
		err = fmt.Errorf("not a regular file: %w", ErrBadPath)
	}
	if err != nil {
		_ = unix.Close(fd) // nothing was written
		return nil, err
	}
	return os.NewFile(uintptr(fd), c.displayPath()), nil
}
