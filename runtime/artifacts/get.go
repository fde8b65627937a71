package artifacts

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/sources"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// errPermanent marks what would be the same at the next try.
var errPermanent = errors.New("trying again does not help")

// permanent is an error that is errPermanent, and does not say so.
type permanent struct{ error }

func (permanent) Is(target error) bool { return target == errPermanent }

func refuse(format string, args ...any) error { return permanent{fmt.Errorf(format, args...)} }

// Names in the directory of the download, beside runtime.Fetched.
const (
	scratch = "tmp"
	tree    = "tmp/tree" // what an archive or a repository holds
)

// get fetches an artifact into the working directory.
func get(d runtime.Download) error {
	s, err := sources.Parse(d.Source, d.Options)
	if err != nil {
		return permanent{err}
	}
	if err := os.Mkdir(scratch, 0o700); err != nil {
		return err
	}
	from := tree
	switch s.Kind {
	case sources.Git:
		err = clone(s, d)
	default:
		from, err = fetchFile(s, d)
	}
	if err == nil {
		err = arrange(s, d.Mode, from)
	}
	if err == nil {
		err = inspect(runtime.Fetched)
	}
	return hideSecrets(err, s, d)
}

// fetchFile fetches a file, and unpacks it where it is an archive. The result is where it is then.
func fetchFile(s sources.Source, d runtime.Download) (string, error) {
	name := s.Name
	if name == "" {
		name = "index"
	}
	to := filepath.Join(scratch, "file")
	if err := os.Mkdir(to, 0o700); err != nil {
		return "", err
	}
	to = filepath.Join(to, name)
	isDir, err := fetch(s, d, to)
	if err != nil || isDir {
		return to, err
	}
	if err := verify(s, d, to); err != nil {
		return "", err
	}
	if s.Archive == "" {
		if s.Name == "" && d.Mode != state.ArtifactFile {
			return "", refuse(`the source ends with no file name; set one with options { filename = "…" }`)
		}
		return to, os.Chmod(to, modeOf(to))
	}
	if err := os.Mkdir(tree, 0o755); err != nil {
		return "", err
	}
	if err := unpack(to, s.Archive, tree); err != nil {
		return "", fmt.Errorf("unpack %s: %w", name, err)
	}
	if err := os.Remove(to); err != nil {
		return "", err
	}
	return tree, nil
}

// fetch gets the bytes of a file, or, on this node, of a directory.
func fetch(s sources.Source, d runtime.Download, to string) (isDir bool, err error) {
	if s.Kind == sources.HTTP {
		return false, download(s.URL, d, to)
	}
	from, err := d.LocalFiles.Open(s.URL.Path)
	if err != nil {
		return false, explainLocal(err)
	}
	defer from.Close()
	info, err := from.Stat()
	switch {
	case err != nil:
		return false, err
	case info.IsDir() && s.Checksum.IsZero():
		return true, explainRead(copyDir(to, from))
	case info.IsDir():
		return false, refuse("a directory has no checksum")
	case !info.Mode().IsRegular():
		return false, refuse("it is neither a file nor a directory")
	}
	return false, save(to, from)
}

// copyDir copies an open directory. Links that replace its entries meanwhile do not lead out of it.
func copyDir(to string, dir *os.File) error {
	root, err := os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	if err != nil {
		return err
	}
	defer root.Close()
	return os.CopyFS(to, root.FS())
}

// explainLocal says why a path of this node cannot be read.
func explainLocal(err error) error {
	switch {
	case errors.Is(err, sources.ErrForbidden):
		return permanent{err}
	case errors.Is(err, fs.ErrNotExist):
		return refuse("it does not exist on this node")
	case errors.Is(err, fs.ErrPermission):
		return refuse("not everybody on this node may read it")
	}
	return err
}

func explainRead(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return refuse("not everybody on this node may read all of it: %w", err)
	}
	return err
}

// verify compares a file with its checksum.
func verify(s sources.Source, d runtime.Download, file string) error {
	want := s.Checksum
	if want.List != "" {
		list, err := readList(s.URL, want.List, d)
		if err == nil {
			want, err = sources.Find(list, path.Base(s.URL.Path))
		}
		if err != nil {
			return fmt.Errorf("checksum from %s: %w", sources.Hide(want.List), err)
		}
	}
	if want.IsZero() {
		return nil
	}
	sum, err := digest(file, want.New())
	if err == nil && sum != want.Sum {
		return fmt.Errorf("its checksum is %s:%s, not %s as the job says: the file has changed, or is another one",
			want.Type, sum, want.Sum)
	}
	return err
}

// arrange makes of what was fetched what the job wants, under its final name.
func arrange(s sources.Source, mode, from string) error {
	if s.Sub != "" {
		inside, err := os.OpenRoot(from)
		if err != nil {
			return err
		}
		_, err = inside.Stat(s.Sub)
		if err = errors.Join(err, inside.Close()); err != nil {
			return refuse("there is no %s in it", s.Sub)
		}
		if from, err = filepath.EvalSymlinks(filepath.Join(from, s.Sub)); err != nil {
			return err
		}
	}
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if info.IsDir() && mode == state.ArtifactFile {
		if from, err = only(from); err != nil {
			return err
		}
	}
	switch {
	case info.IsDir() || mode == state.ArtifactFile:
		return os.Rename(from, runtime.Fetched)
	case mode == state.ArtifactDir:
		return refuse(`it is a single file, and mode is "dir": remove mode, or write "file"`)
	}
	if err := os.Mkdir(runtime.Fetched, 0o755); err != nil {
		return err
	}
	return os.Rename(from, filepath.Join(runtime.Fetched, filepath.Base(from)))
}

// only is the one file in a directory.
func only(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	if len(entries) != 1 || !entries[0].Type().IsRegular() {
		return "", refuse(`it does not hold one file alone, and mode is "file": remove mode, name the file behind //, or ` +
			`keep the archive as it is with options { archive = "false" }`)
	}
	return filepath.Join(dir, entries[0].Name()), nil
}

// inspect refuses links that lead out of what was fetched, and what is neither file, directory nor link.
func inspect(name string) error {
	info, err := os.Lstat(name)
	if err != nil {
		return err
	}
	if info.Mode().IsRegular() {
		return nil
	}
	root, err := os.OpenRoot(name)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(at string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.Type()&fs.ModeSymlink != 0:
			if _, err := root.Stat(at); err != nil && !errors.Is(err, fs.ErrNotExist) {
				to, _ := root.Readlink(at)
				return refuse("link %q leads out of the artifact, to %q", at, to)
			}
		case !e.IsDir() && !e.Type().IsRegular():
			return refuse("%q is neither a file, a directory nor a link", at)
		}
		return nil
	})
}

// hideSecrets takes what nobody else is to know out of an error.
func hideSecrets(err error, s sources.Source, d runtime.Download) error {
	if err == nil {
		return nil
	}
	secrets := []string{s.URL.RawQuery, s.SSHKey}
	if u := s.URL.User; u != nil {
		password, _ := u.Password()
		secrets = append(secrets, u.String(), password, url.QueryEscape(password))
		if password == "" {
			secrets = append(secrets, u.Username())
		}
	}
	for _, v := range d.Headers {
		secrets = append(secrets, v)
	}
	text := err.Error()
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "…")
		}
	}
	if errors.Is(err, errPermanent) {
		return permanent{errors.New(text)}
	}
	return errors.New(text)
}
