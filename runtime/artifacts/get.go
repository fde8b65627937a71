package artifacts

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/sources"
)

// errPermanent marks errors that a retry would not fix.
var errPermanent = errors.New("permanent failure")

// errPacked indicates that an archive was fetched. Another process unpacks it once there is memory for that.
var errPacked = errors.New("the archive is not unpacked yet")

// permanentError matches errPermanent without adding to the message.
type permanentError struct{ error }

func (permanentError) Is(target error) bool { return target == errPermanent }

func permanentf(format string, args ...any) error { return permanentError{fmt.Errorf(format, args...)} }

// Paths in the download directory, next to runtime.Fetched.
const (
	scratchDir = "tmp"
	treeDir    = "tmp/tree" // the content of an archive or a repository
)

// get fetches an artifact into the working directory.
func get(d order) error {
	s, err := sources.Parse(d.Source, d.Options)
	if err != nil {
		return permanentError{err}
	}
	if err := os.MkdirAll(scratchDir, 0o700); err != nil {
		return err
	}
	from := treeDir
	switch {
	case d.Unpack:
		err = unpackFile(s, d)
	case s.Kind == sources.Git:
		err = clone(s, d)
	default:
		from, err = fetchFile(s, d)
	}
	if err == nil {
		err = moveIntoPlace(s, d.Mode, from)
	}
	if err == nil {
		err = checkEntries(runtime.Fetched)
	}
	return redactSecrets(err, s, d)
}

// filePath returns where the file of a source is saved.
func filePath(s sources.Source) string {
	return filepath.Join(scratchDir, "file", cmp.Or(s.Name, "index"))
}

// fetchFile fetches a file and returns its path, or errPacked if it is an archive.
func fetchFile(s sources.Source, d order) (string, error) {
	to := filePath(s)
	if err := os.Mkdir(filepath.Dir(to), 0o700); err != nil {
		return "", err
	}
	isDir, err := fetch(s, d, to)
	if err != nil || isDir {
		return to, err
	}
	if err := verify(s, d, to); err != nil {
		return "", err
	}
	if s.Archive == "" {
		if s.Name == "" && d.Mode != state.ArtifactFile {
			return "", permanentf(`the source URL has no file name; set one with options { filename = "…" }`)
		}
		return to, os.Chmod(to, defaultMode(to))
	}
	return "", errPacked
}

// unpackFile replaces a fetched archive with its content in treeDir.
func unpackFile(s sources.Source, d order) error {
	if err := os.Mkdir(treeDir, 0o755); err != nil {
		return err
	}
	if d.Confined {
		if err := capped.LimitMemory(maxUnpackMemory); err != nil {
			return err
		}
	}

	file := filePath(s)
	if err := unpack(file, s.Archive, treeDir); err != nil {
		return fmt.Errorf("unpack %s: %w", filepath.Base(file), err)
	}
	return os.Remove(file)
}

// fetch copies the source to the path to. A local source may be a directory.
func fetch(s sources.Source, d order, to string) (isDir bool, err error) {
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
		return false, permanentf("cannot verify the checksum of a directory")
	}
	return false, save(to, from)
}

// copyDir copies an open directory. It cannot be led outside by entries that are replaced with symlinks during the
// copy.
func copyDir(to string, dir *os.File) error {
	root, err := os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	if err != nil {
		return err
	}
	defer root.Close()
	return os.CopyFS(to, root.FS())
}

// explainLocal converts an error from opening a local path into a message for the user.
func explainLocal(err error) error {
	switch {
	case errors.Is(err, sources.ErrForbidden):
		return permanentError{err}
	case errors.Is(err, sources.ErrSpecialFile):
		return permanentf("the source is %w", err)
	case errors.Is(err, fs.ErrNotExist):
		return permanentf("the source does not exist on this node")
	case errors.Is(err, fs.ErrPermission):
		return permanentf("the source is not world-readable on this node")
	}
	return err
}

