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
var ErrForbidden = errors.New("this node does not let jobs read")

// Local says which files of a node a job may name as the source of an artifact or an image. nil allows all.
type Local struct {
	Allowed []string // absolute paths; a directory stands for everything below it
	DataDir string   // the agent's, without symbolic links; never allowed
}

// Resolve returns the path without symbolic links, if the job may read it and everything below it.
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

// Open opens a path that the job may read. It does not wait for the writer of a pipe.
func (l *Local) Open(path string) (*os.File, error) {
	resolved, err := l.Resolve(path)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(resolved, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil || l == nil {
		return f, err
	}
	// A task that can write there may have replaced a part of the path by a link meanwhile.
	opened, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", f.Fd()))
	if err == nil && opened != resolved {
		err = fmt.Errorf("%s changed while it was opened", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (l *Local) check(written, path string, allowed []string) error {
	switch {
	case !filepath.IsAbs(path):
		return fmt.Errorf("%w %q: the path must be absolute", ErrForbidden, written)
	case l.DataDir != "" && (within(path, l.DataDir) || within(l.DataDir, path)):
		return fmt.Errorf("%w %s: it overlaps the agent's data directory", ErrForbidden, written)
	case !slices.ContainsFunc(allowed, func(dir string) bool { return within(path, filepath.Clean(dir)) }):
		return fmt.Errorf("%w the host path %s; its agent's configuration would have to list it, and the targets of "+
			"its links, in drivers { containerd { allow_files = […] } }", ErrForbidden, written)
	}
	return nil
}

func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}
