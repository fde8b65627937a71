package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"syscall"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/errs"
)

// directory is a location in the file system.
type directory string

func (d directory) String() string { return string(d) }

func (d directory) path(name string) string { return path.Join(string(d), name) }

func (d directory) Size(_ context.Context, name string) (int64, error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return 0, d.explain(name, err)
	}
	return info.Size(), nil
}

func (d directory) Get(_ context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, 0, d.explain(name, err)
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, 0, errs.First(d.explain(name, err), f.Close())
	}
	if offset > 0 && offset >= size {
		return nil, 0, errs.First(fmt.Errorf("read %s: %w", f.Name(), ErrRange), f.Close())
	}

	if length == 0 || length > size-offset {
		length = size - offset
	}
	explain := func(err error) error { return d.explain(name, err) }
	return download{io.NewSectionReader(f, offset, length), f, explain}, length, nil
}

func (d directory) Put(_ context.Context, name string, r io.Reader, _ int64, _ string) error {
	if err := d.checkMounted(name); err != nil {
		return err
	}
	if err := d.makeDirs(path.Dir(name)); err != nil {
		return d.explainWrite(name, err)
	}

	err := atomicfile.WriteFunc(d.path(name), atomicfile.Options{Sync: true, Concurrent: true},
		func(w io.Writer) error {
			_, err := io.Copy(w, r)
			return err
		})
	return d.explainWrite(name, err)
}

// temporary matches the name that a file of a repository has while Put writes it.
var temporary = regexp.MustCompile(`/([0-9a-f]{64}|config)\.\d+$`)

// RemoveIncomplete deletes what killed calls of Put have left in a repository. None may be in progress there.
func RemoveIncomplete(ctx context.Context, s Store, repository string) error {
	if _, isDirectory := s.(directory); !isDirectory {
		return nil
	}

	objects, err := s.List(ctx, repository)
	for _, o := range objects {
		if temporary.MatchString(o.Name) {
			err = errs.First(err, s.Remove(ctx, o.Name))
		}
	}
	return err
}

// makeDirs durably creates dir and its parents below the location.
func (d directory) makeDirs(dir string) error {
	if _, err := os.Stat(d.path(dir)); err == nil || dir == "." {
		return err
	}
	if err := d.makeDirs(path.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(d.path(dir), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(d.path(path.Dir(dir)))
}

func (d directory) Remove(_ context.Context, name string) error {
	return unlessMissing(d.explainWrite(name, os.Remove(d.path(name))))
}

func (d directory) List(ctx context.Context, dir string) ([]Object, error) {
	var objects []Object
	err := fs.WalkDir(os.DirFS(string(d)), path.Clean(dir), func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return errs.First(context.Cause(ctx), unlessMissing(d.explain(name, err)))
		}

		size, err := d.Size(ctx, name)
		if err == nil {
			objects = append(objects, Object{name, size})
		}
		return unlessMissing(err)
	})
	return objects, err
}

func (d directory) Dirs(_ context.Context, dir string) ([]string, error) {
	entries, err := os.ReadDir(d.path(dir))
	var names []string
	for _, entry := range entries {
		if entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	return names, unlessMissing(d.explain(dir, err))
}

// checkMounted tells an empty mount point from a location that merely lacks the object.
func (d directory) checkMounted(name string) error {
	if _, err := os.Stat(string(d)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: the directory %s does not exist; create or mount it on every server", ErrLocation, d)
	}
	if _, err := os.Stat(d.path(markerName)); errors.Is(err, fs.ErrNotExist) && strings.Contains(name, "/") {
		return fmt.Errorf("%w: %s has no %s; mount the same directory on every server", ErrLocation, d, markerName)
	}
	return nil
}

func (d directory) explain(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return errs.First(d.checkMounted(name), err)
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w; %s must be a directory that the agent can read", ErrLocation, err, d)
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

func (d directory) explainWrite(name string, err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: %w; add space, or keep fewer backups", ErrFull, err)
	case errors.Is(err, syscall.EROFS), errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w; let the agent write to %s", ErrReadOnly, err, d)
	}
	return d.explain(name, err)
}