func explainRead(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return permanentf("part of the source is not world-readable on this node: %w", err)
	}
	return err
}

// verify checks a file against the source's checksum, if there is one.
func verify(s sources.Source, d order, file string) error {
	want := s.Checksum
	if want.List != "" {
		list, err := readChecksumList(s.URL, want.List, d)
		if err == nil {
			want, err = sources.Find(list, path.Base(s.URL.Path))
		}
		if err != nil {
			return fmt.Errorf("checksum from %s: %w", sources.Redact(want.List), err)
		}
	}
	if want.IsZero() {
		return nil
	}
	sum, err := digest(file, want.New())
	if err == nil && sum != want.Sum {
		return fmt.Errorf("checksum mismatch: got %s:%s, but the job specifies %s; the file has changed or the "+
			"source is wrong",
			want.Type, sum, want.Sum)
	}
	return err
}

// moveIntoPlace applies the source's subdirectory and the artifact's mode, and renames the result to runtime.Fetched.
func moveIntoPlace(s sources.Source, mode, from string) error {
	if s.Sub != "" {
		sub, err := findSubdir(from, s.Sub)
		if err != nil {
			return err
		}
		if from, err = filepath.EvalSymlinks(filepath.Join(from, sub)); err != nil {
			return err
		}
	}
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if info.IsDir() && mode == state.ArtifactFile {
		if from, err = singleFile(from); err != nil {
			return err
		}
	}
	switch {
	case info.IsDir() || mode == state.ArtifactFile:
		return os.Rename(from, runtime.Fetched)
	case mode == state.ArtifactDir:
		return permanentf(`the artifact is a single file, but mode is "dir"; remove mode or set it to "file"`)
	}
	if err := os.Mkdir(runtime.Fetched, 0o755); err != nil {
		return err
	}
	return os.Rename(from, filepath.Join(runtime.Fetched, filepath.Base(from)))
}

// findSubdir returns the only path below dir that equals or matches a glob pattern.
func findSubdir(dir, pattern string) (string, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", err
	}
	defer root.Close()
	if _, err := root.Stat(pattern); err == nil {
		return pattern, nil
	}
	matches, err := fs.Glob(root.FS(), pattern)
	if err != nil {
		return "", permanentf("%s is not a valid glob pattern", pattern)
	}
	matches = slices.DeleteFunc(matches, func(name string) bool {
		_, err := root.Stat(name) // fails for a link that leads outside
		return err != nil
	})
	switch len(matches) {
	case 0:
		return "", permanentf("%s does not exist in the artifact", pattern)
	case 1:
		return matches[0], nil
	}
	return "", permanentf("%s matches %d paths in the artifact, such as %q and %q; it must match exactly one", pattern,
		len(matches), matches[0], matches[1])
}

// singleFile returns the path of the only file in dir.
func singleFile(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	if len(entries) != 1 || !entries[0].Type().IsRegular() {
		return "", permanentf(`mode is "file", but the artifact is not a single file; remove mode, name the file after //, or ` +
			`keep the archive packed with options { archive = "false" }`)
	}
	return filepath.Join(dir, entries[0].Name()), nil
}

// checkEntries rejects special files and symlinks that point outside the artifact.
func checkEntries(name string) error {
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
	return fs.WalkDir(root.FS(), ".", func(entryPath string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.Type()&fs.ModeSymlink != 0:
			if _, err := root.Stat(entryPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
				to, _ := root.Readlink(entryPath)
				return permanentf("link %q points outside the artifact, to %q", entryPath, to)
			}
		case !e.IsDir() && !e.Type().IsRegular():
			return permanentf("%q is not a regular file, directory or link", entryPath)
		}
		return nil
	})
}

// redactSecrets removes credentials, the query string and header values from an error message.
func redactSecrets(err error, s sources.Source, d order) error {
	if err == nil || errors.Is(err, errPacked) {
		return err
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
		return permanentError{errors.New(text)}
	}
	return errors.New(text)
}
