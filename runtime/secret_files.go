package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

// listedFiles returns the directory and the files of a rendered templates.FileList, relative to the allocation's
// directory. It omits the files that templates write.
func (r *renderer) listedFiles(text []byte) (dir string, files map[string][]byte, err error) {
	list, err := templates.ParseFileList(text)
	if err != nil {
		return "", nil, err
	}

	dir, files = path.Join(r.task.Name, secretsName, list.Directory), map[string][]byte{}
	for name, content := range list.Files {
		files[path.Join(dir, name)] = content
	}
	for _, f := range r.files {
		delete(files, f.Path)
	}
	return dir, files, nil
}

// replaceFileList writes the list of a secret's files. The old list is the only record of which files in a shared
// directory belong to the secret, so those that are no longer listed are removed first.
func (r *renderer) replaceFileList(i int, text []byte) error {
	_, files, err := r.listedFiles(text)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", r.files[i].Path, err, ErrNotRetryable)
	}

	oldText, _ := r.files[i].read() // a missing or damaged list has no files
	_, oldFiles, _ := r.listedFiles(oldText)
	for name := range oldFiles {
		if _, kept := files[name]; kept {
			continue
		}
		if err := unlinkBelow(r.a.dir, name, 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return r.files[i].write(text, 0o400)
}

// writeSecretDirectories writes the listed files of a task that is about to start. If two secrets list a file, the
// later one wins.
func (r *renderer) writeSecretDirectories() error {
	for i := range r.task.Templates {
		if !r.task.Templates[i].Directory {
			continue
		}
		if err := r.writeSecretDirectory(i); err != nil {
			return fmt.Errorf("template %s: %w", r.task.Templates[i].DestPath, err)
		}
	}
	return nil
}

func (r *renderer) writeSecretDirectory(i int) error {
	mode, err := r.task.Templates[i].Mode()
	if err != nil {
		return err
	}
	text, err := r.files[i].read()
	if err != nil {
		return err
	}
	dir, files, err := r.listedFiles(text)
	if err != nil {
		return err
	}

	if err := mkdirsBelow(r.a.dir, dir); err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		// A mount of an item that was missing has created an empty directory. write reports any other obstacle.
		_ = unlinkBelow(r.a.dir, name, unix.AT_REMOVEDIR)

		f := TaskFile{Root: r.a.dir, Path: name, UID: -1, GID: -1}
		if err := f.write(files[name], mode&0o777); err != nil {
			return err
		}
	}
	return nil
}

// mkdirsBelow creates a directory and its parents without following symbolic links.
func mkdirsBelow(root, dir string) error {
	if dir == "." {
		return nil
	}

	parts := strings.Split(dir, "/")
	for i := range parts {
		if err := safefs.Mkdir(root, path.Join(parts[:i+1]...), 0o755); err != nil {
			return err
		}
	}
	return nil
}

func unlinkBelow(root, name string, flags int) error {
	parent, base, err := safefs.OpenParent(root, name)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	return unix.Unlinkat(parent, base, flags)
}
