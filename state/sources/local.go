package sources

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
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
