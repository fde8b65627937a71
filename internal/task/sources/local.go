package sources

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// ErrForbidden is wrapped by the errors for paths that a job may not read.
var ErrForbidden = errors.New("this node does not allow jobs to read")

// Local restricts the host files that a job may use as the source of an artifact or an image. A nil *Local allows all
// files.
type Local struct {
	Allowed []string // absolute paths; a directory includes everything below it
	DataDir string   // the agent's data directory, with symbolic links resolved; never allowed
}

// Resolve returns path with symbolic links resolved. It returns an error unless the job may read the path and
// everything below it.
func (l *Local) Resolve(path string) (string, error) {
	if l == nil {
		return path, nil
	}
	allowed := slices.Clone(l.Allowed)
	for _, dir := range l.Allowed {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			allowed = append(allowed, resolved)
		}
	}
	// Check the path as written first, so that the error does not reveal which other files exist.
	path = filepath.Clean(path)
	if err := l.check(path, path, allowed); err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	return resolved, l.check(path, resolved, allowed)
}

// Open opens path if the job may read it. It does not block if the path is a named pipe without a writer.
func (l *Local) Open(path string) (*os.File, error) {
	resolved, err := l.Resolve(path)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(resolved, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil || l == nil {
		return f, err
	}
	// A task with write access may have replaced a path component with a symbolic link since Resolve.
	opened, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", f.Fd()))
	if err == nil && opened != resolved {
		err = fmt.Errorf("%s changed while it was being opened", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (l *Local) check(original, path string, allowed []string) error {
	switch {
	case !filepath.IsAbs(path):
		return fmt.Errorf("%w %q: the path must be absolute", ErrForbidden, original)
	case l.DataDir != "" && (within(path, l.DataDir) || within(l.DataDir, path)):
		return fmt.Errorf("%w %s: it overlaps the agent's data directory", ErrForbidden, original)
	case !slices.ContainsFunc(allowed, func(dir string) bool { return within(path, filepath.Clean(dir)) }):
		return fmt.Errorf("%w the host path %s; add the path and the targets of its symbolic links to drivers { "+
			"containerd { allow_files = […] } } in the agent configuration", ErrForbidden, original)
	}
	return nil
}

func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}
