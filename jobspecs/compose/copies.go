package compose

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// A path that no service can write follows the project's files. If it does not fit in the job, each version of it gets
// a volume that is named after its content. An edit then updates the services like any other, and a revert finds the
// earlier files.

// Limits on such a path, which each apply reads. A larger one is taken for data, and is copied once.
const (
	maxCopiedBytes = 256 << 20
	maxCopiedFiles = 20_000
)

// CopyPrefix starts the names of the volumes that hold one version of a project's read-only files.
func CopyPrefix(project string) string { return project + ".copy/" }

// Mount is a service's mount of a path in the project.
type Mount struct {
	Service, Target, Path string
	Volume                string // "" if the files are part of the job

	Follows bool // it is read-only, and each version has its own files
	Empty   bool // this checkout has no files at Path
	State   CopyState
}

// CopyState tells why a Mount has no copy of the path's current files.
type CopyState int

// The states of a Mount.
const (
	CopyKept    CopyState = iota + 1 // it keeps the files that the stored job has
	CopyNotMade                      // it has the path's first copy because of Input.KeepCopies
)

// pathCopy is the volume for the files of a path.
type pathCopy struct {
	name   string // "" if the path is copied only once
	isFile bool
	state  CopyState
}

// follow changes the mount of a stored path to the copy of its files, if the path follows the project.
func (c *converter) follow(s *service, root boundPath, m *mount) CopyState {
	if !c.in.Apply || c.onEveryNode() || !root.inProject() || m.copyFrom != "" {
		return 0
	}

	found, known := c.copies[root.path]
	if !known {
		found = c.copyOf(root)
		c.copies[root.path] = found
	}

	if found.name == "" {
		return found.state
	}

	m.volume = &volume{name: found.name, create: true}
	if found.isFile && m.source == "" { // subPath cannot tell in a checkout that lacks the file
		m.source = path.Base(root.path)
	}
	return found.state
}

// copyOf chooses the volume for a path.
func (c *converter) copyOf(root boundPath) pathCopy {
	var asData pathCopy
	earlier := c.earlierCopy(root)
	switch {
	case c.isWritten(root):
		return asData
	case lacksFiles(c.localPath(root)): // such as the output of a build that has not run
		return earlier
	}

	isFile := c.isFile(root)
	digest, err := digestOf(c.localPath(root))
	name := fmt.Sprintf("%s%.6x", c.copyStem(root, isFile), digest)
	switch {
	case err != nil, !plainVolumeName().MatchString(name): // the first copy reports a path that it cannot read
		return asData
	case !c.in.KeepCopies, slices.Contains(c.in.Copies, name):
		return pathCopy{name: name}
	case earlier.name == "":
		return pathCopy{state: CopyNotMade}
	}
	return earlier
}

// copyStem starts the names of all copies of a path.
func (c *converter) copyStem(root boundPath, isFile bool) string {
	const maxPathBytes = 40
	short := dnsName(root.path)
	return fmt.Sprintf("%s%s-%.3x", CopyPrefix(c.project.Name), short[:min(len(short), maxPathBytes)],
		sha256.Sum256(fmt.Append(nil, isFile, root.path)))
}

// earlierCopy returns the copy of a path that the stored job mounts, if there is one.
func (c *converter) earlierCopy(root boundPath) pathCopy {
	for _, name := range c.in.Copies {
		for _, isFile := range []bool{false, true} {
			if strings.HasPrefix(name, c.copyStem(root, isFile)) {
				return pathCopy{name: name, isFile: isFile, state: CopyKept}
			}
		}
	}
	return pathCopy{}
}

// report adds a mount to Result.Mounts.
func (c *converter) report(s *service, p boundPath, m mount, state CopyState) {
	if !c.in.Apply || !p.inProject() {
		return
	}

	r := Mount{Service: s.Name, Target: m.target, Path: p.path, Empty: lacksFiles(c.localPath(p)), State: state}
	if m.volume != nil {
		r.Volume = m.volume.name
	}
	r.Follows = m.readOnly && (r.Volume == "" || strings.HasPrefix(r.Volume, CopyPrefix(c.project.Name)))

	isKept := func(f embeddedFile) bool { return f.target == m.target && f.kept != nil }
	if slices.ContainsFunc(c.files[s.Name], isKept) {
		r.Empty, r.State = true, CopyKept
	}
	c.reported = append(c.reported, r)
}

// lacksFiles reports whether a path is missing, or has only the files that keep an empty directory in Git.
func lacksFiles(source string) bool {
	root, err := filepath.EvalSymlinks(source)
	if err != nil {
		return os.IsNotExist(err)
	}

	return nil == filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if name != root && keepsDirectory(d.Name()) {
			return nil
		}
		return fs.ErrExist
	})
}

func keepsDirectory(name string) bool {
	return name == ".gitkeep" || name == ".keep" || name == ".gitignore"
}

// isWritten reports whether a service of any profile can write in a path.
func (c *converter) isWritten(root boundPath) bool {
	writes := func(v types.ServiceVolumeConfig) bool {
		if v = c.asBind(v); v.Type != types.VolumeTypeBind || v.ReadOnly {
			return false
		}
		p := boundPath{path: c.projectPath(v.Source)}
		return p.inProject() && (p.contains(root) || root.contains(p))
	}
	for _, s := range c.project.AllServices() {
		if slices.ContainsFunc(s.Volumes, writes) {
			return true
		}
	}
	return false
}

var errTooLarge = errors.New("the path is too large")

// digestOf returns a hash of the names, modes and contents in a file or directory. It omits owners, times and the bits
// of a usual umask, in which checkouts differ.
func digestOf(source string) ([]byte, error) {
	root, err := filepath.EvalSymlinks(source)
	if err != nil {
		return nil, err
	}

	hash, files, size := sha256.New(), 0, int64(0)
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}

		fmt.Fprintf(hash, "%q %v\n", relative(root, name), info.Mode()&(fs.ModeType|0o755))
		if d.IsDir() {
			return nil
		}
		if files, size = files+1, size+info.Size(); files > maxCopiedFiles || size > maxCopiedBytes {
			return errTooLarge
		}
		return hashContent(hash, name, info)
	})
	return hash.Sum(nil), err
}

func hashContent(hash io.Writer, name string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() {
		target, _ := os.Readlink(name) // "" for other kinds of files
		_, err := fmt.Fprintf(hash, "%q\n", target)
		return err
	}

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	fmt.Fprintln(hash, info.Size())
	_, err = io.Copy(hash, f)
	return err
}
